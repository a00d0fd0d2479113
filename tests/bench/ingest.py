"""This benchmark compares duckraft with PostgreSQL on concurrent small COPYs into one table with a primary key.

Another client updates single rows meanwhile.
"""

from __future__ import annotations

import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import click
import psycopg

from tests.proxy.postgresql import running_server

from .keyed_table import COLUMNS, KEYS, LAYOUTS, connect, deployed, load

GOALS = {"server": 1.0, "groups": 0.5}
"""Each goal is a fraction of PostgreSQL's rows per second."""
UPDATE_GOAL_MS = 25
_KEY = KEYS["uuid"]
_UPDATE_PAUSE_S = 0.02


def _batch(rows):
    """Return rows with random keys in COPY's text format."""
    lines = (f"{random.getrandbits(128):032x}\t{at}\t2026-06-01 00:00:00\t1\n" for at in range(rows))
    return "".join(lines).encode()


def _produce(open_connection, batch_rows, is_over):
    """COPY batches of rows until stopped, and return how many rows were acknowledged."""
    count = 0
    with open_connection() as connection:
        while not is_over.is_set():
            with connection.cursor().copy("COPY event FROM STDIN") as copy:
                copy.write(_batch(batch_rows))
            count += batch_rows
    return count


def _update(open_connection, rows, is_over):
    """Update random single rows until stopped, and return the latencies in seconds."""
    latencies_s = []
    with open_connection() as connection:
        while not is_over.wait(_UPDATE_PAUSE_S):
            sql = f"UPDATE event SET amount = amount + 1 WHERE {_KEY.condition(random.randrange(rows))}"
            began_s = time.perf_counter()
            assert connection.execute(sql).rowcount == 1
            latencies_s.append(time.perf_counter() - began_s)
    return latencies_s


def _measure(open_connection, on, rows, producers, batch_rows, seconds):
    """Run the ingest workload, and return the producers' rows per second and the median update latency in ms."""
    with open_connection() as connection:
        connection.execute(f"CREATE TABLE event ({_KEY.declared}, {COLUMNS}, PRIMARY KEY (id)){on}")
        load(connection, "event", _KEY, 0, rows)
        connection.execute("CHECKPOINT")
        is_over, began_s = threading.Event(), time.perf_counter()
        with ThreadPoolExecutor(producers + 1) as pool:
            counts = [pool.submit(_produce, open_connection, batch_rows, is_over) for _ in range(producers)]
            latencies_s = pool.submit(_update, open_connection, rows, is_over)
            time.sleep(seconds)
            is_over.set()
        took_s, added = time.perf_counter() - began_s, sum(count.result() for count in counts)
        assert connection.execute("SELECT count(*) FROM event").fetchone() == (rows + added,)
    return added / took_s, statistics.median(latencies_s.result()) * 1000


@click.command()
@click.argument("layouts", nargs=-1, type=click.Choice(LAYOUTS))
@click.option("--rows", default=3_000_000, show_default=True, help="In the table at the start.")
@click.option("--producers", default=4, show_default=True, type=click.IntRange(min=1))
@click.option("--batch-rows", default=2000, show_default=True, type=click.IntRange(min=1))
@click.option("--seconds", default=20.0, show_default=True, help="For each contender.")
def ingest(layouts, rows, producers, batch_rows, seconds):
    """COPY batches with random UUID keys from several producers, compared with PostgreSQL."""
    workload = rows, producers, batch_rows, seconds
    with running_server() as server:
        theirs, update_ms = _measure(lambda: psycopg.connect(server.address, autocommit=True), "", *workload)
    click.echo(f"PostgreSQL: {theirs:,.0f} rows/s; a single-row update takes {update_ms:.0f} ms")
    for layout in layouts or LAYOUTS:
        with deployed(layout, "4GB") as (cluster, on):
            ours, update_ms = _measure(lambda: connect(cluster), f" SHARD BY HASH (id){on}", *workload)
        click.echo(
            f"{layout}: {ours:,.0f} rows/s, {ours / theirs:.2f} of PostgreSQL (goal {GOALS[layout]}); "
            f"a single-row update takes {update_ms:.0f} ms (goal {UPDATE_GOAL_MS})"
        )
