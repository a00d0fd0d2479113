"""The result cache stays within its size limit."""

from __future__ import annotations

import tracemalloc

import pytest

from duckraft.engine.gateway.results.cache import Entry, Key, ResultCache
from duckraft.engine.gateway.results.cached_result import CachedResult
from duckraft.engine.session import Session

ENTRY = Entry(CachedResult((), wished=False, count=0, size_bytes=30_000))


def test_the_least_recently_used_entry_is_evicted_first() -> None:
    cache = ResultCache()
    cache.resize(100_000)
    for name in "abacad":
        if cache.get(Key(name, None), 1) is None:
            cache.put(Key(name, None), 1, ENTRY)
    assert [name for name in "abcd" if cache.peek_all_formats(name, 1)] == ["a", "c", "d"]
    cache.resize(40_000)
    assert [name for name in "abcd" if cache.peek_all_formats(name, 1)] == ["d"]
    assert cache.evictions == 3


def test_results_of_another_catalog_version_are_neither_served_nor_stored() -> None:
    cache, key = ResultCache(), Key("a", None)
    cache.resize(100_000)
    cache.get(key, 1)
    cache.put(key, 1, ENTRY)
    assert cache.get(key, 2) is None
    cache.put(key, 1, ENTRY)
    assert (cache.get(key, 2), cache.used_bytes) == (None, 0)


@pytest.mark.slow
def test_the_cache_uses_no_more_memory_than_it_reports(session: Session) -> None:
    session.execute(
        "CREATE TABLE t AS SELECT i AS id, repeat('é', i) AS text, i / 3 AS v FROM range(100) r(i)"
    )
    session.execute("SET result_cache_size = '300KB'")
    cache = session.database.gateway.result_cache
    assert cache is not None
    session.execute("FROM t WHERE v < ?", [-1]).fetchall()
    tracemalloc.start()
    try:
        for number in range(40):
            session.execute("FROM t WHERE v < ?", [number]).fetchall()
        said, before = cache.used_bytes, tracemalloc.get_traced_memory()[0]
        cache.resize(0)
        freed = before - tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert said / 4 < freed <= said <= 300_000
