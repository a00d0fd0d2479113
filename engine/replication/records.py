"""What the entries of a cluster's log say.

    kind (1 byte), length of the transaction's name (1 byte), the name, then by kind:
    COMMIT      for each shard that the transaction changed: number (4 bytes), length (8 bytes), operations
    OPERATIONS  shard (4 bytes), operations: what a transaction does before it commits, if that is much
    ABORT       nothing: the OPERATIONS of this transaction are of no use
    CATALOG     a catalog as `catalog/store.py` writes it; its name is empty, or `PROGRESS`
    MARK        a place in the log at which nodes look at themselves, with a name in place of a transaction: nothing for
                checksums of everything, or which shards are read for a query (`executor/queries/replica_snapshots.py`)
    PART        the next bytes of a record that is too long for one entry; its last part is an entry of its own kind

`_DATED` in the kind of a record's last entry says that the record's time (8 bytes) follows the name there.

Promises: a record that was encoded decodes to the same; anything else raises LogDamagedError.
Leaves to others: what operations mean (`storage/operations.py`), the log itself (`journal.py`).
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum

from ..errors import LogDamagedError
from ..lazy import dataclass

PART_BYTES = 1 << 19
"""Longer records are cut into parts, so that no entry keeps others waiting for long."""

PROGRESS = "progress"
"""What a CATALOG has for its transaction if it only tells how far tasks are. It defines nothing, so no query waits for
it: one comes every second, and a replica that is behind would never know that it has all definitions."""

_HEAD = struct.Struct("<BB")
_SHARD = struct.Struct("<iQ")
_TIME = struct.Struct("<Q")
_DATED = 0x80


class Kind(IntEnum):
    """The numbers are part of the format."""

    COMMIT = 1
    OPERATIONS = 2
    ABORT = 3
    CATALOG = 4
    PART = 5
    MARK = 6


@dataclass(frozen=True, slots=True)
class Record:
    """One record. operations: of each shard, by number. data: the bytes of CATALOG, MARK, or PART.

    time_us: of one that was read, when it was put into the log; 0 if that is not known.
    """

    kind: Kind
    transaction: str = ""
    operations: Mapping[int, bytes] | None = None
    data: bytes = b""
    time_us: int = 0


def encode(record: Record, time_us: int = 0) -> Iterator[bytes]:
    """The entries that say it; all but the last are parts."""
    name = record.transaction.encode("ascii")
    pieces = [record.data]
    for shard, operations in (record.operations or {}).items():
        pieces += (_SHARD.pack(shard, len(operations)), operations)
    body = memoryview(b"".join(pieces))
    at = 0
    while len(body) - at > PART_BYTES:
        yield _HEAD.pack(Kind.PART, len(name)) + name + body[at : at + PART_BYTES]
        at += PART_BYTES
    if time_us:
        yield _HEAD.pack(record.kind | _DATED, len(name)) + name + _TIME.pack(time_us) + body[at:]
    else:
        yield _HEAD.pack(record.kind, len(name)) + name + body[at:]


def head_of(data: bytes) -> tuple[Kind, str]:
    """The kind and the transaction of the record that an entry holds. Raises LogDamagedError."""
    try:
        number, length = _HEAD.unpack_from(data)
        return Kind(number & ~_DATED), data[_HEAD.size : _HEAD.size + length].decode("ascii")
    except (struct.error, ValueError) as error:
        raise unreadable(error) from None


def time_of(data: bytes) -> int:
    """The time in an entry whose head can be read, in microseconds since 1970; 0 if it has none."""
    if not data[0] & _DATED:
        return 0
    start = _HEAD.size + data[1]
    return int.from_bytes(data[start : start + _TIME.size], "little")


def decode(data: bytes, parts: Sequence[bytes] = ()) -> Record:
    """The record that an entry ends. parts: the entries of the parts before it. Raises LogDamagedError."""
    kind, transaction = head_of(data)
    start = _HEAD.size + len(transaction)
    time_us = time_of(data)
    body = b"".join([*(one[start:] for one in parts), data[start + _TIME.size if time_us else start :]])
    try:
        if kind in (Kind.COMMIT, Kind.OPERATIONS):
            return Record(kind, transaction, dict(_operations(body)), time_us=time_us)
        return Record(kind, transaction, data=body, time_us=time_us)
    except (struct.error, ValueError) as error:
        raise unreadable(error) from None


def unreadable(error: Exception) -> LogDamagedError:
    """The error for an entry that is none, or one of another version."""
    return LogDamagedError(
        f"could not read a Raft log entry: {error}",
        hint="Another version of duckraft may have written it. Start this node with the same version as the other "
        "nodes.",
    )


def _operations(body: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at < len(body):
        shard, length = _SHARD.unpack_from(body, at)
        at += _SHARD.size + length
        if at > len(body):
            raise ValueError("truncated operations")
        yield shard, body[at - length : at]


@dataclass(frozen=True, slots=True)
class Change:
    """A committed record that is to be applied. earlier: the OPERATIONS of its transaction, as (entry, parts).

    begins_at: the index of the first entry of all these.
    """

    index: int
    begins_at: int
    data: bytes
    parts: tuple[bytes, ...]
    earlier: tuple[tuple[bytes, tuple[bytes, ...]], ...] = ()

    def records(self) -> list[Record]:
        """What it says, in order. Raises LogDamagedError."""
        return [decode(data, parts) for data, parts in (*self.earlier, (self.data, self.parts))]
