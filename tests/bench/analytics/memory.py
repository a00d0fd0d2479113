"""This benchmark finds the lowest `memory_limit` that suffices for a sort or a load, in duckraft and in DuckDB.

Each attempt runs in a new process. The limit is found by bisection, in steps of 15%. Near that limit, success depends
on thread scheduling.
"""

from __future__ import annotations

import bisect
import shutil

import click
import duckdb

from tests.bench.harness.bench import THREADS, benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED
from tests.bench.harness.meters import peak_mb
from tests.bench.harness.worker import WorkerError

WORKLOADS = ("sort", "load")
_TABLE = "CREATE TABLE events (id BIGINT, parent BIGINT, note VARCHAR)"
_ROWS = (
    "SELECT range AS id, (hash(range) % {0})::BIGINT AS parent, md5(range::VARCHAR) AS note FROM range({0})"
)
_LIMITS_MB = tuple(round(16 * 1.15**step) for step in range(31))
_OUT_OF_MEMORY = ("Out of Memory", "to allocate", "not allocate", "to pin")
"""If a commit or a checkpoint runs out of memory, only the message shows it."""


@benchmark(runs=1)
@click.argument("works", nargs=-1, type=click.Choice(WORKLOADS))
@click.option("--rows", default=3_000_000, type=click.IntRange(min=1))
@click.option("--shards", default=4)
@click.option("--threads", default=THREADS)
def memory(bench, works, rows, shards, threads):
    """Find the lowest memory_limit for a sort and a load, and the peak resident memory with it."""
    file = bench.enter_context(bench.scratch()) / "events.parquet"
    with duckdb.connect() as plain:
        plain.execute(f"COPY ({_ROWS.format(rows)}) TO '{file}'")
    copy = f"COPY events FROM '{file}'"
    for work in works or WORKLOADS:
        for one in bench.turns(bench.contestants(DUCKDB, EMBEDDED)):
            with bench.scratch() as folder:
                with bench.embed(one, folder / "data") as worker:
                    worker.execute(_TABLE if one.is_peer else f"{_TABLE} SHARD BY HASH (id) SHARDS {shards}")
                    if work == "sort":
                        worker.execute(copy)
                    worker.close()
                limit_mb, resident_mb = _search(
                    bench, one, folder, copy if work == "load" else None, rows, threads
                )
            bench.record(f"{work}: lowest limit", one, limit_mb, "MB")
            bench.record(f"{work}: peak resident memory", one, resident_mb, "MB")


def _search(bench, contestant, original, copy, rows, threads):
    """Return the lowest limit and the peak memory for a COPY statement, or without one for the sort."""
    peaks_mb = {}

    def suffices(limit_mb):
        with bench.scratch() as folder:
            shutil.copytree(original, folder, dirs_exist_ok=True)
            try:
                with bench.embed(
                    contestant, folder / "data", memory_limit=f"{limit_mb}MB", threads=threads
                ) as worker:
                    if copy:
                        worker.execute(copy)
                        ((found,),) = worker.execute("SELECT count(*) FROM events")
                    else:
                        _, found = worker.time("SELECT * FROM events ORDER BY note", fetch="batches")
                    worker.close()
                    peaks_mb[limit_mb] = peak_mb(worker.process_id)
            except WorkerError as error:
                if any(words in str(error) for words in _OUT_OF_MEMORY):
                    return False
                raise
        bench.check(contestant, found == rows, f"{found} rows instead of {rows}")
        return True

    bisect.bisect_left(_LIMITS_MB, True, key=suffices)
    if not peaks_mb:
        raise click.ClickException(f"{contestant}: {_LIMITS_MB[-1]} MB are not enough")
    return min(peaks_mb.items())
