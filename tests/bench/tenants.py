"""Dashboards of many tenants on one sorted table of events, beside PostgreSQL with an index on (tenant, time)."""

from __future__ import annotations

import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import click
import psycopg

from tests.proxy.postgresql import running_server

from .keyed_table import LAYOUTS, LOAD_ROWS, connect, deployed

GOALS = {"server": 2.0, "groups": 1.5}
"""Of PostgreSQL's queries per second."""
WRITES_PER_S, _WRITERS = 200, 8
_TABLE = (
    "CREATE TABLE event (tenant INTEGER, id BIGINT, created TIMESTAMP, page TEXT, visitor INTEGER, amount INTEGER,"
    " PRIMARY KEY (tenant, id))"
)
_SPAN_S = 90 * 86400
_LAST_MONTH = "FROM event WHERE tenant = %s AND created >= TIMESTAMP '2026-03-02'"
QUERIES = (
    f"SELECT date_trunc('day', created), count(*), sum(amount) {_LAST_MONTH} GROUP BY 1 ORDER BY 1",
    f"SELECT page, count(*) {_LAST_MONTH} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    f"SELECT count(DISTINCT visitor) {_LAST_MONTH}",
    "SELECT id, created, page FROM event WHERE tenant = %s ORDER BY created DESC, id DESC LIMIT 20",
)


def _load(connection, rows, tenants):
    """Inserts events in the order of time. Of 2,000 tenants, the largest has 475 times the rows of the smallest."""
    share = "CAST(i * 2654435761 % 4294967296 AS FLOAT8) / 4294967296"
    created = f"TIMESTAMP '2026-01-01' + i * INTERVAL '{_SPAN_S * 1000 // rows} milliseconds'"
    tenant = f"floor({tenants} * power({share}, 3))"
    values = f"{tenant}, i, {created}, '/page/' || 100 + i * 31 % 499, i * 17 % 99991, i % 97"
    for first in range(0, rows, LOAD_ROWS):
        numbers = f"generate_series({first}::BIGINT, {min(first + LOAD_ROWS, rows) - 1})"
        connection.execute(f"INSERT INTO event SELECT {values} FROM {numbers} AS numbers(i)")


def _ask(connection, tenants):
    connection.execute(random.choice(QUERIES), [random.randrange(tenants)], prepare=True).fetchall()


def _write(connection, tenants):
    sql = "INSERT INTO event VALUES (%s, %s, TIMESTAMP '2026-04-01 00:00:00', '/page/100', 1, 1)"
    connection.execute(sql, [random.randrange(tenants), 1 << 62 | random.getrandbits(62)], prepare=True)


def _scan(connection, _tenants):
    connection.execute("SELECT page, count(*), sum(amount) FROM event GROUP BY 1").fetchall()


def _repeat(open_connection, work, tenants, period_s, is_over):
    """Returns the latencies."""
    latencies_s, started_s = [], time.perf_counter()
    with open_connection() as connection:
        while not is_over.wait(max(0, started_s + period_s * len(latencies_s) - time.perf_counter())):
            began_s = time.perf_counter()
            work(connection, tenants)
            latencies_s.append(time.perf_counter() - began_s)
    return latencies_s


SCENARIOS = {
    "alone": [],
    "beside writes": [(_write, _WRITERS / WRITES_PER_S)] * _WRITERS,
    "beside scans": [(_scan, 0)],
}


def _measure(open_connection, others, tenants, clients, seconds):
    """Returns the dashboards' queries per second, and a description of the run."""
    sessions, is_over = [(_ask, 0)] * clients + others, threading.Event()
    with ThreadPoolExecutor(len(sessions)) as pool:
        runs = [
            pool.submit(_repeat, open_connection, work, tenants, period_s, is_over)
            for work, period_s in sessions
        ]
        time.sleep(seconds)
        is_over.set()
    latencies_ms = [1000 * one for run in runs[:clients] for one in run.result()]
    rate, cuts = len(latencies_ms) / seconds, statistics.quantiles(latencies_ms, n=100)
    beside = (
        f", the others {sum(len(run.result()) for run in runs[clients:]) / seconds:.1f}/s" if others else ""
    )
    return rate, f"{rate:.0f} queries/s, median {cuts[49]:.1f} ms, 99th percentile {cuts[98]:.0f} ms{beside}"


def _run(open_connection, clauses, finishing, rows, tenants, clients, seconds):
    """Returns some answers, and the result of each scenario."""
    with open_connection() as connection:
        connection.execute(_TABLE + clauses)
        _load(connection, rows, tenants)
        for sql in finishing:
            connection.execute(sql)
        answers = [connection.execute(sql, [one]).fetchall() for sql in QUERIES for one in (0, tenants - 1)]
    measure = partial(_measure, open_connection, tenants=tenants, clients=clients, seconds=seconds)
    measure(SCENARIOS["beside writes"])  # This warms the caches and builds the key maps.
    return answers, {name: measure(others) for name, others in SCENARIOS.items()}


@click.command("tenants")
@click.argument("layouts", nargs=-1, type=click.Choice(LAYOUTS))
@click.option("--rows", default=20_000_000, show_default=True)
@click.option("--tenants", default=2000, show_default=True)
@click.option("--clients", default=8, show_default=True, type=click.IntRange(min=1))
@click.option("--seconds", default=10.0, show_default=True, help="For each scenario.")
def tenants_command(layouts, **workload):
    """Dashboards of many tenants on a sorted table, beside PostgreSQL."""
    with running_server() as server:
        finishing = ["CREATE INDEX ON event (tenant, created)", "VACUUM ANALYZE event", "CHECKPOINT"]
        expected, theirs = _run(
            partial(psycopg.connect, server.address, autocommit=True), "", finishing, **workload
        )
    for name, (_, text) in theirs.items():
        click.echo(f"PostgreSQL, {name}: {text}")
    for layout in layouts or LAYOUTS:
        with deployed(layout, "4GB") as (cluster, on):
            clauses = f" SORTED BY (tenant, created) SHARD BY HASH (tenant){on}"
            answers, ours = _run(partial(connect, cluster), clauses, ["OPTIMIZE TABLE event"], **workload)
        if answers != expected:
            raise click.ClickException(f"{layout}: the answers differ from PostgreSQL's")
        for name, (rate, text) in ours.items():
            goal = f" (goal {GOALS[layout]})" if name == "alone" else ""
            click.echo(f"{layout}, {name}: {rate / theirs[name][0]:.2f} of PostgreSQL{goal}; {text}")
