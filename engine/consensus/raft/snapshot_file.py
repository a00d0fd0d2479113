"""A Raft snapshot is stored as one checksummed file, which is written atomically.

    8 bytes magic, u32 format, u32 CRC-32 of all that follows,
    u64 index, u64 term, u32 length of the membership, the membership, the data

`disk_log.py` records which snapshot belongs to the log.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from pathlib import Path
from zlib import crc32

from ...errors import LogDamagedError
from ...wal.log_segment import write_atomically
from .membership import Malformed, decode_membership
from .messages import Snapshot

FORMAT = 1
PATTERN = "*.snapshot"

_MAGIC = b"duckrsnp"
_HEAD = struct.Struct("<8sII")
_FIELDS = struct.Struct("<QQI")


def snapshot_path(directory: Path, index: int) -> Path:
    """Return the path of the snapshot at `index`."""
    return directory / f"{index:020}.snapshot"


def write_snapshot(directory: Path, snapshot: Snapshot, sync: Callable[[int], None]) -> None:
    """Write a snapshot file durably. Raises OSError, leaving no file."""
    members = snapshot.membership.encoded()
    fields = _FIELDS.pack(snapshot.index, snapshot.term, len(members)) + members
    parts = [_HEAD.pack(_MAGIC, FORMAT, crc32(snapshot.data, crc32(fields))), fields, snapshot.data]
    write_atomically(snapshot_path(directory, snapshot.index), parts, sync)


def read_snapshot(directory: Path, index: int) -> Snapshot:
    """Read the snapshot at `index`. Raises LogDamagedError if it is missing or corrupt, and OSError."""
    path = snapshot_path(directory, index)
    try:
        content = path.read_bytes()
    except FileNotFoundError:
        raise LogDamagedError(f'the snapshot "{path}" is missing') from None
    if len(content) < _HEAD.size + _FIELDS.size or not content.startswith(_MAGIC):
        raise _damaged(path, "invalid header")
    _, version, checksum = _HEAD.unpack_from(content)
    if version > FORMAT:
        raise LogDamagedError(
            f'snapshot "{path}" has format {version}, but this version of duckraft supports formats up to '
            f"{FORMAT}"
        )
    if crc32(memoryview(content)[_HEAD.size :]) != checksum:
        raise _damaged(path, "checksum mismatch")
    found_index, term, length = _FIELDS.unpack_from(content, _HEAD.size)
    data_at = _HEAD.size + _FIELDS.size + length
    try:
        membership = decode_membership(content[data_at - length : data_at])
    except Malformed as problem:
        raise _damaged(path, str(problem)) from None
    if found_index != index:
        raise _damaged(path, f"unexpected index {found_index}")
    return Snapshot(index, term, membership, content[data_at:])


def _damaged(path: Path, problem: str) -> LogDamagedError:
    """Return the LogDamagedError that names a corrupt snapshot file and its problem."""
    return LogDamagedError(f'the snapshot "{path}" is damaged: {problem}')
