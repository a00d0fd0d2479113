"""The catalog is populated during concurrent DDL."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from duckraft.engine.postgres.pg_catalog import population
from tests.engine.postgres.pg_catalog.support import Asking


@pytest.mark.slow
def test_a_table_is_renamed_concurrently(empty: Asking, monkeypatch: pytest.MonkeyPatch) -> None:
    empty("CREATE TABLE old AS SELECT 'text' AS a")
    statistics, renamed = empty.session.context.gateway.statistics, list[bool]()
    measure = statistics.bytes_of

    def overtaken(*arguments: Any) -> int:
        if not renamed:
            renamed.append(True)
            with empty.session.database.session() as other:
                other.execute("ALTER TABLE old RENAME TO new")
        return measure(*arguments)

    monkeypatch.setattr(statistics, "bytes_of", overtaken)
    population.refresh(empty.session.context.gateway, "SELECT pg_table_size(oid) FROM pg_class")
    assert empty("SELECT relname FROM pg_class WHERE relname IN ('old', 'new')") == [("new",)]
    assert renamed


@pytest.mark.slow
def test_only_a_query_for_bytes_measures_each_table(empty, monkeypatch):
    empty("CREATE TABLE t AS SELECT repeat('x', 1000) AS v FROM range(50)")
    with monkeypatch.context() as patched:
        patched.setattr(empty.session.context.gateway.statistics, "bytes_of", None)
        assert empty("SELECT reltuples FROM pg_class WHERE relname = 't'") == [(50,)]
    assert 50_000 <= empty("SELECT pg_table_size('t')")[0][0] < 60_000


def test_population_does_not_wait_for_the_system_tables(empty):
    empty("CREATE TABLE t (a INT)")
    with ThreadPoolExecutor() as pool, empty.session.context.gateway.system_lock:
        assert pool.submit(empty, "SELECT relnatts FROM pg_class WHERE relname = 't'").result(60) == [(1,)]
