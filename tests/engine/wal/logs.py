"""These helpers for the WAL tests open and fill logs, and simulate crashes and corruption."""

from __future__ import annotations

import itertools
import shutil
from pathlib import Path
from typing import Any

from duckraft.engine.wal.log import EntryKind, SegmentedLog
from duckraft.engine.wal.log_segment import Identity

IDENTITY = Identity("0123456789abcdef0123456789abcdef", 3)

_numbers = itertools.count()


def open_log(directory: Path, **options: Any) -> SegmentedLog:
    """Open a log with the database id and shard of `IDENTITY`."""
    return SegmentedLog.open(directory, database_id=IDENTITY.database_id, shard=IDENTITY.shard, **options)


def add(log: SegmentedLog, *bodies: bytes) -> None:
    """Append a commit entry for each body, without an fsync."""
    for body in bodies:
        log.append(EntryKind.COMMIT, "t1", body)


def add_durably(log: SegmentedLog, *bodies: bytes) -> None:
    """Append a commit entry for each body, with an fsync after each."""
    for body in bodies:
        log.sync(log.append(EntryKind.COMMIT, "t1", body))


def bodies_of(log: SegmentedLog) -> list[bytes]:
    """Return the bodies of all entries that a log retains."""
    return [entry.body for entry in log.entries(log.first_sequence - 1)]


def after_crash(directory: Path) -> Path:
    """Copy a log's directory as killing the process now would leave it, and return the copy's path."""
    copy = directory.with_name(f"{directory.name} {next(_numbers)}")
    shutil.copytree(directory, copy)
    return copy


def segments_of(directory: Path) -> list[Path]:
    """Return the paths of a log's segment files, in order."""
    return sorted(directory.glob("*.log"))


def flip_bit(path: Path, offset: int) -> None:
    """Flip one bit of the byte at `offset` in a file."""
    data = bytearray(path.read_bytes())
    data[offset] ^= 0x10
    path.write_bytes(data)
