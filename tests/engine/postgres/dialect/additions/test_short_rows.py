"""In PostgreSQL's dialect, the columns after the last value of an INSERT get their defaults."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.mark.parametrize("kind", ["", "TEMP"])
def test_trailing_columns_get_their_defaults(session: Session, kind: str) -> None:
    session.execute(f"CREATE {kind} TABLE t (id INT PRIMARY KEY, n INT DEFAULT 7)")
    assert error_of(session, "INSERT INTO t VALUES (1)").sqlstate == "42601"
    session.execute("SET dialect = 'postgresql'")
    for sql in (
        "INSERT INTO t AS x VALUES (greatest(0, 1)), (2)",
        "INSERT INTO t SELECT 3 ON CONFLICT DO NOTHING",
        "WITH s AS (SELECT 4) INSERT INTO t SELECT * FROM s",
        "WITH w AS (INSERT INTO t VALUES (5) RETURNING id) SELECT * FROM w",
        "MERGE INTO t USING (SELECT 6 AS k) AS s ON id = k WHEN NOT MATCHED THEN INSERT VALUES (k)",
    ):
        session.execute(sql).fetchall()
    assert rows(session, "SELECT * FROM t ORDER BY id") == [(key, 7) for key in range(1, 7)]
    assert rows(session, "SELECT 'insert into t values (1)'") == [("insert into t values (1)",)]
    assert error_of(session, "INSERT INTO t VALUES (8, 1, 1)").sqlstate == "42601"
