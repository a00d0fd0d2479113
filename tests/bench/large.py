"""These benchmarks show what works when keyed tables outgrow `memory_limit`, and what a key costs a load."""

from __future__ import annotations

import random
import statistics
import subprocess
import time
from contextlib import contextmanager
from datetime import timedelta

import click
import psutil
import psycopg

from .group_cluster import wait_for_groups
from .keyed_table import COLUMNS, KEYS, LAYOUTS, START, connect, deployed, load, rows_of

READ_GOAL_MS, KEY_COST_GOAL = 10, 1.5
FEW_TABLES, TABLES, TABLE_ROWS, TABLES_MEMORY_LIMIT = 10, 1000, 100, "500MB"
_STATEMENTS, _UPSERTS, _UPSERT_ROWS = 100, 5, 1000

_layout = click.option("--layout", default="server", show_default=True, type=click.Choice(LAYOUTS))
_key = click.option("--key", "kind", default="uuid", show_default=True, type=click.Choice(list(KEYS)))


@click.group()
def large():
    """Benchmark keyed tables larger than memory; exit 1 at the first statement that fails."""


@contextmanager
def _reporting_errors(progress):
    """Convert a database error in the block to a ClickException that says how far the benchmark got."""
    try:
        yield
    except psycopg.Error as error:
        raise click.ClickException(f"{progress()}: {error.sqlstate} {str(error).splitlines()[0]}") from None


def _create(connection, name, key, on, *, is_keyed=True):
    constraint = f", PRIMARY KEY ({key.columns})" if is_keyed else ""
    connection.execute(f"CREATE TABLE {name} ({key.declared}, {COLUMNS}{constraint}) SHARD BY HASH (id){on}")


def _median_ms(connection, statements, rows):
    """Run statements and return their median latency in ms, asserting that each has the expected row count."""
    times_s = []
    for sql in statements:
        began_s = time.perf_counter()
        assert connection.execute(sql).rowcount == rows, sql
        times_s.append(time.perf_counter() - began_s)
    return statistics.median(times_s) * 1000


def _listed(key, numbers):
    return rows_of(key, f"(VALUES {', '.join(f'({number})' for number in numbers)})")


def _resident(cluster):
    """Describe the total resident memory of all the cluster's processes."""
    processes = [one for node in cluster.nodes.values() for one in (node.process_id, *node.group_processes())]
    used = [psutil.Process(one).memory_info() for one in processes]
    mapped_mb = sum(one.shared for one in used) / 1e6
    return f"resident {sum(one.rss for one in used) / 1e6:.0f} MB ({mapped_mb:.0f} MB of mapped files)"


def _disk_mb(cluster):
    files = (path for node in cluster.nodes.values() for path in node.place.folder.rglob("*.duckdb"))
    return sum(path.stat().st_size for path in files) / 1e6


def _time_short_statements(connection, key, rows):
    """Time point reads, index reads, inserts and upserts on the event table, and return a summary line.

    This adds `_STATEMENTS` rows to the table.
    """
    reads = (f"SELECT * FROM event WHERE {key.condition(i)}" for i in random.sample(range(rows), _STATEMENTS))
    inserts = (f"INSERT INTO event {_listed(key, [i])}" for i in range(rows, rows + _STATEMENTS))
    upserts = (
        f"INSERT INTO event {_listed(key, random.sample(range(rows), _UPSERT_ROWS))}"
        f" ON CONFLICT ({key.columns}) DO UPDATE SET amount = excluded.amount + 1"
        for _ in range(_UPSERTS)
    )
    indexed = (
        f"SELECT * FROM event WHERE created = '{START + timedelta(milliseconds=100 * i)}'"
        for i in random.sample(range(rows), _STATEMENTS)
    )
    return (
        f"first read by the index {_median_ms(connection, [next(indexed)], 1):.0f} ms, "
        f"then {_median_ms(connection, indexed, 1):.1f} ms, "
        f"uncached read {_median_ms(connection, reads, 1):.1f} ms (goal {READ_GOAL_MS}), "
        f"one-row INSERT … SELECT {_median_ms(connection, inserts, 1):.1f} ms, "
        f"upsert of {_UPSERT_ROWS} keys {_median_ms(connection, upserts, _UPSERT_ROWS):.0f} ms"
    )


def _kill_and_reopen(cluster, rows):
    """Kill and restart every node, and return the seconds until a query finds all rows again."""
    began_s = time.perf_counter()
    for node in cluster.nodes.values():
        node.kill()
        node.start()
    cluster.wait_until_healthy()
    if len(cluster.nodes) > 1:
        wait_for_groups(cluster)
    assert cluster["n1"].ask("SELECT count(*) FROM event") == [(rows,)]
    return time.perf_counter() - began_s


@large.command()
@_layout
@_key
@click.option("--rows", "sizes", multiple=True, default=(10_000_000, 100_000_000), show_default=True)
@click.option("--memory-limit", default="1GB", show_default=True, help="Of each process.")
def grow(layout, kind, sizes, memory_limit):
    """Grow a table with a key and one index. At each size, run short statements, SIGKILL and reopen."""
    key, rows = KEYS[kind], 0
    with deployed(layout, memory_limit) as (cluster, on), _reporting_errors(lambda: f"after {rows:,} rows"):
        with connect(cluster) as connection:
            _create(connection, "event", key, on)
            connection.execute("CREATE INDEX event_created ON event (created)")
        for size in sorted(sizes):
            with connect(cluster) as connection:
                began_s = time.perf_counter()
                load(connection, "event", key, rows, size)
                rows, load_s = size, time.perf_counter() - began_s
                measured = _time_short_statements(connection, key, rows)
            rows += _STATEMENTS
            resident, reopen_s = _resident(cluster), _kill_and_reopen(cluster, rows)
            with connect(cluster) as connection:
                assert {row[4] for row in connection.execute("CHECK TABLE event")} == {"ok"}
            click.echo(
                f"{layout}, {kind} key, {size:,} rows at {memory_limit}: load {load_s:.0f} s, {measured}, "
                f"{resident}, SIGKILL and reopening {reopen_s:.1f} s"
            )


@large.command("load")
@_layout
@_key
@click.option("--rows", default=10_000_000, show_default=True)
def load_command(layout, kind, rows):
    """Compare the time and disk space of a bulk load with and without a key."""
    costs = []
    for is_keyed in (False, True):
        with (
            deployed(layout, "4GB") as (cluster, on),
            connect(cluster) as connection,
            _reporting_errors(lambda: "load"),
        ):
            _create(connection, "event", KEYS[kind], on, is_keyed=is_keyed)
            began_s = time.perf_counter()
            load(connection, "event", KEYS[kind], 0, rows)
            connection.execute("CHECKPOINT")
            costs.append((time.perf_counter() - began_s, _disk_mb(cluster)))
    (plain_s, plain_mb), (keyed_s, keyed_mb) = costs
    click.echo(
        f"{layout}, {kind} key, {rows:,} rows: {keyed_s / plain_s:.2f} times the time ({keyed_s:.1f} against "
        f"{plain_s:.1f} s), {keyed_mb / plain_mb:.2f} times the disk space ({keyed_mb:.0f} against "
        f"{plain_mb:.0f} MB); goal {KEY_COST_GOAL} for both"
    )


def _cost_ms(cluster, run, *arguments):
    """Return the elapsed time of a call, and the CPU time that the server uses meanwhile."""
    server = psutil.Process(cluster["n1"].process_id)
    began_s, cpu_s = time.perf_counter(), sum(server.cpu_times()[:2])
    run(*arguments)
    return (time.perf_counter() - began_s) * 1000, (sum(server.cpu_times()[:2]) - cpu_s) * 1000


def _describe(connection, name):
    command = ["psql", "-X", "-h", connection.info.host, "-p", str(connection.info.port)]
    command += ["-U", connection.info.user, "-c", rf"\d {name}", connection.info.dbname]
    assert f"{name}_pkey" in subprocess.run(command, capture_output=True, text=True, check=True).stdout


def _catalog_costs(cluster, connection, on, rounds):
    """Measure CREATE TABLE and psql's description of the new table, which is then dropped."""
    creates, firsts, seconds = [], [], []
    for _ in range(rounds):
        creates.append(_cost_ms(cluster, _create, connection, "probe", KEYS["uuid"], on))
        firsts.append(_cost_ms(cluster, _describe, connection, "probe"))
        seconds.append(_cost_ms(cluster, _describe, connection, "probe"))
        connection.execute("DROP TABLE probe")
    for name, costs in {"CREATE TABLE": creates, r"first \d after it": firsts, r"next \d": seconds}.items():
        elapsed_ms, cpu_ms = zip(*costs, strict=True)
        mean_ms = statistics.mean(cpu_ms)
        yield f"{name} {statistics.median(elapsed_ms):.0f} ms (at most {max(elapsed_ms):.0f}, CPU {mean_ms:.0f})"


@large.command()
@click.option("--count", default=TABLES, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--rounds", default=10, show_default=True, type=click.IntRange(min=1), help="Of each measurement."
)
@click.option(
    "--rows", default=TABLE_ROWS, show_default=True, type=click.IntRange(min=0), help="Of each table."
)
def tables(count, rounds, rows):
    """Compare many small keyed tables with ten, under a low memory limit. This needs psql."""
    filled = 0
    with (
        deployed("server", TABLES_MEMORY_LIMIT) as (cluster, on),
        connect(cluster) as connection,
        _reporting_errors(lambda: f"after {filled} tables"),
    ):
        while filled < count:
            _create(connection, f"event{filled}", KEYS["uuid"], on)
            load(connection, f"event{filled}", KEYS["uuid"], 0, rows)
            filled += 1
            if filled in (FEW_TABLES, count):
                results = ", ".join([_resident(cluster), *_catalog_costs(cluster, connection, on, rounds)])
                click.echo(f"{filled} tables of {rows} rows at {TABLES_MEMORY_LIMIT}: {results}")
