"""The bytes from a line protocol client are parsed into requests.

An invalid line becomes a `Malformed` request in its position, so the requests before and after it are still answered.
HTTP is rejected instead of being run as SQL, because any web page could otherwise use a server on the browser's
machine.

`framing.py` splits lines and frames, `states.py` decides when a request is allowed, and `connection.py` executes it.
"""

from __future__ import annotations

import json
import math
import re
from base64 import b64encode
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, NoReturn

from duckraft.engine import node_requests
from duckraft.engine.errors import DataError, Error, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

from .framing import Frame, Splitter, frame_header
from .rows import decode_tagged

if TYPE_CHECKING:
    from duckraft.engine.data_api import Piece

type Id = str | int | None
"""A client may give a request an ID. None means that it has none."""

VERSION = 1
"""This is the protocol version."""

MAX_ID_CHARACTERS = 256
MAX_ROWS_PER_LINE = 2048

_ROWS_START, _ROWS_END = b'{"rows":"', b'"}'
PLAIN, LOSSLESS = "plain", "lossless"
"""Plain Arrow uses types that every reader knows. Lossless Arrow preserves every value between DuckDB instances."""

REPORT_STATE, FIND_ROUTE = "state", "find"
STATE_DIFFERS = "55R01"
"""A request fails with this SQLSTATE, before it has run, if the session does not match its `if_state`."""

_HTTP = re.compile(rb"[A-Z]+ \S+ HTTP/1\.[01]\s*")


@dataclass(frozen=True, slots=True)
class Statements:
    """This request runs `sql`, which may have several statements unless there are parameters.

    - `exact` sends timestamps and intervals as DuckDB's text.
    - `arrow` is PLAIN or LOSSLESS to get rows as Arrow, and `frames` selects binary frames instead of base64.
    - `exchange` describes the rows that it reads from other nodes, or how its own rows are offered to them.
    - `casts` means that the Arrow is for a node's non-DuckDB client (see `engine/gateway/results/lossless.py`).
    - `hold` lets rows wait for a `Fetch`.
    - `batch` has another node's requests, which run instead of `sql`.
    - `route` is REPORT_STATE or FIND_ROUTE, and `if_state` a state that the session must have (`routes.py`).
    - `types` has the type to which a node wants each column of the Arrow cast, or "" for none.
    """

    id: Id
    sql: str
    parameters: list[Any] | dict[str, Any] | None = None
    rows_per_line: int = 1
    exact: bool = False
    arrow: str = ""
    exchange: dict[str, Any] | None = None
    casts: bool = False
    hold: bool = False
    frames: bool = False
    batch: Sequence[node_requests.Request] = ()
    route: str = ""
    if_state: str = ""
    types: Sequence[str] = ()


AHEAD_ROWS = 16_384
"""At most this many rows are sent before the rest is held for a fetch."""


@dataclass(frozen=True, slots=True)
class Fetch(Statements):
    """This request fetches the held rows of request `id`, or all its rows as Arrow. Its `sql` is empty."""


@dataclass(frozen=True, slots=True)
class Undefined:
    """This request asks which of the names match no table or view."""

    id: Id
    names: list[str]


@dataclass(frozen=True, slots=True)
class Cancel:
    """This request cancels request `id`, or the running one for None. With `spares`, an open transaction survives."""

    id: Id
    spares: bool = False


@dataclass(frozen=True, slots=True)
class Ping:
    """This request asks the server to echo `token`."""

    token: Any


@dataclass(frozen=True, slots=True)
class StartTls:
    """This request upgrades the connection to TLS."""


@dataclass(frozen=True, slots=True)
class Login:
    """This request logs in, with the first SCRAM-SHA-256 message or, on a private connection, a `password`."""

    user: str
    database: str = ""
    application: str = ""
    password: str | None = None
    scram: str | None = None


@dataclass(frozen=True, slots=True)
class Response:
    """This request carries the client's final SCRAM-SHA-256 message."""

    scram: str


@dataclass(frozen=True, slots=True)
class Malformed:
    """A `Malformed` stands for an invalid line, with its error and its ID if it has one."""

    error: Error
    id: Id = None


@dataclass(frozen=True, slots=True)
class Rows:
    """This request uploads rows for the next statement.

    `data` is an Arrow stream, as a frame's body or as base64. Empty data discards the rows uploaded so far.
    """

    data: bytes | Frame


type Request = Statements | Rows | Undefined | Cancel | Ping | StartTls | Login | Response | Malformed


class Reader:
    """A `Reader` turns a byte stream into requests. `max_line_bytes` also limits frames, and `read` parses a line."""

    def __init__(self, max_line_bytes: int, read: Callable[[bytes], Request | None] | None = None) -> None:
        self.splitter = Splitter(max_line_bytes)
        self._read = read or read_line

    def feed(self, data: bytes) -> list[Request]:
        """Return the requests that these bytes complete.

        Raises OperationalError, which ends the connection, for an oversized line or frame (54000) and for HTTP (08P01).
        """
        return [
            request for piece in self.splitter.feed(data) if (request := self._request(piece)) is not None
        ]

    def _request(self, received: bytes | Frame) -> Request | None:
        """Convert a frame to an upload, or parse a line (None if blank). Raises OperationalError for HTTP."""
        if isinstance(received, Frame):
            return Rows(received)
        if b" HTTP/1." in received and _HTTP.fullmatch(received):
            raise OperationalError(
                "this port serves the line protocol, not HTTP",
                sqlstate="08P01",
                hint="The monitoring page is served at the --http address.",
            )
        return self._read(received)


def rows_request(stream: Sequence[Piece], *, frames: bool) -> bytes:
    """Encode an Arrow stream as an upload, in a frame or a line. An empty stream discards the earlier uploads."""
    if frames:
        return b"".join((frame_header(stream), *stream))
    return b"%b%b%b\n" % (_ROWS_START, b64encode(b"".join(stream)), _ROWS_END)


def read_line(line: bytes) -> Request | None:
    """Parse one line into a request. Return None if it is blank."""
    if line.startswith(_ROWS_START) and line.endswith(_ROWS_END):
        data = line[len(_ROWS_START) : -len(_ROWS_END)]
        if b'"' not in data and b"\\" not in data:
            return Rows(data)  # These lines are long, and need no JSON parser.
    try:
        text = line.decode().strip()
    except UnicodeDecodeError as error:
        return Malformed(DataError(f"line is not valid UTF-8 (byte {error.start})", sqlstate="22021"))
    if "\0" in text:
        return Malformed(DataError("line contains a zero byte", sqlstate="22021"))
    if not text:
        return None
    if not text.startswith("{"):
        return Statements(None, text)
    try:
        fields = _decoder.decode(text)
        if "\\u" in text:
            json.dumps(fields, ensure_ascii=False).encode()  # Escapes may encode an unpaired surrogate.
    except RecursionError:
        return Malformed(_protocol_error("JSON is nested too deeply"))
    except UnicodeEncodeError:
        return Malformed(DataError("string contains an unpaired surrogate", sqlstate="22021"))
    except ValueError as error:
        return Malformed(_protocol_error(f"line begins with {{ but is not a valid JSON object: {error}"))
    return _read_object(fields)


def _reject_constant(name: str) -> NoReturn:
    """Raise ValueError for NaN and Infinity, which Python's JSON parser would otherwise accept."""
    raise ValueError(f"{name} is not valid JSON")


_decoder = json.JSONDecoder(parse_constant=_reject_constant)


def _read_object(fields: dict[str, Any]) -> Request:
    """Convert a JSON object to the request that its key selects, or to `Malformed` if it is invalid."""
    identifier = fields.get("id")
    if not _is_id(identifier):
        return Malformed(
            _protocol_error(f"id must be an integer or a string of up to {MAX_ID_CHARACTERS} characters")
        )
    kinds = [name for name in _READERS if name in fields] or [
        name for name in _ARROW_READERS if name in fields
    ]
    if len(kinds) != 1:
        wanted = ", ".join(f'"{name}"' for name in _READERS)
        return Malformed(_protocol_error(f"request must have exactly one of the keys {wanted}"), identifier)
    try:
        return (_READERS.get(kinds[0]) or _ARROW_READERS[kinds[0]])(fields)
    except Error as error:
        return Malformed(error, identifier)
    except RecursionError:
        return Malformed(_protocol_error("JSON is nested too deeply"), identifier)


def _is_id(value: Any) -> bool:
    """Return whether a value is a valid request ID: None, an integer or a short string."""
    if isinstance(value, str):
        return len(value) <= MAX_ID_CHARACTERS
    return value is None or (isinstance(value, int) and not isinstance(value, bool))


def read_parameters(given: Any) -> list[Any] | dict[str, Any] | None:
    """Decode a request's "params" into a list or dict of Python values, or None. Raises errors.Error."""
    match given:
        case None:
            return None
        case list():
            return [decode_tagged(value) for value in given]
        case dict():
            return {name: decode_tagged(value) for name, value in given.items()}
    raise _protocol_error('"params" must be an array or an object')


def _statements(fields: dict[str, Any]) -> Statements:
    """Parse an `sql` request with its parameters and result format options. Raises errors.Error."""
    sql, parameters = _text(fields, "sql"), read_parameters(fields.get("params"))
    per_line = fields.get("rows_per_line", 1)
    if isinstance(per_line, bool) or not isinstance(per_line, int) or per_line < 1:
        raise _protocol_error('"rows_per_line" must be a positive integer')
    return Statements(
        fields.get("id"),
        sql,
        parameters,
        min(per_line, MAX_ROWS_PER_LINE),
        _flag(fields, "exact"),
        _arrow(fields),
        hold=_flag(fields, "hold"),
        frames=_flag(fields, "frames"),
        route=_text(fields, "route") if "route" in fields else "",
        if_state=_text(fields, "if_state") if "if_state" in fields else "",
    )


def _fetch(fields: dict[str, Any]) -> Fetch:
    """Parse a `fetch` request for the rest of a paused result. Raises errors.Error, as for lossless Arrow."""
    options = _statements({**fields, "sql": ""})
    if options.arrow == LOSSLESS:
        raise _protocol_error(f'buffered rows can be fetched only as values or as "{PLAIN}" Arrow')
    return Fetch(
        options.id, "", rows_per_line=options.rows_per_line, arrow=options.arrow, frames=options.frames
    )


def _flag(fields: dict[str, Any], name: str) -> bool:
    """Return a request's Boolean field, or False if it is absent. Raises ProgrammingError for other types."""
    value = fields.get(name, False)
    if not isinstance(value, bool):
        raise _protocol_error(f'"{name}" must be true or false')
    return value


def _arrow(fields: dict[str, Any]) -> str:
    """Return the Arrow format that a request asks for: PLAIN, LOSSLESS, or "" for JSON values."""
    arrow = fields.get("arrow", "")
    if arrow is True:
        return LOSSLESS  # Nodes use this form, including those of earlier versions.
    if arrow not in ("", PLAIN, LOSSLESS):
        raise _protocol_error(f'"arrow" must be "{PLAIN}" or "{LOSSLESS}"')
    return str(arrow)


def _rows(fields: dict[str, Any]) -> Rows:
    """Parse a `rows` request, which uploads Arrow data as base64, without validating the data."""
    rows = fields["rows"]
    # Invalid data is reported to the statement that reads the rows.
    return Rows(rows.encode() if isinstance(rows, str) else b"?")


def _undefined(fields: dict[str, Any]) -> Undefined:
    """Parse an `undefined` request, which asks which names match no table. Raises ProgrammingError."""
    names = fields["undefined"]
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise _protocol_error('"undefined" must be an array of names')
    return Undefined(fields.get("id"), names)


def _cancel(fields: dict[str, Any]) -> Cancel:
    """Parse a `cancel` request, which has an ID, or true for the running one. Raises ProgrammingError."""
    if fields["cancel"] is True:
        return Cancel(None)
    if fields["cancel"] is None or not _is_id(fields["cancel"]):
        raise _protocol_error('"cancel" must be a request id or true')
    return Cancel(fields["cancel"], _flag(fields, "spare"))


def _ping(fields: dict[str, Any]) -> Ping:
    """Parse a `ping` request, whose token must be a short scalar. Raises ProgrammingError."""
    token = fields["ping"]
    if isinstance(token, dict | list) or (isinstance(token, str) and len(token) > MAX_ID_CHARACTERS):
        raise _protocol_error(
            f'"ping" must be a number, a string of up to {MAX_ID_CHARACTERS} characters, true or null'
        )
    if isinstance(token, float) and not math.isfinite(token):
        raise _protocol_error('the number in "ping" is out of range')
    return Ping(token)


def _login(fields: dict[str, Any]) -> Login:
    """Parse a `login` request. Raises errors.Error if it is malformed or for another protocol version."""
    login = fields["login"]
    if not isinstance(login, dict):
        raise _protocol_error('"login" must be an object')
    version = login.get("protocol", VERSION)
    if version != VERSION or isinstance(version, bool):
        raise OperationalError(
            f"protocol version {version} is not supported",
            sqlstate="0A000",
            hint=f"This server supports version {VERSION}.",
        )
    return Login(
        _text(login, "user", ""),
        _text(login, "database", ""),
        _text(login, "application", ""),
        _text(login, "password", None),
        _text(login, "scram", None),
    )


def _text(fields: dict[str, Any], name: str, default: Any = ...) -> Any:
    """Return a request's string field, or `default` if absent. Raises for other types and zero bytes."""
    value = fields.get(name, default)
    if value is not default and not isinstance(value, str):
        raise _protocol_error(f'"{name}" must be a string')
    if isinstance(value, str) and "\0" in value:
        raise DataError(f'"{name}" contains a zero byte', sqlstate="22021")
    return value


def _protocol_error(message: str) -> ProgrammingError:
    """Return the error for a malformed request (08P01), with a pointer to the specification."""
    return ProgrammingError(
        message, sqlstate="08P01", hint="See docs/specifications/line-protocol.md for the request format."
    )


_READERS: dict[str, Callable[[dict[str, Any]], Request]] = {
    "sql": _statements,
    "cancel": _cancel,
    "ping": _ping,
    "starttls": lambda _: StartTls(),
    "login": _login,
    "response": lambda fields: Response(_text(fields, "response")),
}
_ARROW_READERS: dict[str, Callable[[dict[str, Any]], Request]] = {
    "rows": _rows,
    "undefined": _undefined,
    "fetch": _fetch,
}
"""These keys are ignored if a key of `_READERS` is present, as they are by servers of earlier versions."""
