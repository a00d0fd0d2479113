"""This benchmark measures SUBSCRIBE's lag and overhead under pgbench, and checks the consumer's copy of the data."""

from __future__ import annotations

import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import click

import duckraft
from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.writes.pgbench import pgbench_rate, run_pgbench

TABLES = ("pgbench_accounts", "pgbench_branches", "pgbench_tellers", "pgbench_history")
_WARM_UP_S = 10


def _apply(tables, transaction):
    """Apply a transaction's row changes to the consumer's copy of the tables, and return their number."""
    count = 0
    for change in transaction:
        count += 1
        if change.old is not None:
            rows, old = tables[change.table], tuple(change.old.values())
            assert rows[old] > 0, f"{change} removes a row that is not there"
            rows[old] -= 1
        if change.new is not None:
            tables[change.table][tuple(change.new.values())] += 1
    return count


@benchmark(runs=1)
@layouts_option("server")
@click.option("--scale", default=10, help="pgbench's, in 100,000 accounts.")
@click.option("--seconds", default=60, type=click.IntRange(min=3))
def subscribe(bench, layouts, scale, seconds):
    """Run pgbench without capture, with it, and with a consumer, which is this process on the same cores."""
    for one in bench.turns(bench.contestants(*layouts)):
        with bench.serve(one, forms_groups=True, detached=True) as deployment:
            node = deployment.cluster["n1"]
            run_pgbench(deployment.target.dsn, "-i", "-q", "-s", scale)
            node.ask(f"SET GLOBAL archive = '{node.place.folder.parent / 'archive'}'")
            with duckraft.connect(node.place.url_for(60)) as connection:
                _measure(bench, one, connection, partial(pgbench_rate, deployment.target.dsn), seconds)


def _measure(bench, contestant, connection, run, seconds):
    def record_rate(variant, rate):
        bench.record("pgbench", contestant.variant(f"{contestant.label}, {variant}"), rate, "transactions/s")

    tables, lags_s, warm_up_s = {name: Counter() for name in TABLES}, [], min(_WARM_UP_S, seconds)
    run(warm_up_s)
    record_rate("no capture", run(seconds // 3))
    with connection.subscribe(*TABLES, snapshot=True) as subscription, ThreadPoolExecutor(1) as pool:
        _apply(tables, next(subscription))
        run(warm_up_s)  # Capture begins with a new catalog, and so with an empty row cache.
        record_rate("capture", run(seconds // 3))
        _catch_up(connection, subscription, tables, [])
        running = pool.submit(run, seconds)
        while not running.done():
            if _apply(tables, transaction := next(subscription)):
                lags_s.append(time.time() - transaction.time.timestamp())
        _catch_up(connection, subscription, tables, lags_s)
    record_rate("consumer", running.result())
    tenth = max(len(lags_s) // 10, 1)
    for figure, part in (
        ("median", lags_s),
        ("first tenth", lags_s[:tenth]),
        ("last tenth", lags_s[-tenth:]),
    ):
        bench.record(f"lag: {figure}", contestant, statistics.median(part), "s")
    bench.record("lag: longest", contestant, max(lags_s), "s")
    for name, rows in tables.items():
        bench.check(
            contestant, +rows == Counter(connection.execute(f"FROM {name}").fetchall()), f"{name} differs"
        )


def _catch_up(connection, subscription, tables, lags_s):
    """Apply all transactions committed so far. They can be counted, since each adds a row to pgbench_history."""
    ((count,),) = connection.execute("SELECT count(*) FROM pgbench_history").fetchall()
    count -= tables["pgbench_history"].total()
    while count > 0:
        changes = list(transaction := next(subscription))
        count -= sum(change.table == "pgbench_history" for change in changes)
        if _apply(tables, changes):
            lags_s.append(time.time() - transaction.time.timestamp())
