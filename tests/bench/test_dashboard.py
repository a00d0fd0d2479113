"""The dashboard benchmark at a small scale: its queries find rows, and the embedded database agrees with DuckDB."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import duckdb
import pytest

from tests.bench import comparison
from tests.bench.dashboard.data import workload
from tests.bench.deployment import Layout
from tests.bench.workload import Query

EMBEDDED = Layout(nodes=None, replicas=1, shards=4, threads=1, memory_limit="1GB")


def test_every_query_finds_rows() -> None:
    small = workload(0.01)
    with duckdb.connect() as plain:
        small.load_plain(plain.execute)
        empty = [
            name for name, query in small.queries.items() if not comparison.plain_answer(plain, query).rows
        ]
    assert (len(small.queries), empty) == (30, [])


@pytest.mark.slow
def test_answers_agree_and_a_second_run_reuses_the_databases_and_survives_a_failing_query(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    small = workload(0.002)
    assert comparison.run(small, EMBEDDED, 1, tmp_path), capsys.readouterr().out
    capsys.readouterr()
    queries = {"broken": Query("FROM missing"), "count": Query("SELECT count(*) FROM events")}
    assert not comparison.run(replace(small, queries=queries), EMBEDDED, 1, tmp_path)
    printed = capsys.readouterr().out
    assert "loaded" not in printed
    assert "failed: broken; wrong answers: none" in printed
    assert "furthest behind DuckDB: count" in printed
