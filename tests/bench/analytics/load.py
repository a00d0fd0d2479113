"""This benchmark loads TPC-H's largest table from Parquet into new files, with a warm page cache."""

from __future__ import annotations

import click

from tests.bench.harness.bench import THREADS, benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED
from tests.bench.harness.meters import timed
from tests.comparisons.analytics.tpch import data


@benchmark(runs=5)
@click.option("--scale", default=1.0, help="The scale factor.")
@click.option("--shards", default=4)
@click.option("--threads", default=THREADS)
def load(bench, scale, **settings):
    """Load lineitem from Parquet, compared with DuckDB."""
    files, table = data.generate(scale), data.tables()["lineitem"]
    data.file("lineitem", files).read_bytes()  # Otherwise the first load would be the slowest.
    for one in bench.turns(bench.contestants(DUCKDB, EMBEDDED)):
        with bench.embed(one, **settings) as worker:
            worker.execute(table.create if one.is_peer else table.sharded(()))
            copy_s, _ = worker.time(data.copy_sql("lineitem", files))
            bench.record("COPY", one, copy_s, "s")
            bench.record("COPY and close", one, copy_s + timed(worker.close), "s")
