"""This benchmark compares pandas and Arrow results of duckraft, embedded and served, with in-process DuckDB's."""

from __future__ import annotations

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED, SERVER

_ROWS = "SELECT range AS id, range * 1.5::DOUBLE AS amount, 'name ' || range % 1000 AS name FROM range({})"


@benchmark(runs=5)
@click.option("--rows", default=1_000_000, type=click.IntRange(min=1))
@click.option("--shards", default=4)
def frames(bench, rows, shards):
    """Time reading a table of three columns into pandas and Arrow."""
    workers = {}
    for one in bench.contestants(DUCKDB, EMBEDDED, SERVER):
        opened = bench.connect(one, bench.enter_context(bench.serve(one))) if one.nodes else bench.embed(one)
        worker = workers[one] = bench.enter_context(opened)
        layout = "" if one.is_peer else f"SHARD BY HASH (id) SHARDS {shards}"
        worker.execute(f"CREATE TABLE t {layout} AS {_ROWS.format(rows)}")
        worker.execute("CHECKPOINT")
    for fetch in ("pandas", "Arrow"):
        for one, worker in workers.items():
            bench.check(one, worker.time("FROM t", fetch=fetch)[1] == rows, f"{fetch} has not all rows")
        for one in bench.turns(workers):
            bench.record(fetch, one, 1000 * workers[one].time("FROM t", fetch=fetch)[0], "ms")
