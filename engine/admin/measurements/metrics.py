"""Metrics cover sessions, transactions, shards, clients and replicas."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from ...catalog.alert_rules import Level
from ...gateway.services.sessions import session_state
from ...monitoring.metric import Metric, MetricKind, Readings, unlabeled
from ...transactions.transaction import State
from .group_replicas import GroupReplica, recent_replicas

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...gateway.results.cache import ResultCache
    from ...gateway.services.backups import ArchiveStatus
    from ...gateway.services.cluster import NodeState, ReplicaState
    from ...gateway.services.groups import GroupState
    from ...gateway.services.jobs import JobStatus
    from ...gateway.services.server import Listener
    from ...gateway.services.sources import PartitionStatus
    from ...gateway.services.standby import StandbyStatus
    from ...gateway.services.subscriptions import SubscriptionStatus
    from ...storage_engine.memtable import Memtable


def _sessions(gateway: Gateway) -> Readings:
    """Return the number of open sessions in each state, as metric readings."""
    waiting = {line.session for line in gateway.transactions.locks.snapshot() if not line.granted}
    states = Counter(
        session_state(session, waits=session.name in waiting) for session in gateway.sessions.members()
    )
    return [((state,), count) for state, count in states.items()]


def _open_transactions(gateway: Gateway) -> Readings:
    """Return the number of open transactions, as a metric reading."""
    return unlabeled(len(gateway.transactions.active))


def _in_doubt(gateway: Gateway) -> Readings:
    """Return the number of prepared transactions whose outcome is unknown, as a metric reading."""
    return unlabeled(sum(txn.state is State.IN_DOUBT for txn in list(gateway.transactions.active.values())))


def _transactions(gateway: Gateway) -> Readings:
    """Return the numbers of committed and of rolled back transactions, as metric readings."""
    return [((outcome,), count) for outcome, count in gateway.transactions.outcomes.items()]


def _locks(gateway: Gateway) -> Readings:
    """Return the numbers of held and of awaited locks, as metric readings."""
    lines = gateway.transactions.locks.snapshot()
    held = sum(line.granted for line in lines)
    return [(("held",), held), (("waited for",), len(lines) - held)]


def _sizes(gateway: Gateway, size_of: Callable[..., int]) -> dict[int, int]:
    """Return the total size of all tables on each database shard, as measured by `size_of`."""
    sizes = dict.fromkeys((shard.number for shard in gateway.catalog.shards), 0)
    for table in gateway.catalog.ready_tables():
        for number, place in enumerate(table.placements):
            sizes[place] = sizes.get(place, 0) + size_of(table, number)
    return sizes


def _shard_rows(gateway: Gateway) -> Readings:
    """Return the estimated row count of each database shard, as metric readings."""
    return [((str(shard),), rows) for shard, rows in _sizes(gateway, gateway.statistics.rows).items()]


def _shard_bytes(gateway: Gateway) -> Readings:
    """Return the estimated uncompressed size of each database shard, as metric readings."""
    return [((str(shard),), size) for shard, size in _sizes(gateway, gateway.statistics.bytes).items()]


def _skew(gateway: Gateway) -> Readings:
    """Return the largest shard's size divided by the mean as a metric reading, or none if all are empty."""
    # A shard that no table uses must not make the other shards look oversized.
    used = {
        home
        for table in gateway.catalog.ready_tables()
        if not table.is_reference
        for home in table.shard_numbers
    }
    sizes = [size for shard, size in _sizes(gateway, gateway.statistics.bytes).items() if shard in used]
    return unlabeled(max(sizes) * len(sizes) / sum(sizes)) if sum(sizes) else []


def _listener_metric(value_of: Callable[[Listener], float]) -> Callable[[Gateway], Readings]:
    """Return a metric reader that sums a value over the listeners of each protocol."""

    def read(gateway: Gateway) -> Readings:
        sums: Counter[str] = Counter()
        for listener in () if gateway.server is None else gateway.server.listeners():
            sums[listener.protocol] += int(value_of(listener))
        return [((protocol,), value) for protocol, value in sums.items()]

    return read


def _replica_metric(value_of: Callable[[ReplicaState], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replica, labeled by node, omitting None."""

    def read(gateway: Gateway) -> Readings:
        replicas = () if gateway.cluster is None else gateway.cluster.replicas()
        found = [(replica.node, value_of(replica)) for replica in replicas]
        return [((node,), value) for node, value in found if value is not None]

    return read


def _node_metric(value_of: Callable[[NodeState], float]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each cluster node, labeled by its name."""

    def read(gateway: Gateway) -> Readings:
        nodes = () if gateway.cluster is None else gateway.cluster.nodes()
        return [((node.name,), value_of(node)) for node in nodes]

    return read


def _group_metric(value_of: Callable[[GroupState], float]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replication group, labeled by its name."""

    def read(gateway: Gateway) -> Readings:
        groups = () if gateway.groups is None else gateway.groups.states()
        return [((group.name,), value_of(group)) for group in groups]

    return read


def _group_replica_metric(value_of: Callable[[GroupReplica], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replication group's replicas, omitting None."""

    def read(gateway: Gateway) -> Readings:
        found = [
            ((replica.group, replica.node), value_of(replica)) for replica in recent_replicas(gateway).read()
        ]
        return [(labels, value) for labels, value in found if value is not None]

    return read


def _archive_metric(value_of: Callable[[ArchiveStatus], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of the archive, reported only by the node that writes to it."""

    def read(gateway: Gateway) -> Readings:
        status = gateway.services.backups.status() if gateway.catalog.archive.location else None
        value = None if status is None or status.state == "standing by" else value_of(status)
        return [] if value is None else unlabeled(value)

    return read


def _standby_metric(value_of: Callable[[StandbyStatus], float]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of a standby, reported only by the node that follows the source."""

    def read(gateway: Gateway) -> Readings:
        is_primary = gateway.cluster is None or gateway.cluster.is_primary
        status = gateway.standby.status() if gateway.standby is not None and is_primary else None
        return [] if status is None else unlabeled(value_of(status))

    return read


def _subscription_metric(
    value_of: Callable[[SubscriptionStatus], float | None],
) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of each subscription, reported only by the node that runs them."""

    def read(gateway: Gateway) -> Readings:
        has_some = gateway.catalog.subscriptions and gateway.accepts_writes
        statuses = gateway.services.subscriptions.statuses() if has_some else ()
        return [((status.name,), value) for status in statuses if (value := value_of(status)) is not None]

    return read


def _source_metric(value_of: Callable[[PartitionStatus], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of each Kafka partition that this node reads."""

    def read(gateway: Gateway) -> Readings:
        return [
            ((status.source, "" if status.partition is None else str(status.partition)), value)
            for status in (gateway.services.sources.partitions() if gateway.catalog.sources else ())
            if (value := value_of(status)) is not None
        ]

    return read


def _job_metric(value_of: Callable[[JobStatus], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of each job, reported only by the node that runs them."""

    def read(gateway: Gateway) -> Readings:
        jobs = [
            (options.job_kind, key) for key, options in gateway.catalog.options.items() if options.job_kind
        ]
        values = [
            ((".".join(key), kind), value_of(gateway.job_board.status_of(kind, key))) for kind, key in jobs
        ]
        return [(labels, value) for labels, value in values if value is not None and gateway.accepts_writes]

    return read


def _task_lags(gateway: Gateway) -> Readings:
    """Return the lag of each resharding task that is at work, on the node that runs them."""
    tasks = gateway.catalog.resharding.tasks if gateway.accepts_writes else ()
    return [((str(task.number),), lag_s) for task in tasks if (lag_s := task.lag_s(time.time())) is not None]


def _result_cache_metric(amounts: Callable[[ResultCache], Readings]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for the result cache, which reports nothing until the cache has a size."""
    return lambda gateway: [] if gateway.result_cache is None else amounts(gateway.result_cache)


def _memtables(gateway: Gateway) -> list[Memtable]:
    """Return the memtable of every local shard."""
    return [store.memtable for store in list(gateway.transactions.stores.values())]


def _backup_age_s(status: ArchiveStatus) -> float | None:
    """Return the seconds since the latest base backup ended, or None if there is none."""
    return None if status.last_backup_at is None else time.time() - status.last_backup_at.timestamp()


def _certificates(gateway: Gateway) -> Readings:
    """Return the seconds until the earliest certificate expiry for each purpose, as metric readings."""
    in_use = [cert for some in list(gateway.certificates.values()) for cert in some]
    in_use.sort(key=lambda cert: cert.valid_until, reverse=True)
    return list({(cert.purpose,): cert.valid_until.timestamp() - time.time() for cert in in_use}.items())


def _firing(gateway: Gateway) -> Readings:
    """Return the number of firing alerts at each level, as metric readings."""
    from ...monitoring.alerts.states import State as StateOfAlert  # Imported lazily: only alerts need it.

    alerts = gateway.alerts.board.snapshot().entries.values()
    firing = Counter(alert.level for alert in alerts if alert.state.state is StateOfAlert.FIRING)
    return [((level.value,), firing[level]) for level in Level]


DATABASE_METRICS: tuple[Metric[Gateway], ...] = (
    Metric(
        "duckraft_sessions",
        MetricKind.GAUGE,
        "Open sessions: `active`, `queued`, `waiting`, `idle`, `idle in transaction`, `failed in transaction`.",
        _sessions,
        ("state",),
    ),
    Metric(
        "duckraft_admission_scans",
        MetricKind.GAUGE,
        "Scans that are `running` or `queued` on this node.",
        lambda gateway: list(zip([("running",), ("queued",)], gateway.admission.counts(), strict=True)),
        ("state",),
    ),
    Metric(
        "duckraft_admissions_total",
        MetricKind.COUNTER,
        "Scans whose start was `immediate` or `delayed`, or that were `canceled` in the queue or `rejected` by it.",
        lambda gateway: [((outcome,), count) for outcome, count in gateway.admission.outcomes.items()],
        ("outcome",),
    ),
    Metric(
        "duckraft_admission_wait_seconds_total",
        MetricKind.COUNTER,
        "Time that scans have spent in the admission queue.",
        lambda gateway: unlabeled(gateway.admission.waited_s),
    ),
    Metric(
        "duckraft_open_transactions",
        MetricKind.GAUGE,
        "Open transactions.",
        _open_transactions,
    ),
    Metric(
        "duckraft_in_doubt_transactions",
        MetricKind.GAUGE,
        "Prepared transactions whose outcome is unknown.",
        _in_doubt,
    ),
    Metric(
        "duckraft_transactions_total",
        MetricKind.COUNTER,
        "Finished transactions, including autocommit: `committed` or `rolled back`.",
        _transactions,
        ("outcome",),
    ),
    Metric(
        "duckraft_duckdb_failures_total",
        MetricKind.COUNTER,
        "Failures of DuckDB that made the database restart it.",
        lambda gateway: [((), gateway.transactions.supervisor.generation)],
    ),
    Metric("duckraft_locks", MetricKind.GAUGE, "Locks that are `held` or `waited for`.", _locks, ("state",)),
    Metric(
        "duckraft_row_cache_lookups_total",
        MetricKind.COUNTER,
        "Row cache lookups: `hit` or `miss`.",
        lambda gateway: [
            (("hit",), sum(memtable.cache.hits for memtable in _memtables(gateway))),
            (("miss",), sum(memtable.cache.misses for memtable in _memtables(gateway))),
        ],
        ("outcome",),
    ),
    Metric(
        "duckraft_row_cache_bytes",
        MetricKind.GAUGE,
        "Estimated memory used by the row cache.",
        lambda gateway: unlabeled(sum(memtable.cache.size_bytes for memtable in _memtables(gateway))),
    ),
    Metric(
        "duckraft_extent_cache_bytes",
        MetricKind.GAUGE,
        "Size of the extent cache, most of which is in memory-mapped scratch files.",
        lambda gateway: unlabeled(
            sum(store.extents.size_bytes for store in list(gateway.transactions.stores.values()))
        ),
    ),
    Metric(
        "duckraft_memtable_flushes_total",
        MetricKind.COUNTER,
        "Flushes of committed point writes and change batches to DuckDB.",
        lambda gateway: unlabeled(sum(memtable.flushes for memtable in _memtables(gateway))),
    ),
    Metric(
        "duckraft_compaction_rounds_total",
        MetricKind.COUNTER,
        "Compactions of a shard: `done`, `yielded` (to a long transaction, a backup or resharding), or `failed`.",
        lambda gateway: [((outcome,), count) for outcome, count in gateway.compactor.rounds.items()],
        ("outcome",),
    ),
    Metric(
        "duckraft_compaction_rows_total",
        MetricKind.COUNTER,
        "Live rows that compaction has rewritten.",
        lambda gateway: unlabeled(gateway.compactor.moved_rows),
    ),
    Metric(
        "duckraft_compaction_seconds_total",
        MetricKind.COUNTER,
        "Time spent in steps of compaction, including their checkpoints.",
        lambda gateway: unlabeled(gateway.compactor.busy_s),
    ),
    Metric(
        "duckraft_result_cache_queries_total",
        MetricKind.COUNTER,
        "Result cache lookups: `hit`, `miss`, or `bypass` (not cacheable).",
        _result_cache_metric(
            lambda cache: [((outcome,), count) for outcome, count in list(cache.outcomes.items())]
        ),
        ("outcome",),
    ),
    Metric(
        "duckraft_result_cache_bytes",
        MetricKind.GAUGE,
        "Memory used by the result cache.",
        _result_cache_metric(lambda cache: unlabeled(cache.used_bytes)),
    ),
    Metric(
        "duckraft_result_cache_evictions_total",
        MetricKind.COUNTER,
        "Result cache evictions.",
        _result_cache_metric(lambda cache: unlabeled(cache.evictions)),
    ),
    Metric(
        "duckraft_firing_alerts",
        MetricKind.GAUGE,
        "Firing alerts: `info`, `warning`, `error`, `critical`.",
        _firing,
        ("level",),
    ),
    Metric(
        "duckraft_archive_lag_seconds",
        MetricKind.GAUGE,
        "Age of the oldest unarchived commit.",
        _archive_metric(lambda status: status.lag_s),
    ),
    Metric(
        "duckraft_archive_waiting_bytes",
        MetricKind.GAUGE,
        "Size of the WAL waiting to be archived.",
        _archive_metric(lambda status: status.waiting_bytes),
    ),
    Metric(
        "duckraft_archive_failing",
        MetricKind.GAUGE,
        "1 while archiving fails, else 0.",
        _archive_metric(lambda status: status.state == "failing"),
    ),
    Metric(
        "duckraft_archive_gaps",
        MetricKind.GAUGE,
        "Gaps in the archived WAL since the latest base backup.",
        _archive_metric(lambda status: status.gaps),
    ),
    Metric(
        "duckraft_backup_age_seconds",
        MetricKind.GAUGE,
        "Age of the latest base backup.",
        _archive_metric(_backup_age_s),
    ),
    Metric(
        "duckraft_standby_lag_seconds",
        MetricKind.GAUGE,
        "Replay lag of a standby.",
        _standby_metric(lambda status: status.lag_s),
    ),
    Metric(
        "duckraft_standby_failing",
        MetricKind.GAUGE,
        "1 while standby replay fails, else 0.",
        _standby_metric(lambda status: status.trouble is not None),
    ),
    Metric(
        "duckraft_subscription_lag_seconds",
        MetricKind.GAUGE,
        "Lag of a subscription behind its publisher.",
        _subscription_metric(lambda status: status.lag_s),
        ("subscription",),
    ),
    Metric(
        "duckraft_subscription_retained_bytes",
        MetricKind.GAUGE,
        "WAL that the publisher retains for a subscription.",
        _subscription_metric(lambda status: status.retained_bytes),
        ("subscription",),
    ),
    Metric(
        "duckraft_subscription_failing",
        MetricKind.GAUGE,
        "1 while a subscription is retrying, has stopped or cannot copy a table, else 0.",
        _subscription_metric(lambda status: status.state != "disabled" and status.error is not None),
        ("subscription",),
    ),
    Metric(
        "duckraft_source_lag",
        MetricKind.GAUGE,
        "Kafka offsets to read.",
        _source_metric(lambda status: status.lag),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_lag_seconds",
        MetricKind.GAUGE,
        "Time for which they have waited.",
        _source_metric(lambda status: status.lag_s),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_rejects_total",
        MetricKind.COUNTER,
        "Rejected messages.",
        _source_metric(lambda status: status.rejects),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_failing",
        MetricKind.GAUGE,
        "1 while a source is retrying or has stopped, else 0.",
        _source_metric(lambda status: status.error is not None),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_job_lag_seconds",
        MetricKind.GAUGE,
        "Time for which a TTL, a refresh or the maintenance of a view has been overdue.",
        _job_metric(lambda status: status.lag_s),
        ("table", "kind"),
    ),
    Metric(
        "duckraft_job_failing",
        MetricKind.GAUGE,
        "1 if a job's last run has failed, else 0.",
        _job_metric(lambda status: status.error is not None),
        ("table", "kind"),
    ),
    Metric(
        "duckraft_task_lag_seconds",
        MetricKind.GAUGE,
        "Time since a resharding task last advanced.",
        _task_lags,
        ("task",),
    ),
    Metric(
        "duckraft_certificate_left_seconds",
        MetricKind.GAUGE,
        "Time until the earliest certificate expiry, by purpose.",
        _certificates,
        ("purpose",),
    ),
    Metric(
        "duckraft_shard_rows",
        MetricKind.GAUGE,
        "Estimated rows per shard; −1 is the reference shard.",
        _shard_rows,
        ("shard",),
    ),
    Metric(
        "duckraft_shard_bytes",
        MetricKind.GAUGE,
        "Estimated uncompressed size per shard.",
        _shard_bytes,
        ("shard",),
    ),
    Metric(
        "duckraft_shard_skew_ratio",
        MetricKind.GAUGE,
        "Size of the largest shard, divided by the mean.",
        _skew,
    ),
    Metric(
        "duckraft_open_connections",
        MetricKind.GAUGE,
        "Open client connections.",
        _listener_metric(lambda listener: listener.connections),
        ("protocol",),
    ),
    Metric(
        "duckraft_connections_total",
        MetricKind.COUNTER,
        "Total client connections.",
        _listener_metric(lambda listener: listener.accepted),
        ("protocol",),
    ),
    Metric(
        "duckraft_refused_connections_total",
        MetricKind.COUNTER,
        "Connections rejected: too many clients or a failed login.",
        _listener_metric(lambda listener: listener.refused),
        ("protocol",),
    ),
    Metric(
        "duckraft_received_bytes_total",
        MetricKind.COUNTER,
        "Data received from clients.",
        _listener_metric(lambda listener: listener.received_bytes),
        ("protocol",),
    ),
    Metric(
        "duckraft_sent_bytes_total",
        MetricKind.COUNTER,
        "Data sent to clients.",
        _listener_metric(lambda listener: listener.sent_bytes),
        ("protocol",),
    ),
    Metric(
        "duckraft_replica_lag_seconds",
        MetricKind.GAUGE,
        "Replication lag in seconds.",
        _replica_metric(lambda replica: replica.lag_s),
        ("node",),
    ),
    Metric(
        "duckraft_replica_lag_bytes",
        MetricKind.GAUGE,
        "Replication lag in bytes.",
        _replica_metric(lambda replica: replica.lag_bytes),
        ("node",),
    ),
    Metric(
        "duckraft_replica_in_sync",
        MetricKind.GAUGE,
        "1 if a replica is in sync, else 0.",
        _replica_metric(lambda replica: replica.in_sync),
        ("node",),
    ),
    Metric(
        "duckraft_node_up",
        MetricKind.GAUGE,
        "1 if a node is reachable from this one, else 0.",
        _node_metric(lambda node: node.is_present),
        ("node",),
    ),
    Metric(
        "duckraft_node_health_ratio",
        MetricKind.GAUGE,
        "Node health, from 0 to 1.",
        _node_metric(lambda node: node.health / 100),
        ("node",),
    ),
    Metric(
        "duckraft_node_is_primary",
        MetricKind.GAUGE,
        "1 for the primary, else 0.",
        _node_metric(lambda node: node.is_primary),
        ("node",),
    ),
    Metric(
        "duckraft_group_has_primary",
        MetricKind.GAUGE,
        "1 if a replication group has a primary, else 0.",
        _group_metric(lambda group: group.primary is not None),
        ("group",),
    ),
    Metric(
        "duckraft_group_missing_replicas",
        MetricKind.GAUGE,
        "Unreachable nodes of a group.",
        _group_metric(lambda group: len(group.nodes) - len(group.present)),
        ("group",),
    ),
    Metric(
        "duckraft_group_replica_lag_seconds",
        MetricKind.GAUGE,
        "Replication lag of a group replica.",
        _group_replica_metric(lambda replica: replica.lag_s),
        ("group", "node"),
    ),
    Metric(
        "duckraft_group_replica_health_ratio",
        MetricKind.GAUGE,
        "Health of a group replica, from 0 to 1; low disk space reduces it.",
        _group_replica_metric(lambda replica: None if replica.health is None else replica.health / 100),
        ("group", "node"),
    ),
)
