"""This benchmark grows a cluster from three nodes to six and back, while eight sessions write and read by key.

No statement moves a table explicitly: with `balancing = 'on'` the new nodes form a group and get their share of the
rows, and return it when they are removed.
"""

from __future__ import annotations

import tempfile
import time
from pathlib import Path

import click

from tests.faults.cluster import ledger
from tests.faults.cluster.processes import Cluster

from .reshard import WAIT_GOAL_S, measure_baseline, report, report_interval

MOVE_GOAL_S, LOSS_GOAL = 300, 0.2
_PAYLOAD_BYTES = 512
_TIMEOUT_S = 1800.0
_BASELINE_S = 15.0
_NEW = ("n4", "n5", "n6")


def run(megabytes: int, pause_s: float) -> bool:
    """Print each phase's write throughput and maximum latency, and return whether the goals were met."""
    rows = megabytes * 1_000_000 // _PAYLOAD_BYTES
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-grow-") as folder,
        Cluster(Path(folder), 3, failure_timeout="10s") as cluster,
    ):
        ledger.load(cluster["n1"], "SHARD BY HASH (id) SHARDS 4", rows, _PAYLOAD_BYTES)
        # Checkpoint the load now, or it would stall writes later, whether or not rows move.
        cluster.primary().ask("CHECKPOINT", _TIMEOUT_S)
        with ledger.Ledger([node.place.url for node in cluster.nodes.values()], rows, pause_s) as sessions:
            measure_baseline(sessions, _BASELINE_S)
            begun_s = time.monotonic()
            moved_s, loss = _grow(cluster, sessions)
            _shrink(cluster, sessions)
            longest_s = sessions.since(begun_s)[1]
        is_right = report(sessions, [*sessions.check(cluster["n1"]), *cluster.bugs()])
    click.echo(f"{megabytes} MB went into the groups in {moved_s:.0f} s (goal for 1,000: ≤ {MOVE_GOAL_S})")
    click.echo(f"meanwhile the sessions lost {loss:.0%} of their rate on six nodes (goal: ≤ {LOSS_GOAL:.0%})")
    click.echo(f"longest wait of a write: {longest_s:.2f} s (goal: ≤ {WAIT_GOAL_S})")
    is_fast = moved_s <= MOVE_GOAL_S and loss <= LOSS_GOAL and longest_s <= WAIT_GOAL_S
    return is_right and is_fast and not sessions.errors


def _grow(cluster: Cluster, sessions: ledger.Ledger) -> tuple[float, float]:
    """Add three nodes and rebalance. Return the move's duration in seconds, and the fraction of throughput lost."""
    first, begun_s = cluster["n1"], time.monotonic()
    cluster.grow(len(_NEW), _TIMEOUT_S)
    first.ask("SET CLUSTER replicas = 3")
    _wait(cluster, "SELECT count(*) = 2 FROM duckraft.groups WHERE len(present_nodes) = 3")
    report_interval(sessions, "three nodes join, and two groups form", begun_s)
    before, _ = measure_baseline(sessions, _BASELINE_S)
    first.ask("SET CLUSTER balancing = 'on'")
    _wait(cluster, "SELECT count(*) > 0 FROM duckraft.tasks")
    begun_s = time.monotonic()
    _wait(cluster, "SELECT bool_and(state = 'done') FROM duckraft.tasks")
    moved_s = time.monotonic() - begun_s
    rate, _ = report_interval(sessions, "the table moves into the groups", begun_s)
    _print_shard_rows(cluster)
    measure_baseline(sessions, _BASELINE_S)
    return moved_s, 1 - rate / before


def _shrink(cluster: Cluster, sessions: ledger.Ledger) -> None:
    """Drain and remove the three added nodes, and print the effect on the sessions."""
    first, begun_s = cluster["n1"], time.monotonic()
    for name in _NEW:
        first.ask(f"DRAIN NODE {name}")
    _wait(cluster, "SELECT count(*) = 1 FROM duckraft.groups")
    for name in _NEW:
        first.ask(f"REMOVE NODE {name}", _TIMEOUT_S)
        cluster.nodes.pop(name).kill()
    report_interval(sessions, "three nodes give all away, and leave", begun_s)
    _print_shard_rows(cluster)
    measure_baseline(sessions, _BASELINE_S)


def _print_shard_rows(cluster: Cluster) -> None:
    for node, rows in cluster["n1"].ask("SELECT node, rows FROM duckraft.shards ORDER BY node", _TIMEOUT_S):
        click.echo(f"  {node}: {rows} rows")


def _wait(cluster: Cluster, condition: str) -> None:
    """Wait until a query returns true. Raises TimeoutError."""
    ends_s = time.monotonic() + _TIMEOUT_S
    while not cluster["n1"].ask(condition)[0][0]:
        if time.monotonic() > ends_s:
            raise TimeoutError(f"never {condition}: {cluster['n1'].ask('SHOW TASKS')}")
        time.sleep(1)
