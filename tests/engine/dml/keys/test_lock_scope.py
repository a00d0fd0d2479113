"""These tests check what DML locks on tables with keys. `tests/faults/isolation/test_keys.py` covers blocking."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

pytestmark = pytest.mark.sql

LOCKED = "SELECT kind, key FROM duckraft.locks WHERE mode = 'EXCLUSIVE' ORDER BY ALL"


def fill(session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, name VARCHAR UNIQUE, n INT)")
    session.execute("INSERT INTO p VALUES (1, 'one', 0), (2, 'two', 0)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    ("sql", "locked"),
    [
        ("UPDATE p SET n = 1 WHERE name = 'two'", [("key", "2")]),
        ("DELETE FROM p WHERE name IN ('one', 'no')", [("key", "1"), ("unique", "p_name_key=('no')")]),
        ("INSERT INTO p VALUES (5, 'one', 0) ON CONFLICT DO NOTHING", [("key", "1"), ("key", "5")]),
        ("UPDATE p SET name = name WHERE id = 1", [("key", "1")]),
        ("UPDATE p SET id = 3 WHERE name = 'no'", [("key", "3"), ("unique", "p_name_key=('no')")]),
        ("UPDATE p SET id = id + 3 WHERE name = 'no'", [("rows", None)] * 3),
    ],
)
def test_dml_by_unique_key_locks_only_its_rows(
    session: Session, configuration: str, sql: str, locked: list[object]
) -> None:
    if configuration == "distributed":  # Both groups lock a unique value, and each has two shards.
        copies = {"key": 1, "unique": 2, "rows": 4}
        locked = [one for one in dict.fromkeys(locked) for _ in range(copies[one[0]])]
    session.execute("BEGIN")
    session.execute(sql)
    assert rows(session, LOCKED) == locked


@pytest.mark.internals
def test_an_insert_that_waits_for_a_parent_keeps_no_cascade_waiting(
    database: Database, session: Session
) -> None:
    """The child has no shard key, so the cascade needs all of it."""
    session.execute("CREATE TABLE c (p INT REFERENCES p ON DELETE CASCADE)")
    session.execute("BEGIN")
    session.execute("DELETE FROM p WHERE id = 1")
    session.execute("INSERT INTO c VALUES (2)")
    with BackgroundSession(database, "INSERT INTO c VALUES (1)") as inserting:
        until(lambda: any(not lock.granted for lock in database.gateway.transactions.locks.snapshot()))
        session.execute("DELETE FROM p WHERE id = 2")
        session.execute("COMMIT")
        assert inserting.error().sqlstate == "23503"


def test_a_prepared_transaction_keeps_its_values(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE c (p INT REFERENCES p)")
    old = database.session()
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(old, "FROM c")
    for sql in (
        "BEGIN",
        "INSERT INTO c VALUES (1)",
        "INSERT INTO p VALUES (3, 'new', 0)",
        "PREPARE TRANSACTION 'x'",
    ):
        session.execute(sql)
    session.execute("SET lock_timeout = 20")
    for sql in ("DELETE FROM p WHERE id = 1", "INSERT INTO p VALUES (4, 'new', 0)"):
        assert error_of(session, sql).sqlstate == "55P03"
    session.execute("COMMIT PREPARED 'x'")
    assert error_of(session, "INSERT INTO p VALUES (4, 'new', 0)").sqlstate == "23505"
    assert error_of(old, "DELETE FROM p WHERE id = 1").sqlstate == "40001"
