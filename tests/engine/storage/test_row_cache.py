"""Point statements get stored rows from the extents, and the row cache holds only what these cannot tell."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.dml.point.tables import describe
from duckraft.engine.storage import extent_cache, key_map, row_cache
from duckraft.engine.storage.row_decoder import INEXACT
from duckraft.engine.storage.write_set import UNKNOWN

pytestmark = pytest.mark.usefixtures("rows_stay_pending")

NUMBERS = "CREATE TABLE t (k INT PRIMARY KEY, v INT)", "INSERT INTO t SELECT 2 * range, -range FROM range(50)"


@pytest.fixture
def database():
    with Database.open(shards=1) as database:
        yield database


@pytest.fixture
def copies_at_once(database, monkeypatch):
    monkeypatch.setattr(extent_cache, "QUERY_COST", 10**12)
    monkeypatch.setattr(row_cache, "_MAPPED_MISSES", 0)
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    run_and_flush(database, "CREATE TABLE opens_the_shard (k INT)")
    extents = database.gateway.transactions.stores[0].extents
    extents.on_due = extents.fill


def cache_of(database, *statements):
    run_and_flush(database, *statements)
    cache = database.gateway.transactions.stores[0].memtable.cache
    cache.limit_bytes = 64 << 20
    return cache, describe(database.gateway, database.catalog.table("main", "t")).layout


def run_and_flush(database, *statements):
    with database.session() as session:
        for sql in statements:
            session.execute(sql)
    database.gateway.transactions.flush_memtables()


def without_queries():
    return patch.multiple(duck, execute=None, arrow_stream=None)


@pytest.mark.usefixtures("copies_at_once")
@pytest.mark.parametrize(
    ("kind", "exact", "inexact"),
    [
        ("TINYINT", ["-128", "127"], []),
        ("UINTEGER", ["4294967295"], []),
        ("UBIGINT", [f"{2**64 - 1}"], []),
        ("BOOLEAN", ["true", "false"], []),
        ("DOUBLE", ["-1.5e300", "0"], ["'nan'", "'-inf'"]),
        ("DECIMAL(4, 2)", ["0", "-99.99"], []),
        ("DECIMAL(38, 10)", [f"-{'9' * 28}.{'9' * 10}", "0", "0.0000000001"], []),
        ("VARCHAR", ["''", "'a🦆'", "repeat('x', 4000)"], ["repeat('é', 2001)"]),
        ("JSON", ["'{\"a\": [1]}'"], []),
        ("BLOB", ["''", "'\\x00\\xFF'"], ["encode(repeat('x', 4001))"]),
        ("UUID", [f"'{'f1' * 16}'", f"'{'01' * 16}'"], []),
        ("DATE", ["'0002-01-01'", "'9998-12-31'"], ["'infinity'", "'0001-12-31'", "'9999-01-01'"]),
        ("TIMESTAMP", ["'1969-12-31 23:59:59.999999'"], ["'-infinity'", "'10000-01-01'"]),
        ("TIMESTAMPTZ", ["'2026-03-29 02:30:00.5+02'"], ["'infinity'"]),
    ],
)
def test_an_extent_gives_the_values_of_duckdb(database, kind, exact, inexact):
    values = [*exact, "NULL", *inexact]
    rows = ", ".join(f"({key}, CAST({value} AS {kind}))" for key, value in enumerate(values))
    cache, layout = cache_of(
        database, f"CREATE TABLE t (k INT PRIMARY KEY, v {kind})", f"INSERT INTO t FROM (VALUES {rows})"
    )
    with database.gateway.transactions.stores[0].key_maps.connect() as connection:
        stored = duck.rows(connection, f"FROM t WHERE k <= {len(exact)} ORDER BY k")
    cache.note_misses(layout, [(0,)])
    keys = [(key,) for key in range(len(values))]
    with without_queries():
        assert repr(cache.peek(layout, keys)) == repr([*stored, *[UNKNOWN] * len(inexact)])
    assert all(cache.load(layout, key) is INEXACT for key in keys[len(stored) :])


@pytest.mark.usefixtures("copies_at_once")
@pytest.mark.parametrize("kind", ["INT", "TEXT", "UUID", "DATE", "TIMESTAMP", "TIMESTAMPTZ"])
def test_copied_rows_and_free_keys_cost_no_query_and_no_memory(database, kind):
    value = {"INT": "range", "TEXT": "range", "UUID": "md5(range::TEXT)"}.get(
        kind, "DATE '1969-12-30' + range::INT"
    )
    rows = f"SELECT 7, CAST({value} AS {kind}), range FROM range(9)"
    cache, layout = cache_of(
        database,
        f"CREATE TABLE t (a INT, k {kind}, v INT, PRIMARY KEY (a, k))",
        f"INSERT INTO t {rows} WHERE range != 4",
    )
    every = database.session().execute(rows).fetchall()
    cache.note_misses(layout, [every[0][:2]])
    with without_queries():
        assert [cache.load(layout, row[:2]) for row in every[::-1]][::-1] == [*every[:4], None, *every[5:]]
        assert cache.peek(layout, [row[:2] for row in every]) == [*every[:4], None, *every[5:]]
    assert cache.size_bytes == 0


def test_a_miss_fetches_only_its_own_row(database):
    cache, layout = cache_of(database, *NUMBERS)
    assert [cache.load(layout, (key,)) for key in range(0, 40, 4)] == [
        (key, -key // 2) for key in range(0, 40, 4)
    ]
    assert [cache.get(layout, (key,)) for key in (4, 6)] == [(4, -2), UNKNOWN]


@pytest.mark.usefixtures("copies_at_once")
def test_a_key_map_that_lags_finds_rows_but_shows_no_key_to_be_free(database):
    cache, layout = cache_of(database, *NUMBERS)
    cache.note_misses(layout, [(0,)])
    run_and_flush(database, "INSERT INTO t FROM (VALUES (1, 1), (3, 3))")
    assert cache.peek(layout, [(2,), (3,), (5,)]) == [(2, -1), UNKNOWN, UNKNOWN]
    assert [cache.load(layout, (key,)) for key in (3, 5)] == [(3, 3), None]


@pytest.mark.usefixtures("copies_at_once")
def test_a_row_that_a_flush_updates_in_place_stays_cached(database):
    update = "UPDATE t SET v = v + 100 WHERE k = {}".format
    run_and_flush(database, *NUMBERS)
    with database.session() as session:
        for key in (-1, -1, 2, 4):
            session.execute(update(key))
        run_and_flush(database)
        with without_queries():
            session.execute(update(4))
    assert database.session().execute("SELECT sum(v) FROM t WHERE k < 6").fetchall() == [(297,)]


@pytest.mark.parametrize("kind", ["INT", "UUID"])
def test_a_flush_of_batches_evicts_only_their_keys(database, kind):
    rows = f"SELECT CAST({'range' if kind == 'INT' else 'md5(range::TEXT)'} AS {kind}), {{}} FROM range({{}})".format
    cache, layout = cache_of(
        database, f"CREATE TABLE t (k {kind} PRIMARY KEY, v INT)", f"INSERT INTO t {rows(0, 3)}"
    )
    keys = [row[:1] for row in database.session().execute(rows(0, 3)).fetchall()]
    for key in keys:
        cache.load(layout, key)
    run_and_flush(database, f"INSERT OR REPLACE INTO t {rows(1, 2)}")
    assert [cache.get(layout, key) for key in keys] == [UNKNOWN, UNKNOWN, (*keys[2], 0)]
    assert cache.load(layout, keys[0]) == (*keys[0], 1)


@pytest.mark.parametrize(("kind", "keys"), [("TEXT", "abmnzé"), ("BIGINT", (-9, -8, 5, 6, 70, 80))])
@pytest.mark.parametrize("source", ["VALUES (1, {!r})", "SELECT unnest([1]), {!r}"])
def test_keys_above_the_greatest_are_known_to_be_free_until_they_are_written(database, kind, keys, source):
    *low, stored, above, written, last = keys
    insert = f"INSERT INTO t {source}".format
    create = f"CREATE TABLE t (a INT, k {kind}, PRIMARY KEY (a, k))"
    cache, layout = cache_of(database, create, insert(stored))
    assert [cache.load(layout, (1, key)) for key in low] == [None, None]
    assert [cache.get(layout, (1, key)) for key in (stored, above, last)] == [UNKNOWN, None, None]
    run_and_flush(database, insert(written))
    assert cache.get(layout, (1, written)) in (UNKNOWN, (1, written))
    assert cache.get(layout, (1, above)) is UNKNOWN


def test_the_least_recently_used_rows_are_evicted(database):
    cache, layout = cache_of(database, *NUMBERS)
    cache.load(layout, (0,))
    cache.limit_bytes = 2 * cache.size_bytes + 20
    cache.load(layout, (2,))
    cache.get(layout, (0,))
    cache.load(layout, (4,))
    assert [cache.get(layout, (key,)) for key in (0, 2, 4)] == [(0, 0), UNKNOWN, (4, -2)]


def test_a_small_table_that_keeps_missing_finds_free_keys_without_a_query(database):
    cache, layout = cache_of(database, "CREATE TABLE t (k TEXT PRIMARY KEY)", "INSERT INTO t VALUES ('x')")
    for number in range(70):
        assert cache.load(layout, (str(number),)) is None
    with without_queries():
        assert cache.load(layout, ("b",)) is None
    run_and_flush(database, "INSERT INTO t VALUES ('c')")
    assert [cache.load(layout, (key,)) for key in "xc"] == [("x",), ("c",)]
