"""This benchmark measures what three incremental materialized views cost the writes to their embedded table."""

from __future__ import annotations

import random
import time

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import EMBEDDED

_TABLE = """
    CREATE TABLE events (id BIGINT PRIMARY KEY, created TIMESTAMP, customer INTEGER, kind VARCHAR, amount DECIMAL(9, 2))
"""
_LOAD = """
    INSERT INTO events SELECT range, TIMESTAMP '2026-01-01' + to_milliseconds(range * 150), hash(range) % 100000,
        ['click', 'view', 'sale', 'refund'][1 + range % 4], hash(range + 1) % 100000 / 100 FROM range({}, {})
"""
_VIEWS = {
    "hourly": """
        SELECT date_trunc('hour', created) AS hour, count(*) AS events, sum(amount) AS total, avg(amount) AS mean,
            min(amount) AS least, max(amount) AS most FROM events GROUP BY 1
    """,
    "customers": "SELECT created::DATE, approx_count_distinct(customer) FROM events GROUP BY 1",
    "kinds": "SELECT kind, count(*), sum(amount) FROM events GROUP BY 1 ORDER BY 3 DESC",
}


def _point_write(key):
    """Return a random write: 80% insert the next event, and the rest update or delete a recent one."""
    chance, recent = random.random(), key - random.randrange(1, 50_000)
    if chance < 0.8:
        created = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(1767225600 + key * 0.15))
        row = [key, created, key % 100_000, "sale", f"{random.randrange(100_000) / 100:.2f}"]
        return "INSERT INTO events VALUES (?, ?, ?, ?, ?)", row
    if chance < 0.9:
        return "UPDATE events SET amount = amount + 1 WHERE id = ?", [recent]
    return "DELETE FROM events WHERE id = ?", [recent]


def _statements(keys, batch_rows):
    if batch_rows == 1:
        return map(_point_write, keys)
    return [(_LOAD.format(first, min(first + batch_rows, keys.stop)), None) for first in keys[::batch_rows]]


@benchmark(runs=7)
@click.option("--rows", default=1_000_000, type=click.IntRange(min=1000), help="The writes grow with it.")
def views(bench, rows):
    """Time point writes, batches and loads on a table without views and with three."""
    plain, viewed, workers = EMBEDDED.variant("no views"), EMBEDDED.variant("three views"), {}
    for one in bench.contestants(plain, viewed):
        worker = workers[one] = bench.enter_context(bench.embed(one))
        worker.execute(_TABLE)
        worker.execute(_LOAD.format(0, rows))
        for name, sql in _VIEWS.items() if one.label == viewed.label else ():
            worker.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW {name} AS {sql}")
    next_keys = dict.fromkeys(workers, rows)
    for figure, count, batch_rows in (
        ("point writes", rows // 200, 1),
        ("batches of 1,000", rows // 10, 1000),
        ("loads", 2 * rows, 2 * rows),
    ):
        for one in bench.turns(workers):
            keys = range(next_keys[one], next_keys[one] + count)
            next_keys[one] = keys.stop
            bench.record(
                figure, one, count / sum(workers[one].latencies_s(_statements(keys, batch_rows))), "rows/s"
            )
            if one.label == viewed.label:  # Compact now, or the next turn would pay for it.
                took_s = sum(workers[one].time(f"REFRESH MATERIALIZED VIEW {name}")[0] for name in _VIEWS)
                bench.record(f"{figure}: compaction", one, took_s, "s")
