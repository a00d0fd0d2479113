"""Archived WAL records are encoded as segments, in the same format for a server and a cluster.

    format (1 byte), then each record:
    position (8), time (8), kind (1), length of the transaction's name (1), number of parts (4), the name,
    then each part: shard (4, signed), length (8), bytes

Encoding is lossless, and malformed input raises LogDamagedError. `compression.py` adds checksums,
`storage/operations.py` interprets the operations, and `changes.py` assembles records into transactions.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum

from ..errors import LogDamagedError
from ..lazy import dataclass

FORMAT = 1

_HEAD = struct.Struct("<QQBBI")
_PART = struct.Struct("<iQ")


class Kind(IntEnum):
    """A `Kind` is the type of a record. The numbers are part of the stored format."""

    COMMIT = 1
    """The record holds a transaction's last operations, and commits it."""
    OPERATIONS = 2
    """The record holds operations of a transaction that is still open."""
    ABORT = 3
    CATALOG = 4
    """The record's only part is a catalog file."""
    RESTART = 5
    """The database was opened or has a new primary, which aborts all open transactions."""


Record = tuple[int, int, Kind, str, Sequence[tuple[int, bytes]]]
"""A record is (position, time in microseconds or 0 if unknown, kind, transaction, (shard, operations) pairs).

It is a plain tuple because one is built per commit, by a thread that committing sessions have to wait for.
"""


@dataclass(frozen=True, slots=True)
class WalRange:
    """A `WalRange` holds the WAL records at the positions (`after`, `last`].

    Every commit acknowledged before `until_us` is at or before `last`.
    """

    after: int
    last: int
    until_us: int
    records: Iterable[Record]


class Encoder:
    """An `Encoder` builds successive segments. `size_bytes` is the size of the buffered operations."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self._pieces: list[bytes] = []

    @property
    def is_empty(self) -> bool:
        """Return whether no record is buffered."""
        return not self._pieces

    def add(self, record: Record) -> None:
        """Append a record to the current segment."""
        position, time_us, kind, transaction, parts = record
        pieces = self._pieces
        pieces += (_HEAD.pack(position, time_us, kind, len(transaction), len(parts)), transaction.encode())
        for shard, data in parts:
            pieces += (_PART.pack(shard, len(data)), data)
            self.size_bytes += len(data)

    def take(self) -> bytes:
        """Return the current segment's bytes, and start a new segment."""
        pieces, self._pieces, self.size_bytes = self._pieces, [], 0
        return b"".join([bytes([FORMAT]), *pieces])


def decode(data: bytes, what: str) -> Iterator[Record]:
    """Yield the records of a segment, which `what` names in errors. Raises LogDamagedError."""
    if data[:1] != bytes([FORMAT]):
        raise LogDamagedError(
            f"{what} is not in format {FORMAT}, which this version reads",
            hint="Use the version of duckraft that wrote the archive, or a later one.",
        )
    at = 1
    while at < len(data):
        try:
            record, at = _decode_one(data, at)
        except (struct.error, ValueError) as error:
            raise LogDamagedError(f"{what} cannot be read at byte {at}: {error}") from None
        yield record


def _decode_one(data: bytes, at: int) -> tuple[Record, int]:
    """Decode the record at byte offset `at`, and return it with the offset of the next one."""
    position, time_us, kind, name_bytes, count = _HEAD.unpack_from(data, at)
    at += _HEAD.size + name_bytes
    transaction = data[at - name_bytes : at].decode("ascii")
    parts = []
    for _ in range(count):
        shard, length = _PART.unpack_from(data, at)
        at += _PART.size + length
        parts.append((shard, data[at - length : at]))
    if at > len(data):
        raise ValueError("a record is truncated")
    return (position, time_us, Kind(kind), transaction, tuple(parts)), at
