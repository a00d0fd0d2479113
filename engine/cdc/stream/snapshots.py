"""A cluster's tables are read as of a given time, from a point-in-time restore in the scratch directory."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...backup.clusters import ClusterArchive
from ...backup.outlines import outlines_from
from ...backup.point_in_time import Target, choose_base_backup
from ...backup.scratch_database import scratch_database
from ...consensus.coordination.outline import group_in
from ...transactions.distributed.steps import HOME
from ...wal import rows
from .replayed_rows import rows_of

if TYPE_CHECKING:
    from ...archive.timeline import Timeline
    from ...catalog.model import Key
    from ...gateway.gateway import Gateway
    from .row_buffer import ChangeBuffer


def read_snapshot(
    gateway: Gateway,
    timeline: Timeline,
    time_us: int,
    tables: Sequence[ChangeBuffer],
    owners: Mapping[Key, Collection[str]],
) -> None:
    """Restore the cluster to a time in a scratch folder, and copy the tables' rows into their change buffers.

    `owners` lists, for each table, the replication groups that together have each row once.
    """
    target = Target(time_us)
    archive = ClusterArchive(timeline, gateway.catalog.archive.key_file or None)
    with scratch_database(gateway) as scratch:
        scratch.restore(*choose_base_backup(timeline.objects, target, timeline.name), target)
        outlines = outlines_from(timeline, time_us)
        groups = archive.restore_groups(
            scratch.path, time_us, outlines, scratch.threads, scratch.memory_limit
        )
        paths = {HOME: scratch.path} | {
            group.name.lower(): group_in(scratch.folder, group) for group in groups
        }
        for name in set[str]().union(*owners.values()):
            with scratch.opened(paths[name]) as past, past.flushed_connection() as connection:
                for buffer in (buffer for buffer in tables if name in owners[buffer.table.key]):
                    table = replace(buffer.table, placements=past.catalog.tables[buffer.table.key].placements)
                    types = [column.type for column in table.columns]
                    for chunk in rows.rows_of(connection, f"SELECT 1, * FROM ({rows_of(table)})", types):
                        buffer.add_chunk(0, chunk)
