"""Recognizes an interrupted checkpoint by the marker that it leaves in DuckDB's own WAL file.

DuckDB's WAL is disabled (`RECOVERY_MODE 'no_wal_writes'`), but a checkpoint still records its start there, and removes
the marker when it ends. The database file is consistent either way: its header alone selects the old or the new state.

A WAL with another program's commits is never mistaken for such a marker. `shard.py` handles both cases.
"""

from __future__ import annotations

from pathlib import Path

_COMMIT = bytes.fromhex("0500000000000000 e7fe7d722fed3d5e 640064ffff")
"""This entry ends a commit. It consists of its length, its checksum and its type, 100."""

_VERSION = bytes.fromhex("640062")
_CHECKPOINT = bytes.fromhex("640063")
"""These bytes start the initial version entry and a checkpoint entry. Field 100 is the type: 98 and 99."""

_FRAME_BYTES = 16
"""A length and a checksum precede every entry but the first."""

_LONGEST_VERSION_BYTES = 64
_LONGEST_MARK_BYTES = 256


def is_checkpoint_mark(path: Path) -> bool:
    """Return whether a DuckDB WAL holds only a checkpoint marker, or nothing that was committed."""
    with path.open("rb") as file:
        data = file.read(_LONGEST_MARK_BYTES + 1)
    if len(data) > _LONGEST_MARK_BYTES:
        return False
    before, committed, after = data.partition(_COMMIT)
    if not committed:
        return True
    if after or not before.startswith(_VERSION):
        return False
    start = before.find(_CHECKPOINT)
    while start >= 0:
        frame = start - _FRAME_BYTES
        length = int.from_bytes(before[max(frame, 0) : frame + 8], "little")
        if 0 < frame <= _LONGEST_VERSION_BYTES and length == len(before) - start:
            return True
        start = before.find(_CHECKPOINT, start + 1)
    return False
