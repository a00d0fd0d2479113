"""This benchmark shows what still works when a table with a UUID key and an index outgrows `memory_limit`."""

from __future__ import annotations

import hashlib
import random
import statistics
import time
from datetime import datetime, timedelta

import click
import psutil

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.meters import timed
from tests.bench.harness.waits import TIMEOUT_S
from tests.faults.cluster.deployments import processes, wait_for_groups
from tests.faults.cluster.orders import LOAD_ROWS

_TABLE = "CREATE TABLE event (id UUID PRIMARY KEY, tenant INTEGER, created TIMESTAMP, amount INTEGER)"
_START = datetime.fromisoformat("2026-01-01")
_STATEMENTS, _UPSERTS, _UPSERT_ROWS = 100, 5, 1000


@benchmark(runs=1)
@layouts_option("server")
@click.option(
    "--rows", "sizes", multiple=True, default=(10_000_000, 100_000_000), type=click.IntRange(min=1000)
)
@click.option("--memory-limit", default="1GB", help="Of each process.")
def large(bench, layouts, sizes, memory_limit):
    """Grow a keyed table. At each size, run short statements, SIGKILL and reopen."""
    for one in bench.turns(bench.contestants(*layouts)):
        with bench.serve(one, memory_limit=memory_limit) as deployment:
            cluster, rows = deployment.cluster, 0
            cluster["n1"].ask(f"{_TABLE} SHARD BY HASH (id){deployment.target.on}")
            cluster["n1"].ask("CREATE INDEX event_created ON event (created)")
            for size in sorted(sizes):
                for figure, value, unit in _measure(deployment, rows, size):
                    bench.record(f"{size:,} rows: {figure}", one, value, unit)
                rows = size + _STATEMENTS
                verdicts = {row[4] for row in cluster["n1"].ask("CHECK TABLE event")}
                bench.check(one, verdicts == {"ok"}, f"CHECK TABLE says {verdicts}")


def _measure(deployment, loaded, rows):
    """Load the table up to `rows`, and yield each figure with its value and unit. This adds `_STATEMENTS` rows."""
    cluster = deployment.cluster
    with deployment.target.connect(dialect=None) as connection:
        yield "load", timed(_load, connection, loaded, rows), "s"
        for figure, statements, count in _short_statements(rows):
            yield figure, _median_ms(connection, statements, count), "ms"
    used = [psutil.Process(one).memory_info() for name in cluster.nodes for one in processes(cluster, name)]
    yield "resident memory", sum(one.rss for one in used) / 1e6, "MB"
    yield "of which mapped files", sum(one.shared for one in used) / 1e6, "MB"
    yield "SIGKILL and reopening", timed(_kill_and_reopen, cluster, rows + _STATEMENTS), "s"


def _insert(numbers):
    created = f"TIMESTAMP '{_START}' + i * INTERVAL '100 milliseconds'"
    return f"INSERT INTO event SELECT md5(i::TEXT)::UUID, i % 2000, {created}, i % 100 FROM {numbers} AS numbers(i)"


def _load(connection, start, end):
    for first in range(start, end, LOAD_ROWS):
        connection.execute(_insert(f"range({first}, {min(first + LOAD_ROWS, end)})"))


def _short_statements(rows):
    """Yield each figure with its statements, and the row count that each of them must report."""

    def sample(count):
        return random.sample(range(rows), count)

    def upsert():
        listed = ", ".join(f"({number})" for number in sample(_UPSERT_ROWS))
        return f"{_insert(f'(VALUES {listed})')} ON CONFLICT (id) DO UPDATE SET amount = excluded.amount + 1"

    times = [_START + timedelta(milliseconds=100 * number) for number in sample(_STATEMENTS)]
    keys = [hashlib.md5(b"%d" % number, usedforsecurity=False).hexdigest() for number in sample(_STATEMENTS)]
    indexed = [f"SELECT * FROM event WHERE created = '{created}'" for created in times]
    yield "first read by the index", indexed[:1], 1
    yield "read by the index", indexed[1:], 1
    yield "uncached read", [f"SELECT * FROM event WHERE id = '{key}'" for key in keys], 1
    yield "one-row INSERT … SELECT", [_insert(f"(VALUES ({rows + at}))") for at in range(_STATEMENTS)], 1
    yield f"upsert of {_UPSERT_ROWS} keys", [upsert() for _ in range(_UPSERTS)], _UPSERT_ROWS


def _median_ms(connection, statements, rows):
    times_s = []
    for sql in statements:
        began_s = time.perf_counter()
        assert connection.execute(sql).rowcount == rows, sql
        times_s.append(time.perf_counter() - began_s)
    return 1000 * statistics.median(times_s)


def _kill_and_reopen(cluster, rows):
    for node in cluster.nodes.values():
        node.kill()
        node.start()
    cluster.wait_until_healthy(TIMEOUT_S)
    wait_for_groups(cluster)
    assert cluster["n1"].ask("SELECT count(*) FROM event") == [(rows,)]
