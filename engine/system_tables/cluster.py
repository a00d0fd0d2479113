"""`duckraft.nodes`, `duckraft.replicas` and their like: the cluster, as the node knows it that is asked.

A database without a cluster is one node that is its own primary; there is nothing in the other tables then.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..catalog.model import LOCAL_NODE
from ..coordination.cluster_settings import SETTINGS
from ..gateway.group_replicas import group_replicas
from ..gateway.machine import ailments_of_machine
from ..storage import duck
from ..types import Row
from ..version import __version__
from .table import Shown, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ..gateway.cluster import NodeState
    from ..gateway.gateway import Gateway


def _nodes(gateway: Gateway) -> Sequence[Row]:
    if gateway.cluster is None:
        ailments = ailments_of_machine(gateway)
        health = max(0, 100 - sum(cost for cost, _ in ailments))
        why = ", ".join(what for _, what in ailments) or None
        itself = (__version__, health, None, None, duck.VERSION, False, why)
        return [(LOCAL_NODE, "primary", "up", False, None, None, *itself)]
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
            ", ".join(node.ailments) or None,
        )
        for node in gateway.cluster.nodes()
    ]


def _status(node: NodeState) -> str:
    if node.is_joining:
        return "joining"
    if not node.is_present:
        return "down"
    return "draining" if node.state == "draining" else "up"


def _replicas(gateway: Gateway) -> Sequence[Row]:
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
    """One row; without a primary, some of it is unknown."""
    if gateway.cluster is None:
        return []
    replicas = gateway.cluster.replicas()
    primary = next((one for one in replicas if one.role == "primary"), None)
    without_primary_s = gateway.cluster.without_primary_s
    others = [one for one in replicas if one is not primary]
    return [
        (
            gateway.cluster.configuration()["replication_mode"],
            None if primary is None else primary.node,
            None if primary is None else primary.position,
            len(others),
            sum(one.in_sync for one in others),
            _most([one.lag_entries for one in others]),
            rounded(_most([one.lag_s for one in others])),
            gateway.cluster.has_quorum and without_primary_s is None,
            rounded(without_primary_s),
        )
    ]


def _most(lags: Sequence[float | None]) -> float | None:
    """The greatest; None if there is none, or one is unknown."""
    known = [lag for lag in lags if lag is not None]
    return max(known) if known and len(known) == len(lags) else None


def _groups(gateway: Gateway) -> Sequence[Row]:
    if gateway.groups is None:
        return []
    return [(one.name, one.nodes, one.primary, one.present) for one in gateway.groups.states()]


def _events(gateway: Gateway) -> Sequence[Row]:
    if gateway.cluster is None:
        return []
    return [(time_of(one.at), one.kind, one.node or None, one.message) for one in gateway.cluster.events()]


def _settings(gateway: Gateway) -> Sequence[Row]:
    if gateway.cluster is None:
        return []
    values = gateway.cluster.configuration()
    return [
        (one.name, one.shown(values[one.name]), one.default, one.takes, one.description)
        for one in SETTINGS.values()
    ]


_NODE = (
    Shown("node", "VARCHAR", "its name; `local` where there is no cluster"),
    Shown("role", "VARCHAR", "`primary`, where changes are made, or `replica`"),
    Shown(
        "status",
        "VARCHAR",
        "`up`, `draining` (see `DRAIN NODE`), `joining` (it copies the database) or `down`",
    ),
    Shown(
        "is_leader",
        "BOOLEAN",
        "whether it leads the coordination store; the primary may be another one",
    ),
    Shown("address", "VARCHAR", "where the other nodes reach it"),
    Shown("zone", "VARCHAR", "where it stands, if it was told"),
    Shown("version", "VARCHAR", "of duckraft"),
    Shown("health", "INTEGER", "from 0 (useless) to 100; `NULL` while it joins"),
    Shown("recovery", "VARCHAR", "when it takes part again after a failure; see `ALTER NODE`"),
    Shown("clock_ahead_s", "DOUBLE", "compared with the node that is asked"),
    Shown("duckdb", "VARCHAR", "its version"),
    Shown(
        "is_drained",
        "BOOLEAN",
        "whether it was drained; nobody misses it when it is down, then",
    ),
    Shown("ailments", "VARCHAR", "what lowers its health, such as a disk that is nearly full"),
)

TABLES = (
    SystemTable("nodes", "The nodes of the cluster, by name.", _NODE, _nodes),
    SystemTable(
        "leader",
        "The node that leads the coordination store; no row while there is none, or where etcd is the store.",
        _NODE,
        query="FROM memory.duckraft.nodes WHERE is_leader",
        reads=("nodes",),
    ),
    SystemTable(
        "primary",
        "The node where changes are made; no row while there is none.",
        _NODE,
        query="FROM memory.duckraft.nodes WHERE role = 'primary'",
        reads=("nodes",),
    ),
    SystemTable(
        "replicas",
        "The replicas of the database, one on each node, by its name; empty without a cluster.",
        (
            Shown("node", "VARCHAR", "the name of the node"),
            Shown(
                "role",
                "VARCHAR",
                "`primary`, `replica`, `learner` (it catches up before it votes) or `unknown`",
            ),
            Shown("is_present", "BOOLEAN", "whether its node answers"),
            Shown("in_sync", "BOOLEAN", "whether commits wait for it where `replication_mode` is `sync`"),
            Shown("position", "BIGINT", "the last entry of the log that it has"),
            Shown("applied", "BIGINT", "the last entry that its reads show; `NULL` if unknown here"),
            Shown("lag_entries", "BIGINT", "entries of the primary's log that it lacks"),
            Shown("lag_bytes", "BIGINT", "their size"),
            Shown("lag_s", "DOUBLE", "the age of the oldest of them"),
        ),
        _replicas,
    ),
    SystemTable(
        "replication",
        "Replication in short, one row; empty without a cluster.",
        (
            Shown("mode", "VARCHAR", "when commits are acknowledged; see `SET CLUSTER replication_mode`"),
            Shown("primary_node", "VARCHAR", "where changes are made; `NULL` while there is no primary"),
            Shown("position", "BIGINT", "the last entry of its log"),
            Shown("replicas", "BIGINT", "how many nodes follow it"),
            Shown("in_sync", "BIGINT", "how many of them are in sync"),
            Shown("most_lag_entries", "BIGINT", "how far the last of them is behind; `NULL` if unknown"),
            Shown("most_lag_s", "DOUBLE", "how far the last of them is behind; `NULL` if unknown"),
            Shown(
                "has_quorum",
                "BOOLEAN",
                "whether most nodes that vote answer, have room on their disks and can agree on a"
                " primary; else nothing can be changed",
            ),
            Shown(
                "without_primary_s",
                "DOUBLE",
                "for how long there has been no primary, once that is longer than an election takes",
            ),
        ),
        _replication,
    ),
    SystemTable(
        "groups",
        "The groups of nodes that keep shards, by name; see `CREATE REPLICATION GROUP`.",
        (
            Shown("group_name", "VARCHAR", "its name"),
            Shown("nodes", "VARCHAR[]", "those that keep it"),
            Shown("primary_node", "VARCHAR", "where its changes are made; `NULL` while there is no primary"),
            Shown("present_nodes", "VARCHAR[]", "those that are there and have joined it"),
        ),
        _groups,
    ),
    SystemTable(
        "group_replicas",
        "The replicas of each group that has a primary.",
        (
            Shown("group_name", "VARCHAR", "whose it is"),
            Shown("node", "VARCHAR", "where it is"),
            Shown("role", "VARCHAR", "as in `replicas`"),
            Shown("is_present", "BOOLEAN", "as in `replicas`"),
            Shown("in_sync", "BOOLEAN", "as in `replicas`"),
            Shown("lag_bytes", "BIGINT", "as in `replicas`"),
            Shown("lag_s", "DOUBLE", "as in `replicas`"),
            Shown("health", "INTEGER", "as in `nodes`"),
            Shown("ailments", "VARCHAR", "as in `nodes`"),
        ),
        group_replicas,
    ),
    SystemTable(
        "events",
        "What has happened to the cluster, the oldest first; empty without one.",
        (
            Shown("happened_at", "TIMESTAMPTZ", "when this node saw it"),
            Shown(
                "event",
                "VARCHAR",
                "`primary` (a new one, or one again), `no_primary` (none for a second), `joined`,"
                " `removed`, `lost`, `present`, `unwell`, `well`",
            ),
            Shown("node", "VARCHAR", "that it is about"),
            Shown("message", "VARCHAR", "what happened"),
        ),
        _events,
    ),
    SystemTable(
        "cluster_settings",
        "The settings of the cluster, which hold on all nodes; empty without one.",
        (
            Shown("name", "VARCHAR", "what `SET CLUSTER` takes"),
            Shown("value", "VARCHAR", "its value, secrets masked"),
            Shown("default_value", "VARCHAR", "unless it was set"),
            Shown("takes", "VARCHAR", "which values there are"),
            Shown("description", "VARCHAR", "what it does"),
        ),
        _settings,
    ),
)
