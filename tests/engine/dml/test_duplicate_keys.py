"""An upsert with duplicate keys reports how many rows it discarded, on every execution path."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

NEW = "(1, 10), (1, 20), (6, 1), (6, 2), (6, 3), (7, 1), (8, 1)"
UPSERT = "ON CONFLICT (k) DO UPDATE SET v = excluded.v"


def discarded_count(session: Session, sql: str) -> int:
    """Return the number of discarded rows from the statement's only warning."""
    session.execute(sql)
    notices = session.take_notices()
    assert [notice.sqlstate for notice in notices] == ["01000"] * len(notices)
    return int(notices[0].message.split()[0]) if notices else 0


@pytest.fixture(params=["SHARD BY HASH (k) SHARDS 4", "SHARD BY HASH (k) SHARDS 1", "REFERENCE"])
def session(session: Session, request: pytest.FixtureRequest) -> Session:
    """Provide a session with a table that already has some of the keys."""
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
def test_discarded_rows_are_reported(session: Session, sql: str, expected: int) -> None:
    assert discarded_count(session, sql) == expected
    session.execute("DELETE FROM t")
    session.execute("INSERT INTO t VALUES (6, 0), (9, 50)")
    assert discarded_count(session, sql) == expected, "a statement whose shape is known"


def test_duplicate_keys_are_an_error_in_the_postgresql_dialect(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    for source in (f"VALUES {NEW}", "VALUES (6, 1), (6, 2)", f"SELECT * FROM (VALUES {NEW}) AS new (a, b)"):
        assert error_of(session, f"INSERT INTO t {source} {UPSERT}").sqlstate == "21000"
    assert rows(session, "FROM t ORDER BY k") == [(6, 0), (9, 50)]
