"""A log's *mark* records its first required entry, and the last one known to be durable.

The log alone cannot distinguish a corrupted last entry from a torn write, or a lost segment from a deleted one. The
mark can, because it is written after each fsync and before each deletion.

The mark is never ahead of the log. After a power failure it may lag, since updates of `durable` are not fsynced. A
missing or damaged mark only weakens the checks of `log_recovery.py`. docs/specifications/log-format.md has the format.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from zlib import crc32

from ..lazy import dataclass
from .log_segment import Identity

MARK_NAME = "mark"

_MAGIC = b"duckmrk1"
_FIELDS = struct.Struct("<8sQQ")
_CHECKSUM = struct.Struct("<I")


@dataclass(frozen=True, slots=True)
class Mark:
    """Entries before `first` were truncated. Those up to `durable`, which is at least `first` − 1, are on disk."""

    first: int
    durable: int


class MarkFile:
    """This is a mark's file, open for reading and writing."""

    def __init__(self, path: Path, identity: Identity) -> None:
        """Open or create the file that records a WAL's first and last durable sequence numbers. Raises OSError."""
        self._seed = crc32(f"{identity.database_id} {identity.shard}".encode())
        self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o666)

    def read(self) -> Mark | None:
        """Return the WAL's first and last durable sequences, or None if the mark is missing, damaged or another
        log's."""
        data = os.pread(self._descriptor, _FIELDS.size + _CHECKSUM.size, 0)
        if len(data) < _FIELDS.size + _CHECKSUM.size:
            return None
        magic, first, durable = _FIELDS.unpack_from(data)
        if magic != _MAGIC or _CHECKSUM.unpack_from(data, _FIELDS.size)[0] != self._checksum(data):
            return None
        return Mark(first, durable)

    def note(self, mark: Mark) -> None:
        """Write the WAL's first and last durable sequence numbers without an fsync, ignoring a failed write."""
        with suppress(OSError):
            self._write(mark)

    def save(self, mark: Mark, sync: Callable[[int], None]) -> None:
        """Write and fsync the WAL's first and last durable sequence numbers. Raises OSError."""
        self._write(mark)
        sync(self._descriptor)

    def close(self) -> None:
        """Close the file."""
        os.close(self._descriptor)

    def _write(self, mark: Mark) -> None:
        """Overwrite the file with the WAL's sequence range and a checksum, without an fsync. Raises OSError."""
        data = _FIELDS.pack(_MAGIC, mark.first, mark.durable)
        os.pwrite(self._descriptor, data + _CHECKSUM.pack(self._checksum(data)), 0)

    def _checksum(self, data: bytes) -> int:
        """Return the CRC-32 of a mark's fields, seeded with the log's identity so that another log's mark is
        invalid."""
        return crc32(data[: _FIELDS.size], self._seed)
