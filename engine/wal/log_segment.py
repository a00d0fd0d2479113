"""Writes, reads and verifies the segments of a log, which are one file each.

Neither an entry nor its length is trusted before its checksum matches. Memory use is bounded by the requested entry.
The format is specified in docs/specifications/log-format.md. `log_recovery.py` handles damage, and `log.py` appends and
fsyncs.
"""

from __future__ import annotations

import os
import struct
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import field
from enum import IntEnum
from pathlib import Path
from typing import BinaryIO, NamedTuple
from zlib import crc32

from ..disk.directory import sync_directory
from ..errors import LogDamagedError, invariant
from ..lazy import dataclass

FORMAT = 1
SEGMENT_HEADER_BYTES = 64
BODY_BYTES_MAX = 2**32 - 1
TRANSACTION_BYTES_MAX = 64

_MAGIC = b"duckrlog"
_MAGIC_AND_FORMAT = struct.Struct("<8sI")
_SEGMENT_HEADER = struct.Struct("<8sIiQ36s")
_CHECKSUM = struct.Struct("<I")

GUARD_HEADER = _MAGIC_AND_FORMAT.pack(_MAGIC, 2).ljust(SEGMENT_HEADER_BYTES, b"\0")
"""This header makes versions with per-shard logs ask for an upgrade. Format 2 is reserved for it."""

_MARKER = b"\xd7ent"
_PREFIX = struct.Struct("<4sI")
_FIELDS = struct.Struct("<IIQQQBB")
_ENTRY_HEADER_BYTES = _PREFIX.size + _FIELDS.size
_ENTRY_HEADER_BYTES_MAX = _ENTRY_HEADER_BYTES + TRANSACTION_BYTES_MAX

_INDEX_BYTES = 64 * 1024
_READ_BYTES = 256 * 1024
_PARTS_MAX = 1024  # Linux writes at most this many buffers per call.

Buffer = bytes | bytearray | memoryview


class EntryKind(IntEnum):
    """These are the kinds of entries. Their numbers are part of the format."""

    OPERATIONS = 1
    COMMIT = 2
    PREPARE = 3
    COMMIT_PREPARED = 4
    """This and PREPARE occur only in the per-shard logs of earlier versions."""
    ABORT = 5
    ARCHIVE_ONLY = 6
    """This entry was migrated from such a log for the archive. It holds the original kind's byte, then its body."""


@dataclass(frozen=True, slots=True)
class Entry:
    """This is one log entry. Sequences are consecutive.

    `term` is its timestamp if the log records them, and otherwise 0. `transaction` is a name of up to 64 ASCII
    characters, and `body` is up to 4 GiB of opaque data.
    """

    sequence: int
    term: int
    kind: EntryKind
    transaction: str
    body: bytes


@dataclass(frozen=True, slots=True)
class Identity:
    """This identifies a log's owner. `database_id` has up to 36 bytes of UTF-8, and `shard` is −2 for all shards."""

    database_id: str
    shard: int


class Unreadable(Exception):  # noqa: N818  (not an error yet: the reader decides what it means)
    """No valid entry begins at this offset. The message says why."""


class EntryHeader(NamedTuple):
    """This is an entry's header. `durable` is the last sequence known to be durable when it was written."""

    body_checksum: int
    body_bytes: int
    sequence: int
    term: int
    durable: int
    kind: int
    transaction: bytes

    @property
    def total_bytes(self) -> int:
        """Return the combined size of the header and the body."""
        return _ENTRY_HEADER_BYTES + len(self.transaction) + self.body_bytes


@dataclass(slots=True)
class Segment:
    """This holds the metadata of one segment.

    `seed` initializes the entries' checksums, so that entries of other segments are invalid here. `end` is the offset
    after the last entry. `index` has a (sequence, offset) pair about every 64 KiB.
    """

    path: Path
    first_sequence: int
    seed: int
    last_sequence: int
    end: int = SEGMENT_HEADER_BYTES
    index: list[tuple[int, int]] = field(default_factory=list)

    def add(self, total_bytes: int) -> None:
        """Account for an appended entry: advance the segment's last sequence, end offset and sparse index."""
        self.last_sequence += 1
        if not self.index or self.end - self.index[-1][1] >= _INDEX_BYTES:
            self.index.append((self.last_sequence, self.end))
        self.end += total_bytes

    def offset_near(self, sequence: int) -> int:
        """Return the offset of the nearest indexed entry at or before `sequence`."""
        at = bisect_right(self.index, sequence, key=lambda known: known[0])
        return self.index[at - 1][1] if at else SEGMENT_HEADER_BYTES


def segment_path(directory: Path, first_sequence: int) -> Path:
    """Return the path of the segment that begins at this sequence. Names sort in log order."""
    return directory / f"{first_sequence:020}.log"


def damaged(path: Path, offset: int, problem: str) -> LogDamagedError:
    """Return the error for corruption at an offset in a segment."""
    return LogDamagedError(
        f'the log "{path}" is damaged at byte {offset}: {problem}',
        hint="Nothing was changed. Restore the database directory from a backup, and check the disk.",
    )


def create_segment(
    directory: Path, identity: Identity, first_sequence: int, sync: Callable[[int], None]
) -> Segment:
    """Create an empty segment atomically and durably.

    Raises OSError, after which the file exists only if the directory's fsync was what failed.
    """
    header = _pack_segment_header(identity, first_sequence)
    path = segment_path(directory, first_sequence)
    write_atomically(path, [header], sync)
    return Segment(path, first_sequence, _seed(header), first_sequence - 1)


def open_segment(path: Path, identity: Identity) -> Segment:
    """Open a segment and verify its header, without reading entries. Raises LogDamagedError or OSError."""
    with path.open("rb") as file:
        header = file.read(SEGMENT_HEADER_BYTES)
    if len(header) < SEGMENT_HEADER_BYTES or not header.startswith(_MAGIC):
        raise damaged(path, 0, "invalid segment header")
    _, version = _MAGIC_AND_FORMAT.unpack_from(header)
    if version > FORMAT:
        raise LogDamagedError(
            f'the log "{path}" has format {version}; this duckraft reads formats up to {FORMAT}',
            hint="Upgrade duckraft to the version that wrote this database, or a later one.",
        )
    _, _, shard, first_sequence, database_id = _SEGMENT_HEADER.unpack_from(header)
    checked, checksum = header[: -_CHECKSUM.size], header[-_CHECKSUM.size :]
    if _CHECKSUM.pack(crc32(checked)) != checksum:
        raise damaged(path, 0, "checksum mismatch in the segment header")
    if header != _pack_segment_header(identity, first_sequence):
        raise LogDamagedError(
            f'the log "{path}" belongs to shard {shard} of database '
            f'"{database_id.rstrip(bytes(1)).decode(errors="replace")}", '
            f'not to shard {identity.shard} of "{identity.database_id}"',
            hint="Files of different databases or shards were mixed. Restore the directory from one backup.",
        )
    if path != segment_path(path.parent, first_sequence):
        raise LogDamagedError(
            f'the log "{path}" was renamed: it begins with sequence {first_sequence}',
            hint="Restore the database directory from a backup.",
        )
    return Segment(path, first_sequence, _seed(header), first_sequence - 1)


def _seed(header: bytes) -> int:
    """Return the CRC stored in a segment's header, which seeds the checksums of its entries.

    A CRC that included it would be the same for every header.
    """
    (seed,) = _CHECKSUM.unpack_from(header, SEGMENT_HEADER_BYTES - _CHECKSUM.size)
    return int(seed)


def _pack_segment_header(identity: Identity, first_sequence: int) -> bytes:
    """Serialize a segment's 64-byte header: magic, format, shard, first sequence, database ID and CRC-32."""
    database_id = identity.database_id.encode()
    invariant(len(database_id) <= 36, "the identifier of a database fits into the header of a segment")
    header = _SEGMENT_HEADER.pack(_MAGIC, FORMAT, identity.shard, first_sequence, database_id)
    return header + _CHECKSUM.pack(crc32(header))


def pack_entry_header(header: EntryHeader, seed: int) -> bytes:
    """Serialize an entry header."""
    *fields, transaction = header
    data = _FIELDS.pack(*fields, len(transaction)) + transaction
    return _PREFIX.pack(_MARKER, crc32(data, seed)) + data


def unpack_entry_header(data: bytes, at: int, seed: int) -> EntryHeader | None:
    """Parse the header at `data[at]`, or return None if it is invalid."""
    fields_at = at + _PREFIX.size
    transaction_at = at + _ENTRY_HEADER_BYTES
    if len(data) < transaction_at:
        return None
    marker, checksum = _PREFIX.unpack_from(data, at)
    fields = _FIELDS.unpack_from(data, fields_at)
    end = transaction_at + fields[-1]
    if marker != _MARKER or len(data) < end or crc32(data[fields_at:end], seed) != checksum:
        return None
    return EntryHeader._make((*fields[:-1], data[transaction_at:end]))


def scan(segment: Segment) -> tuple[int, str | None]:
    """Verify the entries from `segment.end` on, and add the valid ones to the segment.

    Return the greatest sequence that they record as durable, and why the scan stopped, or None at the end of the file.
    Raises LogDamagedError for a valid entry out of sequence, or OSError.
    """
    durable = 0
    with segment.path.open("rb", buffering=_READ_BYTES) as file:
        size = os.fstat(file.fileno()).st_size
        file.seek(segment.end)
        while segment.end < size:
            try:
                header = _read_header(file, segment.seed)
                _check_body(file, header)
            except Unreadable as problem:
                return durable, str(problem)
            if header.sequence != segment.last_sequence + 1:
                expected = segment.last_sequence + 1
                raise damaged(
                    segment.path, segment.end, f"expected entry {expected}, found entry {header.sequence}"
                )
            durable = max(durable, header.durable)
            segment.add(header.total_bytes)
    return durable, None


def inspect_tail(segment: Segment) -> tuple[int, int]:
    """Inspect the bytes after the last valid entry.

    Return the offset after the last nonzero byte, and the greatest durable sequence in any valid entry header found
    there, at any offset.
    """
    last, durable = segment.end, 0
    with segment.path.open("rb", buffering=0) as file:
        position = file.seek(segment.end)
        window = b""
        while chunk := file.read(_READ_BYTES):
            if content := chunk.rstrip(b"\0"):
                last = position + len(content)
            position += len(chunk)
            window = window[-_ENTRY_HEADER_BYTES_MAX:] + chunk
            at = window.find(_MARKER)
            while at >= 0:
                if header := unpack_entry_header(window, at, segment.seed):
                    durable = max(durable, header.durable)
                at = window.find(_MARKER, at + 1)
    return last, durable


def offset_of(segment: Segment, sequence: int) -> int:
    """Return the offset of an entry, which must be in the segment. Raises LogDamagedError or OSError."""
    with segment.path.open("rb", buffering=_READ_BYTES) as file:
        offset = segment.offset_near(sequence)
        file.seek(offset)
        while True:
            header = _read_known_header(file, segment, offset)
            if header.sequence == sequence:
                return offset
            file.seek(header.body_bytes, os.SEEK_CUR)
            offset += header.total_bytes


def read_entries(segment: Segment, first: int, last: int) -> Iterator[Entry]:
    """Yield the entries `first` to `last`, which must be in the segment. Raises LogDamagedError or OSError."""
    with segment.path.open("rb", buffering=_READ_BYTES) as file:
        offset = segment.offset_near(first)
        file.seek(offset)
        sequence = first - 1
        while sequence < last:
            header = _read_known_header(file, segment, offset)
            if header.sequence < first:
                file.seek(header.body_bytes, os.SEEK_CUR)
            else:
                sequence += 1
                body = file.read(header.body_bytes)
                if header.sequence != sequence or crc32(body) != header.body_checksum:
                    raise damaged(
                        segment.path, offset, f"the body of entry {sequence} differs from what was written"
                    )
                yield Entry(sequence, header.term, _kind(header), header.transaction.decode("ascii"), body)
            offset += header.total_bytes


def _read_known_header(file: BinaryIO, segment: Segment, offset: int) -> EntryHeader:
    """Read an entry header that is known to have been valid. Raises LogDamagedError if it no longer is."""
    try:
        return _read_header(file, segment.seed)
    except Unreadable as problem:
        raise damaged(segment.path, offset, str(problem)) from None


def _read_header(file: BinaryIO, seed: int) -> EntryHeader:
    """Read and verify the entry header at the file's position. Raises Unreadable if it is invalid."""
    data = file.read(_ENTRY_HEADER_BYTES)
    if len(data) == _ENTRY_HEADER_BYTES:
        data += file.read(data[-1])
    header = unpack_entry_header(data, 0, seed)
    if header is None:
        raise Unreadable("invalid entry header")
    return header


def _check_body(file: BinaryIO, header: EntryHeader) -> None:
    """Read past an entry's body in chunks. Raises Unreadable if it is truncated or its checksum does not match."""
    checksum, left = 0, header.body_bytes
    while left:
        chunk = file.read(min(left, _READ_BYTES))
        if not chunk:
            raise Unreadable(f"entry {header.sequence} is truncated")
        checksum = crc32(chunk, checksum)
        left -= len(chunk)
    if checksum != header.body_checksum:
        raise Unreadable(f"checksum mismatch in the body of entry {header.sequence}")


def _kind(header: EntryHeader) -> EntryKind:
    """Return the `EntryKind` in a header. Raises LogDamagedError for one that this version does not know."""
    try:
        return EntryKind(header.kind)
    except ValueError:
        raise LogDamagedError(
            f"log entry {header.sequence} has unrecognized kind {header.kind}",
            hint="Upgrade duckraft to the version that wrote this database, or a later one.",
        ) from None


def write_atomically(path: Path, parts: Sequence[Buffer], sync: Callable[[int], None]) -> None:
    """Create a file from these parts, atomically and durably.

    Raises OSError, after which the file exists only if the directory's fsync was what failed.
    """
    new = path.with_suffix(".new")
    try:
        descriptor = os.open(new, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o666)
        try:
            write_at(descriptor, parts, 0, sum(map(len, parts)))
            sync(descriptor)
        finally:
            os.close(descriptor)
        new.rename(path)
    except OSError:
        with suppress(OSError):
            new.unlink(missing_ok=True)
        raise
    sync_directory(path.parent)


def write_at(descriptor: int, parts: Sequence[Buffer], offset: int, total_bytes: int) -> None:
    """Write all parts consecutively at `offset`, without concatenating them first. Raises OSError."""
    if len(parts) <= _PARTS_MAX and os.pwritev(descriptor, parts, offset) == total_bytes:
        return
    left = [view for part in parts if (view := memoryview(part).cast("B")).nbytes]
    at = 0
    while at < len(left):
        written = os.pwritev(descriptor, left[at : at + _PARTS_MAX], offset)
        offset += written
        while at < len(left) and written >= len(left[at]):
            written -= len(left[at])
            at += 1
        if written:
            left[at] = left[at][written:]
