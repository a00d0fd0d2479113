"""This benchmark overloads a node with scans, and measures what admission control is meant to protect."""

from __future__ import annotations

import http.client
import random
import statistics
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import click
import psycopg

from duckraft.proxy.node.ports import free_ports
from tests.faults.cluster.processes import Cluster, alone, node

from .group_cluster import wait_for_groups

NODES = {"server": 1, "replicas": 3, "groups": 2}
CLIENTS, HEAVY_CLIENTS = 200, 30
GOAL_S, GOAL_SLOWDOWN = 0.5, 3
_ROWS, _TENANTS, _HEAVY_S = 2_000_000, 200, 0.1
_HEAVY = "SELECT max(md5(id::TEXT)) FROM event WHERE amount < {}"
_DASHBOARD = "SELECT amount // 100, count(*) FROM event WHERE tenant = %s GROUP BY 1 ORDER BY 1"
_ELECTIONS = "SELECT count(*) FROM duckraft.events WHERE event IN ('primary', 'no_primary')"


def _connect(address, user):
    return psycopg.connect(f"postgresql://{user}:{user}@{address}/duckraft", autocommit=True)


@contextmanager
def _deployed(layout):
    """Start and fill a deployment with default timeouts, and yield a login function and HTTP port of its primary."""
    size = NODES[layout]
    ports = free_ports(4 * size)
    http_ports = {f"n{number}": port for number, port in enumerate(ports[:size], 1)}

    def program(place):
        options = ["--threads", "2", "--allow-files", "--http", f"127.0.0.1:{http_ports[place.name]}"]
        return [*(alone if size == 1 else node)(place), *options]

    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(Path(folder), size, program, ports=ports[size:]) as cluster,
    ):
        primary, on = cluster.primary(), ""
        if layout == "groups":
            for name in cluster.nodes:
                primary.ask(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
            wait_for_groups(cluster)
            on = " ON GROUPS (on_n1, on_n2)"
        primary.ask("CREATE USER admin SUPERUSER PASSWORD 'admin'")
        connect = partial(_connect, primary.place.postgres)
        with connect("admin") as admin:
            _fill(admin, on)
        yield connect, http_ports[primary.name]


def _fill(admin, on):
    admin.execute(
        f"CREATE TABLE event (tenant INTEGER, id BIGINT, amount INTEGER) SHARD BY HASH (tenant){on}"
    )
    admin.execute(
        f"INSERT INTO event SELECT i // {_ROWS // _TENANTS}, i, i % 1000 FROM range({_ROWS}) AS r(i)"
    )
    admin.execute(f"CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (id){on}")
    admin.execute("INSERT INTO account SELECT i, 0 FROM range(1000) AS r(i)")
    for user in ("analyst", "viewer"):
        admin.execute(f"CREATE USER {user} PASSWORD '{user}'")
        admin.execute(f"GRANT ALL ON event, account TO {user}")
    admin.execute("CHECKPOINT")


def _timed(work):
    began_s = time.perf_counter()
    work()
    return time.perf_counter() - began_s


def _heavy_query(connection):
    """Return a query that takes about 100 ms on an idle server, and its latency in seconds."""
    share = 100
    for _ in range(3):
        sql = _HEAVY.format(share)
        alone_s = statistics.median(_timed(partial(connection.execute, sql)) for _ in range(3))
        share = max(1, round(share * _HEAVY_S / alone_s))
    return sql, alone_s


@contextmanager
def _load(connect, sql, clients):
    """Repeat a query in many sessions until the block ends. Yield a list with each run's error, or None."""
    outcomes, is_over = [], threading.Event()

    def repeat(connection):
        while not is_over.is_set() and not connection.closed:
            try:
                connection.execute(sql)
                outcomes.append(None)
            except psycopg.Error as error:
                if not (is_over.is_set() and error.sqlstate == "57014"):
                    outcomes.append(error)

    with ExitStack() as stack, ThreadPoolExecutor(clients) as pool:
        connections = [stack.enter_context(connect("analyst")) for _ in range(clients)]
        runs = pool.map(repeat, connections)
        try:
            yield outcomes
        finally:
            is_over.set()
            for connection in connections:
                connection.cancel_safe()
        list(runs)


def _check_health(port):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("GET", "/healthz")
        if (status := connection.getresponse().status) != 200:
            raise click.ClickException(f"/healthz answered with status {status}")


def _latencies(work, seconds, pause_s=0.0):
    ends_at, latencies_s = time.monotonic() + seconds, []
    while time.monotonic() < ends_at:
        latencies_s.append(_timed(work))
        time.sleep(pause_s)
    return latencies_s


def _responsiveness(connect, port, heavy, seconds):
    """Time point writes, logins and health checks under overload, and yield the lines of the report.

    The probes begin just as all clients send their first query.
    """
    with connect("analyst") as writer, ThreadPoolExecutor(3) as pool:
        update = "UPDATE account SET balance = balance + 1 WHERE id = %s"
        probes = {
            "point write": lambda: writer.execute(update, [random.randrange(1000)]),
            "login": lambda: connect("analyst").close(),
            "/healthz": partial(_check_health, port),
        }
        for probe in probes.values():
            probe()
        with _load(connect, heavy, CLIENTS) as outcomes:
            results = list(pool.map(partial(_latencies, seconds=seconds, pause_s=0.1), probes.values()))
            rate = outcomes.count(None) / seconds
    errors = [one for one in outcomes if one is not None]
    yield f"{CLIENTS} clients: {rate:.1f} queries/s, {len(errors)} failed" + (
        f": {errors[0]}" if errors else ""
    )
    for name, latencies_s in zip(probes, results, strict=True):
        yield (
            f"{name}: slowest {max(latencies_s):.3f} s (goal {GOAL_S}), median {statistics.median(latencies_s):.3f} s,"
            f" {sum(one > GOAL_S for one in latencies_s)} of {len(latencies_s)} too slow"
        )


def _isolation(connect, heavy, seconds):
    """Measure how much one role's heavy queries slow another role's dashboard, and return a report line."""
    with connect("viewer") as viewer:

        def dashboard():
            viewer.execute(_DASHBOARD, [random.randrange(_TENANTS)], prepare=True)

        _latencies(dashboard, 0.5)
        alone_s = statistics.mean(_latencies(dashboard, seconds / 2))
        with _load(connect, heavy, HEAVY_CLIENTS) as outcomes:
            loaded_s = statistics.mean(_latencies(dashboard, seconds))
            rate = outcomes.count(None) / seconds
    return (
        f"dashboard beside {HEAVY_CLIENTS} heavy clients ({rate:.1f} queries/s): {loaded_s / alone_s:.1f} times slower"
        f" (goal {GOAL_SLOWDOWN}), mean {alone_s * 1000:.1f} ms alone and {loaded_s * 1000:.1f} ms beside them"
    )


def run(layouts=tuple(NODES), seconds=8.0):
    """Run the overload benchmark on each kind of deployment, and print the results."""
    for layout in layouts:
        with _deployed(layout) as (connect, port), connect("admin") as admin:
            heavy, alone_s = _heavy_query(admin)
            (elections,) = admin.execute(_ELECTIONS).fetchone()
            click.echo(f"{layout}, heavy query alone: {alone_s * 1000:.0f} ms")
            for line in _responsiveness(connect, port, heavy, seconds):
                click.echo(f"{layout}, {line}")
            click.echo(f"{layout}, {_isolation(connect, heavy, seconds / 2)}")
            if NODES[layout] > 1:
                is_kept = admin.execute(_ELECTIONS).fetchone() == (elections,)
                click.echo(f"{layout}, primary: {'kept' if is_kept else 'lost'}")


@click.command("overload")
@click.argument("layouts", nargs=-1, type=click.Choice(list(NODES)))
@click.option(
    "--seconds", default=8.0, show_default=True, type=click.FloatRange(min=1), help="Of the overload."
)
def overload_command(layouts, seconds):
    """Time point writes, logins, probes and dashboards on a node that has far more scans than threads."""
    run(layouts or tuple(NODES), seconds)
