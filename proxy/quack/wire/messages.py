"""Quack's messages are defined independently of the protocol version.

A field that a version lacks keeps its default value. `layouts.py` defines the encoding.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum

from duckraft.engine.lazy import dataclass

from .chunks import BareChunks, Chunk, ReadChunk
from .types import LogicalType


class Kind(IntEnum):
    """`Kind` is the message type in a header."""

    CONNECTION_REQUEST = 1
    CONNECTION_RESPONSE = 2
    PREPARE_REQUEST = 3
    PREPARE_RESPONSE = 4
    FETCH_REQUEST = 7
    FETCH_RESPONSE = 8
    SEND_DATA_REQUEST = 9
    APPEND_REQUEST = 9
    SUCCESS_RESPONSE = 10
    DISCONNECT_MESSAGE = 11
    CANCEL_REQUEST = 12
    SEND_DATA_RESPONSE = 14
    ACKNOWLEDGEMENT = 15
    HEARTBEAT_REQUEST = 16
    ERROR_RESPONSE = 100


@dataclass(frozen=True, slots=True)
class Header:
    """A `Header` begins every message in every version. `client_query_id` is only for logs."""

    kind: Kind
    connection_id: str = ""
    client_query_id: int | None = None


@dataclass(frozen=True, slots=True)
class ConnectionRequest:
    """The client requests a session that survives `lease_s` seconds without a message."""

    token: str = ""
    duckdb_version: str = ""
    platform: str = ""
    min_version: int = 0
    max_version: int = 0
    client_id: str = ""
    lease_s: int = 0


@dataclass(frozen=True, slots=True)
class ConnectionResponse:
    """The server grants a session, whose ID is in the header. `version` is the Quack protocol version."""

    duckdb_version: str = ""
    platform: str = ""
    version: int = 0
    lease_s: int = 0


@dataclass(frozen=True, slots=True)
class PrepareRequest:
    """The client runs a statement. `inline_rows` is the row count of the response; None lets the server choose."""

    sql: str = ""
    query_uuid: int = 0
    inline_rows: int | None = None


@dataclass(frozen=True, slots=True)
class PrepareResponse:
    """The server returns a statement's columns and first rows. In version 1 it also chooses `query_uuid`."""

    types: Sequence[LogicalType] = ()
    names: Sequence[str] = ()
    needs_more_fetch: bool = False
    chunks: Sequence[Chunk] = ()
    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class FetchRequest:
    """The client requests a batch by its one-based number or, in version 1, the next batch.

    `ack_index` acknowledges all batches up to that number.
    """

    query_uuid: int = 0
    batch_index: int = 0
    ack_index: int = 0


@dataclass(frozen=True, slots=True)
class FetchResponse:
    """The server returns a numbered batch or, after the last, no chunks and the total number of batches."""

    chunks: Sequence[Chunk] = ()
    batch_index: int | None = None
    total_batches: int | None = None


@dataclass(frozen=True, slots=True)
class AppendRequest:
    """A version 1 client appends rows with all of a table's columns. `schema` may be empty."""

    schema: str
    table: str
    chunk: ReadChunk


@dataclass(frozen=True, slots=True)
class SendDataRequest:
    """The client uploads a batch for a statement or, after the last, no chunks and the total number of batches."""

    stream_id: str = ""
    chunks: Sequence[ReadChunk] | BareChunks = ()
    batch_index: int | None = None
    total_batches: int | None = None


@dataclass(frozen=True, slots=True)
class SendDataResponse:
    """The server acknowledges an uploaded batch. Clients ignore `accept_budget`."""

    accept_budget: int | None = None


@dataclass(frozen=True, slots=True)
class SuccessResponse:
    """The server reports that a request has succeeded."""


@dataclass(frozen=True, slots=True)
class Disconnect:
    """The client ends its session."""


@dataclass(frozen=True, slots=True)
class CancelRequest:
    """The client cancels a statement. A `query_uuid` of 0 cancels whatever is running."""

    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """The client confirms that it has received a whole result."""

    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """The client renews its session's lease."""


@dataclass(frozen=True, slots=True)
class ErrorResponse:
    """The server reports that a request has failed.

    `exception_type` is DuckDB's, such as `Catalog`. `must_invalidate` ends the client's attachment.
    """

    message: str = ""
    exception_type: str = ""
    extra_info: Sequence[tuple[str, str]] = ()
    must_invalidate: bool = False


Request = (
    ConnectionRequest
    | PrepareRequest
    | FetchRequest
    | AppendRequest
    | SendDataRequest
    | Disconnect
    | CancelRequest
    | Acknowledgement
    | Heartbeat
)
Response = (
    ConnectionResponse | PrepareResponse | FetchResponse | SendDataResponse | SuccessResponse | ErrorResponse
)
Message = Request | Response
