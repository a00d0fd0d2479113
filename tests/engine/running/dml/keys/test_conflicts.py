"""ON CONFLICT about keys that no shard has."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    """No shard has any key of it."""
    session.execute("CREATE TABLE t (a INT UNIQUE, b VARCHAR UNIQUE, n BIGINT)")
    session.execute("INSERT INTO t VALUES (1, 'x', 0)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def test_a_row_that_is_left_out_keeps_no_other_away(session: Session) -> None:
    listed = "(1, 'y', 1), (2, 'y', 2), (2, 'z', 3), (3, 'z', 4), (NULL, NULL, 5), (NULL, NULL, 6)"
    assert rows(session, f"INSERT OR IGNORE INTO t VALUES {listed} RETURNING n") == [(2,), (4,), (5,), (6,)]


def test_only_the_key_that_is_named_is_resolved(session: Session) -> None:
    assert (
        error_of(session, "INSERT INTO t VALUES (2, 'x', 1) ON CONFLICT (a) DO NOTHING").sqlstate == "23505"
    )
    assert error_of(session, "INSERT OR REPLACE INTO t VALUES (1, 'x', 1)").sqlstate == "42000"
    session.execute("ALTER TABLE t DROP CONSTRAINT t_b_key")
    session.execute("INSERT OR REPLACE INTO t (a, n) VALUES (1, 7), (2, 8)")
    assert rows(session, "FROM t ORDER BY a") == [(1, "x", 7), (2, None, 8)]


@pytest.mark.internals
def test_any_user_names_constraints_and_expressions(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE own (id INT PRIMARY KEY)")
    session.execute("CREATE UNIQUE INDEX folded ON t (lower(b))")
    session.execute("CREATE USER bob")
    session.execute("GRANT ALL ON t, own TO bob")
    bob = database.session(Client("bob", "postgres", "127.0.0.1:1", "test"))
    for target in ("ON CONSTRAINT t_a_key", "(lower(b))"):
        bob.execute(f"INSERT INTO t VALUES (1, 'X', 0) ON CONFLICT {target} DO UPDATE SET n = t.n + 1")
    assert rows(bob, "FROM t") == [(1, "x", 2)]
    assert (
        bob.execute("INSERT INTO own VALUES (1), (1) ON CONFLICT ON CONSTRAINT own_pkey DO NOTHING").rowcount
        == 1
    )
    assert (
        error_of(bob, "INSERT INTO own VALUES (1) ON CONFLICT ON CONSTRAINT no DO NOTHING").sqlstate
        == "42704"
    )


@pytest.mark.internals
@pytest.mark.parametrize("prefix", ["", "WITH unused AS (SELECT 1) "])
def test_it_can_be_described_and_prepared(session: Session, prefix: str) -> None:
    sql = f"{prefix}INSERT INTO t (a, b) VALUES ($1, $2) ON CONFLICT (b) DO UPDATE SET n = n + $3 WHERE excluded.a > $4"
    described = session.describe(f"{sql} RETURNING n")
    assert described.parameters == ("INTEGER", "VARCHAR", "BIGINT", "INTEGER")
    assert [(column.name, column.type) for column in described.columns] == [("n", "BIGINT")]
    session.execute(f"PREPARE upsert AS {sql}")
    session.execute("EXECUTE upsert (5, 'x', 3, 0)")
    assert rows(session, "FROM t") == [(1, "x", 3)]
