"""TRUNCATE and DROP TABLE accept several tables, and CREATE TABLE accepts WITH (…) options."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.parser.table_lists import split_by_table
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow


@pytest.fixture
def session() -> Iterator[Session]:
    """Provide a session with three tables of ten rows, one of them temporary."""
    with Database.open(None) as database, database.session() as session:
        session.execute("CREATE TABLE a (x INTEGER) SHARD BY HASH (x) SHARDS 2")
        session.execute("CREATE TABLE b (x INTEGER PRIMARY KEY) REFERENCE")
        session.execute("CREATE TEMP TABLE c (x INTEGER)")
        for name in "abc":
            session.execute(f"INSERT INTO {name} FROM range(10)")
        yield session


def _counts(session: Session) -> list[int]:
    return [session.execute(f"SELECT count(*) FROM {name}").fetchall()[0][0] for name in "abc"]


def _sqlstate(session: Session, sql: str) -> str:
    with pytest.raises(Error) as caught:
        session.execute(sql)
    return caught.value.sqlstate


@pytest.mark.parametrize("behind", ["", " CONTINUE IDENTITY", " RESTRICT"])
def test_truncate_empties_all_listed_tables(session: Session, behind: str) -> None:
    result = session.execute(f"TRUNCATE TABLE a, main.b, c{behind}")
    assert (result.tag, result.rowcount) == ("TRUNCATE", 30)
    assert _counts(session) == [0, 0, 0]


def test_truncate_is_transactional(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("TRUNCATE a, b")
    assert _counts(session)[:2] == [0, 0]
    session.execute("ROLLBACK")
    assert _counts(session)[:2] == [10, 10]


def test_truncate_with_a_missing_table_changes_nothing(session: Session) -> None:
    assert _sqlstate(session, "TRUNCATE a, b, nosuch") == "42P01"
    assert _counts(session) == [10, 10, 10]


def test_drop_removes_all_listed_tables(session: Session) -> None:
    assert session.execute("DROP TABLE a, c, b").tag == "DROP TABLE"
    for name in "abc":
        assert _sqlstate(session, f"FROM {name}") == "42P01"
    session.execute("DROP TABLE IF EXISTS a, b, c")


def test_drop_with_a_missing_table_drops_nothing(session: Session) -> None:
    assert _sqlstate(session, "DROP TABLE a, c, nosuch") == "42P01"
    assert _counts(session) == [10, 10, 10]
    session.execute("DROP TABLE IF EXISTS nosuch, a")
    assert _sqlstate(session, "FROM a") == "42P01"


def test_tables_that_refer_to_each_other_are_dropped_together(session: Session) -> None:
    session.execute("CREATE TABLE child (x INTEGER REFERENCES b (x)) REFERENCE")
    assert _sqlstate(session, "DROP TABLE b, a") == "2BP01"
    session.execute("DROP TABLE b, child")


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("sql", "singles"),
    [
        ("TRUNCATE a, s.b", ['TRUNCATE "a"', 'TRUNCATE "s"."b"']),
        ('DROP TABLE IF EXISTS a, "B" CASCADE', ['DROP TABLE "a"', 'DROP TABLE "B"']),
        ("TRUNCATE a", ["TRUNCATE a"]),
        ("DROP VIEW a, b", ["DROP VIEW a, b"]),
        ("SELECT 'drop table a, b'", ["SELECT 'drop table a, b'"]),
    ],
)
def test_privileges_are_checked_on_each_table(sql: str, singles: list[str]) -> None:
    assert list(split_by_table(sql)) == singles


@pytest.mark.not_slow
def test_postgresql_storage_parameters_are_ignored(session: Session) -> None:
    session.execute("CREATE TABLE d (x INTEGER) WITH (fillfactor = 70, autovacuum_enabled) SHARD BY HASH (x)")
    session.execute("CREATE TEMP TABLE e (x INTEGER) WITH (fillfactor=70)")
    assert _sqlstate(session, "CREATE TABLE f (x INTEGER) WITH (speed = 11)") == "22023"
