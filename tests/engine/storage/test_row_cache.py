"""The row cache reads whole pages, several at a time where they fit."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.dml.point.tables import describe
from duckraft.engine.storage.row_cache import INEXACT
from duckraft.engine.storage.write_set import UNKNOWN, WriteSet


@pytest.fixture
def database():
    with Database.open(shards=1) as database:
        yield database


def cache_of(database, *statements):
    for sql in statements:
        database.session().execute(sql)
    database.gateway.transactions.flush_memtables()
    cache = database.gateway.transactions.stores[0].memtable.cache
    cache.limit_bytes = 64 << 20
    return cache, describe(database.gateway, database.catalog.table("main", "t")).layout


def test_a_page_gives_the_values_of_duckdb(database):
    cache, layout = cache_of(
        database,
        "CREATE TABLE t (name VARCHAR, k BIGINT, n INT, u UBIGINT, b BOOL, d DATE, PRIMARY KEY (name, k))",
        f"INSERT INTO t VALUES ('a', -2, NULL, 1, true, '2026-01-01'), ('a', -7, 5, {2**64 - 1}, false, NULL),"
        " ('a', -3, 1, 1, true, 'infinity'), ('b', -4, 1, 1, true, NULL)",
    )
    assert cache.load(layout, ("a", -1), expects_neighbors=True) is None
    stored = database.session().execute("FROM t WHERE k IN (-2, -7) ORDER BY k").fetchall()
    assert repr([cache.get(layout, ("a", key)) for key in (-7, -2)]) == repr(stored)
    assert cache.get(layout, ("a", -3)) is INEXACT
    assert cache.get(layout, ("a", -4)) is cache.get(layout, ("a", -1024)) is None
    assert cache.get(layout, ("b", -4)) is cache.get(layout, ("a", 0)) is UNKNOWN


def test_a_miss_prefetches_a_run_once_the_page_size_is_known(database):
    cache, layout = cache_of(
        database,
        "CREATE TABLE t (k INT PRIMARY KEY, v INT)",
        "INSERT INTO t SELECT range, -range FROM range(20000)",
    )
    cache.load(layout, (17000,), expects_neighbors=True)
    assert cache.get(layout, (18000,)) is UNKNOWN
    assert cache.load(layout, (5000,), expects_neighbors=True) == (5000, -5000)
    assert [cache.get(layout, (key,)) for key in range(16384)] == [(key, -key) for key in range(16384)]
    assert cache.get(layout, (-1,)) is UNKNOWN
    assert cache.size_bytes < 20 * 16384


def test_text_keys_above_the_greatest_are_known_to_be_free_until_they_are_written(database):
    cache, layout = cache_of(database, "CREATE TABLE t (k VARCHAR PRIMARY KEY)", "INSERT INTO t VALUES ('m')")
    for number in range(8):
        cache.load(layout, (str(number),))
    assert [cache.get(layout, (key,)) for key in "mné"] == [UNKNOWN, None, None]
    (writes := WriteSet()).put(layout, ("z",), ("z",), None)
    with cache.changing(writes):
        pass
    assert [cache.get(layout, (key,)) for key in "zé"] == [UNKNOWN, None]
    database.session().execute("INSERT INTO t SELECT 'é'")
    database.gateway.transactions.flush_memtables()
    assert cache.get(layout, ("é",)) is UNKNOWN


def test_prefetching_does_not_evict_other_pages(database):
    cache, layout = cache_of(
        database, "CREATE TABLE t (k INT PRIMARY KEY)", "INSERT INTO t FROM range(20000)"
    )
    cache.limit_bytes = 50_000
    for key in (17000, 5000):
        cache.load(layout, (key,), expects_neighbors=True)
    assert [cache.get(layout, (key,)) for key in (17001, 2000, 5001)] == [(17001,), UNKNOWN, (5001,)]


def test_a_small_page_does_not_trigger_a_prefetch_of_long_rows(database):
    cache, layout = cache_of(
        database,
        "CREATE TABLE t (k INT PRIMARY KEY, s VARCHAR)",
        "INSERT INTO t SELECT range, repeat('x', 2000) FROM range(1023, 4096)",
    )
    for key in (-1, 1024):
        cache.load(layout, (key,), expects_neighbors=True)
    found = [cache.get(layout, (key,)) for key in (1023, 1025, 2048, 4096)]
    assert found == [UNKNOWN, (1025, "x" * 2000), UNKNOWN, None]


def test_a_small_table_that_keeps_missing_finds_free_keys_without_a_query(database):
    cache, layout = cache_of(database, "CREATE TABLE t (k TEXT PRIMARY KEY)", "INSERT INTO t VALUES ('a')")
    for number in range(70):
        assert cache.load(layout, (str(number),)) is None
    with patch.object(duck, "execute", side_effect=AssertionError):
        assert cache.load(layout, ("b",)) is None
    cache_of(database, "INSERT INTO t VALUES ('c')")
    assert [cache.load(layout, (key,)) for key in "ac"] == [("a",), ("c",)]
