"""What a client of PostgreSQL's protocol may send, once it is read.

Promises: plain values, compared by what they hold. A message is not changed once it is made (the classes are not frozen
only because making a frozen one takes three times as long), so equal ones may be the same object.
Leaves to others: their bytes (`reader.py`), which may come when (`states.py`), what they do (`backend.py`).
"""

from __future__ import annotations

from typing import Literal, TypeAlias

from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

Kind: TypeAlias = Literal["S", "P"]
"""What `Describe` and `Close` name: a prepared statement or a portal."""


@dataclass(slots=True)
class SslRequest:
    """May TLS begin? Answered with one byte, `writer.ACCEPTED` or `writer.REFUSED`."""


@dataclass(slots=True)
class GssRequest:
    """May encryption by GSSAPI begin? Answered like `SslRequest`."""


@dataclass(slots=True)
class CancelRequest:
    """Stop what another connection does: the one that was given this process id and key. It is not answered."""

    process_id: int
    key: bytes


@dataclass(slots=True)
class StartupMessage:
    """The session begins. major, minor: the version that is asked for. parameters: `user`, `database`, settings."""

    major: int
    minor: int
    parameters: dict[str, str]


@dataclass(slots=True)
class PasswordMessage:
    """An answer to a request for authentication. data: a password with a NUL behind it, or a message of SASL's.

    `sasl_initial_response` takes the first of SASL's messages apart.
    """

    data: bytes


@dataclass(slots=True)
class Query:
    """Run these statements, and answer with `ReadyForQuery` behind the last."""

    sql: str


@dataclass(slots=True)
class Parse:
    """Prepare a statement. types: the OIDs of its first parameters; 0 where the server is to find out."""

    name: str
    sql: str
    types: tuple[int, ...]


@dataclass(slots=True)
class Bind:
    """Make a portal: a prepared statement with values for its parameters.

    formats: 0 for text, 1 for binary: none (all are text), one for all, or one for each value.
    values: their bytes, None for NULL. result_formats: as `formats`, but for the columns of the result.
    """

    portal: str
    statement: str
    formats: tuple[int, ...]
    values: tuple[bytes | None, ...]
    result_formats: tuple[int, ...]


@dataclass(slots=True)
class Describe:
    """Tell the parameters of a statement, and the columns of a statement or a portal."""

    kind: Kind
    name: str


@dataclass(slots=True)
class Execute:
    """Run a portal. max_rows: after so many rows it waits for the next `Execute`; 0 for all."""

    portal: str
    max_rows: int


@dataclass(slots=True)
class Close:
    """Forget a statement or a portal. It is no error if there is none."""

    kind: Kind
    name: str


@dataclass(slots=True)
class FunctionCall:
    """Call a function by its OID: an old way, which is refused."""

    function: int


@dataclass(slots=True)
class CopyData:
    """A piece of what COPY reads; rows may be cut anywhere."""

    data: bytes


@dataclass(slots=True)
class CopyFail:
    """The client gives up a COPY, which fails for this reason."""

    reason: str


@dataclass(slots=True)
class CopyDone:
    """All of what COPY reads has been sent."""


@dataclass(slots=True)
class Flush:
    """Send what was answered so far."""


@dataclass(slots=True)
class Sync:
    """The end of a series of extended messages: errors are over, the implicit transaction ends."""


@dataclass(slots=True)
class Terminate:
    """The client hangs up."""


@dataclass(slots=True)
class Malformed:
    """Stands for a message that cannot be understood, in its place among the others.

    error: what is wrong with it. of: the class of the message if its frame was sound, so that the next can be read;
    None if nothing behind it can be read, and the connection must end.
    """

    error: Error
    of: type[Message] | None


Message: TypeAlias = (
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
