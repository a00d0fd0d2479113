"""These helpers start a cluster with replication groups, and measure each node's CPU time with its groups'."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.faults.cluster.disks import SIZE
from tests.faults.cluster.groups import group_layout
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, Program, node

_POLL_S = 0.2
_IDLE_S = 10.0
FAILURE_TIMEOUT = "20s"
"""The timeout is long, so that a busy machine causes no elections."""


@contextmanager
def cluster_in_groups(
    folder: Path, nodes: int, groups: int, replicas: int, program: Program = node, *, disk: str | None = None
) -> Iterator[tuple[Cluster, list[str]]]:
    """Start a cluster with replication groups, and yield it with the groups' names.

    The groups' first nodes are evenly spaced. `disk`, if given, is the size of each node's own disk.
    """
    with Cluster(
        folder,
        nodes,
        program,
        small_disks=disk is not None,
        disk_size=disk or SIZE,
        failure_timeout=FAILURE_TIMEOUT,
    ) as cluster:
        made = group_layout(list(cluster.nodes), groups, replicas)
        for name, members in made.items():
            cluster["n1"].ask(f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(members)})")
        yield cluster, list(made)


def wait_for_groups(cluster: Cluster, asked: str = "n1") -> None:
    """Wait until every replication group has a primary and all its nodes. Raises TimeoutError."""
    _wait_until_none(
        cluster, asked, "duckraft.groups", "primary_node IS NULL OR len(present_nodes) < len(nodes)"
    )


def _wait_until_none(cluster: Cluster, asked: str, table: str, condition: str) -> None:
    ends_at = time.monotonic() + WAIT_TIMEOUT_S
    while found := cluster[asked].ask(f"FROM {table} WHERE {condition}"):
        if time.monotonic() > ends_at:
            raise TimeoutError(f"{table} still has {found}")
        time.sleep(_POLL_S)


def node_cpu_s(cluster: Cluster) -> dict[str, float]:
    """Return each running node's CPU seconds so far, including those of its groups' processes."""
    return {
        name: sum(map(process_cpu_s, processes(cluster, name)))
        for name, each in cluster.nodes.items()
        if each.process_id is not None
    }


def idle_cpu_share(cluster: Cluster) -> dict[str, float]:
    """Wait until all replicas have caught up, then measure the fraction of a CPU that each idle node uses."""
    _wait_until_none(
        cluster, "n1", "duckraft.group_replicas", "lag_bytes IS DISTINCT FROM 0 OR lag_s IS DISTINCT FROM 0"
    )
    before = node_cpu_s(cluster)
    time.sleep(_IDLE_S)
    return {name: (after - before[name]) / _IDLE_S for name, after in node_cpu_s(cluster).items()}


def processes(cluster: Cluster, name: str) -> list[int]:
    """Return the process ids of a node and its replication groups, or none if it is not running."""
    process = cluster[name].process_id
    return [] if process is None else [process, *cluster[name].group_processes()]


def process_cpu_s(process: int) -> float:
    """Return the CPU seconds of a process, given its id.

    This reads Linux's clock for the process, numbered as by clock_getcpuclockid(3), because /proc counts only
    hundredths of a second.
    """
    return time.clock_gettime((~process << 3) | 2)
