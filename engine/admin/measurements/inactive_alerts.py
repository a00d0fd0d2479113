"""Some built-in alerts can be ruled out without running their queries.

A query on system tables takes a few milliseconds, and a dozen rules are due every second or two, which would cost a
healthy cluster 5% of a CPU.

A rule whose condition is true is never ruled out. No shard is queried, and no other node except the groups' primaries.
`monitoring/alerts/builtin.py` defines the conditions, and `monitoring/alerts/watch.py` still evaluates all rules
occasionally.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...monitoring.alerts.builtin import RECENT_REJECT_S
from ...transactions.transaction import State
from ..system_tables.sources import all_partitions
from .machine import host_health_problems

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...gateway.services.cluster import Cluster

_ARCHIVE_ALERTS = ("archive_stale", "archive_failing", "archive_gap", "backup_overdue")
_STANDBY_ALERTS = ("standby_behind", "standby_failing")
_SUBSCRIPTION_ALERTS = (
    "subscription_behind",
    "subscription_failing",
    "subscription_table_stale",
    "subscription_retains_wal",
)
_GROUP_ALERTS = ("group_without_primary", "group_replica_missing", "group_replication_lag", "group_disk_full")
_HEALTH_ALERTS = ("disk_full", "memory_low", "node_unwell")
_NEGLIGIBLE_S = 1.0
"""A lag or clock skew below this is far from any rule's threshold."""


def inactive_alert_keys(gateway: Gateway) -> set[str]:
    """Return the names of the built-in alerts that cannot fire now, so that their queries can be skipped."""
    inactive = set(
        _inactive_cluster_alerts(gateway.cluster)
        if gateway.cluster is not None
        else _inactive_host_alerts(gateway)
    )
    if not gateway.catalog.archive.location:
        inactive.update(_ARCHIVE_ALERTS)
    if not gateway.catalog.standby:
        inactive.update(_STANDBY_ALERTS)
    if not gateway.catalog.subscriptions:
        inactive.update(_SUBSCRIPTION_ALERTS)
    inactive.update(_inactive_source_alerts(gateway))
    if not gateway.catalog.options:
        inactive.update(("job_behind", "job_failing"))
    if not gateway.catalog.resharding.unfinished:
        inactive.add("task_stalled")
    groups = gateway.groups
    if groups is None or not groups.names() or (gateway.accepts_writes and groups.are_healthy()):
        inactive.update(
            _GROUP_ALERTS, _inactive_transaction_alerts(gateway)
        )  # Otherwise, transactions in groups also count.
    return inactive


def is_healthy(gateway: Gateway) -> bool:
    """Return whether a database has no down node, lag, lock wait, in-doubt transaction or host problem."""
    watched = {"node_down", "replication_lag", "lock_wait", "transaction_in_doubt", *_HEALTH_ALERTS}
    return watched <= inactive_alert_keys(gateway)


def _inactive_host_alerts(gateway: Gateway) -> tuple[str, ...]:
    """Return the keys of the health alerts if the host's disk and memory are fine, and otherwise none."""
    return () if host_health_problems(gateway) else _HEALTH_ALERTS


def _inactive_source_alerts(gateway: Gateway) -> Iterator[str]:
    """Yield the alerts on Kafka sources that cannot fire now."""
    statuses = all_partitions(gateway)
    if all((status.lag_s or 0) < _NEGLIGIBLE_S for status in statuses):
        yield "source_behind"
    if not (
        any(status.error for status in statuses) or any(source.error for source in gateway.catalog.sources)
    ):
        yield "source_failing"
    if all(status.since_reject_s is None or status.since_reject_s > RECENT_REJECT_S for status in statuses):
        yield "source_rejecting"


def _inactive_cluster_alerts(cluster: Cluster) -> Iterator[str]:
    """Yield the keys of the alerts that the current state of quorum, nodes and replicas rules out."""
    if cluster.has_quorum and cluster.without_primary_s is None:
        yield from ("no_quorum", "no_primary")
    nodes = cluster.nodes()
    if all(node.is_present for node in nodes):
        yield "node_down"
    if all(node.health == 100 and not node.ailments for node in nodes):
        yield from _HEALTH_ALERTS
    if all(abs(node.clock_ahead_s or 0) < _NEGLIGIBLE_S for node in nodes):
        yield "clock_skew"
    replicas = cluster.replicas()
    if all(replica.in_sync for replica in replicas):
        yield "no_replica_in_sync"
    if all((replica.lag_s or 0) < _NEGLIGIBLE_S for replica in replicas):
        yield "replication_lag"


def _inactive_transaction_alerts(gateway: Gateway) -> Iterator[str]:
    """Yield the keys of the alerts on lock waits and in-doubt transactions that cannot fire now."""
    # A session that holds an advisory lock locally may still be waiting for its lease in the coordination store.
    if all(line.granted and line.resource[0] != "advisory" for line in gateway.transactions.locks.snapshot()):
        yield "lock_wait"
    if all(
        transaction.state is not State.IN_DOUBT for transaction in list(gateway.transactions.active.values())
    ):
        yield "transaction_in_doubt"
