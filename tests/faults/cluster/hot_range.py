"""`measure` has a cluster detect a hot key range, split it, and move the parts to other groups.

A range-sharded table is spread evenly over the groups, and clients on all nodes use a tenth of the first group's keys.
The shard load limit is slightly above an even share of their load.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from . import key_range
from .key_range import KeyRange
from .processes import WAIT_TIMEOUT_S, Cluster

_CLIENTS, _PAUSE_S = 6, 0.02
_LIMIT_FACTOR = 1.4
_WARM_UP_STATEMENTS = 200
"""This many statements run before anything is measured."""
_HEALTHY_GROUPS = (
    "SELECT count(*) FROM duckraft.groups WHERE primary_node IS NOT NULL AND len(present_nodes) = len(nodes)"
)
_LOAD = "SELECT reads_per_s + writes_per_s FROM duckraft.node_load"
_HAS_ADVICE = "SELECT count(statement) > 0 FROM duckraft.advice"
_EVENTS = "SELECT message FROM duckraft.all_events WHERE event = 'balancing' ORDER BY happened_at"


@dataclass(frozen=True, slots=True)
class Outcome:
    """`loads` has each node's statements per second after balancing, and `events` the balancer's messages."""

    loads: list[float]
    events: list[str]
    wrong: list[str]


def measure(cluster: Cluster, rows: int, replicas: int, seconds: float) -> Outcome:
    """Run a hot key range workload on a new cluster, turn balancing on, and return the outcome.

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
        time.sleep(seconds)
        limit.follow()
        wait_for(cluster, _HAS_ADVICE, [(True,)], limit.follow)
        first.ask("SET CLUSTER balancing = 'on'")
        wait_for(cluster, "SELECT count(*) > 0 FROM duckraft.tasks", [(True,)], limit.follow)
        wait_for(cluster, _HAS_ADVICE, [(False,)], partial(limit.follow, may_fall=False))
        wait_for(cluster, "SELECT state FROM duckraft.tasks WHERE state <> 'done'", [])
        time.sleep(seconds)
        loads = [rate for (rate,) in first.ask(_LOAD)]
    return Outcome(
        loads,
        [message for (message,) in first.ask(_EVENTS)],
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
