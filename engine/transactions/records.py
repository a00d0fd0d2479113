"""The body of a COMMIT or OPERATIONS record: for each shard, its number, a length, and its encoded operations.

Promises: what was encoded decodes to the same values; any other body raises LogDamagedError.
Leaves to others: what the operations mean (`storage/operations.py`), checksums and headers (`storage/log.py`).
"""

from __future__ import annotations

import struct
from collections.abc import Mapping

from ..errors import LogDamagedError

_PART = struct.Struct("<iQ")


def encode(operations: Mapping[int, bytes]) -> list[bytes]:
    """The pieces of a body; the operations are not copied."""
    pieces: list[bytes] = []
    for number, encoded in operations.items():
        pieces += (_PART.pack(number, len(encoded)), encoded)
    return pieces


def decode(body: bytes) -> dict[int, bytes]:
    """The operations by shard. Raises LogDamagedError."""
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
