"""rowid is unique in its table and stays with its row; on one shard it is DuckDB's."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

ROWS = "VALUES (1, 1), (2, 2), (2, 2), (2, 2), (3, 1)"
STEPS = (
    "SELECT rowid, * FROM t",
    "FROM t WHERE rowid = 1",
    "FROM (FROM t, u WHERE t.rowid = u.rowid + 1)",
    "SELECT x.*, u.rowid FROM t AS x JOIN u ON x.rowid = u.rowid",
    "SELECT * EXCLUDE a FROM t WHERE rowid = 4",
    "SELECT * EXCLUDE (a) REPLACE (b + 1 AS b) FROM t WHERE rowid = 4",
    "SELECT count(*), max(COLUMNS(*)) FROM t WHERE rowid > 0",
    "SELECT * FROM t WHERE EXISTS (SELECT * FROM u WHERE u.a = t.rowid)",
    "SELECT a FROM t JOIN u USING (rowid, a)",
    "DELETE FROM u WHERE rowid = 2",
    "SELECT rowid, * FROM u",
    "UPDATE t SET b = rowid",
    "BEGIN",
    "UPDATE t SET b = u.rowid + 10 FROM u WHERE u.rowid = t.rowid",
    "INSERT INTO t SELECT rowid, a FROM u WHERE rowid = 3",
    "SELECT rowid, * FROM t",
    "COMMIT",
    "MERGE INTO t USING u ON t.rowid = u.rowid WHEN MATCHED THEN UPDATE SET a = t.rowid",
    "SELECT rowid, * FROM t",
    "CREATE TABLE copied AS SELECT rowid AS n, * FROM t",
    "SELECT * FROM copied",
)


@pytest.mark.slow
@pytest.mark.parametrize("placement", ["REFERENCE", "SHARD BY HASH (a) SHARDS 1"])
def test_rowid_matches_duckdb_on_one_shard(session: Session, placement: str) -> None:
    with duckdb.connect() as plain:
        for table in ("t", "u"):
            plain.execute(f"CREATE TABLE {table} (a INTEGER, b INTEGER); INSERT INTO {table} {ROWS}")
            session.execute(f"CREATE TABLE {table} (a INTEGER, b INTEGER) {placement}")
            session.execute(f"INSERT INTO {table} {ROWS}")
        for sql in STEPS:
            expected, got = plain.execute(sql).fetchall(), rows(session, sql)
            assert sorted(got) == sorted(expected) or not sql.startswith(("SELECT", "FROM")), sql


@pytest.mark.slow
@pytest.mark.parametrize("placement", ["SHARD BY HASH (a)", "SHARD BY EVENLY"])
def test_rowid_is_stable_on_a_sharded_table(session: Session, placement: str) -> None:
    session.execute(f"CREATE TABLE t (a INTEGER) {placement}")
    session.execute("INSERT INTO t SELECT range % 10 FROM range(60)")
    before = dict(rows(session, "SELECT rowid, a FROM t"))
    assert len(before) == 60
    session.execute("INSERT INTO t SELECT 10 + range FROM range(20)")
    for rowid in sorted(before, reverse=True)[:8]:
        assert rows(session, "DELETE FROM t WHERE rowid = ? RETURNING a", [rowid]) == [(before.pop(rowid),)]
    assert dict(rows(session, "SELECT rowid, a FROM t WHERE a < 10")) == before
    session.execute("DELETE FROM t WHERE rowid NOT IN (SELECT min(rowid) FROM t GROUP BY a)")
    assert rows(session, "FROM t ORDER BY a") == [(a,) for a in range(30)]


@pytest.mark.parametrize(
    "query", ["SELECT t FROM t", "SELECT COLUMNS('.*') FROM t", "SELECT 1 FROM t NATURAL JOIN t AS u"]
)
def test_rowid_is_rejected_where_it_would_count_as_a_column(session: Session, query: str) -> None:
    session.execute("CREATE TABLE t (a INTEGER)")
    assert error_of(session, f"{query} WHERE t.rowid = 1").sqlstate == "0A000"
