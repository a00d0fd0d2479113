"""Distributed MERGE matches plain DuckDB."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.session import Session

SOURCE = "(SELECT i AS id, i % 7 AS v, 'new' AS s FROM range(990, 1010) r(i)) AS n"
UPSERT = "WHEN MATCHED THEN UPDATE SET v = n.v WHEN NOT MATCHED THEN INSERT"


@pytest.mark.slow
@pytest.mark.parametrize(
    "sql",
    [
        f"MERGE INTO t USING {SOURCE} ON t.id = n.id {UPSERT} (id, v) VALUES (n.id, n.v)",
        f"MERGE INTO t AS x USING {SOURCE} ON n.id = x.id AND n.v < 9 {UPSERT} (s, id) VALUES ('a', n.id)",
        f"MERGE INTO t USING {SOURCE} ON t.id = n.id {UPSERT} (id) VALUES (n.id + 1)",
        f"MERGE INTO t USING {SOURCE} ON t.id = n.id WHEN MATCHED THEN UPDATE SET id = n.id + 5000",
        f"MERGE INTO t USING {SOURCE} USING (id) {UPSERT} BY NAME",
        f"MERGE INTO t USING {SOURCE} ON (t.id = n.id) WHEN MATCHED AND n.v = 1 THEN DELETE",
        f"MERGE INTO t USING {SOURCE} ON t.id = n.id WHEN NOT MATCHED BY SOURCE THEN DELETE",
        "MERGE INTO t USING (SELECT 1 AS id WHERE false) n USING (id) WHEN NOT MATCHED BY SOURCE THEN DELETE",
        "MERGE INTO t USING (SELECT id + 500 AS k, v FROM t) n ON t.id = n.k"
        " WHEN MATCHED THEN UPDATE SET v = n.v * 2 WHEN NOT MATCHED THEN INSERT (id, v) VALUES (n.k, -1)",
    ],
)
def test_merge_matches_duckdb(session: Session, plain: duckdb.DuckDBPyConnection, sql: str) -> None:
    count = session.execute(sql).rowcount
    assert [(count,)] == plain.execute(sql).fetchall()
    query = "SELECT * FROM t ORDER BY id"
    assert session.execute(query).fetchall() == plain.execute(query).fetchall()
