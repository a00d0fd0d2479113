"""These benchmarks check and time a view by 15 minutes that answers any time range in any zone."""

from __future__ import annotations

import random
import statistics
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import UTC, timedelta
from functools import partial
from time import perf_counter

import click

from duckraft.proxy.client import connect_remote
from tests.engine.views import time_queries

from .keyed_table import LAYOUTS, LOAD_ROWS, START, connect, deployed
from .tenants import TABLE, Events

_RANGES_PER_SHAPE, _UPSERT_PERIOD_S = 10, 0.5
_ZONES = ("America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe")
_VIEW = (
    "CREATE INCREMENTAL MATERIALIZED VIEW quarters SORTED BY (tenant, quarter) AS SELECT tenant,"
    " time_bucket(INTERVAL '15 minutes', created) AS quarter, count(*), sum(amount) FROM event GROUP BY ALL"
)
_DAILY = (
    "SELECT date_trunc('day', created), count(*), sum(amount) FROM event"
    " WHERE {} created >= %s AND created < %s GROUP BY 1 ORDER BY 1"
)


@click.group()
def rollups():
    """Benchmark views that answer queries for any time range in any time zone."""


@contextmanager
def _repeating(write, period_s):
    """Call `write` periodically during the block, and yield a list with one element for each call."""
    is_over, calls, began_s = threading.Event(), [], perf_counter()

    def repeat():
        while not is_over.wait(max(began_s + len(calls) * period_s - perf_counter(), 0)):
            calls.append(write())

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(repeat)
        try:
            yield calls
        finally:
            is_over.set()
        writer.result()


@rollups.command()
@click.argument("layout", type=click.Choice(LAYOUTS))
@click.option("--queries", default=5000, show_default=True)
@click.option("--seed", default=0, show_default=True)
def answers(layout, queries, seed):
    """Compare generated queries with `view_rewrite = off`.

    Rows change between the queries. During them, another session keeps replacing rows by equal ones under other keys.
    """
    with deployed(layout, "4GB") as (cluster, on), connect(cluster) as other:
        session = connect_remote(f"{cluster['n1'].place.url}&direct=off").session()

        def execute(*query):
            return session.execute(*query).fetchall()

        time_queries.create_sales(execute, on=on)
        execute("INSERT INTO sales SELECT * REPLACE (-1 - id AS id) FROM sales WHERE id < 200")
        with (
            closing(session),
            _repeating(partial(other.execute, "UPDATE sales SET id = id - 200 WHERE id < 0"), 3),
        ):
            time_queries.compare_answers(execute, seed, queries // _RANGES_PER_SHAPE, _RANGES_PER_SHAPE)
            share = time_queries.view_reads(execute) / queries
        click.echo(
            f"{layout}: {queries:,} answers equal those of the table; {share:.1%} used the view (goal 90%)"
        )


@rollups.command()
@click.option("--rows", default=20_000_000, show_default=True)
@click.option("--tenants", default=200, show_default=True)
@click.option("--runs", default=5, show_default=True)
@click.option("--keep", type=click.Path(exists=True), help="Keep the database in this folder, or reuse it.")
def speed(rows, tenants, runs, keep):
    """Time the daily totals of any 30 days on the view and on the table, under 1,000 upserted rows a second."""
    with (
        deployed("server", "4GB", keep) as (cluster, _),
        connect(cluster) as reader,
        connect(cluster) as writer,
    ):
        events = Events(partial(connect, cluster), rows, tenants)
        if not reader.execute("SELECT * FROM duckraft.jobs").fetchall():
            events.run(
                f"{TABLE.replace('TIMESTAMP', 'TIMESTAMPTZ')} SORTED BY (tenant, created) SHARD BY HASH (tenant)"
            )
            events.load(0, rows, LOAD_ROWS)
            events.run("OPTIMIZE TABLE event", _VIEW, "CHECKPOINT")
        events.upsert(writer)
        began_s = perf_counter()
        with _repeating(partial(events.upsert, writer), _UPSERT_PERIOD_S) as upserts:
            for zone in _ZONES:
                reader.execute(f"SET TimeZone = '{zone}'")
                for name, condition in (("the largest tenant", "tenant = 0 AND"), ("all tenants", "")):
                    view_ms = _latencies_ms(reader, _DAILY.format(condition), "on", 4 * runs)
                    table_ms = _latencies_ms(reader, _DAILY.format(condition), "off", runs)
                    median, mean = (of(table_ms) / of(view_ms) for of in (statistics.median, statistics.mean))
                    click.echo(
                        f"{zone}, {name}: {statistics.median(view_ms):.0f} ms, {median:.1f} times as fast"
                        f" as the table (goal 10); by the means {mean:.1f}"
                    )
        click.echo(
            f"{len(upserts) / (perf_counter() - began_s) * _UPSERT_PERIOD_S:.0%} of the upserts got through"
        )


def _latencies_ms(connection, sql, mode, runs):
    """Run a query for random ranges, and return its latencies after the first."""
    connection.execute(f"SET view_rewrite = {mode}")
    latencies_ms = []
    for _ in range(1 + runs):
        start, began_s = START.replace(tzinfo=UTC) + timedelta(days=random.uniform(0, 60)), perf_counter()
        connection.execute(sql, [start, start + timedelta(days=30)], prepare=True).fetchall()
        latencies_ms.append(1000 * (perf_counter() - began_s))
    return latencies_ms[1:]
