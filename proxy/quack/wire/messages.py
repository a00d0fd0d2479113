"""The messages of Quack, whatever their version.

A field that a version does not have keeps its default there. Leaves to others: their bytes (`layouts.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum

from duckraft.engine.lazy import dataclass

from .chunks import BareChunks, Chunk, ReadChunk
from .types import LogicalType


class Kind(IntEnum):
    """What a header says that its message is."""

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
    """What every message begins with, in every version. client_query_id: a number for logs."""

    kind: Kind
    connection_id: str = ""
    client_query_id: int | None = None


@dataclass(frozen=True, slots=True)
class ConnectionRequest:
    """Asks for a session. lease_s: for how long it is to live without a message."""

    token: str = ""
    duckdb_version: str = ""
    platform: str = ""
    min_version: int = 0
    max_version: int = 0
    client_id: str = ""
    lease_s: int = 0


@dataclass(frozen=True, slots=True)
class ConnectionResponse:
    """Grants a session, whose id is in the header. version: of Quack."""

    duckdb_version: str = ""
    platform: str = ""
    version: int = 0
    lease_s: int = 0


@dataclass(frozen=True, slots=True)
class PrepareRequest:
    """Runs a statement. inline_rows: how many its answer is to have; None leaves that to the server."""

    sql: str = ""
    query_uuid: int = 0
    inline_rows: int | None = None


@dataclass(frozen=True, slots=True)
class PrepareResponse:
    """The columns of a statement, and its first rows. query_uuid: in version 1 the server chooses it."""

    types: Sequence[LogicalType] = ()
    names: Sequence[str] = ()
    needs_more_fetch: bool = False
    chunks: Sequence[Chunk] = ()
    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class FetchRequest:
    """Asks for a batch: by its number from 1, or in version 1 for the next. ack_index: up to which all have come."""

    query_uuid: int = 0
    batch_index: int = 0
    ack_index: int = 0


@dataclass(frozen=True, slots=True)
class FetchResponse:
    """A batch with its number; or, after the last, none, and how many there were."""

    chunks: Sequence[Chunk] = ()
    batch_index: int | None = None
    total_batches: int | None = None


@dataclass(frozen=True, slots=True)
class AppendRequest:
    """Rows for all columns of a table, in version 1. schema: may be empty."""

    schema: str
    table: str
    chunk: ReadChunk


@dataclass(frozen=True, slots=True)
class SendDataRequest:
    """A batch of the rows that a running statement reads; or, after the last, none, and how many there were."""

    stream_id: str = ""
    chunks: Sequence[ReadChunk] | BareChunks = ()
    batch_index: int | None = None
    total_batches: int | None = None


@dataclass(frozen=True, slots=True)
class SendDataResponse:
    """The batch has come. accept_budget: no client looks at it."""

    accept_budget: int | None = None


@dataclass(frozen=True, slots=True)
class SuccessResponse:
    """It is done."""


@dataclass(frozen=True, slots=True)
class Disconnect:
    """Ends the session."""


@dataclass(frozen=True, slots=True)
class CancelRequest:
    """Stops a statement; with 0, whichever runs."""

    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """The client has all of a result."""

    query_uuid: int = 0


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """Renews the lease."""


@dataclass(frozen=True, slots=True)
class ErrorResponse:
    """It has failed. exception_type: DuckDB's, such as `Catalog`. must_invalidate: ends the client's attachment."""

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
