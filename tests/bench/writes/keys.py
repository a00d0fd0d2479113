"""This benchmark measures the cost of cross-shard unique and foreign keys, against a table that has neither."""

from __future__ import annotations

import itertools
import statistics

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import EMBEDDED

_TABLES = {
    "plain": "email VARCHAR, team INTEGER",
    "unique_key": "email VARCHAR UNIQUE, team INTEGER",
    "foreign_key": "email VARCHAR, team INTEGER REFERENCES teams",
}
_TEAMS, _BATCH_ROWS = 1000, 10_000
_INSERTS_PER_TURN = 100
"""A turn has many statements, so that one table's key probes do not flush another's buffered rows."""


@benchmark(runs=5)
@click.option("--shards", default=4)
@click.option("--rows", default=1_000_000, type=click.IntRange(min=1000))
@click.option(
    "--iterations", default=5000, type=click.IntRange(min=_INSERTS_PER_TURN), help="Single inserts."
)
def keys(bench, shards, rows, iterations):
    """Time loads and inserts into embedded tables that are sharded by their primary key."""
    workers = {}
    for version in bench.contestants(EMBEDDED):
        worker = bench.enter_context(bench.embed(version, shards=shards))
        worker.execute("CREATE TABLE teams (id INTEGER PRIMARY KEY)")
        worker.execute(f"INSERT INTO teams FROM range({_TEAMS})")
        workers |= {version.variant(table): worker for table in _TABLES}
    for one in bench.turns(workers):
        workers[one].execute(
            f"CREATE OR REPLACE TABLE {one.label} (id BIGINT PRIMARY KEY, {_TABLES[one.label]})"
        )
        workers[one].execute("CHECKPOINT")
        bench.record("load of all rows", one, _load_ms(workers[one], one.label, 0, rows), "ms")
    ids = itertools.count(rows, _BATCH_ROWS)
    for one in bench.turns(workers):
        bench.record(
            f"load of {_BATCH_ROWS:,} more",
            one,
            _load_ms(workers[one], one.label, next(ids), _BATCH_ROWS),
            "ms",
        )
    ids = itertools.count(next(ids))
    for one in bench.turns(workers, iterations // _INSERTS_PER_TURN):
        latencies_s = workers[one].latencies_s(
            (f"INSERT INTO {one.label} VALUES (?, ?, ?)", [key, f"{key}@example.org", key % _TEAMS])
            for key in itertools.islice(ids, _INSERTS_PER_TURN)
        )
        bench.record("single insert", one, 1000 * statistics.mean(latencies_s), "ms")


def _load_ms(worker, table, first, rows):
    values = f"i, hash(i) || '@example.org', i % {_TEAMS}"
    return (
        1000 * worker.time(f"INSERT INTO {table} SELECT {values} FROM range({first}, {first + rows}) r(i)")[0]
    )
