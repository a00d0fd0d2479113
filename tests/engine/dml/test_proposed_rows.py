"""In PostgreSQL's dialect, an upsert checks its proposed rows even if they conflict, whichever path runs it."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

ADD = "ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(("kind", "fast_path"), [("", "on"), ("", "off"), ("TEMP", "on")])
def test_a_conflicting_row_must_satisfy_the_constraints(session: Session, kind: str, fast_path: str) -> None:
    session.execute(
        f"CREATE {kind} TABLE t (id INT PRIMARY KEY, n INT CHECK (n >= 0), s TEXT NOT NULL DEFAULT '')"
    )
    session.execute("INSERT INTO t (id, n) SELECT range, 5 FROM range(200)")
    session.execute(f"SET fast_path = {fast_path}")
    session.execute("SET dialect = postgresql")
    by_key = f"INSERT INTO t (id, n) VALUES (?, ?) {ADD}"
    for _ in range(4):  # A repeated statement gets a cached plan.
        session.execute(by_key, [1, 1])
    error = error_of(session, by_key, [1, -2])
    assert (error.sqlstate, "duckraft" in error.message) == ("23514", False)
    listed = ", ".join(f"({key}, {-(key == 150)})" for key in range(200))
    for sql, sqlstate in (
        (f"INSERT INTO t (id, n) VALUES {listed} {ADD}", "23514"),
        ("INSERT INTO t (id, n) SELECT id, -1 FROM t ON CONFLICT DO NOTHING", "23514"),
        ("INSERT INTO t VALUES (1, 1, NULL) ON CONFLICT (id) DO NOTHING", "23502"),
    ):
        assert error_of(session, sql).sqlstate == sqlstate, sql[-40:]
    assert rows(session, "SELECT sum(n) FROM t") == [(1004,)]
    session.execute("SET dialect = duckdb")
    assert rows(session, f"{by_key} RETURNING n", [1, -2]) == [(7,)]
