"""PostgreSQL client messages are encoded here, for `reader.py` to decode."""

from __future__ import annotations

import struct
from collections.abc import Sequence

PROTOCOL_3_0 = 3 << 16
SSL_REQUEST = struct.pack("!II", 8, 80877103)
GSS_REQUEST = struct.pack("!II", 8, 80877104)
SYNC = b"S\0\0\0\x04"
FLUSH = b"H\0\0\0\x04"
COPY_DONE = b"c\0\0\0\x04"
TERMINATE = b"X\0\0\0\x04"


def message(kind: bytes, body: bytes = b"") -> bytes:
    """Frame a message body with its type byte and length."""
    return kind + struct.pack("!I", len(body) + 4) + body


def startup(version: int = PROTOCOL_3_0, **parameters: str) -> bytes:
    """Encode a StartupMessage. `user` defaults to `ada`."""
    words = {"user": "ada", **parameters}
    text = "".join(f"{name}\0{value}\0" for name, value in words.items()) + "\0"
    body = struct.pack("!I", version) + text.encode()
    return struct.pack("!I", len(body) + 4) + body


def cancel(process_id: int, key: bytes) -> bytes:
    """Encode a CancelRequest for another connection's statement."""
    return struct.pack("!IIi", 12 + len(key), 80877102, process_id) + key


def query(sql: str) -> bytes:
    """Encode a simple Query message, which may have several statements."""
    return message(b"Q", _c_string(sql))


def parse(sql: str, name: str = "", types: Sequence[int] = ()) -> bytes:
    """Encode a Parse message, which prepares a statement."""
    return message(
        b"P", _c_string(name) + _c_string(sql) + struct.pack(f"!H{len(types)}I", len(types), *types)
    )


def bind(
    values: Sequence[bytes | None] = (),
    statement: str = "",
    portal: str = "",
    formats: Sequence[int] = (),
    result_formats: Sequence[int] = (),
) -> bytes:
    """Encode a Bind message, which creates a portal."""
    parts = [_c_string(portal), _c_string(statement), _format_codes(formats), struct.pack("!H", len(values))]
    parts += [struct.pack("!i", -1) if one is None else struct.pack("!i", len(one)) + one for one in values]
    return message(b"B", b"".join(parts) + _format_codes(result_formats))


def describe(kind: str, name: str = "") -> bytes:
    """Encode a Describe message for a statement or portal."""
    return message(b"D", kind.encode() + _c_string(name))


def execute(portal: str = "", max_rows: int = 0) -> bytes:
    """Encode an Execute message, which runs a portal."""
    return message(b"E", _c_string(portal) + struct.pack("!i", max_rows))


def close(kind: str, name: str = "") -> bytes:
    """Encode a Close message for a statement or portal."""
    return message(b"C", kind.encode() + _c_string(name))


def password(data: bytes) -> bytes:
    """Encode a password or SASL response to an authentication request."""
    return message(b"p", data)


def copy_data(data: bytes) -> bytes:
    """Encode a CopyData message with a chunk of COPY input."""
    return message(b"d", data)


def copy_fail(reason: str) -> bytes:
    """Encode a CopyFail message, which aborts a COPY."""
    return message(b"f", _c_string(reason))


def _c_string(text: str) -> bytes:
    return text.encode() + b"\0"


def _format_codes(formats: Sequence[int]) -> bytes:
    return struct.pack(f"!H{len(formats)}H", len(formats), *formats)
