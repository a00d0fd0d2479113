"""Metrics cover sessions, transactions, shards, clients and replicas."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...monitoring.metric import Metric, MetricKind, unlabeled
from ...storage.flush_reason import FlushReason
from . import metric_readers as readers

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


DATABASE_METRICS: tuple[Metric[Gateway], ...] = (
    Metric(
        "duckraft_sessions",
        MetricKind.GAUGE,
        "Open sessions: `active`, `queued`, `waiting`, `idle`, `idle in transaction`, `failed in transaction`.",
        readers.read_sessions,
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
        readers.read_open_transactions,
    ),
    Metric(
        "duckraft_in_doubt_transactions",
        MetricKind.GAUGE,
        "Prepared transactions whose outcome is unknown.",
        readers.read_in_doubt,
    ),
    Metric(
        "duckraft_transactions_total",
        MetricKind.COUNTER,
        "Finished transactions, including autocommit: `committed` or `rolled back`.",
        readers.read_transactions,
        ("outcome",),
    ),
    Metric(
        "duckraft_duckdb_failures_total",
        MetricKind.COUNTER,
        "Failures of DuckDB that made the database restart it.",
        lambda gateway: [((), gateway.transactions.supervisor.generation)],
    ),
    Metric(
        "duckraft_locks",
        MetricKind.GAUGE,
        "Locks that are `held` or `waited for`.",
        readers.read_locks,
        ("state",),
    ),
    Metric(
        "duckraft_row_cache_lookups_total",
        MetricKind.COUNTER,
        "Row cache lookups: `hit` or `miss`.",
        lambda gateway: [
            (("hit",), sum(memtable.cache.hits for memtable in readers.read_memtables(gateway))),
            (("miss",), sum(memtable.cache.misses for memtable in readers.read_memtables(gateway))),
        ],
        ("outcome",),
    ),
    Metric(
        "duckraft_row_cache_bytes",
        MetricKind.GAUGE,
        "Estimated memory used by the row cache.",
        lambda gateway: unlabeled(
            sum(memtable.cache.size_bytes for memtable in readers.read_memtables(gateway))
        ),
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
        lambda gateway: unlabeled(
            sum(memtable.flushes.total() for memtable in readers.read_memtables(gateway))
        ),
    ),
    Metric(
        "duckraft_memtable_flush_reasons_total",
        MetricKind.COUNTER,
        "Flushes to DuckDB, by reason. Statements do not wait for those by `age` or `size`.",
        lambda gateway: [
            ((reason.value,), sum(memtable.flushes[reason] for memtable in readers.read_memtables(gateway)))
            for reason in FlushReason
        ],
        ("reason",),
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
        readers.result_cache_metric(
            lambda cache: [((outcome,), count) for outcome, count in list(cache.outcomes.items())]
        ),
        ("outcome",),
    ),
    Metric(
        "duckraft_result_cache_bytes",
        MetricKind.GAUGE,
        "Memory used by the result cache.",
        readers.result_cache_metric(lambda cache: unlabeled(cache.used_bytes)),
    ),
    Metric(
        "duckraft_result_cache_evictions_total",
        MetricKind.COUNTER,
        "Result cache evictions.",
        readers.result_cache_metric(lambda cache: unlabeled(cache.evictions)),
    ),
    Metric(
        "duckraft_firing_alerts",
        MetricKind.GAUGE,
        "Firing alerts: `info`, `warning`, `error`, `critical`.",
        readers.read_firing,
        ("level",),
    ),
    Metric(
        "duckraft_archive_lag_seconds",
        MetricKind.GAUGE,
        "Age of the oldest unarchived commit.",
        readers.archive_metric(lambda status: status.lag_s),
    ),
    Metric(
        "duckraft_archive_waiting_bytes",
        MetricKind.GAUGE,
        "Size of the WAL waiting to be archived.",
        readers.archive_metric(lambda status: status.waiting_bytes),
    ),
    Metric(
        "duckraft_archive_failing",
        MetricKind.GAUGE,
        "1 while archiving fails, else 0.",
        readers.archive_metric(lambda status: status.state == "failing"),
    ),
    Metric(
        "duckraft_archive_gaps",
        MetricKind.GAUGE,
        "Gaps in the archived WAL since the latest base backup.",
        readers.archive_metric(lambda status: status.gaps),
    ),
    Metric(
        "duckraft_backup_age_seconds",
        MetricKind.GAUGE,
        "Age of the latest base backup.",
        readers.archive_metric(readers.read_backup_age_s),
    ),
    Metric(
        "duckraft_standby_lag_seconds",
        MetricKind.GAUGE,
        "Replay lag of a standby.",
        readers.standby_metric(lambda status: status.lag_s),
    ),
    Metric(
        "duckraft_standby_failing",
        MetricKind.GAUGE,
        "1 while standby replay fails, else 0.",
        readers.standby_metric(lambda status: status.trouble is not None),
    ),
    Metric(
        "duckraft_subscription_lag_seconds",
        MetricKind.GAUGE,
        "Lag of a subscription behind its publisher.",
        readers.subscription_metric(lambda status: status.lag_s),
        ("subscription",),
    ),
    Metric(
        "duckraft_subscription_retained_bytes",
        MetricKind.GAUGE,
        "WAL that the publisher retains for a subscription.",
        readers.subscription_metric(lambda status: status.retained_bytes),
        ("subscription",),
    ),
    Metric(
        "duckraft_subscription_failing",
        MetricKind.GAUGE,
        "1 while a subscription is retrying, has stopped or cannot copy a table, else 0.",
        readers.subscription_metric(lambda status: status.state != "disabled" and status.error is not None),
        ("subscription",),
    ),
    Metric(
        "duckraft_source_lag",
        MetricKind.GAUGE,
        "Kafka offsets that a source has yet to read.",
        readers.source_metric(lambda status: status.lag),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_lag_seconds",
        MetricKind.GAUGE,
        "Time for which the oldest unread Kafka offset has waited.",
        readers.source_metric(lambda status: status.lag_s),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_rejects_total",
        MetricKind.COUNTER,
        "Rejected messages.",
        readers.source_metric(lambda status: status.rejects),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_source_failing",
        MetricKind.GAUGE,
        "1 while a source is retrying or has stopped, else 0.",
        readers.source_metric(lambda status: status.error is not None),
        ("source", "partition"),
    ),
    Metric(
        "duckraft_job_lag_seconds",
        MetricKind.GAUGE,
        "Time for which a TTL, a refresh or the maintenance of a view has been overdue.",
        readers.job_metric(lambda status: status.lag_s),
        ("table", "kind"),
    ),
    Metric(
        "duckraft_job_failing",
        MetricKind.GAUGE,
        "1 if a job's last run has failed, else 0.",
        readers.job_metric(lambda status: status.error is not None),
        ("table", "kind"),
    ),
    Metric(
        "duckraft_task_lag_seconds",
        MetricKind.GAUGE,
        "Time since a resharding task last advanced.",
        readers.read_task_lags,
        ("task",),
    ),
    Metric(
        "duckraft_certificate_left_seconds",
        MetricKind.GAUGE,
        "Time until the earliest certificate expiry, by purpose.",
        readers.read_certificates,
        ("purpose",),
    ),
    Metric(
        "duckraft_shard_rows",
        MetricKind.GAUGE,
        "Estimated rows per shard; −1 is the reference shard.",
        readers.read_shard_rows,
        ("shard",),
    ),
    Metric(
        "duckraft_shard_bytes",
        MetricKind.GAUGE,
        "Estimated uncompressed size per shard.",
        readers.read_shard_bytes,
        ("shard",),
    ),
    Metric(
        "duckraft_shard_skew_ratio",
        MetricKind.GAUGE,
        "Size of the largest shard, divided by the mean.",
        readers.read_skew,
    ),
    Metric(
        "duckraft_open_connections",
        MetricKind.GAUGE,
        "Open client connections.",
        readers.listener_metric(lambda listener: listener.connections),
        ("protocol",),
    ),
    Metric(
        "duckraft_connections_total",
        MetricKind.COUNTER,
        "Total client connections.",
        readers.listener_metric(lambda listener: listener.accepted),
        ("protocol",),
    ),
    Metric(
        "duckraft_refused_connections_total",
        MetricKind.COUNTER,
        "Connections rejected: too many clients or a failed login.",
        readers.listener_metric(lambda listener: listener.refused),
        ("protocol",),
    ),
    Metric(
        "duckraft_received_bytes_total",
        MetricKind.COUNTER,
        "Data received from clients.",
        readers.listener_metric(lambda listener: listener.received_bytes),
        ("protocol",),
    ),
    Metric(
        "duckraft_sent_bytes_total",
        MetricKind.COUNTER,
        "Data sent to clients.",
        readers.listener_metric(lambda listener: listener.sent_bytes),
        ("protocol",),
    ),
    Metric(
        "duckraft_replica_lag_seconds",
        MetricKind.GAUGE,
        "Replication lag in seconds.",
        readers.replica_metric(lambda replica: replica.lag_s),
        ("node",),
    ),
    Metric(
        "duckraft_replica_lag_bytes",
        MetricKind.GAUGE,
        "Replication lag in bytes.",
        readers.replica_metric(lambda replica: replica.lag_bytes),
        ("node",),
    ),
    Metric(
        "duckraft_replica_in_sync",
        MetricKind.GAUGE,
        "1 if a replica is in sync, else 0.",
        readers.replica_metric(lambda replica: replica.in_sync),
        ("node",),
    ),
    Metric(
        "duckraft_node_up",
        MetricKind.GAUGE,
        "1 if a node is reachable from this one, else 0.",
        readers.node_metric(lambda node: node.is_present),
        ("node",),
    ),
    Metric(
        "duckraft_node_health_ratio",
        MetricKind.GAUGE,
        "Node health, from 0 to 1.",
        readers.node_metric(lambda node: node.health / 100),
        ("node",),
    ),
    Metric(
        "duckraft_node_is_primary",
        MetricKind.GAUGE,
        "1 for the primary, else 0.",
        readers.node_metric(lambda node: node.is_primary),
        ("node",),
    ),
    Metric(
        "duckraft_group_has_primary",
        MetricKind.GAUGE,
        "1 if a replication group has a primary, else 0.",
        readers.group_metric(lambda group: group.primary is not None),
        ("group",),
    ),
    Metric(
        "duckraft_group_missing_replicas",
        MetricKind.GAUGE,
        "Unreachable nodes of a group.",
        readers.group_metric(lambda group: len(group.nodes) - len(group.present)),
        ("group",),
    ),
    Metric(
        "duckraft_group_replica_lag_seconds",
        MetricKind.GAUGE,
        "Replication lag of a group replica.",
        readers.group_replica_metric(lambda replica: replica.lag_s),
        ("group", "node"),
    ),
    Metric(
        "duckraft_group_replica_health_ratio",
        MetricKind.GAUGE,
        "Health of a group replica, from 0 to 1; low disk space reduces it.",
        readers.group_replica_metric(
            lambda replica: None if replica.health is None else replica.health / 100
        ),
        ("group", "node"),
    ),
)
