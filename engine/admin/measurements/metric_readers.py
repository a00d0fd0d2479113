"""A reader returns the current values of one metric of a database. `metrics.py` names and describes them."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from ...catalog.alert_rules import Level
from ...gateway.services.sessions import session_state
from ...monitoring.metric import Readings, unlabeled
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
    from ...storage.memtable import Memtable


def read_sessions(gateway: Gateway) -> Readings:
    """Return the number of open sessions in each state, as metric readings."""
    waiting = {line.session for line in gateway.transactions.locks.snapshot() if not line.granted}
    states = Counter(
        session_state(session, waits=session.name in waiting) for session in gateway.sessions.members()
    )
    return [((state,), count) for state, count in states.items()]


def read_open_transactions(gateway: Gateway) -> Readings:
    """Return the number of open transactions, as a metric reading."""
    return unlabeled(len(gateway.transactions.active))


def read_in_doubt(gateway: Gateway) -> Readings:
    """Return the number of prepared transactions whose outcome is unknown, as a metric reading."""
    return unlabeled(sum(txn.state is State.IN_DOUBT for txn in list(gateway.transactions.active.values())))


def read_transactions(gateway: Gateway) -> Readings:
    """Return the numbers of committed and of rolled back transactions, as metric readings."""
    return [((outcome,), count) for outcome, count in gateway.transactions.outcomes.items()]


def read_locks(gateway: Gateway) -> Readings:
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


def read_shard_rows(gateway: Gateway) -> Readings:
    """Return the estimated row count of each database shard, as metric readings."""
    return [((str(shard),), rows) for shard, rows in _sizes(gateway, gateway.statistics.rows).items()]


def read_shard_bytes(gateway: Gateway) -> Readings:
    """Return the estimated uncompressed size of each database shard, as metric readings."""
    return [((str(shard),), size) for shard, size in _sizes(gateway, gateway.statistics.bytes).items()]


def read_skew(gateway: Gateway) -> Readings:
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


def listener_metric(value_of: Callable[[Listener], float]) -> Callable[[Gateway], Readings]:
    """Return a metric reader that sums a value over the listeners of each protocol."""

    def read(gateway: Gateway) -> Readings:
        sums: Counter[str] = Counter()
        for listener in () if gateway.server is None else gateway.server.listeners():
            sums[listener.protocol] += int(value_of(listener))
        return [((protocol,), value) for protocol, value in sums.items()]

    return read


def replica_metric(value_of: Callable[[ReplicaState], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replica, labeled by node, omitting None."""

    def read(gateway: Gateway) -> Readings:
        replicas = () if gateway.cluster is None else gateway.cluster.replicas()
        found = [(replica.node, value_of(replica)) for replica in replicas]
        return [((node,), value) for node, value in found if value is not None]

    return read


def node_metric(value_of: Callable[[NodeState], float]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each cluster node, labeled by its name."""

    def read(gateway: Gateway) -> Readings:
        nodes = () if gateway.cluster is None else gateway.cluster.nodes()
        return [((node.name,), value_of(node)) for node in nodes]

    return read


def group_metric(value_of: Callable[[GroupState], float]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replication group, labeled by its name."""

    def read(gateway: Gateway) -> Readings:
        groups = () if gateway.groups is None else gateway.groups.states()
        return [((group.name,), value_of(group)) for group in groups]

    return read


def group_replica_metric(value_of: Callable[[GroupReplica], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric callback that applies `value_of` to each replication group's replicas, omitting None."""

    def read(gateway: Gateway) -> Readings:
        found = [
            ((replica.group, replica.node), value_of(replica)) for replica in recent_replicas(gateway).read()
        ]
        return [(labels, value) for labels, value in found if value is not None]

    return read


def archive_metric(value_of: Callable[[ArchiveStatus], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of the archive, reported only by the node that writes to it."""

    def read(gateway: Gateway) -> Readings:
        status = gateway.services.backups.status() if gateway.catalog.archive.location else None
        value = None if status is None or status.state == "standing by" else value_of(status)
        return [] if value is None else unlabeled(value)

    return read


def standby_metric(value_of: Callable[[StandbyStatus], float]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of a standby, reported only by the node that follows the source."""

    def read(gateway: Gateway) -> Readings:
        is_primary = gateway.cluster is None or gateway.cluster.is_primary
        status = gateway.standby.status() if gateway.standby is not None and is_primary else None
        return [] if status is None else unlabeled(value_of(status))

    return read


def subscription_metric(
    value_of: Callable[[SubscriptionStatus], float | None],
) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of each subscription, reported only by the node that runs them."""

    def read(gateway: Gateway) -> Readings:
        has_some = gateway.catalog.subscriptions and gateway.accepts_writes
        statuses = gateway.services.subscriptions.statuses() if has_some else ()
        return [((status.name,), value) for status in statuses if (value := value_of(status)) is not None]

    return read


def source_metric(value_of: Callable[[PartitionStatus], float | None]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for a value of each Kafka partition that this node reads."""

    def read(gateway: Gateway) -> Readings:
        return [
            ((status.source, "" if status.partition is None else str(status.partition)), value)
            for status in (gateway.services.sources.partitions() if gateway.catalog.sources else ())
            if (value := value_of(status)) is not None
        ]

    return read


def job_metric(value_of: Callable[[JobStatus], float | None]) -> Callable[[Gateway], Readings]:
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


def read_task_lags(gateway: Gateway) -> Readings:
    """Return the lag of each resharding task that is at work, on the node that runs them."""
    tasks = gateway.catalog.resharding.tasks if gateway.accepts_writes else ()
    return [((str(task.number),), lag_s) for task in tasks if (lag_s := task.lag_s(time.time())) is not None]


def result_cache_metric(amounts: Callable[[ResultCache], Readings]) -> Callable[[Gateway], Readings]:
    """Return a metric reader for the result cache, which reports nothing until the cache has a size."""
    return lambda gateway: [] if gateway.result_cache is None else amounts(gateway.result_cache)


def read_memtables(gateway: Gateway) -> list[Memtable]:
    """Return the memtable of every local shard."""
    return [store.memtable for store in list(gateway.transactions.stores.values())]


def read_backup_age_s(status: ArchiveStatus) -> float | None:
    """Return the seconds since the latest base backup ended, or None if there is none."""
    return None if status.last_backup_at is None else time.time() - status.last_backup_at.timestamp()


def read_certificates(gateway: Gateway) -> Readings:
    """Return the seconds until the earliest certificate expiry for each purpose, as metric readings."""
    in_use = [cert for some in list(gateway.certificates.values()) for cert in some]
    in_use.sort(key=lambda cert: cert.valid_until, reverse=True)
    return list({(cert.purpose,): cert.valid_until.timestamp() - time.time() for cert in in_use}.items())


def read_firing(gateway: Gateway) -> Readings:
    """Return the number of firing alerts at each level, as metric readings."""
    from ...monitoring.alerts.states import State as StateOfAlert  # Imported lazily: only alerts need it.

    alerts = gateway.alerts.board.snapshot().entries.values()
    firing = Counter(alert.level for alert in alerts if alert.state.state is StateOfAlert.FIRING)
    return [((level.value,), firing[level]) for level in Level]
