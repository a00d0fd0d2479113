"""Quack's bytes, without sockets: messages of versions 1 and 3, DuckDB's types, and rows from and to Arrow.

`codec.py` makes bytes of `messages.py` and back, by the `layouts.py` of a version. Rows leave by `results.py`, and
arrive as `arriving.py` says; both ways they are `chunks.py`.
"""

from .arriving import arrow_schema, select_list
from .chunks import CHUNK_ROWS, BareChunks, Chunk, ReadChunk, chunks_of, chunks_of_rows, null_chunks
from .codec import decode_request, decode_response, encode, pieces_of, read_header
from .layouts import VERSIONS
from .messages import (
    Acknowledgement,
    AppendRequest,
    CancelRequest,
    ConnectionRequest,
    ConnectionResponse,
    Disconnect,
    ErrorResponse,
    FetchRequest,
    FetchResponse,
    Header,
    Heartbeat,
    Kind,
    Message,
    PrepareRequest,
    PrepareResponse,
    Request,
    Response,
    SendDataRequest,
    SendDataResponse,
    SuccessResponse,
)
from .results import ResultChunks, wants_arrow
from .serial import Bytes
from .types import LogicalType, known_to, logical_type

__all__ = [
    "CHUNK_ROWS",
    "VERSIONS",
    "Acknowledgement",
    "AppendRequest",
    "BareChunks",
    "Bytes",
    "CancelRequest",
    "Chunk",
    "ConnectionRequest",
    "ConnectionResponse",
    "Disconnect",
    "ErrorResponse",
    "FetchRequest",
    "FetchResponse",
    "Header",
    "Heartbeat",
    "Kind",
    "LogicalType",
    "Message",
    "PrepareRequest",
    "PrepareResponse",
    "ReadChunk",
    "Request",
    "Response",
    "ResultChunks",
    "SendDataRequest",
    "SendDataResponse",
    "SuccessResponse",
    "arrow_schema",
    "chunks_of",
    "chunks_of_rows",
    "decode_request",
    "decode_response",
    "encode",
    "known_to",
    "logical_type",
    "null_chunks",
    "pieces_of",
    "read_header",
    "select_list",
    "wants_arrow",
]
