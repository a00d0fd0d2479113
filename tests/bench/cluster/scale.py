"""This benchmark measures how much throughput more nodes give, each with one replication group.

All nodes share this machine's cores, so capacity is derived from CPU time. The *capacity* is the number of
operations per CPU second of the busiest node, so its ratio to the server's is the speed-up. Each node has four clients,
which know nothing of the shards. The table is the `usual` one of the benchmark `changes`, with its rollup.
"""

from __future__ import annotations

import itertools
import random
import shutil
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import SERVER, in_groups
from tests.bench.harness.meters import cpu_s_during
from tests.bench.writes.producers import Write, upsert_of
from tests.faults.cluster.orders import TENANTS, Orders, count_rows

PARTS = ("cpu", "interpreter")
CLIENTS_PER_NODE = 4
_IDLE_S, _SAMPLING_S, _SAMPLES_PER_S = 3.0, 5, 100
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

    def __init__(self, connection, orders, number, count):
        self.added = 0
        self._cursor, self._orders, self._rng = connection.cursor(), orders, random.Random(number)
        self._new_numbers = itertools.count(orders.rows + number * 10**9)
        self._loaded = range(orders.rows * number // count, orders.rows * (number + 1) // count)
        self._queries = itertools.cycle(_DASHBOARD)

    def dashboard(self):
        self._cursor.execute(next(self._queries), [self._rng.randrange(TENANTS)], prepare=True).fetchall()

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


OPERATIONS = {
    "dashboard": (Client.dashboard, 120),
    "report": (Client.report, 2),
    "one row": (Client.insert, 300),
    "serial key": (Client.insert_serial, 200),
    "copy 2,000": (partial(Client.copy, count=2000), 10),
    "upsert 2,000": (partial(Client.upsert, count=2000), 8),
    "copy 20,000": (partial(Client.copy, count=20_000), 3),
    "upsert 20,000": (partial(Client.upsert, count=20_000), 2),
}
"""Each operation has its method, and how often each client calls it."""


@benchmark(runs=1)
@click.argument("parts", nargs=-1, type=click.Choice(PARTS))
@click.option("--rows", default=8_000_000, type=click.IntRange(min=50_000))
@click.option("--nodes", "sizes", multiple=True, default=(1, 2, 4, 8))
@click.option(
    "--operation", "names", multiple=True, default=list(OPERATIONS), type=click.Choice(list(OPERATIONS))
)
def scale(bench, parts, rows, sizes, names):
    """Measure the speed-up of more nodes (cpu, the default), or one process's limit (interpreter, with py-spy)."""
    if "interpreter" in parts and shutil.which("py-spy") is None:
        raise click.ClickException("py-spy is not installed")
    clusters = map(in_groups, sizes) if "cpu" in parts or not parts else ()
    for one in bench.turns(bench.contestants(SERVER, *clusters)):
        with _loaded(bench, one, Orders("usual", "bigint", rows)) as (cluster, clients):
            idle = _idle_shares(cluster)
            for name in names:
                used_s = _cpu_s(cluster, clients, *OPERATIONS[name], idle)
                bench.record(f"{name}: capacity", one, 1 / max(used_s), "per CPU second")
                bench.record(f"{name}: CPU of all nodes", one, 1000 * sum(used_s), "ms")
                if "interpreter" in parts and not one.groups:
                    share = _interpreter_share(cluster, partial(OPERATIONS[name][0], clients[0]))
                    bench.record(f"{name}: holds the interpreter lock", one, 100 * share, "%")


@contextmanager
def _loaded(bench, contestant, orders):
    """Start and load a contestant, yield its cluster and its clients, and then check the table and its rollup."""
    with bench.serve(contestant) as deployment, ExitStack() as stack:
        target, nodes = deployment.target, itertools.cycle(deployment.cluster.nodes)
        orders.create(target)
        stack.enter_context(target.connect()).execute(_SERIAL_TABLE + target.on)
        count = CLIENTS_PER_NODE * len(deployment.cluster.nodes)
        clients = [
            Client(stack.enter_context(deployment.at(next(nodes)).connect()), orders, at, count)
            for at in range(count)
        ]
        yield deployment.cluster, clients
        expected = orders.rows + sum(client.added for client in clients)
        bench.check(contestant, count_rows(target) == expected, "the table has a wrong number of rows")
        bench.fail(contestant, orders.view_faults(target))


def _idle_shares(cluster):
    """Wait until the work that follows the load has ended, and return the share of a core that each node then uses."""
    for _ in range(_MAX_IDLE_READINGS):
        used, took_s = cpu_s_during(cluster, partial(time.sleep, _IDLE_S))
        if max(used.values()) < _MAX_IDLE_SHARE * took_s:
            return {name: used_s / took_s for name, used_s in used.items()}
    raise click.ClickException(f"the nodes do not become idle: {used}")


def _cpu_s(cluster, clients, operation, count, idle):
    """Warm an operation up, and return each node's CPU time for it, with the background work of the same period."""

    def repeat(times):
        with ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(lambda client: [operation(client) for _ in range(times)], clients))

    repeat(max(count // 2, 1))
    used, took_s = cpu_s_during(cluster, partial(repeat, count))
    return [(used[name] - idle[name] * took_s) / (count * len(clients)) for name in used]


def _interpreter_share(cluster, operation):
    """Sample which share of a server's CPU time for one client's operations holds the interpreter lock."""
    with tempfile.NamedTemporaryFile("r") as output:
        command = f"py-spy record --gil --nonblocking -f raw -d {_SAMPLING_S} -r {_SAMPLES_PER_S}".split()
        command += ["-o", output.name, "-p", str(cluster["n1"].process_id)]

        def work():
            with subprocess.Popen(command, stdout=subprocess.DEVNULL) as spy:
                while spy.poll() is None:
                    operation()

        used, took_s = cpu_s_during(cluster, work)
        held_s = sum(int(line.split()[-1]) for line in output) / (_SAMPLING_S * _SAMPLES_PER_S) * took_s
    return held_s / used["n1"]
