"""How far the shards of a standby have come: a row of the reference shard, which each of its commits renews.

    duckraft.followed    timeline VARCHAR, position BIGINT, resume BIGINT, time_us BIGINT

There is a row for each timeline that was followed, since those of others come along with the files and the log of a
source that is, or was, a standby itself.
Promises: of two transactions that go on from one place, one commits at most.
"""

from __future__ import annotations

from dataclasses import astuple
from typing import TYPE_CHECKING

from ...catalog.model import REFERENCE_SHARD
from ...catalog.standby import Place
from ...errors import SerializationError
from ...storage import duck, shard

if TYPE_CHECKING:
    from ...transactions.writer import ShardWriter

_TABLE = f"{shard.alias(REFERENCE_SHARD)}.duckraft.followed"


def followed(connection: duck.Connection, timeline: str) -> Place | None:
    """The place that was noted last, if any was. Raises errors.Error."""
    is_there = (
        "SELECT 1 FROM system.main.duckdb_tables()"
        " WHERE database_name = ? AND schema_name = 'duckraft' AND table_name = 'followed'"
    )
    if not duck.rows(connection, is_there, [shard.alias(REFERENCE_SHARD)]):
        return None
    found = duck.rows(
        connection, f"SELECT position, resume, time_us FROM {_TABLE} WHERE timeline = ?", [timeline]
    )
    return Place(*found[0]) if found else None


def begin_following(writer: ShardWriter, timeline: str) -> None:
    """Make the row, with a place before all others, unless it is there. Raises errors.Error."""
    columns = "timeline VARCHAR PRIMARY KEY, position BIGINT, resume BIGINT, time_us BIGINT"
    writer.execute(f"CREATE TABLE IF NOT EXISTS {_TABLE} ({columns})")
    writer.execute(f"INSERT INTO {_TABLE} VALUES (?, 0, 0, 0) ON CONFLICT DO NOTHING", [timeline])


def note_followed(writer: ShardWriter, timeline: str, before: Place, after: Place) -> None:
    """Go from one place to the next. Raises errors.Error: SerializationError if the row has another one by now."""
    changed = writer.execute(
        f"UPDATE {_TABLE} SET position = ?, resume = ?, time_us = ? WHERE timeline = ? AND position = ?",
        [*astuple(after), timeline, before.position],
    )
    if duck.guarded(changed.fetchone) != (1,):
        raise SerializationError("another node has concurrently applied changes from the source")
