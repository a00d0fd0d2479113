"""These benchmarks check incremental materialized views under faults, and measure their cost and speedup."""

from __future__ import annotations

import itertools
import math
import multiprocessing
import random
import statistics
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, NotSupportedError
from duckraft.proxy.client import connect_remote
from tests.engine.views import model
from tests.faults.cluster.processes import WAIT_TIMEOUT_S

from . import view_queries
from .measure import time_interleaved
from .mirror import cluster_of, describe_deployment

READ_RATIO, WRITE_RATIO = 20, 0.7
_VIEWS_AT_ONCE = 5
_COUNTED = ("changes", "rollbacks", "compactions", "comparisons", "rewrites")
_UNAVAILABLE = ("08", "40", "55P03", "57P")


@click.group()
def views():
    """Benchmark incremental materialized views."""


@views.command("random")
@click.option("--views", "count", default=200, show_default=True)
@click.option("--changes", default=10_000, show_default=True)
@click.option("--nodes", type=click.Choice(["2", "4"]), help="On two groups; otherwise embedded.")
@click.option("--seed", default=0, show_default=True)
def random_command(count, changes, nodes, seed):
    """Check generated views, five at a time, under random writes and SIGKILLs. Stop at the first mismatch."""
    seeds = range(seed, seed + count // _VIEWS_AT_ONCE)
    place, counts = (
        _on_groups(int(nodes), seeds, changes // len(seeds))
        if nodes
        else _embedded(seeds, changes // len(seeds))
    )
    summary = ", ".join(f"{counts[name]} {name}" for name in (*_COUNTED, "SIGKILLs"))
    click.echo(f"{count} views, {place}: {summary}; every view equaled its query")


def _run_round(one, session, changes, progress=lambda: None):
    """Run a round of random writes that compares views with their queries, or resume it after a kill."""
    one.create(session)
    for name in one.views:
        one.check(session, name)
        if not model.is_stored(session, name):  # Its creation was interrupted.
            session.execute(f"REFRESH MATERIALIZED VIEW {name}").close()
    while one.counts["changes"] < changes:
        one.step(session)
        progress()
    one.check_all(session)
    one.drop(session)


def _run_child(folder, seed, changes, shared):
    """Open the database and run or resume a round in a child process, sharing its progress counters."""
    one = model.Round(seed, _VIEWS_AT_ONCE)
    one.counts.update(dict(zip(_COUNTED, shared, strict=True)))
    one.random.seed(f"{seed} {shared[0]}")

    def progress():
        shared[:] = [one.counts[name] for name in _COUNTED]

    with Database.open(folder, threads=1) as database:
        _run_round(one, database.session(), changes, progress)
        progress()


def _embedded(seeds, changes):
    counts, processes = Counter(), multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory() as folder:
        with Database.open(folder) as database:
            for sql in model.TABLES:
                database.session().execute(sql)
        for seed in seeds:
            shared = processes.Array("i", len(_COUNTED), lock=False)
            for killed_at in (*sorted(random.sample(range(changes), 2)), None):
                (child := processes.Process(target=_run_child, args=(folder, seed, changes, shared))).start()
                while child.is_alive() and (killed_at is None or shared[0] < killed_at):
                    child.join(0.05)
                child.join(random.uniform(0, 1))
                if child.exitcode:
                    raise SystemExit(1)
                counts["SIGKILLs"] += child.is_alive()
                child.kill()
                child.join()
            counts.update(dict(zip(_COUNTED, shared, strict=True)))
    return "embedded", counts


def _on_groups(nodes, seeds, changes):
    counts = Counter()
    with cluster_of(nodes) as operator, ThreadPoolExecutor(1) as killer:
        members = list(operator.cluster.nodes.values())
        for sql in model.TABLES:
            operator.ask(sql)

        def kill(one, killed_at):
            while one.counts["changes"] < killed_at and not one.counts["is_over"]:
                time.sleep(0.1)
            (victim := random.choice(members)).kill()
            victim.start()
            operator.wait_until_complete()

        for seed in seeds:
            one = model.Round(seed, _VIEWS_AT_ONCE)
            killed = killer.submit(kill, one, random.randrange(changes * 9 // 10))
            try:
                _run_with_retries(one, members, changes, killed)
            finally:
                one.counts["is_over"] = 1
            killed.result()
            counts += one.counts + Counter(SIGKILLs=1)
            click.echo(f"  seed {seed} is done", err=True)
        return describe_deployment(operator), counts


def _run_with_retries(one, members, changes, killed):
    """Run a round through a random node, and retry if the cluster is unavailable."""
    for attempt in itertools.count():
        try:
            url = random.choice(members).place.url_for(WAIT_TIMEOUT_S)
            with connect_remote(url) as database, database.session() as session:
                return _run_round(one, session, changes)
        except Error as error:
            if not error.sqlstate.startswith(_UNAVAILABLE) or attempt > 5:
                raise
            one.counts["is_over"] = 1
            killed.result()
    return None


_EVENTS = "(id BIGINT PRIMARY KEY, created TIMESTAMP, customer INTEGER, kind VARCHAR, amount DECIMAL(9, 2))"
_ROWS = """
    SELECT range, TIMESTAMP '2026-01-01' + to_milliseconds(range * 150), hash(range) % 100000,
        ['click', 'view', 'sale', 'refund'][1 + range % 4], hash(range + 1) % 100000 / 100 FROM range({}, {})
"""
_ROLLUP = """
    SELECT date_trunc('hour', created) AS hour, count(*) AS events, sum(amount) AS total, avg(amount) AS mean,
        min(amount) AS least, max(amount) AS most FROM {} GROUP BY 1
"""
_WRITTEN_VIEWS = {
    "hourly": _ROLLUP.format("events"),
    "customers": "SELECT created::DATE, approx_count_distinct(customer) FROM events GROUP BY 1",
    "kinds": "SELECT kind, count(*), sum(amount) FROM events GROUP BY 1 ORDER BY 3 DESC",
}


@views.command()
@click.option("--rows", default=20_000_000, show_default=True)
@click.option("--runs", default=3, show_default=True)
def dashboard(rows, runs):
    """Time thirty dashboard queries on stored rows and on their tables, after writes to these."""
    with tempfile.TemporaryDirectory() as folder, Database.open(folder) as database:
        session, plain, reads, ratios = database.session(), database.session(), dict(view_queries.UNNAMED), []
        model.rows(plain, *view_queries.TABLES, "SET view_rewrite = off")
        for first in range(0, rows, 5_000_000):
            session.execute(
                view_queries.EVENTS.format(rows=rows, first=first, last=min(rows, first + 5_000_000))
            )
        session.execute("CHECKPOINT")
        for name, sql in view_queries.VIEWS.items():
            try:
                model.create(session, name, sql)
                reads[name] = f"FROM {name}"
            except NotSupportedError as error:
                click.echo(f"{name}: {error.message}")
        session.execute(view_queries.EVENTS.format(rows=rows, first=rows, last=rows + 1000))
        click.echo(f"{'':>16} {'stored':>9} {'query':>9}  ratio")
        for name, read in reads.items():
            sql = (
                f"WITH hourly AS ({view_queries.VIEWS['hourly']}) FROM ({view_queries.VIEWS.get(name, read)})"
            )
            sides = {"stored": partial(model.rows, session, read), "query": partial(model.rows, plain, sql)}
            _check_close(*(side() for side in sides.values()), 0.02 if "approx_quantile" in sql else 1e-9)
            read_s, query_s = map(statistics.median, time_interleaved(sides, runs).values())
            ratios += [query_s / read_s] * model.is_stored(session, f"({read})")
            click.echo(f"{name:>16} {read_s * 1e3:6.0f} ms {query_s * 1e3:6.0f} ms {query_s / read_s:6.1f}")
        click.echo(
            f"{len(ratios)} of {len(view_queries.VIEWS | view_queries.UNNAMED)} use stored rows, all equal to their"
            f" queries; ratio {min(ratios):.1f} to {max(ratios):.0f}, median {statistics.median(ratios):.1f}"
        )


def _check_close(found, wanted, tolerance):
    for rows in zip(sorted(found, key=str), sorted(wanted, key=str), strict=True):
        assert all(a == b or math.isclose(a, b, rel_tol=tolerance) for a, b in zip(*rows, strict=True)), rows


@views.command()
@click.option("--rows", default=50_000_000, show_default=True)
@click.option("--seconds", default=30, show_default=True)
def rollup(rows, seconds):
    """Read an hourly rollup and run its query, in turn, under 1,000 writes a second."""
    with tempfile.TemporaryDirectory() as folder, Database.open(folder) as database:
        session, times_s = database.session(), {"FROM hourly": [], _ROLLUP.format("events"): []}
        session.execute(f"CREATE TABLE events {_EVENTS}")
        for first in range(0, rows, 5_000_000):
            session.execute(f"INSERT INTO events {_ROWS.format(first, min(rows, first + 5_000_000))}")
        model.rows(session, "CHECKPOINT", "SET view_rewrite = off")
        built_s = _timed(
            session, f"CREATE INCREMENTAL MATERIALIZED VIEW hourly AS {_ROLLUP.format('events')}"
        )
        with _writing(database, rows) as written:
            began_s = time.monotonic()
            while time.monotonic() < began_s + seconds:
                for sql, count in zip(times_s, (5, 1), strict=True):
                    for _ in range(count):
                        time.sleep(0.1)
                        times_s[sql].append(_timed(session, sql))
            rate = len(written) / (time.monotonic() - began_s)
        found, wanted = (model.rows_as_text(session, f"({sql})") for sql in times_s)
        read_s, query_s = map(statistics.median, times_s.values())
        click.echo(
            f"{rows} rows in {len(found)} hours, built in {built_s:.1f} s, {rate:.0f} writes/s:"
            f" view {read_s * 1e3:.0f} ms (mean {statistics.mean(times_s['FROM hourly']) * 1e3:.0f}),"
            f" query {query_s * 1e3:.0f} ms,"
            f" ratio {query_s / read_s:.1f} (goal {READ_RATIO}); rows {'equal' if found == wanted else 'DIFFER'}"
        )
        raise SystemExit(found != wanted)


def _timed(session, sql):
    began_s = time.monotonic()
    session.execute(sql).fetchall()
    return time.monotonic() - began_s


def _write(session, table, key):
    """Run one random write: 80% insert the next event, and the rest update or delete a recent one."""
    chance, recent = random.random(), key - random.randrange(1, 50_000)
    if chance < 0.8:
        created = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(1767225600 + key * 0.15))
        row = [key, created, key % 100_000, "sale", f"{random.randrange(100_000) / 100:.2f}"]
        session.execute(f"INSERT INTO {table} VALUES (?, ?, ?, ?, ?)", row)
    elif chance < 0.9:
        session.execute(f"UPDATE {table} SET amount = amount + 1 WHERE id = ?", [recent])
    else:
        session.execute(f"DELETE FROM {table} WHERE id = ?", [recent])


@contextmanager
def _writing(database, first, clients=2, each=10):
    """Run 1,000 single-row writes per second during the block, and yield a growing list of their keys.

    Each transaction has `each` statements.
    """
    starts, written, is_over, began_s = itertools.count(first, each), [], threading.Event(), time.monotonic()

    def write():
        session = database.session()
        for start in starts:
            if is_over.wait(max(0, began_s + (start - first) / 1000 - time.monotonic())):
                return
            session.execute("BEGIN")
            for key in range(start, start + each):
                _write(session, "events", key)
            session.execute("COMMIT")
            written.extend(range(start, start + each))

    with ThreadPoolExecutor(clients) as pool:
        writers = [pool.submit(write) for _ in range(clients)]
        try:
            yield written
        finally:
            is_over.set()
        for writer in writers:
            writer.result()


@views.command()
@click.option("--runs", default=7, show_default=True)
def writes(runs):
    """Time point writes, batches and loads on a table with three views, on another table, and without any views."""
    with (
        tempfile.TemporaryDirectory() as folder,
        Database.open(Path(folder, "plain")) as plain,
        Database.open(Path(folder, "viewed")) as viewed,
    ):
        sides = [(plain.session(), "events"), (viewed.session(), "events"), (viewed.session(), "others")]
        for session, table in sides:
            session.execute(f"CREATE TABLE {table} {_EVENTS}")
            session.execute(f"INSERT INTO {table} {_ROWS.format(0, 1_000_000)}")
        for name, sql in _WRITTEN_VIEWS.items():
            model.create(viewed.session(), name, sql)

        def points(session, table, first):
            for key in range(first, first + 5000):
                _write(session, table, key)

        def load(session, table, first):
            session.execute(f"INSERT INTO {table} {_ROWS.format(first, first + 2_000_000)}")

        def batches(session, table, first):
            for start in range(first, first + 100_000, 1000):
                session.execute(f"INSERT INTO {table} {_ROWS.format(start, start + 1000)}")

        first = 1_000_000
        for name, work, count in (
            ("point writes", points, 5000),
            ("batches of 1000", batches, 100_000),
            ("loads", load, 2_000_000),
        ):
            rates = [[] for _ in sides]
            for _ in range(runs):
                for (session, table), side in zip(sides, rates, strict=True):
                    began_s = time.monotonic()
                    work(session, table, first)
                    side.append(count / (time.monotonic() - began_s))
                    if session is sides[1][0]:  # Compact now, or the next measurement would pay for it.
                        compacted_s = sum(
                            _timed(session, f"REFRESH MATERIALIZED VIEW {one}") for one in _WRITTEN_VIEWS
                        )
                first += count
            baseline, with_view, other_table = map(statistics.median, rates)
            click.echo(
                f"{name}: {baseline:.0f} rows/s without a view; with three {with_view / baseline:.2f} of that"
                f" (goal {WRITE_RATIO}), on another table {other_table / baseline:.2f};"
                f" compacting {count} rows takes {compacted_s:.2f} s"
            )
