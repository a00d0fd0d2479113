"""The scalar parsers read Booleans, numbers, bytes, bits and UUIDs, and validate JSON.

Invalid syntax raises ValueError, and a number that is out of range OverflowError.
"""

from __future__ import annotations

import json
import math
import re
import struct
from decimal import Decimal
from typing import NoReturn
from uuid import UUID

from ...errors import DataError
from ...lazy import regex

BLANKS = " \t\n\r\v\f"
TRUE, FALSE = "t|tr|tru|true|y|ye|yes|on|1", "f|fa|fal|fals|false|n|no|of|off|0"
INTEGER = r"[-+]?\d+"
UUID_DIGITS = "(?:[0-9a-fA-F]{4}-?){7}[0-9a-fA-F]{4}"
JSON_EXTENSION = r",\s*[\]}]|(?:^|[\[,:])\s*-?(?i:nan|inf|infinity)\s*(?:$|[\]},])"
"""This finds what only DuckDB accepts in JSON: a trailing comma, NaN and infinity. It also matches inside strings."""

_BOOLEANS = dict.fromkeys(TRUE.split("|"), True) | dict.fromkeys(FALSE.split("|"), False)
_INTEGER = regex(INTEGER, re.ASCII)
_NUMBER = regex(
    r"[-+]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d{1,5})?|inf|infinity)|nan", re.ASCII | re.IGNORECASE
)
_UUID = regex(rf"{UUID_DIGITS}|\{{{UUID_DIGITS}\}}")
_BITS = regex("[bB]?[01]*|[xX][0-9a-fA-F]*")
_JSON_EXTENSION = regex(JSON_EXTENSION)
_TRAILING_COMMA = regex(JSON_EXTENSION.partition("|")[0])
_ESCAPE = re.compile(rb"\\(\\|[0-3][0-7]{2})")
_AS_DUCKDB = {code: f"\\x{code:02X}" for code in range(256) if not 32 <= code < 127 or chr(code) in "\\'"}


def parse_boolean(text: str) -> bool:
    """Parse true, yes, on, 1, their opposites, or a unique prefix of them."""
    value = _BOOLEANS.get(text.strip(BLANKS).lower())
    if value is None:
        raise ValueError
    return value


def parse_integer(text: str, valid: range) -> int:
    """Parse a decimal integer in a range."""
    value = int(_matching(_INTEGER, text.strip(BLANKS)))
    if value not in valid:
        raise OverflowError
    return value


def parse_numeric(text: str) -> Decimal:
    """Parse a decimal number, which may be NaN or infinite."""
    return Decimal(_matching(_NUMBER, text.strip(BLANKS)))


def parse_float(text: str, *, is_single: bool = False) -> float:
    """Parse a floating-point number that neither overflows nor vanishes in its type."""
    value = float(_matching(_NUMBER, text.strip(BLANKS)))
    if is_single:
        (value,) = struct.unpack("!f", struct.pack("!f", value))
    if (not value or math.isinf(value)) and Decimal(text) != value:
        raise OverflowError
    return value


def parse_uuid(text: str) -> UUID:
    """Parse 32 hexadecimal digits, with optional braces, and optional hyphens after groups of four."""
    return UUID(_matching(_UUID, text))


def parse_bits(text: str) -> str:
    """Return the binary digits of a bit string, which is hexadecimal after an `x`."""
    if _matching(_BITS, text).startswith(("x", "X")):
        return checked_bits("".join(f"{int(digit, 16):04b}" for digit in text[1:]))
    return checked_bits(text.lstrip("bB"))


def checked_bits(digits: str) -> str:
    """Return the digits of a bit string. Raises DataError if there are none, which DuckDB would read as `0`."""
    if not digits:
        raise DataError("empty bit strings are not supported", sqlstate="22026", hint="Use NULL instead.")
    return digits


def parse_bytea(text: str) -> bytes:
    """Decode the hex or escape format of `bytea`."""
    if text.startswith("\\x"):
        return bytes.fromhex(text[2:])
    data = text.encode()
    if b"\\" in _ESCAPE.sub(b"", data):
        raise ValueError
    return _ESCAPE.sub(lambda found: b"\\" if found[1] == b"\\" else bytes([int(found[1], 8)]), data)


def blob_text(value: bytes) -> str:
    """Return the text that DuckDB casts to these bytes."""
    return value.decode("latin-1").translate(_AS_DUCKDB)


def may_extend_json(text: str) -> bool:
    """Return whether a text may use DuckDB's extensions of JSON."""
    lowered = text.lower()
    return bool((_JSON_EXTENSION if "nan" in lowered or "inf" in lowered else _TRAILING_COMMA).search(text))


def checked_json(text: str) -> str:
    """Return the text unless it uses DuckDB's extensions of JSON. DuckDB finds all other errors."""
    if may_extend_json(text):
        try:
            json.loads(text, parse_constant=_reject, parse_int=str)
        except RecursionError:
            raise ValueError from None
    return text


def _reject(constant: str) -> NoReturn:
    """Reject NaN and infinity, which Python's JSON parser accepts."""
    raise ValueError(constant)


def _matching(pattern: re.Pattern[str], text: str) -> str:
    """Return the text if it matches as a whole."""
    if pattern.fullmatch(text) is None:
        raise ValueError
    return text
