"""Findings are the current problems, which the monitoring page lists first."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from enum import IntEnum

from duckraft.engine.lazy import dataclass

from .readiness import MAX_LAG_S
from .snapshot import Record, Snapshot

LONG_WAIT_S = 10.0
"""A lock wait that lasts longer than this is reported."""
_REDUNDANT_ALERTS = frozenset(
    {
        "no_quorum",
        "no_primary",
        "node_down",
        "node_unwell",
        "disk_full",
        "memory_low",
        "replication_lag",
        "lock_wait",
    }
)
"""These built-in alerts are not listed, because this module reports the same problems without their delay."""


class Level(IntEnum):
    """A `Level` is the severity of a problem."""

    WARNING = 1
    CRITICAL = 2


@dataclass(frozen=True, slots=True)
class Finding:
    """A `Finding` is a problem. `what` describes it in one sentence, and `since` is None if its start is unknown."""

    level: Level
    what: str
    since: datetime | None = None
    advice: str = ""


def find(snapshot: Snapshot) -> list[Finding]:
    """Return the server, cluster, lag, lock and alert problems in the monitoring page's data, most severe first."""
    return sorted(
        (
            *_server(snapshot),
            *_cluster(snapshot),
            *_nodes(snapshot),
            *_replicas(snapshot),
            *_locks(snapshot),
            *_alerts(snapshot),
        ),
        key=lambda finding: -finding.level,
    )


def _server(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a warning if PAUSE has paused the server."""
    if snapshot.state["state"] == "paused":
        yield Finding(
            Level.WARNING, "This server is paused: statements are waiting", advice="Run RESUME to continue."
        )


def _cluster(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a critical finding if the cluster has no reachable majority or no primary."""
    nodes = [node for node in snapshot.nodes if node["status"] != "joining"]
    reachable = sum(node["status"] != "down" for node in nodes)
    lost_at = _last_event_time(snapshot.events, "lost")
    if 2 * reachable <= len(nodes):
        yield Finding(
            Level.CRITICAL,
            f"Only {reachable} of {len(nodes)} nodes are reachable: writes are unavailable",
            since=lost_at,
            advice="Start nodes until a majority is reachable.",
        )
    elif not any(node["role"] == "primary" and node["status"] != "down" for node in nodes):
        no_primary_at = _last_event_time(snapshot.events, "no_primary") or lost_at
        yield Finding(Level.CRITICAL, "There is no primary: writes are waiting", since=no_primary_at)


def _nodes(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a finding for each node that is unhealthy, or down without having been drained."""
    for node in snapshot.nodes:
        name = node["node"]
        if node["status"] == "down" and node["is_drained"]:
            continue
        if node["status"] == "down":
            yield Finding(
                Level.CRITICAL,
                f"Node {name} is down",
                _last_event_time(snapshot.events, "lost", name),
                "Restart it, or remove it with REMOVE NODE.",
            )
        elif node["health"] is not None and node["health"] < 100:
            yield Finding(
                Level.CRITICAL if node["health"] < 50 else Level.WARNING,
                f"Node {name} is unhealthy: {node['ailments'] or 'see its log'}",
            )


def _replicas(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a warning for each reachable replica whose lag exceeds `MAX_LAG_S`."""
    for replica in snapshot.replicas:
        lag_s = replica["lag_s"]
        if replica["is_present"] and lag_s is not None and lag_s > MAX_LAG_S:
            since = datetime.fromtimestamp(snapshot.taken_at - lag_s).astimezone()
            yield Finding(
                Level.WARNING, f"Node {replica['node']} is lagging", since, "Reads on this node may be stale."
            )


def _locks(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a finding for each node's longest lock wait, if that exceeds `LONG_WAIT_S`."""
    for node, transactions in snapshot.transactions.items():
        names = {
            transaction.transaction or transaction.session: transaction.session
            for transaction in transactions
        }
        begun = {session.session: session.statement_at for session in snapshot.sessions.get(node, ())}
        waits = [
            (at, transaction)
            for transaction in transactions
            if transaction.waits_for and (at := begun.get(transaction.session))
        ]
        since, longest = min(waits, key=lambda wait: wait[0], default=(None, None))
        if since is None or longest is None or snapshot.taken_at - since.timestamp() <= LONG_WAIT_S:
            continue
        where = f" on {node}" if node else ""
        others = f" ({len(waits) - 1} more waiting)" if len(waits) > 1 else ""
        by = names.get(longest.blocked_by[0], longest.blocked_by[0]) if longest.blocked_by else ""
        yield Finding(
            Level.WARNING,
            f"Session {longest.session}{where} is waiting for {longest.waits_for}{others}",
            since,
            f"Blocked by {by}." if by else "",
        )


def _alerts(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a finding for each firing alert that is neither silenced nor covered by another check."""
    for alert in snapshot.alerts:
        is_silent = alert["silenced_until"] is not None or alert["name"] in _REDUNDANT_ALERTS
        if alert["state"] == "firing" and not is_silent:
            level = Level.CRITICAL if alert["level"] in ("error", "critical") else Level.WARNING
            yield Finding(level, f"Alert {alert['name']}: {alert['message']}", alert["since"])


def _last_event_time(events: Sequence[Record], kind: str, node: str | None = None) -> datetime | None:
    """Return the time of the latest event of a kind, optionally for one node, or None."""
    found = (event for event in reversed(events) if event["event"] == kind and node in (None, event["node"]))
    return next((event["happened_at"] for event in found), None)
