"""A write to distributed tables matches plain DuckDB, or is rejected with 0A000."""

from __future__ import annotations

import re
from collections.abc import Callable

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.results.query_start import exact_arrow
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql("distributed")

EIGHT = "FROM range(1, 9) AS r(i)"
SETUP = (
    f"CREATE TABLE t SHARD BY HASH (id) AS SELECT i::INT AS id, 0 AS v, chr(64 + i::INT) AS s {EIGHT}",
    f"CREATE TABLE p SHARD BY HASH (v) AS SELECT i AS id, i * 10 AS v, chr(96 + i::INT) COLLATE nocase AS c {EIGHT}",
    f"CREATE TABLE texts SHARD BY HASH (k) AS SELECT repeat('0', i) || '1' AS k, 0 AS v {EIGHT}",
    f"CREATE TABLE letters SHARD BY HASH (k) AS SELECT chr(64 + i::INT) AS k, 0 AS v {EIGHT}",
    f"CREATE TABLE here ON ALL NODES AS SELECT i AS id, 0 AS v {EIGHT}",
    "CREATE TABLE copied REFERENCE AS SELECT 1 AS id, 5 AS v",
    "CREATE MACRO twice(x) AS x * 2",
    "CREATE SEQUENCE numbers",
)
SET_ONE = "WHEN MATCHED THEN UPDATE SET v = 1"
OR_INSERT = "WHEN NOT MATCHED THEN INSERT VALUES"


def fill(session: Session) -> None:
    for sql in SETUP:
        session.execute(sql)


@pytest.fixture
def session(database_with: Callable[..., Database]) -> Session:
    """Provide a session in a transaction, so that the next test finds the same rows."""
    session = database_with(fill).session()
    session.execute("BEGIN")
    return session


@pytest.mark.parametrize(
    ("table", "script"),
    [
        ("t", "MERGE INTO t USING p ON t.id = p.id WHEN MATCHED THEN UPDATE SET v = (SELECT max(v) FROM p)"),
        ("t", f"MERGE INTO t USING p ON t.id = p.id AND EXISTS (FROM p q WHERE q.id = t.id + 1) {SET_ONE}"),
        ("t", f"MERGE INTO t USING (SELECT 1 AS id) s ON (t.id = s.id AND true) OR (s.id > 0) {SET_ONE}"),
        ("t", f"MERGE INTO t USING (SELECT 1 AS id) s ON false BETWEEN false AND t.id = s.id {SET_ONE}"),
        ("t", f"MERGE INTO t USING (VALUES (5000000000), (2)) s(id) USING (id) {SET_ONE}"),
        ("t", f"MERGE INTO t USING (VALUES ('02'), ('30')) s(k) ON id = k {SET_ONE} {OR_INSERT} (k, 2, '')"),
        ("t", f"MERGE INTO t USING p ON t.id = p.id AND t.s = p.c {SET_ONE}"),
        ("texts", f"MERGE INTO texts USING (SELECT 1 AS k) s USING (k) {SET_ONE}"),
        ("letters", f"MERGE INTO letters USING p ON k = c {SET_ONE}"),
        ("t", "UPDATE t SET v = p.v FROM p WHERE t.s = p.c"),
        ("t", "DELETE FROM t WHERE s IN (SELECT c FROM p WHERE id > 2)"),
        ("t", "WITH p AS (SELECT 7 AS v) UPDATE t SET v = (FROM p) + (SELECT count(*) FROM texts)"),
        ("here", "WITH p AS (SELECT 7 AS v) UPDATE here SET v = (SELECT sum(v) FROM p) + (SELECT count(*) FROM t)"),
        ("t", "CREATE TEMP TABLE copied AS SELECT 9 AS v; UPDATE t SET v = (SELECT max(v) FROM copied)"),
        ("(SELECT twice(id) FROM t WHERE id = 1)", "UPDATE t SET v = (SELECT twice(sum(v)) FROM p)"),
        ("(SELECT count(DISTINCT v) FROM t)", "UPDATE t SET v = (SELECT random() * 1e9 FROM copied)"),
        ("(SELECT count(DISTINCT s) FROM t)", "MERGE INTO t USING p USING (id) WHEN MATCHED THEN UPDATE SET s = now()"),
        ("t", f"MERGE INTO t USING p ON t.id = p.id + 4 OR t.v = p.v {OR_INSERT} (p.id, 0, '')"),
        ("letters", f"MERGE INTO letters USING p ON k = c {OR_INSERT} (c, 0)"),
        ("texts", f"MERGE INTO texts USING p ON k = id {OR_INSERT} (id, 0)"),
        ("t", "MERGE INTO t USING p ON t.id = p.id WHEN MATCHED THEN UPDATE SET id = p.v"),
        ("t", "WITH texts AS (FROM p) MERGE INTO t USING p USING (id)"
         " WHEN MATCHED THEN UPDATE SET v = (SELECT max(v) FROM texts WHERE texts.v > t.id)"),
        ("t", "UPDATE t SET v = twice(id) RETURNING twice(v)"),
        ("(SELECT count(DISTINCT v) FROM t)", "UPDATE t SET v = nextval('numbers')"),
        ("t", "CREATE TEMP MACRO abs(x) AS 42; UPDATE t SET v = abs(id) WHERE id = 1"),
        ("t", "CREATE TEMP TABLE copied AS SELECT 1 id, 9 v; UPDATE t SET v = c.v FROM copied c WHERE c.id = t.id"),
        ("here", "UPDATE here SET v = q.v FROM p AS q WHERE q.id = here.id + 5"),
        ("here", "DELETE FROM here WHERE EXISTS (FROM p WHERE p.id = here.id + 5)"),
        ("t", "UPDATE here SET v = 3; INSERT INTO t SELECT id + 8, v, '' FROM here"),
        ("t", "UPDATE here SET v = id; UPDATE t SET v = here.v FROM here WHERE here.id = t.id + 1"),
    ],
)  # fmt: skip
def test_writes_match_duckdb(session: Session, table: str, script: str) -> None:
    with duckdb.connect() as plain:
        for sql in SETUP:
            plain.execute(re.sub(r"SHARD BY HASH \(\w+\)|ON ALL NODES|REFERENCE", "", sql))
        for sql in script.split(";"):
            session.execute(sql, arrow=exact_arrow)  # As PostgreSQL's protocol asks.
            plain.execute(sql)
        query = f"FROM {table} ORDER BY ALL"
        assert rows(session, query) == plain.execute(query).fetchall()


@pytest.mark.parametrize(
    "script",
    [
        "CREATE TEMP TABLE texts (k INT); TRUNCATE texts, t",
    ],
)
def test_a_write_that_a_group_cannot_evaluate_is_rejected(session: Session, script: str) -> None:
    *before, sql = script.split(";")
    for one in before:
        session.execute(one)
    assert error_of(session, sql).sqlstate == "0A000"


def test_truncate_empties_tables_of_both_kinds_or_none(session: Session) -> None:
    counts = "SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM copied), (SELECT count(*) FROM here)"
    session.execute("ROLLBACK")
    assert error_of(session, "TRUNCATE t, here, missing").sqlstate == "42P01"
    assert rows(session, counts) == [(8, 1, 8)]
    assert session.execute("TRUNCATE t, here, copied").rowcount == 17
    assert rows(session, counts) == [(0, 0, 0)]
