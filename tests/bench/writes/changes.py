"""This benchmark compares duckraft with PostgreSQL on each form of write that names its rows by value.

Its subcommands measure upserts into a table that is larger than memory, and sustained upserts on three replicas.
`Orders` describes the tables, and `producers.py` has the statements. Each run starts with a newly loaded database.
"""

from __future__ import annotations

import itertools
import time
from contextlib import suppress
from typing import NamedTuple

import click
import psutil

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.contestants import POSTGRESQL, REPLICAS, SERVER
from tests.bench.harness.meters import timed
from tests.bench.harness.waits import TIMEOUT_S, wait_for_replicas
from tests.faults.cluster.orders import KEYS, TABLES, Orders, count_rows

from .producers import FORMS, MIN_ROWS, produce, warm_up

_POSTGRESQL_SETTINGS = ("shared_buffers=2GB", "max_wal_size=4GB")
_MINUTE_S, _SAMPLE_PAUSE_S = 60, 1.0
_LAG = "SELECT max(lag_s), max(position) - min(applied) FROM duckraft.replicas"
_POSITIVE = click.FloatRange(min=0, min_open=True)

_table = click.option("--table", default="usual", type=click.Choice(list(TABLES)))
_key = click.option("--key", default="bigint", type=click.Choice(list(KEYS)))


@benchmark(runs=1, cls=click.Group, invoke_without_command=True)
@layouts_option("server")
@click.option("--table", "tables", multiple=True, default=list(TABLES), type=click.Choice(list(TABLES)))
@click.option("--form", "forms", multiple=True, default=FORMS, type=click.Choice(FORMS))
@click.option("--key", "keys", multiple=True, default=["bigint"], type=click.Choice(list(KEYS)))
@click.option("--rows", default=10_000_000, type=click.IntRange(min=MIN_ROWS))
@click.option("--seconds", default=6.0, type=_POSITIVE, help="For each form.")
def changes(bench, layouts, tables, forms, keys, rows, seconds):
    """Time each form of keyed write from four producers. --layout, --table, --form and --key can be repeated."""
    for key, table in itertools.product(keys, tables):
        orders = Orders(table, key, rows)
        for one in bench.turns(bench.contestants(POSTGRESQL, *layouts)):
            with bench.serve(one, postgresql_settings=_POSTGRESQL_SETTINGS) as deployment:
                _run_forms(bench, one, deployment.target, orders, dict.fromkeys(forms), seconds)


def _run_forms(bench, contestant, target, orders, forms, seconds):
    orders.create(target)
    warm_up(target, orders)
    rows = orders.rows
    for form in forms:
        figure, outcome = f"{orders.kind}, {orders.key} key: {form}", produce(target, orders, form, seconds)
        expected, rows = rows + outcome.added, count_rows(target)
        if faults := outcome.faults + _count_faults(rows, expected):
            bench.fail(contestant, [f"{figure}: {fault}" for fault in faults])
        else:
            bench.record(figure, contestant, outcome.rate, "rows/s")
        if outcome.retries:
            bench.record(f"{figure}, retries", contestant, outcome.retries)
    bench.fail(contestant, orders.view_faults(target))


def _count_faults(found, expected):
    return [] if found == expected else [f"the table has {found:,} rows, not {expected:,}"]


@benchmark(runs=1)
@_table
@_key
@click.option("--rows", default=100_000_000, type=click.IntRange(min=MIN_ROWS))
@click.option("--seconds", default=60.0, type=_POSITIVE)
@click.option("--memory-limit", default="1GB")
def large(bench, table, key, rows, seconds, memory_limit):
    """Upsert random keys on a server with little memory, then SIGKILL and reopen it."""
    for one in bench.turns(bench.contestants(SERVER)):
        with bench.serve(one, memory_limit=memory_limit) as deployment:
            _run_large(bench, one, deployment, Orders(table, key, rows), seconds)


def _run_large(bench, contestant, deployment, orders, seconds):
    server, target = deployment.cluster["n1"], deployment.target
    bench.record("load", contestant, timed(orders.create, target), "s")
    bench.record("first upsert", contestant, timed(warm_up, target, orders), "s")
    process, samples = psutil.Process(server.process_id), []
    outcome = produce(target, orders, "upsert_random", seconds, lambda: samples.append(process.memory_info()))
    server.kill()  # Any query before the kill could flush the writes that recovery has to replay.
    peak = max(samples, key=lambda sample: sample.rss)
    bench.record("upserts of random keys", contestant, outcome.rate, "rows/s")
    bench.record("peak resident memory", contestant, peak.rss / 1e6, "MB")
    bench.record("of which mapped files", contestant, peak.shared / 1e6, "MB")
    began_s = time.monotonic()
    server.start()
    deployment.cluster.wait_until_healthy(TIMEOUT_S)
    found = count_rows(target)
    bench.record("after SIGKILL: reopening and counting", contestant, time.monotonic() - began_s, "s")
    bench.record("after SIGKILL: first upsert", contestant, timed(warm_up, target, orders), "s")
    bench.fail(contestant, outcome.faults + _count_faults(found, orders.rows) + orders.view_faults(target))


class Sample(NamedTuple):
    """This has the largest lag and directory of any replica at one time. `unapplied` counts Raft log entries."""

    at_s: float
    lag_s: float
    unapplied: int
    disk_mb: float


def _directory_mb(folder):
    total = 0
    for path in folder.rglob("*"):
        with suppress(FileNotFoundError):  # A checkpoint has removed it.
            total += path.stat().st_size
    return total / 1e6


@benchmark(runs=1)
@_table
@_key
@click.option("--seconds", default=300, type=click.IntRange(min=1))
@click.option("--ttl", "ttl_s", default=60, type=click.IntRange(min=1), help="In seconds.")
def sustained(bench, table, key, seconds, ttl_s):
    """Upsert new and recent keys at full rate on three replicas, while a TTL deletes old rows."""
    for one in bench.turns(bench.contestants(REPLICAS)):
        with bench.serve(one) as deployment:
            _run_sustained(bench, one, deployment, Orders(table, key, 0), seconds, ttl_s)


def _run_sustained(bench, contestant, deployment, orders, seconds, ttl_s):
    cluster, target, samples = deployment.cluster, deployment.target, []
    orders.create(target)
    cluster.primary().ask(f"ALTER TABLE orders SET (ttl = '{ttl_s} seconds', ttl_column = 'created')")

    def watch():
        if not samples or time.monotonic() > samples[-1].at_s + _SAMPLE_PAUSE_S:
            ((lag_s, unapplied),) = target.query(_LAG)
            disk_mb = max(_directory_mb(node.place.folder) for node in cluster.nodes.values())
            samples.append(Sample(time.monotonic(), lag_s or 0.0, unapplied or 0, disk_mb))

    outcome = produce(target, orders, "upsert_current", seconds, watch)
    bench.record("replicas catch up", contestant, timed(wait_for_replicas, deployment), "s")
    for minute, offset_s in enumerate(range(0, seconds, _MINUTE_S), 1):
        start_s, end_s = outcome.began_s + offset_s, outcome.began_s + min(offset_s + _MINUTE_S, seconds)
        bench.record(f"minute {minute}: upserts", contestant, outcome.rate_between(start_s, end_s), "rows/s")
        if within := [sample for sample in samples if start_s < sample.at_s <= end_s]:
            worst = Sample(*map(max, zip(*within, strict=True)))
            bench.record(f"minute {minute}: longest lag", contestant, worst.lag_s, "s")
            bench.record(f"minute {minute}: most unapplied", contestant, worst.unapplied, "entries")
            bench.record(f"minute {minute}: largest node", contestant, worst.disk_mb, "MB")
    ((expired, lag_s, error),) = cluster.primary().ask(
        "SELECT rows, lag_s, error FROM duckraft.jobs WHERE kind = 'ttl'"
    )
    bench.record("TTL: deleted", contestant, expired or 0, "rows")
    bench.record("TTL: lag", contestant, lag_s or 0, "s")
    bench.check(contestant, not error, f"the TTL failed: {error}")
    bench.fail(contestant, outcome.faults + orders.view_faults(target))


changes.add_command(large)
changes.add_command(sustained)
