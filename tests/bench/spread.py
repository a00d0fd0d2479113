"""This benchmark measures the speedup and the cost of scanning on several nodes for one query.

Each node has one thread, so two nodes on two cores have twice the capacity of one, as two machines would.
"""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import click

from duckraft.proxy.client import RemoteSession, connect_remote
from tests.faults.cluster.processes import Cluster

_LEGEND = """\
The time that went by, and the processor time of the node that had most to do: on machines of their own, which have
nothing else to do, the one follows the other."""
_QUERIES = {
    "count by 10 groups": "SELECT g % 10, count(*), sum(v) FROM t GROUP BY 1",
    "some arithmetic": "SELECT g, sum(sqrt(v) * sin(v)), sum(ln(v + 1)), stddev(v) FROM t GROUP BY g",
    "distinct values": "SELECT g, count(DISTINCT k % 5000) FROM t GROUP BY g",
    "the last thousand": "SELECT k, v FROM t ORDER BY v DESC LIMIT 1000",
    "every tenth row": "SELECT k, v FROM t WHERE k % 10 = 0",
}


def run(rows: int, nodes: int, runs: int) -> bool:
    """Print each query's cost on one node and on all. Return whether the row counts match and no bug was logged."""
    is_right = True
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-spread-") as folder,
        Cluster(Path(folder), nodes) as cluster,
    ):
        coordinator = cluster["n1"]
        coordinator.ask("CREATE TABLE t (k BIGINT, g BIGINT, v DOUBLE) SHARD BY HASH (k)")
        coordinator.ask(f"INSERT INTO t SELECT range, range % 1000, range / 7 FROM range({rows})")
        click.echo(f"{rows:,} rows, {nodes} nodes with a thread each; medians of {runs} runs.\n{_LEGEND}\n")
        click.echo(f"{'':20}{'one node':>20}{'all nodes':>20}")
        with connect_remote(coordinator.place.url) as database, database.session() as session:
            for name, sql in _QUERIES.items():
                alone = _measured(cluster, session, "attached", sql, runs)
                spread = _measured(cluster, session, "nodes", sql, runs)
                is_right = is_right and alone.rows == spread.rows
                click.echo(f"{name:20}{alone!s:>20}{spread!s:>20}")
        bugs = cluster.bugs()
    for bug in bugs:
        click.echo(bug)
    return is_right and not bugs


@dataclass(frozen=True, slots=True)
class _Cost:
    """This is the cost of one run of a query. `busiest_ms` is the CPU time of the busiest node."""

    wall_ms: float
    busiest_ms: float
    rows: int

    def __str__(self) -> str:
        return f"{self.wall_ms:.0f} ms, {self.busiest_ms:.0f} ms"


def _measured(cluster: Cluster, session: RemoteSession, binding: str, sql: str, runs: int) -> _Cost:
    session.execute(f"SET duckraft_binding = {binding}").close()
    count = len(session.execute(sql).fetchall())
    before, times = _cpu_times_ms(cluster), []
    for _ in range(runs):
        begun = time.perf_counter()
        session.execute(sql).fetchall()
        times.append((time.perf_counter() - begun) * 1000)
    busiest_ms = max(after - first for after, first in zip(_cpu_times_ms(cluster), before, strict=True))
    return _Cost(statistics.median(times), busiest_ms / runs, count)


def _cpu_times_ms(cluster: Cluster) -> list[float]:
    """Return the CPU time that each node has used so far."""
    ticks = [
        Path(f"/proc/{node.process_id}/stat").read_text().rpartition(") ")[2].split()[11:13]
        for node in cluster.nodes.values()
    ]
    return [sum(map(int, each)) * 1000 / os.sysconf("SC_CLK_TCK") for each in ticks]
