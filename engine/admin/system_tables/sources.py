"""`duckraft.source_partitions` lists what this node reads from Kafka, and `duckraft.sources` adds up all nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...catalog.sources import KafkaSource
from ...errors import Error
from ...gateway.services.sources import PartitionStatus
from ...parser.subscribe import format_table_name
from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_NODE_TIMEOUT_S = 1.0


def local_partitions(gateway: Gateway) -> Sequence[PartitionStatus]:
    """Return the status of the partitions that this node reads."""
    return gateway.services.sources.partitions() if gateway.catalog.sources else []


def all_partitions(gateway: Gateway) -> Sequence[PartitionStatus]:
    """Return the status of the partitions on all nodes that answer."""
    statuses = list(local_partitions(gateway))
    if gateway.catalog.sources and gateway.cluster is not None:
        for rows in gateway.cluster.peer_system_rows("source_partitions", _NODE_TIMEOUT_S).values():
            statuses += [] if isinstance(rows, Error) else map(PartitionStatus._make, rows)
    return statuses


def _sources(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.sources`."""
    statuses, sources = all_partitions(gateway), gateway.catalog.sources
    return [
        _summary(source, [status for status in statuses if status.source == source.name])
        for source in sources
    ]


def _summary(source: KafkaSource, statuses: Sequence[PartitionStatus]) -> Row:
    """Return the row of one source. Of two readers of a partition, the one that is further counts."""
    by_offset = sorted(statuses, key=lambda status: status.next_offset or 0)
    read = {status.partition: status for status in by_offset if status.partition is not None}.values()
    if source.is_paused:
        state, error = "stopped" if source.error else "paused", source.error or None
    else:
        error = next((status.error for status in statuses if status.error), None)
        state = "retrying" if error else "streaming" if read else "starting"
    return (
        source.name,
        state,
        sum(status.lag or 0 for status in read) if read else None,
        max((status.lag_s or 0.0 for status in read), default=None),
        sum(status.rejects or 0 for status in read) if read else None,
        min((status.since_reject_s for status in read if status.since_reject_s is not None), default=None),
        error,
        format_table_name(source.table),
        source.option("topic"),
        len(read),
    )


_PROGRESS = (
    SystemColumn("lag", "BIGINT", "Kafka offsets that are yet to be read"),
    SystemColumn("lag_s", "DOUBLE", "time for which the oldest unread offset has waited"),
    SystemColumn("rejects", "BIGINT", "rejected messages"),
    SystemColumn("since_reject_s", "DOUBLE", "time since the last rejected message"),
    SystemColumn("error", "VARCHAR", "current error"),
)
TABLES = (
    SystemTable(
        "sources",
        "[Kafka sources](ingestion.md), over all nodes.",
        (
            SystemColumn("name", "VARCHAR", "source name"),
            SystemColumn("state", "VARCHAR", "`starting`, `streaming`, `retrying`, `paused` or `stopped`"),
            *_PROGRESS,
            SystemColumn("table_name", "VARCHAR", "target"),
            SystemColumn("topic", "VARCHAR", "topic name"),
            SystemColumn("partitions", "INTEGER", "partitions with a reader"),
        ),
        _sources,
        is_remote=True,
    ),
    SystemTable(
        "source_partitions",
        "The Kafka partitions that this node reads.",
        (
            SystemColumn("source", "VARCHAR", "source name"),
            SystemColumn("partition", "INTEGER", "partition number"),
            SystemColumn("next_offset", "BIGINT", "committed position"),
            *_PROGRESS,
        ),
        lambda gateway: [tuple(status) for status in local_partitions(gateway)],
    ),
)
