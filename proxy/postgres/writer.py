"""The backend messages of PostgreSQL's protocol are encoded by one function per message.

The functions are pure, so their results may be cached. NULs are removed from text, so no text can break the framing.
`values` encodes values, and `backend.py` decides what to send.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Literal

from duckraft.engine.errors import Error, Notice, OperationalError, ProgrammingError, Violated
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import fold

ACCEPTED = b"S"
"""This reply accepts an `SslRequest`. A `GssRequest` is always refused."""
REFUSED = b"N"

MAX_COLUMNS = 32_767
_MAX_MESSAGE_BYTES = (1 << 30) - 1
"""Clients reject any message longer than this."""

_length = struct.Struct("!i").pack
_field = struct.Struct("!IhIhih").pack

Severity = Literal["ERROR", "FATAL", "PANIC", "WARNING", "NOTICE", "DEBUG", "INFO", "LOG"]


@dataclass(frozen=True, slots=True)
class Field:
    """A `Field` describes a result column in RowDescription.

    `table_oid` and `column` identify the source column, or are 0. `type_length` is a value's size in bytes, or -1 if it
    varies. `type_modifier` holds, for example, a decimal's precision, or is -1. `format` is 0 for text and 1 for
    binary.
    """

    name: str
    type_oid: int
    type_length: int = -1
    type_modifier: int = -1
    format: int = 0
    table_oid: int = 0
    column: int = 0


def authentication_ok() -> bytes:
    """Encode AuthenticationOk."""
    return b"R\0\0\0\x08\0\0\0\0"


def authentication_sasl(mechanisms: Sequence[str]) -> bytes:
    """Encode AuthenticationSASL, which offers these mechanisms."""
    return _message(b"R", b"\0\0\0\x0a" + b"".join(map(_text, mechanisms)) + b"\0")


def authentication_sasl_continue(data: bytes) -> bytes:
    """Encode AuthenticationSASLContinue with the mechanism's challenge."""
    return _message(b"R", b"\0\0\0\x0b" + data)


def authentication_sasl_final(data: bytes) -> bytes:
    """Encode AuthenticationSASLFinal, which precedes `authentication_ok`."""
    return _message(b"R", b"\0\0\0\x0c" + data)


def negotiate_protocol_version(minor: int, unknown_options: Sequence[str]) -> bytes:
    """Encode NegotiateProtocolVersion with version 3.`minor` and the unrecognized `_pq_.` options."""
    # PostgreSQL's documentation says that the minor version is sent; servers send, and clients read, the whole one.
    body = struct.pack("!HHi", 3, minor, len(unknown_options)) + b"".join(map(_text, unknown_options))
    return _message(b"v", body)


def parameter_status(name: str, value: str) -> bytes:
    """Encode ParameterStatus, which reports a setting's current value."""
    return _message(b"S", _text(name) + _text(value))


def backend_key_data(process_id: int, key: bytes) -> bytes:
    """Encode BackendKeyData, which holds the credentials for a `CancelRequest`."""
    return _message(b"K", _length(process_id) + key)


def ready_for_query(status: bytes) -> bytes:
    """Encode ReadyForQuery. `status` is I when idle, T in a transaction, and E in a failed transaction."""
    return b"Z\0\0\0\x05" + status


def row_description(fields: Sequence[Field]) -> bytes:
    """Encode RowDescription. Raises ProgrammingError if the columns exceed the protocol's limit."""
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
    """Encode CommandComplete with a tag such as `SELECT 3`."""
    return _message(b"C", _text(tag))


def empty_query() -> bytes:
    """Encode EmptyQueryResponse, which replaces `command_complete` for an empty query."""
    return b"I\0\0\0\x04"


def error_response(error: Error, severity: Severity = "ERROR") -> bytes:
    """Encode ErrorResponse."""
    return _report(
        b"E",
        severity,
        error.sqlstate,
        error.message,
        error.detail,
        error.hint,
        error.position,
        () if error.violated is None else _constraint_fields(error.violated),
    )


def notice(engine_notice: Notice) -> bytes:
    """Return the NoticeResponse for a notice of the engine."""
    return notice_response(
        engine_notice.message,
        engine_notice.severity,
        engine_notice.sqlstate,
        detail=engine_notice.detail,
        hint=engine_notice.hint,
    )


def notice_response(
    message: str,
    severity: Severity = "NOTICE",
    sqlstate: str = "00000",
    *,
    detail: str | None = None,
    hint: str | None = None,
) -> bytes:
    """Encode NoticeResponse."""
    return _report(b"N", severity, sqlstate, message, detail, hint, None)


def parameter_description(type_oids: Sequence[int]) -> bytes:
    """Encode ParameterDescription."""
    return _message(b"t", struct.pack(f"!H{len(type_oids)}I", len(type_oids), *type_oids))


def parse_complete() -> bytes:
    """Encode ParseComplete."""
    return b"1\0\0\0\x04"


def bind_complete() -> bytes:
    """Encode BindComplete."""
    return b"2\0\0\0\x04"


def close_complete() -> bytes:
    """Encode CloseComplete."""
    return b"3\0\0\0\x04"


def no_data() -> bytes:
    """Encode NoData, which replaces `row_description` for a statement that returns no rows."""
    return b"n\0\0\0\x04"


def portal_suspended() -> bytes:
    """Encode PortalSuspended, which says that `Execute` has reached its row limit."""
    return b"s\0\0\0\x04"


def copy_in_response(format: int, columns: int) -> bytes:  # noqa: A002  (the protocol's word)
    """Encode CopyInResponse. `format` is 0 for text and CSV, and 1 for binary."""
    return _copy_response(b"G", format, columns)


def copy_out_response(format: int, columns: int) -> bytes:  # noqa: A002  (the protocol's word)
    """Encode CopyOutResponse. `format` is 0 for text and CSV, and 1 for binary."""
    return _copy_response(b"H", format, columns)


def copy_data(data: bytes) -> bytes:
    """Encode CopyData."""
    return _message(b"d", data)


def copy_done() -> bytes:
    """Encode CopyDone."""
    return b"c\0\0\0\x04"


def _copy_response(kind: bytes, format: int, columns: int) -> bytes:  # noqa: A002
    """Encode CopyInResponse or CopyOutResponse, with the same format code for every column."""
    return _message(kind, struct.pack(f"!bH{columns}H", format, columns, *[format] * columns))


def _constraint_fields(violated: Violated) -> Iterable[tuple[bytes, str | None]]:
    """Return the error fields that identify a violated constraint."""
    schema = "public" if fold(violated.schema) == "main" else violated.schema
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
    """Encode an ErrorResponse or NoticeResponse from its fields, omitting those that are None."""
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
    """Prefix a message body with its type byte and length. Raises OperationalError (54000) from 1 GB up."""
    if len(body) > _MAX_MESSAGE_BYTES:
        raise OperationalError(
            f"message of {len(body)} bytes is too long",
            sqlstate="54000",
            hint="The limit is 1 GB. Select fewer or smaller values.",
        )
    return kind + _length(len(body) + 4) + body


def _text(text: str) -> bytes:
    """Encode a string as NUL-terminated UTF-8, dropping any NULs inside it."""
    return text.encode(errors="replace").replace(b"\0", b"") + b"\0"
