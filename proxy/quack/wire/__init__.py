"""Quack's encoding, without sockets: messages of versions 1 and 3, DuckDB's types, and conversion from and to Arrow.

`codec.py` encodes and decodes the messages of `messages.py` according to a version's layout (`layouts.py`).
`results.py` handles outgoing rows and `upload_types.py` incoming ones, both as the chunks of `chunks.py`.

Arrow buffers closely resemble DuckDB vectors, so whole batches are converted with Arrow kernels and then split into
chunks. Values that Arrow would alter are cast before they leave the engine (`engine/gateway/results/lossless.py`).
DuckDB's WAL uses the same chunk format, which lets tests have DuckDB 2.0 itself read our output.
"""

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
from .types import LogicalType, logical_type, type_for_version
from .upload_types import arrow_schema, select_list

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
    "logical_type",
    "null_chunks",
    "pieces_of",
    "read_header",
    "select_list",
    "type_for_version",
    "wants_arrow",
]
