"""The reader decodes a PostgreSQL client's byte stream into messages.

The result does not depend on how the stream is split. Lengths are checked against their limits, and counts against the
available bytes. `feed` never raises: invalid input becomes a `Malformed` message, so that earlier messages are still
answered. Parsing is optimized because a driver sends four or more messages per statement.

`states.py` checks the order of messages, and `values` decodes parameter values.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from itertools import groupby

from duckraft.engine.errors import DataError, Error, NotSupportedError, OperationalError

from .messages import (
    Bind,
    CancelRequest,
    Close,
    CopyData,
    CopyDone,
    CopyFail,
    Describe,
    Execute,
    Flush,
    FunctionCall,
    GssRequest,
    Kind,
    Malformed,
    Message,
    Parse,
    PasswordMessage,
    Query,
    SslRequest,
    StartupMessage,
    Sync,
    Terminate,
)

MAX_STARTUP_BYTES = 10_000
MAX_LOGIN_BYTES = 1 << 16
MAX_SHORT_BYTES = 10_000
"""This limits messages that contain no more than a name."""
MAX_CANCEL_KEY_BYTES = 256

_CANCEL_CODE = 80877102
_ENCRYPTION_REQUESTS: dict[int, Message] = {80877103: SslRequest(), 80877104: GssRequest()}

_header = struct.Struct("!BI").unpack_from
_startup_header: Callable[[bytes, int], tuple[int, int]] = struct.Struct("!II").unpack_from
_unsigned_16 = struct.Struct("!H").unpack_from
_signed_32 = struct.Struct("!i").unpack_from
_unsigned_32 = struct.Struct("!I").unpack_from

_EMPTY: dict[int, Message] = {
    ord("S"): Sync(),
    ord("H"): Flush(),
    ord("c"): CopyDone(),
    ord("X"): Terminate(),
}
_LONG_KINDS = frozenset(b"QPBdFp")
_PORTAL_DESCRIPTION = Describe("P", "")
_WHOLE_EXECUTION = Execute("", 0)
_PARSE, _BIND, _BIND_HEAD_BYTES = ord("P"), ord("B"), 5
_EXECUTE_AND_SYNC = b"E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04"
_USUAL_FORMATS: dict[bytes, tuple[int, ...]] = {b"\0\0": (), b"\0\1\0\0": (0,), b"\0\1\0\1": (1,)}
_TAILS = {_EXECUTE_AND_SYNC: False, b"D\0\0\0\x06P\0" + _EXECUTE_AND_SYNC: True}


class Reader:
    """A `Reader` decodes one client's stream from its first byte. `max_message_bytes` applies after login."""

    def __init__(self, max_message_bytes: int = 256 << 20) -> None:
        self._max_message_bytes = max_message_bytes
        self._limit_bytes = MAX_LOGIN_BYTES
        self._pending = bytearray()
        self._needed = 0
        self._started = False
        self._ended = False
        self._requested: set[int] = set()

    @property
    def is_between_messages(self) -> bool:
        """Return whether no partial message is buffered."""
        return not self._pending

    def authenticated(self) -> None:
        """Raise the message size limit to its full value, now that the client has logged in."""
        self._limit_bytes = self._max_message_bytes

    def feed(self, data: bytes) -> list[Message]:
        """Buffer received bytes, and return the client messages that are now complete.

        Invalid input gives a `Malformed` message. Input after a message that ends the connection is ignored.
        """
        if self._pending:
            self._pending += data
            if len(self._pending) < self._needed:
                return []
            data = bytes(self._pending)
            self._pending.clear()
        messages: list[Message] = []
        if self._ended:
            return messages
        at = 0
        try:
            if not self._started:
                at = self._read_startup(data, messages)
            if self._started and at < len(data):
                at = self._read(data, at, messages)
        except Error as error:
            self._ended = True
            messages.append(Malformed(error, None))
        if at < len(data) and not self._ended:
            self._pending += data[at:]
        return messages

    def _read(self, data: bytes, at: int, messages: list[Message]) -> int:
        """Append the complete messages from offset `at` to `messages`, and return their end offset. Raises Error."""
        end = len(data)
        add = messages.append
        while at + 5 <= end:
            kind, length = _header(data, at)
            if length == 4 and kind in _EMPTY:
                add(_EMPTY[kind])
                at += 5
                continue
            parse = _PARSERS.get(kind)
            if parse is None or not 4 <= length <= (
                self._limit_bytes if kind in _LONG_KINDS else MAX_SHORT_BYTES
            ):
                raise _bad_frame(kind, length)
            following = at + 1 + length
            if following > end:
                self._needed = 1 + length
                return at
            try:
                add(parse(data[at + 5 : following]))
            except (ValueError, struct.error, Error) as error:
                add(Malformed(_parse_error(error, kind), _CLASSES[kind]))
            at = following
        self._needed = 5
        return at

    def _read_startup(self, data: bytes, messages: list[Message]) -> int:
        """Decode a startup packet, and return the offset after it, or 0 if it is incomplete. Raises Error."""
        if len(data) < 8:
            self._needed = 8
            return 0
        length, code = _startup_header(data, 0)
        if not 8 <= length <= MAX_STARTUP_BYTES:
            raise _violation("invalid length of startup packet")
        if length > len(data):
            self._needed = length
            return 0
        body = data[8:length]
        if code in _ENCRYPTION_REQUESTS:
            # Plaintext sent before the reply could have been injected by a man in the middle.
            if body or len(data) > length or code in self._requested:
                raise _violation("received unencrypted data after an encryption request")
            self._requested.add(code)
            messages.append(_ENCRYPTION_REQUESTS[code])
        elif code == _CANCEL_CODE:
            messages.append(_cancel_request(body))
            self._ended = True
        else:
            messages.append(_startup(code, body))
            self._started = True
        return length


def split_unnamed_parse(data: bytes) -> tuple[Parse | None, bytes]:
    """Return the Parse of the unnamed statement with which the bytes begin, if any, and the bytes after it."""
    if not _BIND_HEAD_BYTES < len(data) <= MAX_SHORT_BYTES or data[0] != _PARSE or data[5]:
        return None, data
    end = 1 + _header(data, 0)[1]
    try:
        return (_parse(data[5:end]), data[end:]) if 5 < end <= len(data) else (None, data)
    except ValueError, struct.error, Error:
        return None, data


def match_single_execution(data: bytes) -> tuple[Bind, bool] | None:
    """Match exactly Bind, an optional Describe, Execute and Sync of the unnamed portal.

    Return the Bind and whether Describe was present, or None for any other input.
    """
    if not _BIND_HEAD_BYTES < len(data) <= MAX_SHORT_BYTES:
        return None
    kind, length = _header(data, 0)
    if kind != _BIND or data[5] or length <= 4 or (is_described := _TAILS.get(data[1 + length :])) is None:
        return None
    try:
        return _bind(data[5 : 1 + length]), is_described
    except ValueError, struct.error, Error:
        return None


def sasl_initial_response(data: bytes) -> tuple[str, bytes]:
    """Return the mechanism and initial response in the first SASL `PasswordMessage`. Raises OperationalError."""
    try:
        end = data.index(0)
        (length,) = _signed_32(data, end + 1)
        mechanism = data[:end].decode("ascii")
    except ValueError, struct.error:
        raise _violation("SASL initial response has no mechanism") from None
    if length not in (-1, len(data) - end - 5):
        raise _violation("invalid length of SASL initial response")
    return mechanism, data[end + 5 :]


def _startup(version: int, body: bytes) -> StartupMessage:
    """Decode a startup packet's version and parameters. Raises errors.Error if malformed or not version 3."""
    major, minor = version >> 16, version & 0xFFFF
    if major != 3:
        raise NotSupportedError(
            f"version {major}.{minor} of PostgreSQL's protocol is not supported", hint="Use version 3."
        )
    parts = body.split(b"\0")
    names, values = parts[:-2:2], parts[1:-2:2]
    if parts[-2:] != [b"", b""] or len(names) != len(values) or not all(names):
        raise _violation("invalid startup packet layout: expected a list of names and values")
    try:
        parameters = {name.decode(): value.decode() for name, value in zip(names, values, strict=True)}
    except UnicodeDecodeError:
        raise _not_utf8() from None
    return StartupMessage(major, minor, parameters)


def _cancel_request(body: bytes) -> CancelRequest:
    """Decode the process ID and secret key of a CancelRequest."""
    if not 4 < len(body) <= 4 + MAX_CANCEL_KEY_BYTES:
        raise _violation("cancel request has no key")
    return CancelRequest(_signed_32(body, 0)[0], body[4:])


def merge_copy_data(messages: Sequence[Message]) -> list[Message]:
    """Return the messages with consecutive CopyData messages merged.

    CopyData boundaries have no meaning, and most clients send one per row. Dispatching them singly would cost more than
    parsing them.
    """
    found: list[Message] = []
    for kind, group in groupby(messages, type):
        if kind is CopyData:
            found.append(
                CopyData(b"".join(message.data for message in group if isinstance(message, CopyData)))
            )
        else:
            found += group
    return found


# Each parser decodes a message body. It raises ValueError (from `index` or `decode`) for a missing NUL or invalid
# UTF-8, struct.error for a truncated body, and errors.Error otherwise.


def _bind(body: bytes) -> Bind:
    """Decode a Bind message: portal and statement names, format codes and raw parameter values."""
    portal_end = body.index(0)
    statement_end = body.index(0, portal_end + 1)
    at = statement_end + 1
    (count,) = _unsigned_16(body, at)
    at += 2
    formats: tuple[int, ...] = ()
    if count:
        formats = struct.unpack_from(f"!{count}H", body, at)
        at += 2 * count
    (value_count,) = _unsigned_16(body, at)
    at += 2
    if count > 1 and count != value_count:
        raise _violation(f"message has {value_count} values but {count} formats")
    values: list[bytes | None] = []
    for _ in range(value_count):
        (length,) = _signed_32(body, at)
        at += 4
        if length > 0:
            following = at + length
            values.append(body[at:following])
            at = following
        elif length:
            if length != -1:
                raise _violation(f"invalid value length {length}")
            values.append(None)
        else:
            values.append(b"")
    if (result_formats := _USUAL_FORMATS.get(body[at:])) is None:
        (count,) = _unsigned_16(body, at)
        result_formats = struct.unpack_from(f"!{count}H", body, at + 2)
        if at + 2 + 2 * count != len(body):
            raise _trailing_data_error()
    portal = body[:portal_end].decode() if portal_end else ""
    return Bind(portal, body[portal_end + 1 : statement_end].decode(), formats, tuple(values), result_formats)


def _parse(body: bytes) -> Parse:
    """Decode a Parse message: statement name, SQL text and parameter type OIDs."""
    name_end = body.index(0)
    sql_end = body.index(0, name_end + 1)
    (count,) = _unsigned_16(body, sql_end + 1)
    types = struct.unpack_from(f"!{count}I", body, sql_end + 3)
    if sql_end + 3 + 4 * count != len(body):
        raise _trailing_data_error()
    return Parse(body[:name_end].decode(), body[name_end + 1 : sql_end].decode(), types)


def _execute(body: bytes) -> Execute:
    """Decode an Execute message: portal name and row limit. A negative limit becomes 0, which means none."""
    if body == b"\0\0\0\0\0":
        return _WHOLE_EXECUTION
    end = body.index(0)
    (max_rows,) = _signed_32(body, end + 1)
    if end + 5 != len(body):
        raise _trailing_data_error()
    return Execute(body[:end].decode(), max(max_rows, 0))


def _describe(body: bytes) -> Describe:
    """Decode a Describe message, which names a prepared statement or a portal."""
    return _PORTAL_DESCRIPTION if body == b"P\0" else Describe(*_named(body))


def _close(body: bytes) -> Close:
    """Decode a Close message, which names a prepared statement or a portal."""
    return Close(*_named(body))


def _named(body: bytes) -> tuple[Kind, str]:
    """Decode the target of Describe or Close: S (statement) or P (portal), and its name."""
    kind = body[:1]
    if kind != b"S" and kind != b"P":
        raise _violation(
            f"invalid message subtype {kind.decode('latin-1')!r}: expected S (statement) or P (portal)"
        )
    return ("S" if kind == b"S" else "P"), _text(body[1:])


def _text(body: bytes) -> str:
    """Decode a message body that is exactly one NUL-terminated UTF-8 string."""
    if body.index(0) + 1 != len(body):
        raise _trailing_data_error()
    return body[:-1].decode()


def _query(body: bytes) -> Query:
    """Decode the SQL text of a simple Query message."""
    return Query(_text(body))


def _copy_fail(body: bytes) -> CopyFail:
    """Decode a CopyFail message, which carries the client's reason for aborting."""
    return CopyFail(_text(body))


def _function_call(body: bytes) -> FunctionCall:
    """Decode the function OID of a FunctionCall message, ignoring its arguments."""
    return FunctionCall(_unsigned_32(body, 0)[0])


_CLASSES: dict[int, type[Message]] = {
    ord("p"): PasswordMessage,
    ord("Q"): Query,
    ord("P"): Parse,
    ord("B"): Bind,
    ord("D"): Describe,
    ord("E"): Execute,
    ord("C"): Close,
    ord("F"): FunctionCall,
    ord("d"): CopyData,
    ord("f"): CopyFail,
}
_PARSERS: dict[int, Callable[[bytes], Message]] = {
    ord("p"): PasswordMessage,
    ord("Q"): _query,
    ord("P"): _parse,
    ord("B"): _bind,
    ord("D"): _describe,
    ord("E"): _execute,
    ord("C"): _close,
    ord("F"): _function_call,
    ord("d"): CopyData,
    ord("f"): _copy_fail,
}


def _bad_frame(kind: int, length: int) -> OperationalError:
    """Return the protocol error for a message with an unknown type or an invalid length."""
    shown = repr(chr(kind))
    if kind not in _PARSERS and kind not in _EMPTY:
        return _violation(f"invalid frontend message type {shown}")
    return _violation(f"invalid length {length} for message type {shown}")


def _parse_error(error: ValueError | struct.error | Error, kind: int) -> Error:
    """Convert a parser's exception to a duckraft error."""
    if isinstance(error, Error):
        return error
    if isinstance(error, UnicodeDecodeError):
        return _not_utf8()
    return _violation(f"message of type {chr(kind)!r} is truncated")


def _violation(message: str) -> OperationalError:
    """Return a protocol violation error (08P01) with this message."""
    return OperationalError(message, sqlstate="08P01")


def _trailing_data_error() -> OperationalError:
    """Return the protocol error for a message that has bytes after its last field."""
    return _violation("unexpected data at the end of a message")


def _not_utf8() -> DataError:
    """Return the error (22021) for a client string that is not valid UTF-8."""
    return DataError("string is not valid UTF-8", sqlstate="22021", hint="Set the client encoding to UTF-8.")
