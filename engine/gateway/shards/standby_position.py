"""A standby stores its replay position in a reference shard row that each of its commits updates.

    duckraft.followed    timeline VARCHAR, position BIGINT, resume BIGINT, time_us BIGINT

There is one row per followed timeline, because a source that is or was a standby brings its own rows along in its files
and WAL. Of two transactions that advance from the same position, at most one commits.
"""

from __future__ import annotations

from dataclasses import astuple
from typing import TYPE_CHECKING

from ...adapter import duck
from ...catalog.objects import REFERENCE_SHARD
from ...catalog.standby import ReplayPosition
from ...errors import SerializationError
from ...storage import shard

if TYPE_CHECKING:
    from ...transactions.writer import ShardWriter

_TABLE = f"{shard.alias(REFERENCE_SHARD)}.duckraft.followed"


def read_standby_position(connection: duck.Connection, timeline: str) -> ReplayPosition | None:
    """Return a standby's stored replay position on an archive timeline, or None. Raises errors.Error."""
    is_there = (
        "SELECT 1 FROM system.main.duckdb_tables()"
        " WHERE database_name = ? AND schema_name = 'duckraft' AND table_name = 'followed'"
    )
    if not duck.rows(connection, is_there, [shard.alias(REFERENCE_SHARD)]):
        return None
    found = duck.rows(
        connection, f"SELECT position, resume, time_us FROM {_TABLE} WHERE timeline = ?", [timeline]
    )
    return ReplayPosition(*found[0]) if found else None


def init_standby_position(writer: ShardWriter, timeline: str) -> None:
    """Store 0 as a standby's replay position on an archive timeline, unless it has one. Raises errors.Error."""
    columns = "timeline VARCHAR PRIMARY KEY, position BIGINT, resume BIGINT, time_us BIGINT"
    writer.execute(f"CREATE TABLE IF NOT EXISTS {_TABLE} ({columns})")
    writer.execute(f"INSERT INTO {_TABLE} VALUES (?, 0, 0, 0) ON CONFLICT DO NOTHING", [timeline])


def advance_standby_position(
    writer: ShardWriter, timeline: str, before: ReplayPosition, after: ReplayPosition
) -> None:
    """Update a standby's stored replay position on a timeline.

    Raises errors.Error, or SerializationError if the position is no longer `before`.
    """
    changed = writer.execute(
        f"UPDATE {_TABLE} SET position = ?, resume = ?, time_us = ? WHERE timeline = ? AND position = ?",
        [*astuple(after), timeline, before.position],
    )
    if duck.guarded(changed.fetchone) != (1,):
        raise SerializationError("another node has concurrently applied changes from the source")
