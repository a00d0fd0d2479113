"""This benchmark checks that a cluster detects a hot key range, splits it, and moves the parts to other groups.

A range-sharded table is spread evenly over the groups, and clients on all nodes use a tenth of the first group's keys.
The shard load limit is slightly above an even share of their load. Each node's statement rate is measured by the
cluster, and the CPU time of its groups' processes by Linux.
"""

from __future__ import annotations

import shutil
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click

from tests.faults.cluster import key_range
from tests.faults.cluster.key_range import KeyRange
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster

from .group_cluster import process_cpu_s

WAIT_S_GOAL = 0.5
_CLIENTS, _PAUSE_S = 6, 0.02
_LIMIT_FACTOR = 1.4
_WARM_UP_STATEMENTS = 200
"""This many statements run before anything is measured."""
_HEALTHY_GROUPS = (
    "SELECT count(*) FROM duckraft.groups WHERE primary_node IS NOT NULL AND len(present_nodes) = len(nodes)"
)
_LOAD = "SELECT node, array_to_string(primary_of, ', '), reads_per_s + writes_per_s FROM duckraft.node_load"
_HAS_ADVICE = "SELECT count(statement) > 0 FROM duckraft.advice"
_EVENTS = "SELECT message FROM duckraft.all_events WHERE event = 'balancing' ORDER BY happened_at"


@dataclass(frozen=True, slots=True)
class Load:
    """This is a node's load. `leads` names the groups whose primary it is; `busy` is its groups' share of a core."""

    leads: str
    statements_per_s: float
    busy: float


@dataclass(frozen=True, slots=True)
class Outcome:
    """This is the result of a run.

    `before` and `after` have the load by node, and `events` the balancer's messages. `took_s` is the time that
    balancing took until nothing was left to move.
    """

    before: Mapping[str, Load]
    after: Mapping[str, Load]
    events: list[str]
    shards: list[str]
    took_s: float
    longest_write_s: float
    wrong: list[str]


def run(rows: int, count: int, replicas: int, seconds: float) -> bool:
    """Print each node's load before and after balancing, and return whether all checks passed.

    If not, the files are kept.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-hot-"))
    with Cluster(folder, count * replicas, failure_timeout="3s") as cluster:
        outcome = measure(cluster, rows, replicas, seconds)
    click.echo("\n".join([*outcome.events, "", *outcome.shards, ""]))
    click.echo(f"{'':16}{'statements/s':>16}{'% of a core':>18}")
    click.echo(f"node  primary of{'before':>8}{'after':>8}{'before':>10}{'after':>8}")
    for name, before in outcome.before.items():
        after = outcome.after[name]
        click.echo(
            f"{name:6}{after.leads:10}{before.statements_per_s:8.0f}{after.statements_per_s:8.0f}"
            f"{100 * before.busy:10.0f}{100 * after.busy:8.0f}"
        )
    click.echo(
        f"\nnothing is left to move after {outcome.took_s:.0f} s; longest wait of a write"
        f" {outcome.longest_write_s:.2f} s (goal {WAIT_S_GOAL:g})"
    )
    click.echo("\n".join(outcome.wrong[:20]) or "no error, and every row is as it was acknowledged")
    if outcome.wrong:
        click.echo(f"data and logs are in {folder}")
    else:
        shutil.rmtree(folder)
    return not outcome.wrong


def measure(cluster: Cluster, rows: int, replicas: int, seconds: float) -> Outcome:
    """Run a hot key range workload on a new cluster, turn balancing on, and return the loads before and after.

    `replicas` is the number of nodes per group. Raises TimeoutError if the load is not rebalanced.
    """
    first, count = cluster["n1"], len(cluster.nodes) // replicas
    first.ask(f"SET CLUSTER replicas = {replicas}")
    first.ask("SET CLUSTER balancing_interval = '2s'")
    wait_for(cluster, _HEALTHY_GROUPS, [(count,)])
    width = 2 * (rows // count)
    bounds = ", ".join(f"({width * number})" for number in range(1, count))
    first.ask(f"CREATE TABLE {key_range.COLUMNS} SHARD BY RANGE (k) (VALUES LESS THAN {bounds}, MAXVALUE)")
    key_range.fill(first, rows)
    urls = [node.place.url_for(WAIT_TIMEOUT_S) for node in cluster.nodes.values()]
    hot = range(width // 4 * 2, width // 4 * 2 + width // 10)
    with KeyRange((urls * _CLIENTS)[:_CLIENTS], hot, _PAUSE_S) as clients:
        while clients.statements < _WARM_UP_STATEMENTS and not clients.wrong:
            time.sleep(0.1)
        limit = _LoadLimit(cluster, clients, count, seconds)
        before = _loads(cluster, seconds)
        clients.longest_write_s, began_s = 0.0, time.monotonic()  # The first writes also opened sessions.
        limit.follow()
        wait_for(cluster, _HAS_ADVICE, [(True,)], limit.follow)
        first.ask("SET CLUSTER balancing = 'on'")
        wait_for(cluster, "SELECT count(*) > 0 FROM duckraft.tasks", [(True,)], limit.follow)
        wait_for(cluster, _HAS_ADVICE, [(False,)], partial(limit.follow, may_fall=False))
        wait_for(cluster, "SELECT state FROM duckraft.tasks WHERE state <> 'done'", [])
        took_s = time.monotonic() - began_s
        after = _loads(cluster, seconds)
    return Outcome(
        before,
        after,
        [message for (message,) in first.ask(_EVENTS)],
        [f"{node}: {holds}" for node, holds in first.ask("SELECT node, holds FROM duckraft.shards")],
        took_s,
        clients.longest_write_s,
        [*clients.audit(first, rows), *cluster.bugs()],
    )


class _LoadLimit:
    """This keeps `shard_load_limit` slightly above an even share of the load, which varies on a busy machine."""

    def __init__(self, cluster: Cluster, clients: KeyRange, groups: int, period_s: float) -> None:
        self._cluster, self._clients, self._groups, self._period_s = cluster, clients, groups, period_s
        self._limit, self._statements, self._counted_s = 1, clients.statements, time.monotonic()

    def follow(self, *, may_fall: bool = True) -> None:
        """Set the shard load limit from the recent statement rate, at most once per period.

        Without `may_fall`, it is never lowered, since a shard move slows the statements down.
        """
        statements, now_s = self._clients.statements, time.monotonic()
        if now_s - self._counted_s >= self._period_s:
            rate = (statements - self._statements) / (now_s - self._counted_s)
            self._limit = max(round(_LIMIT_FACTOR * rate / self._groups), 1 if may_fall else self._limit)
            self._statements, self._counted_s = statements, now_s
            self._cluster["n1"].ask(f"SET CLUSTER shard_load_limit = {self._limit}")


def wait_for(
    cluster: Cluster, sql: str, wanted: list[tuple[object, ...]], meanwhile: Callable[[], None] = lambda: None
) -> None:
    """Wait until a query on the first node returns the expected rows. Raises TimeoutError."""
    ends_s = time.monotonic() + 3 * WAIT_TIMEOUT_S
    while (found := cluster["n1"].ask(sql)) != wanted:
        if time.monotonic() > ends_s:
            diagnostics = [*cluster["n1"].ask(_EVENTS), *cluster["n1"].ask("SHOW ADVICE")]
            raise TimeoutError("\n".join([f"{sql} gives {found}", *map(str, diagnostics)]))
        time.sleep(1)
        meanwhile()


def _loads(cluster: Cluster, seconds: float) -> dict[str, Load]:
    def used_s() -> dict[str, float]:
        return {name: sum(map(process_cpu_s, node.group_processes())) for name, node in cluster.nodes.items()}

    before = used_s()
    time.sleep(seconds)
    after = used_s()
    return {
        node: Load(leads, rate, (after[node] - before[node]) / seconds)
        for node, leads, rate in cluster["n1"].ask(_LOAD)
    }
