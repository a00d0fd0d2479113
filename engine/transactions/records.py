"""The body of a COMMIT or OPERATIONS record encodes each shard's number, length and operations.

Encoding is lossless, and a malformed body raises LogDamagedError. `storage/operations.py` interprets the operations,
and `wal/log.py` adds checksums and headers.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping

from ..errors import LogDamagedError

_PART = struct.Struct("<iQ")


def encode(operations: Mapping[int, bytes]) -> list[bytes]:
    """Encode operations by shard as a WAL record's body: a list of byte strings, which avoids copying them."""
    pieces: list[bytes] = []
    for number, encoded in operations.items():
        pieces += (_PART.pack(number, len(encoded)), encoded)
    return pieces


def decode(body: bytes) -> dict[int, bytes]:
    """Split a WAL record's body into its encoded operations by shard. Raises LogDamagedError."""
    operations, at = {}, 0
    while at + _PART.size <= len(body):
        number, length = _PART.unpack_from(body, at)
        at += _PART.size + length
        operations[number] = body[at - length : at]
    if at != len(body):
        raise LogDamagedError(
            "the WAL contains a malformed record",
            hint="The checksum is valid, so another version of duckraft may have written it. Open the database "
            "with that version.",
        )
    return operations
