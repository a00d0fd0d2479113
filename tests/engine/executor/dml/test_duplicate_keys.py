"""Upserts that give a key more than once: the user is told how many rows were lost, whatever road they took."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

NEW = "(1, 10), (1, 20), (6, 1), (6, 2), (6, 3), (7, 1), (8, 1)"
UPSERT = "ON CONFLICT (k) DO UPDATE SET v = excluded.v"


def lost(session: Session, sql: str) -> int:
    """How many rows the statement has lost, as its one warning tells it."""
    session.execute(sql)
    notices = session.take_notices()
    assert [notice.sqlstate for notice in notices] == ["01000"] * len(notices)
    return int(notices[0].message.split()[0]) if notices else 0


@pytest.fixture(params=["SHARD BY HASH (k) SHARDS 4", "SHARD BY HASH (k) SHARDS 1", "REFERENCE"])
def session(session: Session, request: pytest.FixtureRequest) -> Session:
    """One with a table that has some of the keys."""
    session.execute(f"CREATE TABLE t (k INT PRIMARY KEY, v INT) {request.param}")
    session.execute("INSERT INTO t VALUES (6, 0), (9, 50)")
    return session


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (f"INSERT INTO t VALUES {NEW} {UPSERT}", 3),
        (f"INSERT INTO t SELECT * FROM (VALUES {NEW}) {UPSERT}", 3),
        (f"INSERT INTO t VALUES {NEW} {UPSERT} RETURNING k", 3),
        (f"INSERT INTO t VALUES {NEW} ON CONFLICT (k) DO UPDATE SET k = excluded.k, v = excluded.v", 3),
        (f"INSERT OR REPLACE INTO t VALUES {NEW}", 3),
        (f"INSERT INTO t VALUES (6, 1), (6, 2) {UPSERT}", 1),
        (f"INSERT INTO t VALUES (6, 1), (6, 2), (9, 1) {UPSERT} WHERE excluded.v > t.v", 1),
        (f"INSERT INTO t SELECT * FROM (VALUES (6, 1), (6, 2), (9, 1)) {UPSERT} WHERE excluded.v > t.v", 1),
        (f"INSERT INTO t VALUES (6, -1), (9, 1) {UPSERT} WHERE excluded.v > t.v", 0),
        (f"INSERT INTO t SELECT * FROM (VALUES (6, -1), (9, 1)) {UPSERT} WHERE excluded.v > t.v", 0),
        (f"INSERT INTO t VALUES {NEW} ON CONFLICT DO NOTHING", 0),
        (f"INSERT INTO t VALUES (6, 1), (9, 2) {UPSERT}", 0),
    ],
)
def test_lost_rows_are_told(session: Session, sql: str, expected: int) -> None:
    assert lost(session, sql) == expected
    session.execute("DELETE FROM t")
    session.execute("INSERT INTO t VALUES (6, 0), (9, 50)")
    assert lost(session, sql) == expected, "a statement whose shape is known"


def test_in_the_dialect_of_postgresql_it_is_an_error(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    for source in (f"VALUES {NEW}", "VALUES (6, 1), (6, 2)", f"SELECT * FROM (VALUES {NEW}) AS new (a, b)"):
        assert error_of(session, f"INSERT INTO t {source} {UPSERT}").sqlstate == "21000"
    assert rows(session, "FROM t ORDER BY k") == [(6, 0), (9, 50)]
