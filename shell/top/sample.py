r"""`\top` samples the system tables, and computes the rates between two samples.

Statements that read system tables, including its own, are excluded. `layout.py` renders the samples, and `screen.py`
schedules them.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import field

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Row

_NODES = """
    SELECT node, role, status, health, lag_s
    FROM duckraft.nodes LEFT JOIN (SELECT node, lag_s FROM duckraft.replicas) USING (node)
    ORDER BY role, node
"""
_WORK = """
    SELECT node, system.main.sum(calls), system.main.sum(errors), system.main.sum(total_ms) FROM duckraft.all_statements
    WHERE NOT system.main.contains(statement, 'duckraft.') GROUP BY node
"""
_SHARDS = """
    SELECT node, CAST(labels['shard'] AS INTEGER) AS shard, value FROM duckraft.all_metrics
    WHERE name = 'duckraft_shard_statements_total' AND shard >= 0
"""
_RUNNING = """
    SELECT node, session, user_name, state, system.main.epoch(system.main.now() - statement_at) AS age_s, statement
    FROM duckraft.all_sessions WHERE state <> 'idle' AND NOT system.main.contains(statement, 'duckraft.')
    ORDER BY age_s DESC LIMIT 100
"""
_WAITS = """
    SELECT node, session, system.main.concat_ws(' ', kind, key, 'of ' || table_name, 'shard ' || shard), mode,
        coalesce((SELECT system.main.list(holder.session) FROM duckraft.all_transactions AS holder
            WHERE holder.node = waits.node
                AND system.main.list_contains(waits.blocked_by, holder.transaction)), blocked_by)
    FROM duckraft.all_locks AS waits WHERE NOT granted ORDER BY since LIMIT 100
"""


@dataclass(frozen=True, slots=True)
class Node:
    """A `Node` is a node's status. `lag_s` is its replication lag, or None if unknown or without a cluster."""

    name: str
    role: str
    status: str
    health: int | None
    lag_s: float | None


@dataclass(frozen=True, slots=True)
class Running:
    """`Running` describes a session that is running a statement or has an open transaction."""

    node: str
    session: str
    user: str | None
    state: str
    age_s: float
    statement: str


@dataclass(frozen=True, slots=True)
class Wait:
    """A `Wait` describes a session that waits for a lock. `blocked_by` lists the blocking sessions."""

    node: str
    session: str
    resource: str
    mode: str
    blocked_by: Sequence[str]


@dataclass(frozen=True, slots=True)
class Sample:
    """A `Sample` is the activity at the monotonic time `at`.

    `work` maps each node to its cumulative statement count, error count and milliseconds. `shards` maps each node and
    shard to the cumulative count of statements that used the shard.
    """

    at: float
    nodes: Sequence[Node]
    work: dict[str, tuple[float, ...]] = field(default_factory=dict)
    shards: dict[tuple[str, int], float] = field(default_factory=dict)
    running: Sequence[Running] = ()
    waits: Sequence[Wait] = ()


@dataclass(frozen=True, slots=True)
class Rate:
    """A `Rate` is a node's throughput between two samples. `mean_ms` is None if no statement finished."""

    statements: float
    errors: float
    mean_ms: float | None


def take_sample(query: Callable[[str], list[Row]]) -> Sample:
    """Query the system tables for a timestamped snapshot of nodes, counters, active sessions and lock waits.

    Raises Error.
    """
    return Sample(
        time.monotonic(),
        [Node(*row) for row in query(_NODES)],
        {row[0]: tuple(float(value or 0) for value in row[1:]) for row in query(_WORK)},
        {(row[0], row[1]): float(row[2]) for row in query(_SHARDS)},
        [Running(*row) for row in query(_RUNNING)],
        [Wait(*row) for row in query(_WAITS)],
    )


def rates(before: Sample, now: Sample) -> dict[str, Rate]:
    """Return the throughput, error rate and mean latency of each node that appears in both samples."""
    return {
        node: _rate(before.work[node], after, now.at - before.at)
        for node, after in now.work.items()
        if node in before.work
    }


def shard_rates(before: Sample, now: Sample) -> dict[int, float]:
    """Return the statements per second of each shard, summed over the nodes that appear in both samples."""
    spent_s, answered = now.at - before.at, {node for node, _ in before.shards}
    found: dict[int, float] = {}
    for (node, shard), count in now.shards.items():
        if node in answered:
            more = max(count - before.shards.get((node, shard), 0), 0)
            found[shard] = found.get(shard, 0) + more / spent_s
    return dict(sorted(found.items()))


def _rate(before: tuple[float, ...], after: tuple[float, ...], spent_s: float) -> Rate:
    """Compute a node's statements and errors per second, and mean latency, from two readings of its counters."""
    # A restarted node counts from zero again.
    calls, errors, total_ms = (max(new - old, 0) for old, new in zip(before, after, strict=True))
    return Rate(calls / spent_s, errors / spent_s, total_ms / calls if calls else None)
