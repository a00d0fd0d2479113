"""The records of the Raft log are encoded in a binary format.

    kind (1 byte), length of the transaction's name (1 byte), the name, then by kind:
    COMMIT      for each shard that the transaction changed: number (4 bytes), length (8 bytes), operations
    OPERATIONS  the same layout, for operations that a large transaction logs before its commit
    ABORT       nothing; it discards the transaction's OPERATIONS
    CATALOG     a catalog as `catalog/store.py` writes it; its name is empty or `PROGRESS`
    MARK        a named log position at which nodes take a snapshot; the body is empty for checksums,
                or lists the shards that a query reads (`executor/queries/replica_snapshots.py`)
    PART        the next bytes of a record that is too long for one entry; the last entry has the record's kind

If the kind of a record's last entry has the `_HAS_TIMESTAMP` bit, the record's timestamp (8 bytes) follows the name.

Encoding round-trips, and decoding anything else raises LogDamagedError. `storage/operations.py` defines the operations,
and `journal.py` manages the log.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum

from ...errors import LogDamagedError
from ...lazy import dataclass

PART_BYTES = 1 << 19
"""Longer records are split into parts, so that no entry delays others for long."""

PROGRESS = "progress"
"""This name marks a CATALOG that only reports task progress.

Queries do not wait for such records: one arrives every second, so a lagging replica would never know that it has all
DDL.
"""

_HEAD = struct.Struct("<BB")
_SHARD = struct.Struct("<iQ")
_TIME = struct.Struct("<Q")
_HAS_TIMESTAMP = 0x80


class Kind(IntEnum):
    """These are the record kinds. Their numbers are part of the format."""

    COMMIT = 1
    OPERATIONS = 2
    ABORT = 3
    CATALOG = 4
    PART = 5
    MARK = 6


@dataclass(frozen=True, slots=True)
class Record:
    """A record has `operations` by shard number, or the `data` of a CATALOG, MARK or PART.

    For a decoded record, `time_us` is when it was appended, or 0 if that is unknown.
    """

    kind: Kind
    transaction: str = ""
    operations: Mapping[int, bytes] | None = None
    data: bytes = b""
    time_us: int = 0


def encode(record: Record, time_us: int = 0) -> Iterator[bytes]:
    """Serialize a record as one or more Raft log entries, splitting a body of over 512 KiB into PART entries."""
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
        yield _HEAD.pack(record.kind | _HAS_TIMESTAMP, len(name)) + name + _TIME.pack(time_us) + body[at:]
    else:
        yield _HEAD.pack(record.kind, len(name)) + name + body[at:]


def head_of(data: bytes) -> tuple[Kind, str]:
    """Return the kind and transaction name of an entry. Raises LogDamagedError."""
    try:
        number, length = _HEAD.unpack_from(data)
        return Kind(number & ~_HAS_TIMESTAMP), data[_HEAD.size : _HEAD.size + length].decode("ascii")
    except (struct.error, ValueError) as error:
        raise unreadable(error) from None


def time_of(data: bytes) -> int:
    """Return the timestamp of an entry with a valid header, in microseconds since 1970, or 0 if it has none."""
    if not data[0] & _HAS_TIMESTAMP:
        return 0
    start = _HEAD.size + data[1]
    return int.from_bytes(data[start : start + _TIME.size], "little")


def decode(data: bytes, parts: Sequence[bytes] = ()) -> Record:
    """Decode a record from its last entry and the preceding `parts`. Raises LogDamagedError."""
    kind, transaction = head_of(data)
    start = _HEAD.size + len(transaction)
    time_us = time_of(data)
    body = b"".join([*(part[start:] for part in parts), data[start + _TIME.size if time_us else start :]])
    try:
        if kind in (Kind.COMMIT, Kind.OPERATIONS):
            return Record(kind, transaction, dict(_operations(body)), time_us=time_us)
        return Record(kind, transaction, data=body, time_us=time_us)
    except (struct.error, ValueError) as error:
        raise unreadable(error) from None


def unreadable(error: Exception) -> LogDamagedError:
    """Return the error for an entry that is corrupt or from another version."""
    return LogDamagedError(
        f"could not read a Raft log entry: {error}",
        hint="Another version of duckraft may have written it. Start this node with the same version as the other "
        "nodes.",
    )


def _operations(body: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield (shard number, encoded operations) from a record's body. Raises ValueError or struct.error if cut off."""
    at = 0
    while at < len(body):
        shard, length = _SHARD.unpack_from(body, at)
        at += _SHARD.size + length
        if at > len(body):
            raise ValueError("truncated operations")
        yield shard, body[at - length : at]


@dataclass(frozen=True, slots=True)
class Change:
    """This is a committed record that waits to be applied.

    `earlier` holds its transaction's OPERATIONS as (entry, parts). `begins_at` is the index of the first of all these
    entries.
    """

    index: int
    begins_at: int
    data: bytes
    parts: tuple[bytes, ...]
    earlier: tuple[tuple[bytes, tuple[bytes, ...]], ...] = ()

    def records(self) -> list[Record]:
        """Return the decoded Raft log records of a committed change: any writes logged earlier, and then its own.

        Raises LogDamagedError.
        """
        return [decode(data, parts) for data, parts in (*self.earlier, (self.data, self.parts))]
