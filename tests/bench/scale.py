"""This benchmark measures how much throughput more nodes give, each with one replication group.

All nodes share this machine's cores, so capacity is derived from CPU time. The *speed-up* of an operation is one
server's CPU time for it, divided by that of the busiest node. Clients are spread over all nodes, and know nothing of
the shards. The table is the `usual` one of the benchmark `changes`, with its rollup.
"""

from __future__ import annotations

import itertools
import random
import shutil
import statistics
import subprocess
import tempfile
import time
import timeit
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click

from tests.faults.cluster.processes import Cluster, alone, node

from .change_forms import Write, upsert_of
from .change_tables import TENANTS, Orders, Target, count_rows
from .delayed_network import DelayedNetwork
from .group_cluster import FAILURE_TIMEOUT, node_cpu_s, wait_for_groups
from .keyed_table import address

PARTS = ("cpu", "interpreter", "delay")
CLIENTS, _SERVER_SHARDS = 8, 4
_IDLE_S, _SAMPLES_PER_S = 3.0, 100
_DELAY_S, _LONG_DELAY_S, _TIMINGS = 0.002, 0.1, 9
_MAX_IDLE_SHARE, _MAX_IDLE_READINGS = 0.15, 40
_OF_TENANT = "FROM orders WHERE tenant = %s"
_DASHBOARD = (
    f"SELECT date_trunc('day', created AT TIME ZONE 'UTC'), count(*), sum(amount) {_OF_TENANT} GROUP BY 1 ORDER BY 1",
    f"SELECT status, count(*), max(amount) {_OF_TENANT} GROUP BY 1 ORDER BY 1",
    f"SELECT count(DISTINCT amount) {_OF_TENANT}",
    f"SELECT id, created, status {_OF_TENANT} ORDER BY created DESC, id DESC LIMIT 20",
)
_REPORT = "SELECT status, floor(amount / 100), count(*), avg(amount), max(created) FROM orders GROUP BY 1, 2"
_SERIAL_TABLE = "CREATE TABLE notes (id bigserial PRIMARY KEY, tenant int, body text) SHARD BY HASH (id)"


class Client:
    """A client runs one operation per call, on its own connection and its own keys. `added` counts its new rows."""

    def __init__(self, connection, orders, number):
        self.added = 0
        self._cursor, self._orders, self._rng = connection.cursor(), orders, random.Random(number)
        self._new_numbers = itertools.count(orders.rows + number * 10**9)
        self._loaded = range(orders.rows * number // CLIENTS, orders.rows * (number + 1) // CLIENTS)
        self._queries = itertools.cycle(_DASHBOARD)

    def dashboard(self):
        self._cursor.execute(next(self._queries), [self._rng.randrange(TENANTS)], prepare=True).fetchall()

    def latest_of(self, tenant):
        self._cursor.execute(_DASHBOARD[-1], [tenant], prepare=True).fetchall()

    def report(self):
        self._cursor.execute(_REPORT, prepare=True).fetchall()

    def copy(self, count):
        text = "".join("\t".join(map(str, row)) + "\n" for row in self._new_rows(count))
        Write("COPY orders FROM STDIN", count, data=text, method="copy").run(self._cursor)

    def upsert(self, count):
        """Upsert rows of which three tenths exist."""
        old = [self._orders.row(number, "paid") for number in self._rng.sample(self._loaded, count * 3 // 10)]
        upsert_of(old + self._new_rows(count - len(old))).run(self._cursor)

    def insert(self):
        Write("INSERT INTO orders VALUES (%s, %s, %s, %s, %s, %s)", 1, data=self._new_rows(1)[0]).run(
            self._cursor
        )

    def insert_serial(self):
        row = self._rng.randrange(TENANTS), "note"
        Write("INSERT INTO notes (tenant, body) VALUES (%s, %s)", 1, data=row).run(self._cursor)

    def _new_rows(self, count):
        self.added += count
        return [*map(self._orders.row, itertools.islice(self._new_numbers, count))]


@dataclass(frozen=True)
class Operation:
    """Each client runs an operation `count` times. `goals` has the wanted speed-up by the number of nodes."""

    run: Callable[[Client], None]
    count: int
    goals: dict[int, float]


OPERATIONS = {
    "dashboard": Operation(Client.dashboard, 120, {2: 1.5, 8: 5.5}),
    "report": Operation(Client.report, 2, {2: 1.6, 8: 5.5}),
    "one row": Operation(Client.insert, 300, {2: 1.2, 8: 4.5}),
    "serial key": Operation(Client.insert_serial, 200, {2: 1.2, 8: 4.5}),
    "copy 2,000": Operation(partial(Client.copy, count=2000), 10, {2: 1.3, 8: 3}),
    "upsert 2,000": Operation(partial(Client.upsert, count=2000), 8, {2: 1.3, 8: 3}),
    "copy 20,000": Operation(partial(Client.copy, count=20_000), 3, {2: 1.6, 8: 5.5}),
    "upsert 20,000": Operation(partial(Client.upsert, count=20_000), 2, {2: 1.6, 8: 5.5}),
}


@contextmanager
def deployed(size, orders, network=None):
    """Start one server, for a size of 0, or so many nodes, and yield the cluster and its clients."""
    shards = max(_SERVER_SHARDS // max(size, 1), 1)
    options = ["--memory-limit", "4GB", "--threads", "2", "--shards", str(shards)]

    def program(place):
        return [*(node if size else alone)(place), *options]

    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster = Cluster(folder, max(size, 1), program, failure_timeout=FAILURE_TIMEOUT if size else None)
        if network is not None:
            network.place(cluster, program)
        stack.enter_context(cluster)
        on = ""
        if size:
            for name in cluster.nodes:
                cluster["n1"].ask(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
            wait_for_groups(cluster)
            on = f" ON GROUPS ({', '.join(f'on_{name}' for name in cluster.nodes)})"
        targets = [Target("duckraft", address(cluster, name), on) for name in cluster.nodes]
        orders.create(targets[0])
        stack.enter_context(targets[0].connect()).execute(_SERIAL_TABLE + on)
        connections = (stack.enter_context(targets[at % len(targets)].connect()) for at in range(CLIENTS))
        clients = [Client(connection, orders, at) for at, connection in enumerate(connections)]
        yield cluster, clients
        faults = orders.view_faults(targets[0]) + cluster.bugs()
        if faults or count_rows(targets[0]) != orders.rows + sum(client.added for client in clients):
            raise click.ClickException("; ".join(faults) or "the table has a wrong number of rows")


def _repeat(clients, operation, count):
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: [operation.run(client) for _ in range(count)], clients))


def _cpu_s_during(cluster, work):
    """Return each node's CPU time during some work, and how long that took."""
    before, began_s = node_cpu_s(cluster), time.monotonic()
    work()
    return {
        name: after - before[name] for name, after in node_cpu_s(cluster).items()
    }, time.monotonic() - began_s


def idle_shares(cluster):
    """Wait until the work that follows the load has ended, and return the share of a core that each node then uses."""
    for _ in range(_MAX_IDLE_READINGS):
        used, took_s = _cpu_s_during(cluster, partial(time.sleep, _IDLE_S))
        if max(used.values()) < _MAX_IDLE_SHARE * took_s:
            return {name: used_s / took_s for name, used_s in used.items()}
    raise click.ClickException(f"the nodes do not become idle: {used}")


def cpu_ms(cluster, clients, operation, idle):
    """Warm an operation up, and return each node's CPU time for it, with the background work of the same period."""
    _repeat(clients, operation, max(operation.count // 2, 1))
    used, took_s = _cpu_s_during(cluster, partial(_repeat, clients, operation, operation.count))
    return [1000 * (used[name] - idle[name] * took_s) / (operation.count * len(clients)) for name in used]


def _print_interpreter_share(cluster, client, name):
    """Sample which share of one client's operations holds a server's interpreter lock."""
    seconds, done = 5, []
    with tempfile.NamedTemporaryFile("r") as output:
        command = (
            f"py-spy record --gil --nonblocking -f raw -d {seconds} -r {_SAMPLES_PER_S} -o {output.name} -p"
        )

        def work():
            with subprocess.Popen(
                [*command.split(), str(cluster["n1"].process_id)], stdout=subprocess.DEVNULL
            ) as spy:
                while spy.poll() is None:
                    done.append(OPERATIONS[name].run(client))

        used, took_s = _cpu_s_during(cluster, work)
        held_s = sum(int(line.split()[-1]) for line in output) / (seconds * _SAMPLES_PER_S) * took_s
    limit = f"{used['n1'] / held_s:.1f} cores, {len(done) / held_s:,.0f} a second" if held_s else "none found"
    click.echo(f"{name}: {held_s / used['n1']:.0%} holds the interpreter lock; limit of one process: {limit}")


def _print_delay(size):
    """Print latencies with a delay, and the round trips that follow from their growth with a much longer one."""

    def median_s(operation, delay_s):
        network.round_trip_s = delay_s
        return statistics.median(timeit.repeat(partial(operation, clients[1]), number=1, repeat=_TIMINGS))

    with (
        DelayedNetwork() as network,
        deployed(size, Orders("usual", "bigint", 100_000), network) as (_, clients),
    ):
        queries = [partial(Client.latest_of, tenant=tenant) for tenant in range(8)]
        # The slowest query has its group on another node.
        remote = max(queries, key=lambda query: median_s(query, _LONG_DELAY_S))
        for name, operation in (
            ("a COPY of 200 rows", partial(Client.copy, count=200)),
            ("a routed query", remote),
        ):
            _, short_s, long_s = (median_s(operation, delay_s) for delay_s in (0, _DELAY_S, _LONG_DELAY_S))
            trips = (long_s - short_s) / (_LONG_DELAY_S - _DELAY_S)
            click.echo(
                f"{size} groups, {name}: {1000 * short_s:.1f} ms at 2 ms a round trip; {trips:.1f} round trips"
            )
        network.round_trip_s = 0


@click.command()
@click.argument("parts", nargs=-1, type=click.Choice(PARTS))
@click.option("--rows", default=8_000_000, show_default=True)
@click.option("--nodes", "sizes", multiple=True, default=(1, 2, 4, 8), show_default=True)
@click.option(
    "--operation", "names", multiple=True, type=click.Choice(list(OPERATIONS)), help="The default is all."
)
def scale(parts, rows, sizes, names):
    """Measure the speed-up of more nodes (cpu), one process's limit (interpreter) or round trips (delay).

    The part `interpreter` needs py-spy, and `delay` needs root and iproute2.
    """
    parts, orders, alone_ms = parts or PARTS[:1], Orders("usual", "bigint", rows), {}
    if "interpreter" in parts and shutil.which("py-spy") is None:
        raise click.ClickException("py-spy is not installed")
    for size in (0, *sizes) if "cpu" in parts else (0,) * ("interpreter" in parts):
        with deployed(size, orders) as (cluster, clients):
            idle = idle_shares(cluster)
            for name in names or OPERATIONS:
                used_ms = cpu_ms(cluster, clients, OPERATIONS[name], idle)
                speedup, goal = (
                    alone_ms.setdefault(name, used_ms[0]) / max(used_ms),
                    OPERATIONS[name].goals.get(size),
                )
                click.echo(
                    f"{f'{size} nodes' if size else 'server'}, {name}: all {sum(used_ms):.2f} ms,"
                    f" busiest {max(used_ms):.2f} ms, speed-up {speedup:.2f}{f' (goal {goal})' if goal else ''}"
                )
                if not size and "interpreter" in parts:
                    _print_interpreter_share(cluster, clients[0], name)
    for size in (2, 8) if "delay" in parts else ():
        _print_delay(size)
