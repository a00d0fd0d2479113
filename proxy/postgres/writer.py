"""What a server of PostgreSQL's protocol says, as bytes: one function a message.

Promises: pure functions, so that what they give may be kept and sent again; no text can break a message's frame, since
NULs are taken out of it.
Leaves to others: the bytes of values (`values`), when to say what (`backend.py`).
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Literal

from duckraft.engine.errors import Error, Notice, OperationalError, ProgrammingError, Violated
from duckraft.engine.lazy import dataclass

ACCEPTED = b"S"
"""The answer to `SslRequest` before TLS begins. `GssRequest` is always refused."""
REFUSED = b"N"

MAX_COLUMNS = 32_767
_MAX_MESSAGE_BYTES = (1 << 30) - 1
"""The longest message that clients take."""

_length = struct.Struct("!i").pack
_field = struct.Struct("!IhIhih").pack

Severity = Literal["ERROR", "FATAL", "PANIC", "WARNING", "NOTICE", "DEBUG", "INFO", "LOG"]


@dataclass(frozen=True, slots=True)
class Field:
    """A column of a result.

    table_oid, column: where it comes from; 0 where not from one column of a table. type_length: bytes of a value, -1 if
    that varies. type_modifier: such as the precision of a decimal, -1 for none. format: 0 for text, 1 for binary.
    """

    name: str
    type_oid: int
    type_length: int = -1
    type_modifier: int = -1
    format: int = 0
    table_oid: int = 0
    column: int = 0


def authentication_ok() -> bytes:
    """The client is who it says."""
    return b"R\0\0\0\x08\0\0\0\0"


def authentication_sasl(mechanisms: Sequence[str]) -> bytes:
    """The client is to log in by one of these mechanisms."""
    return _message(b"R", b"\0\0\0\x0a" + b"".join(map(_text, mechanisms)) + b"\0")


def authentication_sasl_continue(data: bytes) -> bytes:
    """What the mechanism has to say next."""
    return _message(b"R", b"\0\0\0\x0b" + data)


def authentication_sasl_final(data: bytes) -> bytes:
    """What the mechanism has to say last, with `authentication_ok` behind it."""
    return _message(b"R", b"\0\0\0\x0c" + data)


def negotiate_protocol_version(minor: int, unknown_options: Sequence[str]) -> bytes:
    """The server speaks 3.`minor`, and does not know these `_pq_.` options."""
    # PostgreSQL's documentation says that the minor version is sent; servers send, and clients read, the whole one.
    body = struct.pack("!HHi", 3, minor, len(unknown_options)) + b"".join(map(_text, unknown_options))
    return _message(b"v", body)


def parameter_status(name: str, value: str) -> bytes:
    """A setting that clients follow has this value now."""
    return _message(b"S", _text(name) + _text(value))


def backend_key_data(process_id: int, key: bytes) -> bytes:
    """What a `CancelRequest` for this connection has to hold."""
    return _message(b"K", _length(process_id) + key)


def ready_for_query(status: bytes) -> bytes:
    """The server waits. status: b"I" outside of a transaction, b"T" in one, b"E" in one that has failed."""
    return b"Z\0\0\0\x05" + status


def row_description(fields: Sequence[Field]) -> bytes:
    """The columns of the rows that follow. Raises ProgrammingError if there are more than the protocol can count."""
    if len(fields) > MAX_COLUMNS:
        raise ProgrammingError(
            f"{len(fields)} columns exceed the PostgreSQL protocol limit of {MAX_COLUMNS}",
            sqlstate="54011",
        )
    parts = [struct.pack("!H", len(fields))]
    for field in fields:
        parts.append(_text(field.name))
        parts.append(
            _field(
                field.table_oid,
                field.column,
                field.type_oid,
                field.type_length,
                field.type_modifier,
                field.format,
            )
        )
    return _message(b"T", b"".join(parts))


@lru_cache(64)
def command_complete(tag: str) -> bytes:
    """A statement is done; its tag is such as `SELECT 3`."""
    return _message(b"C", _text(tag))


def empty_query() -> bytes:
    """In place of `command_complete`, for a text without a statement."""
    return b"I\0\0\0\x04"


def error_response(error: Error, severity: Severity = "ERROR") -> bytes:
    """What went wrong."""
    return _report(
        b"E",
        severity,
        error.sqlstate,
        error.message,
        error.detail,
        error.hint,
        error.position,
        () if error.violated is None else _violated(error.violated),
    )


def notice(told: Notice) -> bytes:
    """Return the NoticeResponse for a notice of the engine."""
    return notice_response(told.message, told.severity, told.sqlstate, detail=told.detail, hint=told.hint)


def notice_response(
    message: str,
    severity: Severity = "NOTICE",
    sqlstate: str = "00000",
    *,
    detail: str | None = None,
    hint: str | None = None,
) -> bytes:
    """What a user should know, though nothing failed."""
    return _report(b"N", severity, sqlstate, message, detail, hint, None)


def parameter_description(type_oids: Sequence[int]) -> bytes:
    """The types of a statement's parameters."""
    return _message(b"t", struct.pack(f"!H{len(type_oids)}I", len(type_oids), *type_oids))


def parse_complete() -> bytes:
    """The statement is prepared."""
    return b"1\0\0\0\x04"


def bind_complete() -> bytes:
    """The portal is made."""
    return b"2\0\0\0\x04"


def close_complete() -> bytes:
    """The statement or the portal is forgotten."""
    return b"3\0\0\0\x04"


def no_data() -> bytes:
    """In place of `row_description`, for what gives no rows."""
    return b"n\0\0\0\x04"


def portal_suspended() -> bytes:
    """There may be more rows than `Execute` has asked for."""
    return b"s\0\0\0\x04"


def copy_in_response(format: int, columns: int) -> bytes:  # noqa: A002  (the protocol's word)
    """The client may send the data of COPY FROM. format: 0 for text and CSV, 1 for binary."""
    return _copy_response(b"G", format, columns)


def copy_out_response(format: int, columns: int) -> bytes:  # noqa: A002  (the protocol's word)
    """The data of COPY TO follows. format: 0 for text and CSV, 1 for binary."""
    return _copy_response(b"H", format, columns)


def copy_data(data: bytes) -> bytes:
    """A piece of the data of COPY TO."""
    return _message(b"d", data)


def copy_done() -> bytes:
    """All of the data of COPY TO has been sent."""
    return b"c\0\0\0\x04"


def _copy_response(kind: bytes, format: int, columns: int) -> bytes:  # noqa: A002
    return _message(kind, struct.pack(f"!bH{columns}H", format, columns, *[format] * columns))


def _violated(violated: Violated) -> Iterable[tuple[bytes, str | None]]:
    """The fields that say what a row would violate."""
    schema = "public" if violated.schema.lower() == "main" else violated.schema
    return (
        (b"s", schema),
        (b"t", violated.table),
        (b"c", violated.column),
        (b"n", violated.constraint),
    )


def _report(
    kind: bytes,
    severity: Severity,
    sqlstate: str,
    message: str,
    detail: str | None,
    hint: str | None,
    position: int | None,
    violated: Iterable[tuple[bytes, str | None]] = (),
) -> bytes:
    parts: Iterable[tuple[bytes, str | None]] = (
        (b"S", severity),
        (b"V", severity),
        (b"C", sqlstate),
        (b"M", message),
        (b"D", detail),
        (b"H", hint),
        (b"P", None if position is None else str(position)),
        *violated,
    )
    return _message(kind, b"".join(code + _text(text) for code, text in parts if text is not None) + b"\0")


def _message(kind: bytes, body: bytes) -> bytes:
    if len(body) > _MAX_MESSAGE_BYTES:
        raise OperationalError(
            f"message of {len(body)} bytes is too long",
            sqlstate="54000",
            hint="The limit is 1 GB. Select fewer or smaller values.",
        )
    return kind + _length(len(body) + 4) + body


def _text(text: str) -> bytes:
    return text.encode(errors="replace").replace(b"\0", b"") + b"\0"
