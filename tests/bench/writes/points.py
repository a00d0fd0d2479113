"""These benchmarks compare single-row statements of one embedded session with plain DuckDB's."""

from __future__ import annotations

import itertools
import statistics

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED
from tests.bench.harness.meters import percentile

ACCOUNTS = (
    "CREATE TABLE account (id BIGINT PRIMARY KEY, owner VARCHAR NOT NULL, balance DECIMAL(15, 2) NOT NULL)"
)
FILL_ACCOUNTS = "INSERT INTO account SELECT i, 'owner ' || i, i % 1000 FROM range({}) AS numbers (i)"


@benchmark(runs=5)
@click.option("--shards", default=4)
@click.option("--rows", default=100_000, type=click.IntRange(min=1))
@click.option("--iterations", default=1000, type=click.IntRange(min=1), help="Reads of each run.")
def point(bench, shards, rows, iterations):
    """Select one row by its key from a table in memory."""
    workers = _opened(bench, ":memory:", shards)
    for worker in workers.values():
        worker.execute(FILL_ACCOUNTS.format(rows))
    sql = "SELECT id, owner, balance FROM account WHERE id = ?"
    _compare(bench, workers, ((sql, [number * 7919 % rows]) for number in itertools.count()), iterations)


@benchmark(runs=5)
@click.option("--shards", default=8)
@click.option("--rows", default=2000, type=click.IntRange(min=1), help="Inserts of each run.")
def write(bench, shards, rows):
    """Insert single rows into a table on disk, in autocommit mode."""
    sql = "INSERT INTO account VALUES (?, ?, ?)"
    inserts = ((sql, [number, f"owner {number}", number % 1000]) for number in itertools.count())
    _compare(bench, _opened(bench, None, shards), inserts, rows)


def _opened(bench, path, shards):
    workers = {}
    for one in bench.contestants(DUCKDB, EMBEDDED):
        workers[one] = bench.enter_context(bench.embed(one, path, shards=shards))
        workers[one].execute(ACCOUNTS if one.is_peer else f"{ACCOUNTS} SHARD BY HASH (id)")
    return workers


def _compare(bench, workers, statements, count):
    for worker in workers.values():
        worker.latencies_s(itertools.islice(statements, count))
    for one in bench.turns(workers):
        latencies_s = workers[one].latencies_s(itertools.islice(statements, count))
        bench.record("median", one, 1e6 * statistics.median(latencies_s), "µs")
        bench.record("mean", one, 1e6 * statistics.mean(latencies_s), "µs")
        bench.record("99th percentile", one, 1e6 * percentile(latencies_s, 99), "µs")
