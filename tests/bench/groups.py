"""This benchmark inserts single rows into one replication group, into all, and into all while others read.

Each node has two inserting clients, as it would behind a load balancer.
"""

from __future__ import annotations

import itertools
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import click

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.processes import Cluster

from . import accounts
from .group_cluster import cluster_in_groups, idle_cpu_share, node_cpu_s
from .sessions import RunStats, Work, run_concurrently

SHARE_GOAL, RATE_GOAL = 0.45, 0.7
_INSERT = "INSERT INTO {} VALUES (?, ?, ?)"
_READ = "SELECT balance, count(*), max(owner) FROM {} GROUP BY balance ORDER BY balance LIMIT 10"
_CLIENTS, _READERS = 2, 4
_PAUSE_S = 0.02
"""Each reader pauses this long after a query, since it models a user and should add little load."""


def run(rows: int, groups: int, replicas: int) -> bool:
    """Print the insert throughput and each node's CPU time, and return whether the scaling goals were met."""
    nodes = groups * replicas
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-groups-") as folder,
        cluster_in_groups(Path(folder), nodes, groups, replicas) as (cluster, names),
        ExitStack() as stack,
    ):
        click.echo(f"{rows} rows, one by one, from {_CLIENTS} clients of each of {nodes} nodes\n")
        busiest_s = {}
        for label, some in (("one", names[:1]), ("all", names)):
            table = f"account_{label}"
            definition = accounts.DEFINITION.replace("account", table, 1)
            cluster["n1"].ask(f"{definition} SHARD BY HASH (id) ON GROUPS ({', '.join(some)})")
            works = _inserts(cluster, table, stack)
            run_concurrently(works, 20)
            alone, cpu_s = _measured(cluster, works, rows // len(works))
            busiest_s[label] = max(cpu_s.values())
            _print(f"{len(some)} of {groups} groups", alone, cpu_s)
        with _readers(cluster, table) as errors:
            with_readers = run_concurrently(works, rows // len(works) // 4)
        click.echo(f"with {_READERS} clients that read all groups: {with_readers.rate:.0f} a second")
        for message, count in Counter(errors).items():
            click.echo(f"{count} × {message}")
    share, rate = busiest_s["all"] / busiest_s["one"], with_readers.rate / alone.rate
    click.echo(f"\nthe busiest node works {share:.2f} × as much with {groups} groups (goal: ≤ {SHARE_GOAL})")
    click.echo(f"with readers {rate:.2f} × the rate without (goal: ≥ {RATE_GOAL})")
    return share <= SHARE_GOAL and rate >= RATE_GOAL


def _measured(cluster: Cluster, works: Sequence[Work], times: int) -> tuple[RunStats, dict[str, float]]:
    """Run client operations concurrently, and return their timings and each node's CPU seconds above idle."""
    idle, before = idle_cpu_share(cluster), node_cpu_s(cluster)
    crowd = run_concurrently(works, times)
    return crowd, {
        name: after - before[name] - idle[name] * crowd.seconds for name, after in node_cpu_s(cluster).items()
    }


def _inserts(cluster: Cluster, table: str, stack: ExitStack) -> list[Work]:
    """Connect clients to every node, and return a function for each that inserts one row."""
    numbers = itertools.count()

    def insert(url: str) -> Work:
        session = stack.enter_context(stack.enter_context(connect_remote(url)).session())

        def work() -> None:
            number = next(numbers)
            session.execute(_INSERT.format(table), [number, f"owner {number}", number % 1000]).close()

        return work

    return [insert(each.place.url) for each in cluster.nodes.values() for _ in range(_CLIENTS)]


@contextmanager
def _readers(cluster: Cluster, table: str) -> Iterator[list[str]]:
    """Query all groups from clients on different nodes during the block, and yield the list of their errors."""
    stop = threading.Event()
    errors: list[str] = []

    def read(url: str) -> None:
        with connect_remote(url) as database, database.session() as session:
            while not stop.wait(_PAUSE_S):
                try:
                    session.execute(_READ.format(table)).fetchall()
                except Error as error:
                    errors.append(error.message)

    places = itertools.cycle(cluster.nodes.values())
    threads = [threading.Thread(target=read, args=[next(places).place.url]) for _ in range(_READERS)]
    for thread in threads:
        thread.start()
    try:
        yield errors
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def _print(label: str, crowd: RunStats, cpu_s: dict[str, float]) -> None:
    per_node = ", ".join(f"{name} {seconds:.1f}" for name, seconds in cpu_s.items())
    click.echo(f"{label}: {crowd.rate:.0f} a second; processor seconds of {per_node}")
