"""What a client of the line protocol sends: bytes in, requests out.

Promises: a line that is no request is given as `Malformed`, in its place among the others, so that what stands before
and behind it is answered. What a browser sends is not taken for SQL: any page that somebody looks at could use a server
on the same machine by it.
Leaves to others: where lines and frames end (`framing.py`), when which request is taken (`states.py`), what it does
(`connection.py`).
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, NoReturn, TypeAlias

from duckraft.engine import node_requests
from duckraft.engine.errors import DataError, Error, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

from .framing import Frame, Splitter, frame_header
from .rows import read_described

if TYPE_CHECKING:
    from duckraft.engine.storage.rows import Piece

Id: TypeAlias = str | int | None
"""How a client calls a request; None if it does not."""

VERSION = 1
"""Of the protocol."""

MAX_ID_CHARACTERS = 256
MAX_ROWS_PER_LINE = 2048

_ROWS_START, _ROWS_END = b'{"rows":"', b'"}'
PLAIN, LOSSLESS = "plain", "lossless"
"""Arrow with the types that all its readers know, and with those by which one DuckDB tells another every value."""

_HTTP = re.compile(rb"[A-Z]+ \S+ HTTP/1\.[01]\s*")


@dataclass(frozen=True, slots=True)
class Statements:
    """Run these. sql: any number of statements; one if there are parameters.

    exact: whether moments and intervals come as the texts that DuckDB prints. arrow: PLAIN or LOSSLESS if rows
    are to come as Arrow. exchange: which rows of other nodes it reads, or how its own are offered to them.
    casts: whether that Arrow is for a node's client that is no DuckDB, see `engine/gateway/results/lossless.py`. hold:
    whether rows may wait for a Fetch. frames: whether Arrow is sent in binary frames instead of base64.
    batch: the requests of another node, which run in place of `sql`.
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


AHEAD_ROWS = 16_384
"""At most so many rows come ahead of those that wait for a fetch."""


@dataclass(frozen=True, slots=True)
class Fetch(Statements):
    """Send the rows that are held for the request with this id, or all as Arrow. It has no `sql` of its own."""


@dataclass(frozen=True, slots=True)
class Undefined:
    """Tell which of these names no table or view has."""

    id: Id
    names: list[str]


@dataclass(frozen=True, slots=True)
class Cancel:
    """Stop what has this id; whatever runs now if that is None. spares: an open transaction must not fail by it."""

    id: Id
    spares: bool = False


@dataclass(frozen=True, slots=True)
class Ping:
    """Say that you are there. token: to be sent back."""

    token: Any


@dataclass(frozen=True, slots=True)
class StartTls:
    """Encrypt what follows."""


@dataclass(frozen=True, slots=True)
class Login:
    """Say who you are. password: only for a line that nobody reads. scram: the first message of SCRAM-SHA-256."""

    user: str
    database: str = ""
    application: str = ""
    password: str | None = None
    scram: str | None = None


@dataclass(frozen=True, slots=True)
class Response:
    """The client's last message of SCRAM-SHA-256."""

    scram: str


@dataclass(frozen=True, slots=True)
class Malformed:
    """A line that is none of these. error: why. id: its id, if it has one."""

    error: Error
    id: Id = None


@dataclass(frozen=True, slots=True)
class Rows:
    """Rows for a statement that is still to come.

    data: an Arrow stream, as the body of a frame or as the base64 text of a line; empty to forget the rows so far.
    """

    data: bytes | Frame


Request: TypeAlias = Statements | Rows | Undefined | Cancel | Ping | StartTls | Login | Response | Malformed


class Reader:
    """Reads the requests in a stream of bytes. max_line_bytes: of frames too. read: what a line is."""

    def __init__(self, max_line_bytes: int, read: Callable[[bytes], Request | None] | None = None) -> None:
        self.splitter = Splitter(max_line_bytes)
        self._read = read or read_line

    def feed(self, data: bytes) -> list[Request]:
        """The requests that are complete with these bytes.

        Raises OperationalError for what ends the connection: a line or frame that is too long (54000), or HTTP (08P01).
        """
        return [request for one in self.splitter.feed(data) if (request := self._request(one)) is not None]

    def _request(self, received: bytes | Frame) -> Request | None:
        if isinstance(received, Frame):
            return Rows(received)
        if b" HTTP/1." in received and _HTTP.fullmatch(received):
            raise OperationalError(
                "this port serves the line protocol, not HTTP",
                sqlstate="08P01",
                hint="The dashboard is served at the --http address.",
            )
        return self._read(received)


def rows_request(stream: Sequence[Piece], *, frames: bool) -> bytes:
    """An Arrow stream that goes ahead of a statement, as a frame or a line. An empty one takes back those before it."""
    if frames:
        return b"".join((frame_header(stream), *stream))
    return b"%b%b%b\n" % (_ROWS_START, b64encode(b"".join(stream)), _ROWS_END)


def read_line(line: bytes) -> Request | None:
    """The request in one line; None in one that is blank."""
    if line.startswith(_ROWS_START) and line.endswith(_ROWS_END):
        data = line[len(_ROWS_START) : -len(_ROWS_END)]
        if b'"' not in data and b"\\" not in data:
            return Rows(data)  # They are long, and need no parser.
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
            json.dumps(
                fields, ensure_ascii=False
            ).encode()  # Escapes may spell half a surrogate, which is no text.
    except RecursionError:
        return Malformed(_protocol_error("JSON is nested too deeply"))
    except UnicodeEncodeError:
        return Malformed(DataError("string contains an unpaired surrogate", sqlstate="22021"))
    except ValueError as error:
        return Malformed(_protocol_error(f"line begins with {{ but is not a valid JSON object: {error}"))
    return _read_object(fields)


def _no_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not valid JSON")


_decoder = json.JSONDecoder(parse_constant=_no_constant)


def _read_object(fields: dict[str, Any]) -> Request:
    identifier = fields.get("id")
    if not _is_id(identifier):
        return Malformed(
            _protocol_error(f"id must be an integer or a string of up to {MAX_ID_CHARACTERS} characters")
        )
    kinds = [name for name in _READERS if name in fields] or [name for name in _FOR_ARROW if name in fields]
    if len(kinds) != 1:
        wanted = ", ".join(f'"{name}"' for name in _READERS)
        return Malformed(_protocol_error(f"request must have exactly one of the keys {wanted}"), identifier)
    try:
        return (_READERS.get(kinds[0]) or _FOR_ARROW[kinds[0]])(fields)
    except Error as error:
        return Malformed(error, identifier)
    except RecursionError:
        return Malformed(_protocol_error("JSON is nested too deeply"), identifier)


def _is_id(value: Any) -> bool:
    if isinstance(value, str):
        return len(value) <= MAX_ID_CHARACTERS
    return value is None or (isinstance(value, int) and not isinstance(value, bool))


def read_parameters(given: Any) -> list[Any] | dict[str, Any] | None:
    """Return the values of "params". Raises errors.Error."""
    match given:
        case None:
            return None
        case list():
            return [read_described(one) for one in given]
        case dict():
            return {name: read_described(one) for name, one in given.items()}
    raise _protocol_error('"params" must be an array or an object')


def _statements(fields: dict[str, Any]) -> Statements:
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
    )


def _fetch(fields: dict[str, Any]) -> Fetch:
    wishes = _statements({**fields, "sql": ""})
    if wishes.arrow == LOSSLESS:
        raise _protocol_error(f'buffered rows can be fetched only as values or as "{PLAIN}" Arrow')
    return Fetch(wishes.id, "", rows_per_line=wishes.rows_per_line, arrow=wishes.arrow, frames=wishes.frames)


def _flag(fields: dict[str, Any], name: str) -> bool:
    value = fields.get(name, False)
    if not isinstance(value, bool):
        raise _protocol_error(f'"{name}" must be true or false')
    return value


def _arrow(fields: dict[str, Any]) -> str:
    arrow = fields.get("arrow", "")
    if arrow is True:
        return LOSSLESS  # So nodes ask each other, those of earlier versions too.
    if arrow not in ("", PLAIN, LOSSLESS):
        raise _protocol_error(f'"arrow" must be "{PLAIN}" or "{LOSSLESS}"')
    return str(arrow)


def _rows(fields: dict[str, Any]) -> Rows:
    rows = fields["rows"]
    return Rows(rows.encode() if isinstance(rows, str) else b"?")  # Their statement hears what is wrong.


def _undefined(fields: dict[str, Any]) -> Undefined:
    names = fields["undefined"]
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise _protocol_error('"undefined" must be an array of names')
    return Undefined(fields.get("id"), names)


def _cancel(fields: dict[str, Any]) -> Cancel:
    if fields["cancel"] is True:
        return Cancel(None)
    if fields["cancel"] is None or not _is_id(fields["cancel"]):
        raise _protocol_error('"cancel" must be a request id or true')
    return Cancel(fields["cancel"], _flag(fields, "spare"))


def _ping(fields: dict[str, Any]) -> Ping:
    token = fields["ping"]
    if isinstance(token, dict | list) or (isinstance(token, str) and len(token) > MAX_ID_CHARACTERS):
        raise _protocol_error(
            f'"ping" must be a number, a string of up to {MAX_ID_CHARACTERS} characters, true or null'
        )
    return Ping(token)


def _login(fields: dict[str, Any]) -> Login:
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
    value = fields.get(name, default)
    if value is not default and not isinstance(value, str):
        raise _protocol_error(f'"{name}" must be a string')
    if isinstance(value, str) and "\0" in value:
        raise DataError(f'"{name}" contains a zero byte', sqlstate="22021")
    return value


def _protocol_error(message: str) -> ProgrammingError:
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
_FOR_ARROW: dict[str, Callable[[dict[str, Any]], Request]] = {
    "rows": _rows,
    "undefined": _undefined,
    "fetch": _fetch,
}
"""Beside one of the others these keys mean nothing, as to servers of earlier versions."""
