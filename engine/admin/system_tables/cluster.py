"""`duckraft.nodes`, `duckraft.replicas` and related tables show the cluster as the queried node sees it.

A standalone database appears as one node that is its own primary, and the other tables are empty.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...adapter import duck
from ...catalog.objects import LOCAL_NODE
from ...settings import CLUSTER_SETTINGS
from ...types import Row
from ...version import __version__
from ..measurements.group_replicas import group_replicas
from ..measurements.machine import host_health_problems
from .table import SystemColumn, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...gateway.services.cluster import NodeState


def _nodes(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.nodes`. A standalone database is one node that is its own primary."""
    if gateway.cluster is None:
        problems = host_health_problems(gateway)
        health = max(0, 100 - sum(penalty for penalty, _ in problems))
        why = ", ".join(what for _, what in problems) or None
        details = (__version__, health, None, None, duck.VERSION, False, why, why)
        return [(LOCAL_NODE, "primary", "up", False, None, None, *details)]
    return [
        (
            node.name,
            "primary" if node.is_primary else "replica",
            _status(node),
            node.is_leader,
            node.address,
            node.zone or None,
            node.version or None,
            None if node.is_joining else node.health,
            node.recovery,
            rounded(node.clock_ahead_s),
            node.duckdb or None,
            node.state == "draining",
            *[", ".join(node.ailments) or None] * 2,
        )
        for node in gateway.cluster.nodes()
    ]


def _status(node: NodeState) -> str:
    """Return a node's status: `joining`, `down`, `draining` or `up`."""
    if node.is_joining:
        return "joining"
    if not node.is_present:
        return "down"
    return "draining" if node.state == "draining" else "up"


def _replicas(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.replicas` (positions and lag), or none without a cluster."""
    if gateway.cluster is None:
        return []
    return [
        (
            replica.node,
            replica.role,
            replica.is_present,
            replica.in_sync,
            replica.position,
            replica.applied,
            replica.lag_entries,
            replica.lag_bytes,
            rounded(replica.lag_s),
        )
        for replica in gateway.cluster.replicas()
    ]


def _replication(gateway: Gateway) -> Sequence[Row]:
    """Return the row of `duckraft.replication` (mode, primary, lag, quorum), or none without a cluster."""
    if gateway.cluster is None:
        return []
    replicas = gateway.cluster.replicas()
    primary = next((replica for replica in replicas if replica.role == "primary"), None)
    without_primary_s = gateway.cluster.without_primary_s
    others = [replica for replica in replicas if replica is not primary]
    return [
        (
            gateway.cluster.configuration()["replication_mode"],
            None if primary is None else primary.node,
            None if primary is None else primary.position,
            len(others),
            sum(replica.in_sync for replica in others),
            _max_lag([replica.lag_entries for replica in others]),
            rounded(_max_lag([replica.lag_s for replica in others])),
            gateway.cluster.has_quorum and without_primary_s is None,
            rounded(without_primary_s),
        )
    ]


def _max_lag(lags: Sequence[float | None]) -> float | None:
    """Return the maximum lag, or None if the list is empty or any lag is unknown."""
    known = [lag for lag in lags if lag is not None]
    return max(known) if known and len(known) == len(lags) else None


def _groups(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.groups`: each replication group's nodes, primary and live nodes."""
    if gateway.groups is None:
        return []
    return [(group.name, group.nodes, group.primary, group.present) for group in gateway.groups.states()]


def _events(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.events`: recent cluster events, or none without a cluster."""
    if gateway.cluster is None:
        return []
    return [
        (time_of(event.at), event.kind, event.node or None, event.message)
        for event in gateway.cluster.events()
    ]


def _settings(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.cluster_settings` with secrets masked, or none without a cluster."""
    if gateway.cluster is None:
        return []
    values = gateway.cluster.configuration()
    return [
        (
            setting.name,
            setting.shown(values[setting.name]),
            setting.default,
            setting.values.takes,
            setting.description,
        )
        for setting in CLUSTER_SETTINGS.values()
    ]


_NODE = (
    SystemColumn("node", "VARCHAR", "node name; `local` without a cluster"),
    SystemColumn("role", "VARCHAR", "`primary` or `replica`"),
    SystemColumn(
        "status",
        "VARCHAR",
        "`up`, `draining` (see `DRAIN NODE`), `joining` (copying the database) or `down`",
    ),
    SystemColumn(
        "is_leader",
        "BOOLEAN",
        "whether it leads the coordination store (not always the primary)",
    ),
    SystemColumn("address", "VARCHAR", "address for other nodes"),
    SystemColumn("zone", "VARCHAR", "zone, if configured"),
    SystemColumn("version", "VARCHAR", "duckraft version"),
    SystemColumn("health", "INTEGER", "0 (unusable) to 100; `NULL` while joining"),
    SystemColumn("recovery", "VARCHAR", "recovery strategy; see `ALTER NODE`"),
    SystemColumn("clock_ahead_s", "DOUBLE", "clock offset from the queried node"),
    SystemColumn("duckdb", "VARCHAR", "DuckDB version"),
    SystemColumn(
        "is_drained",
        "BOOLEAN",
        "whether it is drained, and so may be down without an alert",
    ),
    SystemColumn("ailments", "VARCHAR", "same as `health_problems`"),
    SystemColumn("health_problems", "VARCHAR", "problems that lower its health, such as low disk space"),
)

TABLES = (
    SystemTable("nodes", "Cluster nodes, by name.", _NODE, _nodes),
    SystemTable(
        "leader",
        "The leader of the coordination store; empty if there is none, or with etcd.",
        _NODE,
        query="FROM memory.duckraft.nodes WHERE is_leader",
        reads=("nodes",),
    ),
    SystemTable(
        "primary",
        "The primary node; empty if there is none.",
        _NODE,
        query="FROM memory.duckraft.nodes WHERE role = 'primary'",
        reads=("nodes",),
    ),
    SystemTable(
        "replicas",
        "Replicas of the database, one per node; empty without a cluster.",
        (
            SystemColumn("node", "VARCHAR", "node name"),
            SystemColumn(
                "role",
                "VARCHAR",
                "`primary`, `replica`, `learner` (catching up, not yet voting) or `unknown`",
            ),
            SystemColumn("is_present", "BOOLEAN", "whether the node is reachable"),
            SystemColumn(
                "in_sync", "BOOLEAN", "whether commits wait for it when `replication_mode` is `sync`"
            ),
            SystemColumn("position", "BIGINT", "last Raft log entry received"),
            SystemColumn("applied", "BIGINT", "last entry visible to reads; `NULL` if unknown"),
            SystemColumn("lag_entries", "BIGINT", "replication lag in log entries"),
            SystemColumn("lag_bytes", "BIGINT", "lag in bytes"),
            SystemColumn("lag_s", "DOUBLE", "age of the oldest missing entry"),
        ),
        _replicas,
    ),
    SystemTable(
        "replication",
        "Replication summary, one row; empty without a cluster.",
        (
            SystemColumn("mode", "VARCHAR", "current `replication_mode`"),
            SystemColumn("primary_node", "VARCHAR", "primary; `NULL` if there is none"),
            SystemColumn("position", "BIGINT", "last entry in the primary's Raft log"),
            SystemColumn("replicas", "BIGINT", "replica count"),
            SystemColumn("in_sync", "BIGINT", "replicas in sync"),
            SystemColumn("most_lag_entries", "BIGINT", "maximum replication lag; `NULL` if unknown"),
            SystemColumn("most_lag_s", "DOUBLE", "maximum replication lag; `NULL` if unknown"),
            SystemColumn(
                "has_quorum",
                "BOOLEAN",
                "whether a majority of voters is reachable, has disk space and can elect a primary, as "
                "writes require",
            ),
            SystemColumn(
                "without_primary_s",
                "DOUBLE",
                "time without a primary, once longer than an election",
            ),
        ),
        _replication,
    ),
    SystemTable(
        "groups",
        "Replication groups, by name; see `CREATE REPLICATION GROUP`.",
        (
            SystemColumn("group_name", "VARCHAR", "group name"),
            SystemColumn("nodes", "VARCHAR[]", "member nodes"),
            SystemColumn("primary_node", "VARCHAR", "primary; `NULL` if there is none"),
            SystemColumn("present_nodes", "VARCHAR[]", "members that are reachable and have joined"),
        ),
        _groups,
    ),
    SystemTable(
        "group_replicas",
        "Replicas of each group that has a primary.",
        (
            SystemColumn("group_name", "VARCHAR", "group name"),
            SystemColumn("node", "VARCHAR", "node name"),
            SystemColumn("role", "VARCHAR", "as in `replicas`"),
            SystemColumn("is_present", "BOOLEAN", "as in `replicas`"),
            SystemColumn("in_sync", "BOOLEAN", "as in `replicas`"),
            SystemColumn("lag_bytes", "BIGINT", "as in `replicas`"),
            SystemColumn("lag_s", "DOUBLE", "as in `replicas`"),
            SystemColumn("health", "INTEGER", "as in `nodes`"),
            SystemColumn("ailments", "VARCHAR", "as in `nodes`"),
            SystemColumn("health_problems", "VARCHAR", "as in `nodes`"),
        ),
        lambda gateway: [(*replica, replica.ailments) for replica in group_replicas(gateway)],
    ),
    SystemTable(
        "events",
        "Cluster events, oldest first; empty without a cluster.",
        (
            SystemColumn("happened_at", "TIMESTAMPTZ", "time seen by this node"),
            SystemColumn(
                "event",
                "VARCHAR",
                "`primary` (elected or back), `no_primary` (none for a second), `joined`, `removed`, `lost`, "
                "`present`, `unwell`, `well`",
            ),
            SystemColumn("node", "VARCHAR", "affected node"),
            SystemColumn("message", "VARCHAR", "description"),
        ),
        _events,
    ),
    SystemTable(
        "cluster_settings",
        "Cluster-wide settings; empty without a cluster.",
        (
            SystemColumn("name", "VARCHAR", "name for `SET CLUSTER`"),
            SystemColumn("value", "VARCHAR", "value, with secrets masked"),
            SystemColumn("default_value", "VARCHAR", "default"),
            SystemColumn("takes", "VARCHAR", "allowed values"),
            SystemColumn("description", "VARCHAR", "description"),
        ),
        _settings,
    ),
)
