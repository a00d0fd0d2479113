"""This module finds the built-in alerts that can be ruled out without running their queries.

A query on system tables takes a few milliseconds, and a dozen rules are due every second or two, which would cost a
healthy cluster 5% of a CPU.

A rule whose condition is true is never ruled out. No shard is queried, and no other node except the groups' primaries.
`monitoring/alerts/builtin.py` defines the conditions, and `monitoring/alerts/watch.py` still evaluates all rules
occasionally.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...transactions.transaction import State
from .machine import ailments_of_machine

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...gateway.services.cluster import Cluster

_OF_ARCHIVE = ("archive_stale", "archive_failing", "archive_gap", "backup_overdue")
_OF_STANDBY = ("standby_behind", "standby_failing")
_OF_SUBSCRIPTIONS = (
    "subscription_behind",
    "subscription_failing",
    "subscription_table_stale",
    "subscription_retains_wal",
)
_OF_GROUPS = ("group_without_primary", "group_replica_missing", "group_replication_lag", "group_disk_full")
_OF_AILMENTS = ("disk_full", "memory_low", "node_unwell")
_SLIGHT_S = 1.0
"""A lag or clock skew below this is far from any rule's threshold."""


def moot_alerts(gateway: Gateway) -> set[str]:
    """Return the keys of the built-in rules whose conditions cannot be true now."""
    moot = set(_of_cluster(gateway.cluster) if gateway.cluster is not None else _of_machine(gateway))
    if not gateway.catalog.archive.location:
        moot.update(_OF_ARCHIVE)
    if not gateway.catalog.standby:
        moot.update(_OF_STANDBY)
    if not gateway.catalog.subscriptions:
        moot.update(_OF_SUBSCRIPTIONS)
    groups = gateway.groups
    if groups is None or not groups.names() or (gateway.makes_changes and groups.are_untroubled()):
        moot.update(_OF_GROUPS, _of_transactions(gateway))  # Otherwise, transactions in groups also count.
    return moot


def is_untroubled(gateway: Gateway) -> bool:
    """Return whether a group is healthy enough to trigger none of the metadata group's alerts."""
    watched = {"node_down", "replication_lag", "lock_wait", "transaction_in_doubt", *_OF_AILMENTS}
    return watched <= moot_alerts(gateway)


def _of_machine(gateway: Gateway) -> tuple[str, ...]:
    return () if ailments_of_machine(gateway) else _OF_AILMENTS


def _of_cluster(cluster: Cluster) -> Iterator[str]:
    if cluster.has_quorum and cluster.without_primary_s is None:
        yield from ("no_quorum", "no_primary")
    nodes = cluster.nodes()
    if all(node.is_present for node in nodes):
        yield "node_down"
    if all(node.health == 100 and not node.ailments for node in nodes):
        yield from _OF_AILMENTS
    if all(abs(node.clock_ahead_s or 0) < _SLIGHT_S for node in nodes):
        yield "clock_skew"
    replicas = cluster.replicas()
    if all(replica.in_sync for replica in replicas):
        yield "no_replica_in_sync"
    if all((replica.lag_s or 0) < _SLIGHT_S for replica in replicas):
        yield "replication_lag"


def _of_transactions(gateway: Gateway) -> Iterator[str]:
    # A session that holds an advisory lock locally may still be waiting for its lease in the coordination store.
    if all(line.granted and line.resource[0] != "advisory" for line in gateway.transactions.locks.snapshot()):
        yield "lock_wait"
    if all(one.state is not State.IN_DOUBT for one in list(gateway.transactions.active.values())):
        yield "transaction_in_doubt"
