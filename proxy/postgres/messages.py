"""The frontend messages of PostgreSQL's protocol are decoded into message objects.

Messages are compared by value and never modified, so equal messages may be the same object. The classes are not frozen
only because that would make construction three times slower. `reader.py` decodes messages, `states.py` checks their
order, and `backend.py` executes them.
"""

from __future__ import annotations

from typing import Literal

from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

type Kind = Literal["S", "P"]
"""`Describe` and `Close` name either a prepared statement (S) or a portal (P)."""


@dataclass(slots=True)
class SslRequest:
    """The client requests TLS. The reply is one byte, `writer.ACCEPTED` or `writer.REFUSED`."""


@dataclass(slots=True)
class GssRequest:
    """The client requests GSSAPI encryption. The reply is as for `SslRequest`."""


@dataclass(slots=True)
class CancelRequest:
    """The client cancels the statement of the connection with this process ID and key. There is no reply."""

    process_id: int
    key: bytes


@dataclass(slots=True)
class StartupMessage:
    """The client starts a session with a protocol version. `parameters` holds `user`, `database` and settings."""

    major: int
    minor: int
    parameters: dict[str, str]


@dataclass(slots=True)
class PasswordMessage:
    """The client answers an authentication request with a NUL-terminated password or a SASL message.

    `sasl_initial_response` parses the first SASL message.
    """

    data: bytes


@dataclass(slots=True)
class Query:
    """The client runs one or more statements. `ReadyForQuery` follows the last result."""

    sql: str


@dataclass(slots=True)
class Parse:
    """The client prepares a statement. `types` holds the OIDs of its first parameters; 0 means inferred."""

    name: str
    sql: str
    types: tuple[int, ...]


@dataclass(slots=True)
class Bind:
    """The client creates a portal, which is a prepared statement with parameter values.

    `formats` uses 0 for text and 1 for binary, and has no entry (all text), one for all values, or one per value.
    `result_formats` does the same for the result columns. In `values`, None is NULL.
    """

    portal: str
    statement: str
    formats: tuple[int, ...]
    values: tuple[bytes | None, ...]
    result_formats: tuple[int, ...]


@dataclass(slots=True)
class Describe:
    """The client requests a statement's parameters and columns, or a portal's columns."""

    kind: Kind
    name: str


@dataclass(slots=True)
class Execute:
    """The client runs a portal, which is suspended after `max_rows` rows. 0 means no limit."""

    portal: str
    max_rows: int


@dataclass(slots=True)
class Close:
    """The client closes a statement or portal, which need not exist."""

    kind: Kind
    name: str


@dataclass(slots=True)
class FunctionCall:
    """The client calls a function by its OID. This legacy message is rejected."""

    function: int


@dataclass(slots=True)
class CopyData:
    """The client sends a chunk of COPY data, which may end in the middle of a row."""

    data: bytes


@dataclass(slots=True)
class CopyFail:
    """The client aborts a COPY for the given reason."""

    reason: str


@dataclass(slots=True)
class CopyDone:
    """The client has sent all COPY data."""


@dataclass(slots=True)
class Flush:
    """The client asks the server to send its buffered output."""


@dataclass(slots=True)
class Sync:
    """The client ends a series of extended query messages, and with it error recovery and the implicit transaction."""


@dataclass(slots=True)
class Terminate:
    """The client closes the connection."""


@dataclass(slots=True)
class Malformed:
    """`Malformed` takes the place of a message that could not be decoded.

    `of` is the message's class if its framing was valid, so that reading can continue. If it is None, nothing further
    can be read and the connection must end.
    """

    error: Error
    of: type[Message] | None


type Message = (
    SslRequest
    | GssRequest
    | CancelRequest
    | StartupMessage
    | PasswordMessage
    | Query
    | Parse
    | Bind
    | Describe
    | Execute
    | Close
    | FunctionCall
    | CopyData
    | CopyFail
    | CopyDone
    | Flush
    | Sync
    | Terminate
    | Malformed
)
