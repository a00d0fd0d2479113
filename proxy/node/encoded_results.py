"""A replication group encodes a short result for the client's protocol, and its coordinator passes the bytes on."""

from __future__ import annotations

from contextlib import closing

from duckraft.engine.api import EncodedResult, Result, WantsArrow
from duckraft.engine.node_requests import Execute

from ..lines.jobs import result_format_of
from ..lines.requests import Statements
from ..postgres.row_stream import RowStream
from ..postgres.values import RowEncoder, takes_arrow

_MAX_BYTES = 256 << 10


def format_for(request: Statements) -> WantsArrow | None:
    """Return the format in which to start a request's result, so that encoding it need not run the query again."""
    last = request.batch[-1] if request.batch else None
    if type(last) is Execute and last.encoding and RowEncoder.of_encoding(last.encoding)[1].wants_arrow:
        return takes_arrow
    return result_format_of(request)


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
