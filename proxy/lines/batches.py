"""The line protocol encodes each batch of Arrow rows as one complete Arrow stream.

A stream travels in a binary frame or, for a peer without frame support, as base64 in a line. `arrow_validation.py`
validates what clients send.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator

import pyarrow as pa

from duckraft.engine.data_api import Piece, deserialize_batches, stream_pieces, without_views
from duckraft.engine.errors import ProgrammingError

from .framing import Frame, frame_header
from .requests import rows_request

_PIECE_BYTES = 2 << 20
"""A client puts about this many bytes of rows into one request."""


def encode_schema(schema: pa.Schema) -> str:
    """Encode a schema as base64 for a result header."""
    return b64encode(schema.serialize()).decode()


def read_schema(encoded: str) -> pa.Schema:
    """Decode an Arrow schema from the base64 text in a result header."""
    return pa.ipc.read_schema(pa.py_buffer(b64decode(encoded)))


def batch_reply(batch: pa.RecordBatch, *, frames: bool) -> tuple[bytes, *tuple[Piece, ...]]:
    """Encode a result batch as a line, or as the pieces of a frame, which share the batch's memory."""
    stream = stream_pieces([batch])
    return (frame_header(stream), *stream) if frames else (b'[["%b"]]\n' % b64encode(b"".join(stream)),)


def read_batches(reply: bytes | Frame) -> list[pa.RecordBatch]:
    """Decode Arrow batches from a base64 line, or from a binary frame without a copy. Raises ValueError."""
    try:
        return list(
            deserialize_batches(reply if isinstance(reply, Frame) else b64decode(json.loads(reply)[0][0]))
        )
    except (pa.ArrowException, OSError, LookupError, TypeError) as error:
        raise ValueError(str(error)) from None


def rows_requests(rows: pa.RecordBatchReader, max_bytes: int, *, frames: bool) -> Iterator[bytes]:
    """Yield the requests that upload rows before a statement. Raises ProgrammingError (54000) if a row is too large."""
    is_empty = True
    for batch in rows:
        if not batch.num_rows:
            continue
        is_empty = False
        whole = without_views(batch)
        step = max(whole.num_rows * _PIECE_BYTES // max(whole.nbytes, 1), 1)
        for start in range(0, whole.num_rows, step):
            yield from _split_to_fit(whole.slice(start, step), max_bytes, frames)
    if is_empty:
        yield rows_request([rows.schema.serialize()], frames=frames)


def _split_to_fit(batch: pa.RecordBatch, max_bytes: int, frames: bool) -> Iterator[bytes]:
    """Yield a batch's upload requests, halving it until each fits `max_bytes`. Raises if one row does not."""
    request = rows_request(stream_pieces([batch]), frames=frames)
    if len(request) <= max_bytes:
        yield request
    elif batch.num_rows > 1:
        half = batch.num_rows // 2
        yield from _split_to_fit(batch.slice(0, half), max_bytes, frames)
        yield from _split_to_fit(batch.slice(half), max_bytes, frames)
    else:
        raise ProgrammingError(
            f"a single row is {len(request):,} bytes when encoded, exceeding the server limit of "
            f"{max_bytes:,}",
            sqlstate="54000",
            hint="Write the rows to a Parquet file that the server can read.",
        )
