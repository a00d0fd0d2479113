"""Bytes compressed and checksummed, as the spool and the store keep them.

Promises: `unpack` gives what `pack` was given, or raises; it believes no byte before the checksum is found right. Both
let other threads run while they work.
Leaves to others: saying where the bytes are from, and encryption (`envelope.py`).
"""

from __future__ import annotations

import struct
from zlib import crc32

from ...errors import OperationalError

FORMAT = 1
_MAGIC = b"DRPK"
_HEAD = struct.Struct("<4sI")
"""The magic, and the checksum of all behind it."""
_FIELDS = struct.Struct("<HQ")
"""The format, and the size before compression."""
_LEVEL = 1
"""The fastest of zstd's usual levels: the processor is shared with those who commit."""


def pack(data: bytes) -> bytes:
    """Compress, and put a header in front."""
    import pyarrow

    fields = _FIELDS.pack(FORMAT, len(data))
    compressed = pyarrow.Codec("zstd", _LEVEL).compress(data, asbytes=True)
    return b"".join((_HEAD.pack(_MAGIC, crc32(compressed, crc32(fields))), fields, compressed))


def check(packed: bytes, what: str = "a part of the archive") -> None:
    """Raise unless this is what `pack` has made. what: its name in messages."""
    if len(packed) < _HEAD.size + _FIELDS.size:
        raise damaged(what, "it is truncated")
    magic, checksum = _HEAD.unpack_from(packed)
    if magic != _MAGIC or crc32(memoryview(packed)[_HEAD.size :]) != checksum:
        raise damaged(what, "its checksum is wrong")
    if (number := _FIELDS.unpack_from(packed, _HEAD.size)[0]) != FORMAT:
        raise too_new(what, number)


def unpack(packed: bytes, what: str = "a part of the archive") -> bytes:
    """What was packed. what: its name in messages."""
    import pyarrow

    check(packed, what)
    _, size = _FIELDS.unpack_from(packed, _HEAD.size)
    compressed = memoryview(packed)[_HEAD.size + _FIELDS.size :]
    try:
        data: bytes = pyarrow.Codec("zstd").decompress(compressed, size, asbytes=True)
    except OSError as error:
        raise damaged(what, str(error)) from None
    return data


def damaged(what: str, why: str) -> OperationalError:
    """The error for bytes that are not those that were written."""
    return OperationalError(
        f"{what} is damaged: {why}",
        sqlstate="XX001",
        hint="Restore it from a copy, or choose a point in time that does not need it. If the database is "
        "running, run BACKUP now.",
    )


def too_new(what: str, number: int) -> OperationalError:
    """The error for bytes that are whole, but in a format that this version does not know."""
    return OperationalError(
        f"{what} has format {number}, which this version of duckraft does not support",
        sqlstate="XX001",
        hint="Use the version that wrote it, or a later one.",
    )
