"""`pg_ingest.offsets` has a row for each partition of a source. All functions raise errors.Error."""

from __future__ import annotations

import secrets
from collections.abc import Collection, Mapping
from typing import NamedTuple

from ...catalog.sources import INGEST_SCHEMA
from ...errors import SerializationError
from ..ingest.state import transaction
from ..sessions import LocalSession

OFFSETS, REJECTS = f"{INGEST_SCHEMA}.offsets", f"{INGEST_SCHEMA}.rejects"
_INSERT = f"INSERT INTO {OFFSETS} (source, partition, next_offset, epoch) VALUES ($1, $2, $3, $4)"
_ON_CONFLICT = "ON CONFLICT (source, partition) DO UPDATE SET epoch = excluded.epoch"
_NO_READER = 0


class Position(NamedTuple):
    """The messages before `next_offset` have taken effect, except for so many `rejects`. `epoch` names the reader."""

    next_offset: int
    epoch: int
    rejects: int


class FencedError(SerializationError):
    """Another reader or a statement has taken the partition."""


def claim(session: LocalSession, source: str, partitions: Collection[int]) -> dict[int, Position]:
    """Fence the readers of some partitions, and return their positions. A new partition starts at its first offset."""
    epoch = 1 + secrets.randbits(
        62
    )  # A counter could repeat after a restore, or for a new source of this name.
    sql = f"{_INSERT} {_ON_CONFLICT} RETURNING next_offset, epoch, rejects"
    with transaction(session):
        return {
            partition: Position(*session.execute(sql, [source, partition, 0, epoch]).fetchall()[0])
            for partition in sorted(partitions)
        }


def read(session: LocalSession, source: str) -> dict[int, Position]:
    """Return the positions of a source, for monitoring."""
    sql = f"SELECT partition, next_offset, epoch, rejects FROM {OFFSETS} WHERE source = $1"
    return {row[0]: Position(*row[1:]) for row in session.execute(sql, [source]).fetchall()}


def advance(
    session: LocalSession, source: str, old: Mapping[int, Position], new: Mapping[int, Position]
) -> None:
    """Move positions in the open transaction. Raises FencedError unless they have their old values."""
    sql = (
        f"UPDATE {OFFSETS} SET next_offset = $5, rejects = $6"
        " WHERE source = $1 AND partition = $2 AND epoch = $3 AND next_offset = $4"
    )
    for partition, (next_offset, epoch, rejects) in sorted(new.items()):
        if not session.execute(
            sql, [source, partition, epoch, old[partition].next_offset, next_offset, rejects]
        ).rowcount:
            raise FencedError(f"another reader has taken partition {partition}")


def move(session: LocalSession, source: str, offsets: Mapping[int, int]) -> None:
    """Set the next offsets of some partitions, and fence their readers."""
    sql = f"{_INSERT} {_ON_CONFLICT}, next_offset = excluded.next_offset"
    with transaction(session):
        for partition, offset in sorted(offsets.items()):
            session.execute(sql, [source, partition, offset, _NO_READER])


def fence(session: LocalSession, source: str) -> None:
    """Wait for the open batches of a source, and keep its readers from committing further ones."""
    session.execute(f"UPDATE {OFFSETS} SET epoch = {_NO_READER} WHERE source = $1", [source])


def forget(session: LocalSession, source: str) -> None:
    """Delete the positions of a source, which fences its readers, and then its rejects."""
    for table in (OFFSETS, REJECTS):
        session.execute(f"DELETE FROM {table} WHERE source = $1", [source])
