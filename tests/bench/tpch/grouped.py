"""This benchmark measures the CPU time, traffic and memory of TPC-H on distributed tables, against plain DuckDB.

The client connects to the first node. Since the nodes share CPUs, the busiest node's CPU time predicts the latency on
separate machines better than wall time does.
"""

from __future__ import annotations

import math
import re
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
import duckdb

from duckraft.proxy.client import RemoteSession, connect_remote
from tests.bench.answers import difference, ordering
from tests.bench.group_cluster import cluster_in_groups, idle_cpu_share, node_cpu_s, processes
from tests.bench.measure import peak_mb, reset_peak
from tests.bench.traffic import bytes_between, loopback_bytes, sent
from tests.faults.cluster.processes import Cluster, NodeConfig, node

from . import data
from .run import plain_answer, sharded_answer

BUSIEST_GOAL, ALL_GOAL = 0.7, 1.8
_COORDINATOR = "n1"
_CLAUSE = re.compile(r"(SHARD BY HASH \(\w+\)|REFERENCE);")
_HEADING = f"{'query':>5} {'DuckDB':>9} {'busiest':>9} {'all':>9} {'sent':>9} {'of n1':>9}"


@dataclass(frozen=True, slots=True)
class _Cost:
    """This is a query's cost: the CPU seconds of plain DuckDB and of each node, and the network traffic.

    `sent_bytes` counts all traffic between processes, including headers and heartbeats. `asked_bytes` is the part that
    the coordinator's process sent or received.
    """

    plain_s: float
    nodes_s: dict[str, float]
    sent_bytes: int
    asked_bytes: int

    def __str__(self) -> str:
        seconds = (self.plain_s, max(self.nodes_s.values()), sum(self.nodes_s.values()))
        sizes = (f"{each / 1e6:6.1f} MB" for each in (self.sent_bytes, self.asked_bytes))
        return " ".join([*(f"{each:7.2f} s" for each in seconds), *sizes])


def run(
    scale: float,
    layout: tuple[int, int, int],
    threads: int,
    runs: int,
    queries: Sequence[int],
    folder: Path,
) -> bool:
    """Print each query's mean cost and the totals, and return whether all results were correct.

    `layout` is (nodes, groups, replicas per group).
    """
    files, replicas = data.generate(scale, folder).resolve(), layout[2]
    runs += -runs % math.lcm(replicas, _cycle_length(replicas))
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place,
        duckdb.connect(str(Path(place) / "one.duckdb"), config={"threads": threads}) as plain,
    ):
        data.load(plain.execute, data.plain_schema(), files)
        plain.execute("CHECKPOINT")
        with (
            cluster_in_groups(Path(place), *layout, partial(_program, threads)) as (cluster, groups),
            connect_remote(cluster[_COORDINATOR].place.url) as database,
            database.session() as session,
        ):
            began = time.perf_counter()
            definitions = _CLAUSE.sub(rf"\1 ON GROUPS ({', '.join(groups)});", data.schema())
            data.load(lambda sql: session.execute(sql).close(), definitions, files)
            click.echo(f"loaded into {len(groups)} groups in {time.perf_counter() - began:.1f} s")
            click.echo(
                f"TPC-H, scale {scale:g}, processor time and bytes from node to node, means of {runs} runs:\n"
            )
            return _measure(cluster, plain, session, runs, replicas, queries)


def _cycle_length(replicas: int) -> int:
    """Return the number of queries in one round-robin cycle over a group, where the coordinator gets half a share."""
    return 2 * replicas - 1


def _measure(
    cluster: Cluster,
    plain: duckdb.DuckDBPyConnection,
    session: RemoteSession,
    runs: int,
    replicas: int,
    queries: Sequence[int],
) -> bool:
    costs, wrong, idle = [], 0, idle_cpu_share(cluster)
    coordinator = processes(cluster, _COORDINATOR)[0]
    reset_peak(coordinator)
    click.echo(_HEADING)
    for number in queries:
        sql = data.query(number)
        expected = plain_answer(plain, sql)
        fault = difference(expected, sharded_answer(session.execute, sql), ordering(sql, expected.names))
        wrong += fault is not None
        ask = partial(sharded_answer, session.execute, sql)
        for _ in range(_cycle_length(replicas) - 1):  # Warm up the plans and pages of every replica.
            ask()
        costs.append(_cost(cluster, idle, runs, partial(plain_answer, plain, sql), ask))
        click.echo(f"{number:>5} {costs[-1]}" + (f"  WRONG: {fault}" if fault else ""))
    plain_s = sum(cost.plain_s for cost in costs)
    nodes_s = {name: sum(cost.nodes_s[name] for cost in costs) for name in cluster.nodes}
    total = _Cost(
        plain_s, nodes_s, sum(cost.sent_bytes for cost in costs), sum(cost.asked_bytes for cost in costs)
    )
    busiest, all_nodes = max(nodes_s.values()) / plain_s, sum(nodes_s.values()) / plain_s
    click.echo(f"{'all':>5} {total}\n")
    click.echo(f"the busiest node works {busiest:.2f} × as much as one DuckDB (goal: ≤ {BUSIEST_GOAL})")
    click.echo(f"all nodes work {all_nodes:.2f} × as much (goal: ≤ {ALL_GOAL})")
    click.echo(f"{_COORDINATOR}, which was asked, has needed {peak_mb(coordinator):.0f} MB at most")
    return wrong == 0


def _cost(
    cluster: Cluster,
    idle: Mapping[str, float],
    runs: int,
    ask_plain: Callable[[], object],
    ask: Callable[[], object],
) -> _Cost:
    """Measure a query's mean CPU time and traffic, subtracting the nodes' CPU use when idle."""
    sides = {process: "others" for name in cluster.nodes for process in processes(cluster, name)}
    sides[processes(cluster, _COORDINATOR)[0]] = _COORDINATOR
    traffic, loopback_before = sent(sides), loopback_bytes()
    plain_s, nodes_s = 0.0, dict.fromkeys(cluster.nodes, 0.0)
    for _ in range(runs):  # Alternate, since the machine's speed varies from second to second.
        began_s = time.process_time()
        ask_plain()
        plain_s += time.process_time() - began_s
        cpu_before, began_s = node_cpu_s(cluster), time.monotonic()
        ask()
        took_s = time.monotonic() - began_s
        for name, after in node_cpu_s(cluster).items():
            nodes_s[name] += (after - cpu_before[name] - idle[name] * took_s) / runs
    return _Cost(
        plain_s / runs,
        nodes_s,
        (loopback_bytes() - loopback_before) // runs,
        bytes_between(traffic, sent(sides)) // runs,
    )


def _program(threads: int, place: NodeConfig) -> Sequence[str]:
    return [*node(place), "--threads", str(threads), "--memory-limit", "1GB", "--allow-files"]
