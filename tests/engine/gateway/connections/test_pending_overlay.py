"""Queries see all committed rows without waiting for a checkpoint, and overlay only the writes that they may read."""

from __future__ import annotations

import json
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

import duckdb
import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.storage.memtable import Memtable
from tests.support.pending_rows import flush, flush_counts, has_pending_rows, memtables

pytestmark = [pytest.mark.sql, pytest.mark.usefixtures("rows_stay_pending")]

TABLES = {
    "CREATE TABLE t (id INT PRIMARY KEY, tenant INT, name TEXT, share FLOAT)": " SHARD BY HASH (id)",
    "CREATE TABLE log (tenant INT, line TEXT)": " SHARD BY HASH (tenant)",
    "CREATE VIEW totals AS SELECT tenant, count(*) AS n FROM t GROUP BY ALL": "",
    "INSERT INTO t SELECT i, i % 3, 'old', i FROM range(100) AS r(i)": "",
    "PREPARE counted AS SELECT count(*) FROM t WHERE tenant = $1": "",
}
QUERIES = [
    "SELECT * FROM t ORDER BY id",
    "SELECT count(*), max(name) FROM t WHERE tenant = 1",
    "SELECT count(*) FROM t WHERE tenant > 6",
    "SELECT * FROM totals ORDER BY ALL",
    "SELECT count(*), max(line) FROM log WHERE tenant = 7",
    "SELECT count(*) FROM log JOIN t USING (tenant)",
    "SELECT count(*) FROM t UNPIVOT (id FOR kind IN (id, tenant)) WHERE id = 7",
    "SELECT count(*) FROM t JOIN pragma_version() ON name < library_version",
    "EXECUTE counted (3 + 4)",
]


def writes(turn):
    return [
        f"UPDATE t SET name = 'new' WHERE id = {turn}",
        f"UPDATE t SET tenant = 7 WHERE id = {20 + turn}",
        f"DELETE FROM t WHERE id = {40 + turn}",
        f"DELETE FROM t WHERE id = {60 + turn}",
        f"INSERT INTO t (id, tenant, name) VALUES ({60 + turn}, 8, 'again')",
        f"INSERT INTO log VALUES (7, 'line {turn}')",
    ]


@contextmanager
def pinned(database):
    """Simulate a checkpoint on every shard, and fail any call that would wait for it."""

    def refuse(memtable):
        assert not memtable.is_flush_blocked()

    with ExitStack() as stack:
        stack.enter_context(patch.object(Memtable, "wait_until_unpinned", refuse))
        for memtable in memtables(database):
            memtable.flush()
            stack.enter_context(memtable.pinned())
        yield


@pytest.fixture
def oracle(session):
    """Provide plain DuckDB with the same rows, after warming up the fast path for writes in each group."""
    with duckdb.connect() as plain:
        for sql in [*TABLES, *(sql for turn in range(8) for sql in writes(turn))]:
            session.execute(sql + TABLES.get(sql, ""))
            plain.execute(sql)
        yield plain


def compare(session, oracle, statements):
    for sql in statements:
        session.execute(sql)
        oracle.execute(sql)
    for sql in QUERIES:
        assert session.execute(sql).fetchall() == oracle.execute(sql).fetchall(), sql


@pytest.mark.slow
def test_queries_see_the_writes_that_a_checkpoint_holds_back(database, session, oracle):
    with pinned(database):
        compare(session, oracle, writes(10) + writes(11))
        assert has_pending_rows(database)
        with pytest.raises(DataError):
            session.execute("SELECT name::INT FROM t").fetchall()
        session.execute(QUERIES[0])  # Nobody reads this result.
        compare(session, oracle, [*writes(12), "BEGIN"])
        compare(session, oracle, ["COMMIT"])
    compare(session, oracle, writes(13))


def test_exports_files_and_temporary_objects_need_no_flush(database, session, oracle, tmp_path):
    own = ["CREATE TEMP VIEW own AS FROM t", "CREATE TEMP MACRO total() AS (SELECT sum(id) FROM t)"]
    compare(session, oracle, own)
    path = f"'{tmp_path}/t.parquet'"
    with pinned(database):
        compare(
            database.session(), oracle, [*TABLES][-1:] + writes(10)
        )  # Temporary macros disable the fast path.
        assert has_pending_rows(database)
        session.execute(f"COPY (SELECT id::HUGEINT AS id, name FROM t) TO {path}")
        for sql in ("FROM own", "SELECT total()", f"FROM t FULL JOIN {path} AS f USING (id)"):
            ordered = f"{sql} ORDER BY ALL"
            assert session.execute(ordered).fetchall() == oracle.execute(ordered).fetchall()
        assert oracle.execute(f"SELECT id, name FROM t EXCEPT FROM {path}").fetchall() == []
    compare(session, oracle, writes(11))


@pytest.mark.slow
@pytest.mark.internals
def test_a_batch_is_overlaid_and_its_open_result_outlasts_the_flush(database, session, oracle):
    load = "INSERT INTO t (tenant, id) SELECT 1, i FROM range({}, {}) AS r(i)".format
    compare(session, oracle, [load(1000, 1500), load(10_000, 40_000)])
    with pinned(database):
        compare(session, oracle, [*writes(10)[:3], load(2000, 2500)])
        assert any(one._active.batch_bytes for one in memtables(database))
        result, expected = session.execute(QUERIES[0]), oracle.execute(QUERIES[0]).fetchall()
    compare(session, oracle, writes(11))
    assert result.fetchall() == expected


@pytest.mark.internals
def test_a_query_overlays_only_rows_that_it_may_read(database, session, oracle):
    compare(session, oracle, [])
    count = "SELECT count(*) FROM {} WHERE {} = ?".format
    cases = [
        # A changed row may have had any value before, so its key is replaced unless a filter on the key excludes it.
        ("UPDATE t SET tenant = 7 WHERE id = 90", count("t", "tenant"), 1, (1, 1)),
        ("UPDATE t SET tenant = 7 WHERE id = 93", count("t", "tenant"), 0, (1, 1)),
        ("UPDATE t SET tenant = 7 WHERE id = 96", count("t", "tenant"), "7", (1, 1)),
        ("DELETE FROM t WHERE id = 80", count("t", "name"), "new", (0, 1)),
        ("DELETE FROM t WHERE id = 81", count("t", "name"), "old", (0, 1)),
        ("DELETE FROM t WHERE id = 82", count("t", "name COLLATE nocase"), "OLD", (0, 1)),
        ("DELETE FROM t WHERE id = 83", count("t", "name = 'old' OR tenant"), 55, (0, 1)),
        ("DELETE FROM t WHERE id = 84", count("t", "id"), 85, (0, 0)),
        ("INSERT INTO log VALUES (7, 'a')", count("t", "tenant"), 7, (0, 0)),
        ("INSERT INTO log VALUES (7, 'b')", count("log", "tenant = 7 AND line"), "a", (0, 0)),
        ("INSERT INTO log VALUES (7, 'c')", count("log", "tenant = 7 AND line"), "c", (1, 0)),
    ]
    for write, query, value, overlaid in cases:
        database.gateway.transactions.flush_memtables()
        before = flush_counts(database)
        session.execute(write)
        oracle.execute(write)
        for _ in range(2):  # The second run has a cached plan.
            assert session.execute(query, [value]).fetchall() == oracle.execute(query, [value]).fetchall()
        ((text,),) = session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {query}", [value]).fetchall()
        plan = json.loads(text)
        assert (plan.get("pending_rows", 0), plan.get("replaced_keys", 0)) == overlaid, write
        assert has_pending_rows(database)
        assert flush_counts(database) == before, write


NESTED = {
    "BOOLEAN": "i % 2 = 0",
    "ENUM('a', 'b', 'c')": "['a', 'b', 'c'][i % 3 + 1]",
    "HUGEINT": "i::HUGEINT << 70",
    "TEXT[]": "list_transform(range(i % 4), lambda x: nullif(x + i, 9)::TEXT)",
    "INT[2]": "[nullif(i % 3, 0), i]",
    "MAP(TEXT, INT[])": "MAP {i::TEXT: [i, NULL]}",
    "STRUCT(a BOOL, b STRUCT(c TEXT[], d INT[2]))": "{a: i < 9, b: if(i % 4 > 0, {c: [i::TEXT], d: [i, 0]}, NULL)}",
    "STRUCT(a INT)[]": "[{a: i}, NULL, {a: NULL}]",
}


def test_nested_values_survive_the_slices_of_a_batch(database, session):
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(NESTED))
    values = ", ".join(f"if(i % 5 > 0, {value}, NULL)" for value in NESTED.values())
    queries = [
        f"FROM nested WHERE {condition} ORDER BY id" for condition in ("true", "id = 71", "id IN (3, 62)")
    ]
    with duckdb.connect() as plain:
        plain.execute(create := f"CREATE TABLE nested (id INT PRIMARY KEY, n INT, {columns})")
        session.execute(f"{create} SHARD BY HASH (id)")
        for bounds in ("300", "60, 75"):
            source = f"SELECT i, 0, {values} FROM range({bounds}) AS r(i)"
            for each in (plain, session):
                each.execute(f"INSERT INTO nested {source} ON CONFLICT DO UPDATE SET n = n + 1")
            assert has_pending_rows(database)
            for sql in queries:
                assert session.execute(sql).fetchall() == plain.execute(sql).fetchall()
        flush(database)
        assert session.execute(queries[0]).fetchall() == plain.execute(queries[0]).fetchall()
