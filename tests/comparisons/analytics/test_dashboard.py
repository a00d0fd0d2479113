"""At a small scale, the dashboard queries find rows, and an embedded database agrees with DuckDB."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from tests.comparisons.analytics.answers import check, plain_answer, sharded_answer
from tests.comparisons.analytics.dashboard.data import workload


def test_every_query_finds_rows() -> None:
    small = workload(0.01)
    with duckdb.connect() as plain:
        small.load_plain(plain.execute)
        empty = [name for name, query in small.queries.items() if not plain_answer(plain, query).rows]
    assert (len(small.queries), empty) == (30, [])


@pytest.mark.slow
def test_the_results_match_plain_duckdb(tmp_path: Path) -> None:
    small = workload(0.002)
    with duckdb.connect() as plain, Database.open(tmp_path / "data", shards=4, threads=1) as database:
        session = database.session()
        small.load_plain(plain.execute)
        small.load_sharded(lambda sql: session.execute(sql).close())
        session.execute("CHECKPOINT")
        for name, query in small.queries.items():
            assert check(partial(plain_answer, plain), query, sharded_answer(session, query)) is None, name
