"""A replication group encodes a short result for the client's protocol, and its coordinator passes the bytes on."""

from __future__ import annotations

from contextlib import closing

from duckraft.engine.api import EncodedResult, Result

from ..postgres.row_stream import RowStream
from ..postgres.values import RowEncoder

_MAX_BYTES = 256 << 10


def encode_result(result: Result, encoding: str) -> EncodedResult | None:
    """Consume a result, and return its encoded rows, or None if it is too long or has other types."""
    types, encoder = RowEncoder.of_encoding(encoding)
    data, total = b"", 0
    with closing(result):
        if [column.type for column in result.columns] != types:
            return None
        for piece, count in RowStream(result, encoder).pieces():
            data, total = data + piece, total + count
            if len(data) > _MAX_BYTES:
                return None
    return EncodedResult(data, total)
