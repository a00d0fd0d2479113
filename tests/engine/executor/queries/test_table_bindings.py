"""A query of one tenant sees the memtable's writes exactly as if they had been flushed."""

import random
import re
from contextlib import closing
from unittest.mock import patch

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, Error
from duckraft.engine.gateway.connections import pending_overlay
from duckraft.engine.gateway.connections.pending_overlay import PendingOverlay
from duckraft.engine.storage import key_map
from tests.support.pending_rows import flush_counts, has_pending_rows

pytestmark = pytest.mark.usefixtures("rows_stay_pending")

COLUMNS = {
    "numbers": ("tenant INT, id BIGINT, v INT", "{}", "{}", "{}"),
    "texts": ("tenant VARCHAR, id VARCHAR, v JSON", "'t{}'", "'k{}'", "'[{}]'"),
    "uuid": ("tenant INT, id UUID, v DECIMAL(12, 2)", "{}", "'00000000-0000-0000-0000-{:012}'", "{}.25"),
    "times": (
        "tenant INT, id TIMESTAMP, v TIMESTAMPTZ",
        "{}",
        "'20{:02}-01-01'",
        "'2026-01-01 00:00:{:02}Z'",
    ),
}
QUERIES = (
    "SELECT CAST(t AS VARCHAR) FROM t WHERE tenant = {0} ORDER BY id",
    "SELECT count(*), CAST(max(main.t.id) AS VARCHAR) FROM main.t WHERE tenant = {0}",
    "FROM t SELECT count(DISTINCT v) WHERE t.tenant = {0}",
    "SELECT count(*) FROM t a JOIN t AS b ON a.id < b.id WHERE a.tenant = {0} AND b.tenant = {0}",
    "WITH own AS (SELECT id FROM t WHERE tenant = {0}) SELECT count(*) FROM own, t WHERE tenant = {0}",
    "SELECT (SELECT count(*) FROM t WHERE tenant = {0})",
)


@pytest.fixture
def session():
    with Database.open(shards=1, threads=1) as database, database.session() as session:
        database.gateway.compactor.close()
        yield session


def random_write(rng, tenant, key, value):
    def row():
        return tenant.format(rng.randrange(3)), key.format(rng.randrange(12)), value.format(rng.randrange(60))

    rows = {one[:2]: one for one in (row() for _ in range(rng.choice([1, 1, 6])))}.values()
    one = next(iter(rows))
    where, listed = f"tenant = {one[0]} AND id = {one[1]}", ", ".join(f"({', '.join(one)})" for one in rows)
    return rng.choice(
        [
            f"INSERT INTO t VALUES {listed} ON CONFLICT DO UPDATE SET v = excluded.v",
            f"INSERT INTO t VALUES {listed} ON CONFLICT DO NOTHING",
            f"UPDATE t SET v = {one[2]} WHERE {where}",
            f"DELETE FROM t WHERE {where}",
            f"DELETE FROM t WHERE tenant = {one[0]} AND id IN ({', '.join(one[1] for one in rows)})",
        ]
    )


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("kind", COLUMNS)
def test_random_writes_are_seen_as_in_duckdb(session, kind, seed, monkeypatch):
    (columns, *forms), rng, overlaid = COLUMNS[kind], random.Random(seed), set()
    relation = PendingOverlay.relation

    def recorded(overlay, *given, **options):
        overlaid.add(overlay)
        return relation(overlay, *given, **options)

    monkeypatch.setattr(PendingOverlay, "relation", recorded)
    with closing(duckdb.connect(config={"threads": 1})) as oracle:
        oracle.execute(table := f"CREATE TABLE t ({columns}, PRIMARY KEY (tenant, id))")
        session.execute(f"{table} SHARD BY HASH (tenant)")
        for _ in range(80):
            oracle.execute(write := random_write(rng, *forms))
            session.execute(write)
            query = rng.choices(QUERIES, [20, 1, 4, 4, 4, 1])[0].format(forms[0].format(rng.randrange(3)))
            ours, theirs = session.execute(query), oracle.execute(query)
            assert [column.name for column in ours.columns] == [column[0] for column in theirs.description]
            assert ours.fetchall() == theirs.fetchall(), query
    assert sum(overlay.is_used for overlay in overlaid) > 15


@pytest.fixture
def written(session):
    """This session has a known route, and unflushed writes to two rows of tenant 1."""
    session.execute(
        "CREATE TABLE t (tenant INT, id INT, v VARCHAR, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
    )
    session.execute("INSERT INTO t SELECT 1, range, '0' FROM range(2)")
    for _ in range(3):
        session.execute("UPDATE t SET v = '0' WHERE tenant = 1 AND id = 0")
        session.execute(TOTAL, [1]).fetchall()
    session.database.gateway.transactions.flush_memtables()
    session.execute("UPDATE t SET v = '5' WHERE tenant = 1 AND id = 0")
    assert has_pending_rows(session.database)
    return session


TOTAL = "SELECT sum(v::INT) FROM t WHERE tenant = ?"


def test_a_query_flushes_nothing_even_during_a_checkpoint(written):
    before = flush_counts(written.database)
    assert written.execute(TOTAL, [1]).fetchall() == [(5,)]
    with written.database.gateway.transactions.stores[0].memtable.pinned():
        assert written.execute(TOTAL, [1]).fetchall() == [(5,)]
    assert flush_counts(written.database) == before


def test_a_missing_parameter_is_not_taken_from_the_overlay(written):
    for _ in range(3):
        with pytest.raises(Error, match="not provided"):
            written.execute("SELECT $2, count(*) FROM t WHERE tenant = $1", [1]).fetchall()
        written.execute("UPDATE t SET v = '6' WHERE tenant = 1 AND id = 0")


def test_a_query_sees_its_own_text(written):
    sql = "SELECT current_query(), count(*) FROM t WHERE tenant = 1"
    for _ in range(3):
        assert written.execute(sql).fetchall() == [(sql, 2)]
        written.execute("UPDATE t SET v = '6' WHERE tenant = 1 AND id = 0")


def test_an_error_in_a_pending_row_is_reported_for_the_users_text(written):
    written.execute("UPDATE t SET v = 'x' WHERE tenant = 1 AND id = 0")
    with pytest.raises(DataError, match="Could not convert string 'x'") as caught:
        written.execute(TOTAL, [1]).fetchall()
    assert "ANTI" not in str(caught.value)


@pytest.mark.parametrize(
    ("definitions", "sql"),
    [
        (["CREATE TEMP VIEW own AS FROM t"], "SELECT sum(v::INT) FROM own"),
        (["CREATE TEMP MACRO total() AS (SELECT sum(v::INT) FROM t)"], "SELECT total()"),
        (
            ["ATTACH ':memory:' AS ext", "CREATE VIEW ext.own AS FROM memory.main.t"],
            "SELECT sum(v::INT) FROM ext.own",
        ),
        (
            [
                "ATTACH ':memory:' AS ext",
                "CREATE MACRO ext.total() AS (SELECT sum(v::INT) FROM memory.main.t)",
            ],
            "SELECT ext.total()",
        ),
    ],
)
def test_a_view_or_macro_outside_the_catalog_sees_pending_rows(written, definitions, sql):
    reader = written.database.session()
    for definition in definitions:
        reader.execute(definition)
    for value in (6, 7, 8):
        written.execute(f"UPDATE t SET v = '{value}' WHERE tenant = 1 AND id = 0")
        assert reader.execute(sql).fetchall() == [(value,)]
    written.execute("UPDATE t SET v = '9' WHERE tenant = 1 AND id = 0")
    assert has_pending_rows(written.database)
    assert reader.execute(sql).fetchall() == [(9,)]


@pytest.mark.parametrize("condition", ["EXISTS (FROM t WHERE tenant = 1)", "(SELECT 1 FROM t LIMIT 1) = 1"])
def test_a_subquery_of_a_recursive_cte_finds_its_row(written, condition):
    query = (
        f"WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 3 AND {condition}) FROM c"
    )
    written.execute(f"CREATE VIEW steps AS {query}")
    for number, sql in enumerate([query, "FROM steps"] * 3, 10):
        written.execute(f"INSERT INTO t VALUES (1, {number}, '0')")
        assert written.execute(sql).fetchall() == [(1,), (2,), (3,)]


def test_a_user_cannot_read_pending_rows_by_the_name_of_their_source(written):
    for sql in ("CREATE ROLE reader", "GRANT SELECT ON t TO reader"):
        written.execute(sql)
    reader = written.database.session()
    reader.execute("SET ROLE reader")
    for _ in range(2):
        written.execute("UPDATE t SET v = '6' WHERE tenant = 1 AND id = 0")
    with patch.object(duck, "_execute", wraps=duck._execute) as executed:
        reader.execute("FROM t WHERE tenant = 1").fetchall()
    names = set(re.findall(r"__duckdb_source\w+", str(executed.mock_calls)))
    assert names
    for name in names:
        with pytest.raises(Error, match="does not exist"):
            reader.execute(f"FROM t, {name} WHERE t.tenant = 1")


@pytest.mark.parametrize("more_columns", ["", ", list INT[]"], ids=["replaced", "patched"])
@pytest.mark.parametrize("route", ["", "tenant = 1 AND"])
def test_an_index_scan_finds_a_row_by_its_pending_value(session, monkeypatch, more_columns, route):
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    session.execute(
        f"CREATE TABLE t (tenant INT, id INT, v INT{more_columns}, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
    )
    session.execute("INSERT INTO t (tenant, id, v) SELECT 1, range, range FROM range(300000)")
    session.execute("CREATE INDEX by_v ON t (v)")
    for value in (-1, -2, -3):
        session.execute("UPDATE t SET v = ? WHERE tenant = 1 AND id = 7", [value])
        with patch.object(duck, "_execute", wraps=duck._execute) as executed:
            assert session.execute(
                f"SELECT id FROM t WHERE {route} v IN (7, 8, {value}) ORDER BY id"
            ).fetchall() == [(7,), (8,)]
            assert session.execute(f"SELECT id FROM t WHERE {route} v = {value}").fetchall() == [(7,)]
    assert has_pending_rows(session.database)
    assert more_columns or "rowid" in str(executed.mock_calls)  # A patch may need a full scan.


@pytest.mark.parametrize("tenant", ["tenant = 1", "tenant > 0"], ids=["routed", "split"])
@pytest.mark.parametrize(
    "write",
    [
        "DELETE FROM t WHERE tenant = 1 AND id IN (SELECT unnest(range(300, 500)))",
        "INSERT OR REPLACE INTO t SELECT 1, unnest(range(300, 500)), -1",
        "INSERT OR REPLACE INTO t SELECT 1, unnest(range(3)), 1000",
        "UPDATE t SET v = 1000 WHERE tenant = 1 AND id = 0",
    ],
)
def test_a_top_n_reads_enough_stored_rows_to_replace_those_that_are_gone(tenant, write):
    table, load = (
        "CREATE TABLE t (tenant INT, id INT, v INT, PRIMARY KEY (tenant, id))",
        "INSERT INTO t SELECT range // 500, range % 500, range % 500 - range // 1000 * 400 FROM range(2000)",
    )
    query = f"SELECT tenant, id FROM t AS x WHERE {tenant} AND id <> ? ORDER BY v DESC, x.id, tenant LIMIT ? OFFSET 2"
    with Database.open(shards=2, threads=1) as database, closing(duckdb.connect()) as oracle:
        session = database.session()
        for connection, layout in ((session, "SHARD BY HASH (tenant)"), (oracle, "")):
            connection.execute(f"{table} {layout}")
            connection.execute(load)
        database.gateway.transactions.flush_memtables()
        for sql in (write.replace("tenant = 1", "tenant = 9"), write):
            session.execute(sql)
            oracle.execute(sql)
        with patch.object(pending_overlay, "first_rows", wraps=pending_overlay.first_rows) as narrowed:
            for limit in (5, 0, None):
                expected = oracle.execute(query, [298, limit]).fetchall()
                assert session.execute(query, [298, limit]).fetchall() == expected
        assert narrowed.called


@pytest.mark.parametrize("tenant", ["tenant = 1", "true"])
@pytest.mark.parametrize(
    ("items", "rest", "is_narrowed"),
    [
        ("round(v / 2, 1), CAST(id AS VARCHAR) AS key", "ORDER BY id DESC", True),
        ("v, id", "ORDER BY 2 DESC", True),
        ("v AS id, id AS v", "ORDER BY id", True),
        ("s.id", "ORDER BY id", False),
        ("(s.id)", "ORDER BY id", False),
        ("s.*", "ORDER BY id", False),
        ("sign(v)", "ORDER BY id", False),
        ("v AS a, a AS b", "ORDER BY b", None),
        ('v::VARCHAR AS "user"', "AND \"user\" LIKE '%7' ORDER BY id", False),
        ('v AS "user", "user" || \'!\' AS shout', "ORDER BY id", None),
        ('v % 7 AS "user", count(*)', 'GROUP BY "user" ORDER BY "user"', False),
    ],
)
def test_a_top_n_keeps_the_meaning_of_its_select_list(tenant, items, rest, is_narrowed):
    query = f"SELECT {items} FROM t WHERE {tenant} {rest} LIMIT 3"
    with Database.open(shards=2, threads=1) as database, closing(duckdb.connect()) as oracle:
        session = database.session()
        for connection, layout in ((session, "SHARD BY HASH (tenant)"), (oracle, "")):
            connection.execute("CREATE MACRO sign(x) AS count(x) OVER ()")
            connection.execute(
                f"CREATE TABLE t (tenant INT, id INT, v INT, s STRUCT(id INT), PRIMARY KEY (tenant, id)) {layout}"
            )
            connection.execute(
                "INSERT INTO t SELECT range % 2, range, -range, {'id': -range} FROM range(500)"
            )
            connection.execute("DELETE FROM t WHERE (tenant, id) IN ((1, 1), (1, 499))")
        assert has_pending_rows(database)
        with patch.object(pending_overlay, "first_rows", wraps=pending_overlay.first_rows) as narrowed:
            for _ in range(2):
                assert session.execute(query).fetchall() == oracle.execute(query).fetchall()
        assert is_narrowed in (narrowed.called, None)


def test_a_top_n_does_not_fail_for_a_row_that_is_gone(written):
    written.execute("INSERT INTO t VALUES (1, 2, 'no number')")
    written.database.gateway.transactions.flush_memtables()
    written.execute("DELETE FROM t WHERE tenant = 1 AND id IN (SELECT unnest([2, 3]))")
    assert has_pending_rows(written.database)
    query = "SELECT id FROM t WHERE tenant = 1 AND v::INT >= 0 ORDER BY id DESC LIMIT 1"
    assert written.execute(query).fetchall() == [(1,)]


def test_a_top_n_of_a_view_is_none_of_its_table():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute("CREATE TABLE t (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)")
        session.execute("INSERT INTO t SELECT range, range FROM range(1000)")
        session.execute("CREATE VIEW negated AS SELECT id, -v AS v FROM t")
        database.gateway.transactions.flush_memtables()
        session.execute("DELETE FROM t WHERE id IN (SELECT unnest(range(500, 520)))")
        assert has_pending_rows(database)
        assert session.execute("SELECT id FROM negated ORDER BY v LIMIT 2").fetchall() == [(999,), (998,)]
