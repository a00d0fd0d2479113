"""Data is compressed and checksummed for the spool and the archive store.

`unpack` either returns exactly what `pack` was given or raises, and verifies the checksum before it trusts any byte.
Both functions release the GIL while they work. `envelope.py` adds the object's identity and encryption.
"""

from __future__ import annotations

import struct
from zlib import crc32

from ..errors import OperationalError

FORMAT = 1
_MAGIC = b"DRPK"
_HEAD = struct.Struct("<4sI")
"""The header holds the magic number and the checksum of everything after the header."""
_FIELDS = struct.Struct("<HQ")
"""The fields are the format version and the uncompressed size."""
_LEVEL = 1
"""This is the fastest standard zstd level, because compression competes with commits for the CPU."""


def pack(data: bytes) -> bytes:
    """Compress the data and prepend a header with a checksum."""
    import pyarrow

    fields = _FIELDS.pack(FORMAT, len(data))
    compressed = pyarrow.Codec("zstd", _LEVEL).compress(data, asbytes=True)
    return b"".join((_HEAD.pack(_MAGIC, crc32(compressed, crc32(fields))), fields, compressed))


def check(packed: bytes, what: str = "a part of the archive") -> None:
    """Raise OperationalError if compressed data is truncated, fails its checksum or has an unknown format.

    `what` names the data in errors.
    """
    if len(packed) < _HEAD.size + _FIELDS.size:
        raise damaged(what, "it is truncated")
    magic, checksum = _HEAD.unpack_from(packed)
    if magic != _MAGIC or crc32(memoryview(packed)[_HEAD.size :]) != checksum:
        raise damaged(what, "its checksum is wrong")
    if (number := _FIELDS.unpack_from(packed, _HEAD.size)[0]) != FORMAT:
        raise unsupported_format(what, number)


def unpack(packed: bytes, what: str = "a part of the archive") -> bytes:
    """Verify and decompress the output of `pack`. `what` names the data in errors."""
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
    """Return the error for corrupt archive data."""
    return OperationalError(
        f"{what} is damaged: {why}",
        sqlstate="XX001",
        hint="Restore it from a copy, or choose a point in time that does not need it. If the database is "
        "running, run BACKUP now.",
    )


def unsupported_format(what: str, number: int) -> OperationalError:
    """Return the error for intact data in a format that this version does not support."""
    return OperationalError(
        f"{what} has format {number}, which this version of duckraft does not support",
        sqlstate="XX001",
        hint="Use the version that wrote it, or a later one.",
    )
