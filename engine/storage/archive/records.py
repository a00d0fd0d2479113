"""The records of an archive's log, and a segment's bytes: the same for one server and for a cluster.

    format (1 byte), then each record:
    position (8), time (8), kind (1), length of the transaction's name (1), number of parts (4), the name,
    then each part: shard (4, signed), length (8), bytes

Promises: what was encoded decodes to the same; anything else raises LogDamagedError.
Leaves to others: checksums (`compression.py`), what operations mean (`operations.py`), putting the records of a
transaction together (`changes.py`).
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum

from ...errors import LogDamagedError
from ...lazy import dataclass

FORMAT = 1

_HEAD = struct.Struct("<QQBBI")
_PART = struct.Struct("<iQ")


class Kind(IntEnum):
    """The numbers are part of the format."""

    COMMIT = 1
    """The last operations of a transaction, which counts from here on."""
    OPERATIONS = 2
    """Of a transaction that has not ended."""
    ABORT = 3
    CATALOG = 4
    """Its one part is a catalog file."""
    RESTART = 5
    """The database was opened, or has a new primary: nothing comes of transactions that have not ended."""


Record = tuple[int, int, Kind, str, Sequence[tuple[int, bytes]]]
"""Position, time in microseconds (0 if it is not known), kind, transaction, and (shard, operations) pairs. A plain
tuple: one is made for each commit, by a thread for which those who commit have to wait."""


@dataclass(frozen=True, slots=True)
class Stretch:
    """What a database's log has behind `after`, up to `last`: all that was acknowledged before `until_us`."""

    after: int
    last: int
    until_us: int
    records: Iterable[Record]


class Encoder:
    """Makes one segment after the other. size_bytes: of the operations that it has."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self._pieces: list[bytes] = []

    @property
    def is_empty(self) -> bool:
        """Whether it has no record."""
        return not self._pieces

    def add(self, record: Record) -> None:
        """One more record."""
        position, time_us, kind, transaction, parts = record
        pieces = self._pieces
        pieces += (_HEAD.pack(position, time_us, kind, len(transaction), len(parts)), transaction.encode())
        for shard, data in parts:
            pieces += (_PART.pack(shard, len(data)), data)
            self.size_bytes += len(data)

    def take(self) -> bytes:
        """The segment with the records that were added since the last one."""
        pieces, self._pieces, self.size_bytes = self._pieces, [], 0
        return b"".join([bytes([FORMAT]), *pieces])


def decode(data: bytes, what: str) -> Iterator[Record]:
    """The records of a segment. what: its name, for errors. Raises LogDamagedError."""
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
