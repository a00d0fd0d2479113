"""This benchmark measures SUBSCRIBE's lag and overhead under pgbench, and checks the consumer's copy of the data."""

from __future__ import annotations

import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import click

import duckraft

from .mirror import cluster_of, describe_deployment
from .pgbench import parse_tps, pgbench

TABLES = ("pgbench_accounts", "pgbench_branches", "pgbench_tellers", "pgbench_history")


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


@click.command()
@click.option("--nodes", default="1", type=click.Choice(["1", "2", "4"]), show_default=True)
@click.option("--scale", default=10, show_default=True)
@click.option("--seconds", default=60, show_default=True)
def subscribe(nodes, scale, seconds):
    """Benchmark SUBSCRIBE on one server or two groups. The consumer is this process, on the same cores."""
    with cluster_of(int(nodes)) as operator, ThreadPoolExecutor(1) as pool:
        place = operator.cluster["n1"].place
        address = f"postgresql://test@{place.postgres}/postgres?sslmode=disable"
        pgbench("-i", "-q", "-s", str(scale), address)
        operator.ask(f"SET GLOBAL archive = '{place.folder.parent / 'archive'}'")

        def run(seconds):
            return parse_tps(pgbench("-n", "-c", "8", "-M", "prepared", "-T", str(seconds), address))

        run(10)  # Warm up the row cache.
        alone = run(seconds // 3)
        tables, lags_s = {name: Counter() for name in TABLES}, []
        with (
            duckraft.connect(place.url_for(60)) as connection,
            connection.subscribe(*TABLES, snapshot=True) as subscription,
        ):
            _apply(tables, next(subscription))
            run(10)  # Capture begins with a new catalog, and so with an empty row cache.
            captured = run(seconds // 3)
            _catch_up(connection, subscription, tables, [])
            running = pool.submit(run, seconds)
            while not running.done():
                if _apply(tables, transaction := next(subscription)):
                    lags_s.append(time.time() - transaction.time.timestamp())
            _catch_up(connection, subscription, tables, lags_s)
            differing = [
                name
                for name in TABLES
                if +tables[name] != Counter(connection.execute(f"FROM {name}").fetchall())
            ]
        tenth = len(lags_s) // 10
        click.echo(
            f"pgbench on {describe_deployment(operator)}:"
            f" {alone:.0f} transactions/s without capture, {captured:.0f} with it,"
            f" {running.result():.0f} with the consumer reading\n"
            f"  lag of {len(lags_s)} transactions: median {statistics.median(lags_s):.1f} s, most {max(lags_s):.1f} s,"
            f" median of the first and last tenth {statistics.median(lags_s[:tenth]):.1f} and"
            f" {statistics.median(lags_s[-tenth:]):.1f} s; tables {f'DIFFER: {differing}' if differing else 'equal'}"
        )
    raise SystemExit(bool(differing))


def _catch_up(connection, subscription, tables, lags_s):
    """Apply all transactions committed so far. They can be counted, since each adds a row to pgbench_history."""
    ((count,),) = connection.execute("SELECT count(*) FROM pgbench_history").fetchall()
    count -= tables["pgbench_history"].total()
    while count > 0:
        changes = list(transaction := next(subscription))
        count -= sum(change.table == "pgbench_history" for change in changes)
        if _apply(tables, changes):
            lags_s.append(time.time() - transaction.time.timestamp())
