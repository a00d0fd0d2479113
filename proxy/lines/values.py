"""Single values are encoded as JSON, either as scalars of a known type or as self-describing values.

A decoded value equals the original and has the same Python type. No number is written that a client with 64-bit floats
would misread. `rows.py` chooses the encoding for each column.
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from math import isfinite
from typing import Any
from uuid import UUID

from duckraft.engine.data_api import duck
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.types import Parameters

SAFE_INTEGER = (1 << 53) - 1
"""Every client reads a JSON integer up to this magnitude exactly."""

_INTERVAL = re.compile(
    r"([+-]?)P(?=.)(?:(\d{1,9})D)?(?:T(?=.)(?:(\d{1,12})H)?(?:(\d{1,12})M)?(?:(\d{1,12})(?:\.(\d{1,6}))?S)?)?",
    re.ASCII,
)
CAST_FROM_TEXT = re.compile(
    r"(?:JSON|BIT|U?HUGEINT|BIGNUM|INTERVAL|DATE|TIME(?:STAMP)?(?:_NS| WITH TIME ZONE)?)(?:\[\]){0,8}"
)
"""The types with values that Python cannot represent. Such a parameter is sent as text for DuckDB to cast."""
_MICROSECOND = timedelta(microseconds=1)

INTEGER_BITS = {
    "TINYINT": (8, True), "SMALLINT": (16, True), "INTEGER": (32, True), "BIGINT": (64, True), "HUGEINT": (128, True),
    "UTINYINT": (8, False), "USMALLINT": (16, False), "UINTEGER": (32, False), "UBIGINT": (64, False),
    "UHUGEINT": (128, False),
}  # fmt: skip
"""This maps each integer type to its number of bits and whether it is signed."""


def integer(value: int) -> int | str:
    """Encode an integer as a number if every client reads it exactly, and as a string otherwise."""
    return value if -SAFE_INTEGER <= value <= SAFE_INTEGER else str(value)


def double(value: float) -> float | str:
    """Encode a float as a number, or as the string `NaN`, `Infinity` or `-Infinity`."""
    if isfinite(value):
        return value
    return "NaN" if value != value else "Infinity" if value > 0 else "-Infinity"


def decimal(value: Decimal) -> str:
    """Format a decimal with all its digits and no exponent."""
    text = str(value)
    return format(value, "f") if "E" in text else text


def blob(value: bytes) -> str:
    """Encode bytes as padded base64 (RFC 4648, section 4)."""
    return b64encode(value).decode()


def temporal(value: date | time | str) -> str:
    """Format a date, time or timestamp as ISO 8601. DuckDB's text for an unrepresentable value passes through."""
    return value if isinstance(value, str) else value.isoformat()


def interval(value: timedelta | str) -> str:
    """Format an interval as ISO 8601, such as `P3DT4H5M6.789S`, with a leading `-` if it is negative.

    A string is DuckDB's own text, for a client that requested it, and passes through.
    """
    if isinstance(value, str):
        return value
    microseconds = value // _MICROSECOND
    sign, microseconds = ("-", -microseconds) if microseconds < 0 else ("", microseconds)
    seconds, microseconds = divmod(microseconds, 1_000_000)
    days, seconds = divmod(seconds, 86_400)
    hours, minutes, seconds = seconds // 3600, seconds // 60 % 60, seconds % 60
    date_part = f"{days}D" if days else ""
    time_part = (f"{hours}H" if hours else "") + (f"{minutes}M" if minutes else "")
    if seconds or microseconds or not (date_part or time_part):
        fraction = f".{microseconds:06}".rstrip("0") if microseconds else ""
        time_part += f"{seconds}{fraction}S"
    return f"{sign}P{date_part}{'T' if time_part else ''}{time_part}"


def read_interval(text: str) -> timedelta:
    """Parse an ISO 8601 duration such as `P3DT4H5M6.789S` into a timedelta. Raises ValueError."""
    found = _INTERVAL.fullmatch(text)
    if found is None:
        raise ValueError("expected an interval such as P3DT4H5M6.789S")
    days, hours, minutes, seconds = (int(found[part] or 0) for part in (2, 3, 4, 5))
    microseconds = int((found[6] or "").ljust(6, "0"))
    read = timedelta(days, seconds, microseconds, hours=hours, minutes=minutes)
    return -read if found[1] == "-" else read


def read_date(text: str) -> date:
    """Parse `YYYY-MM-DD`. Raises ValueError."""
    if len(text) != 10 or text[4] != "-":
        raise ValueError("expected a date such as 2026-01-31, with a year from 1 to 9999")
    return date.fromisoformat(text)


def read_time(text: str) -> time:
    """Parse `HH:MM:SS` with an optional fraction and offset. Raises ValueError."""
    if text[2:3] != ":" or text.startswith("24"):
        raise ValueError("expected a time such as 23:59:59.999999")
    return time.fromisoformat(text)


def read_timestamp(text: str) -> datetime:
    """Parse `YYYY-MM-DDTHH:MM:SS` with an optional fraction and offset. Raises ValueError."""
    if (
        len(text) < 10
        or text[4] != "-"
        or text[7] != "-"
        or text[10:11] not in ("T", " ", "")
        or text[11:13] == "24"
    ):
        raise ValueError(
            "expected a timestamp such as 2026-01-31T23:59:59.999999, with a year from 1 to 9999"
        )
    return datetime.fromisoformat(text)


def read_blob(text: str) -> bytes:
    """Decode padded base64. Raises ValueError."""
    return b64decode(text, validate=True)


def encode_parameters(parameters: Parameters) -> Any:
    """Encode a statement's parameters as a list or dict of self-describing JSON values, or None."""
    if parameters is None:
        return None
    if type(parameters) is not list and isinstance(parameters, Mapping):
        return {str(name): encode_tagged(value) for name, value in parameters.items()}
    return [*map(encode_tagged, parameters)]


def encode_tagged(value: Any) -> Any:
    """Encode a value as self-describing JSON for `decode_tagged`. Raises ProgrammingError for unsupported types.

    Native JSON values stand for themselves: a number is an integer unless it has a fraction or exponent, which makes it
    a DOUBLE, and an array is a list. Everything else is `{"type": …, "value": …}`.
    """
    if value is None or isinstance(value, str | bool):
        return value
    writer = _WRITERS.get(type(value))
    if writer is None:
        writer = next((known for kind, known in _WRITERS.items() if isinstance(value, kind)), None)
    if writer is None and isinstance(value, duck.Value) and CAST_FROM_TEXT.fullmatch(str(value.type)):
        return {"type": str(value.type), "text": encode_tagged(value.object)}
    if writer is None:
        raise ProgrammingError(
            f'cannot send a value of Python type {type(value).__name__}', sqlstate="22023",
            hint='Send a number, string, bytes, date, time, interval or UUID, or a list or dict of these.',
        )  # fmt: skip
    return writer(value)


def _typed(name: str, write: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return an encoder that wraps the output of `write` as `{"type": name, "value": …}`."""
    return lambda value: {"type": name, "value": write(value)}


def _integer(value: int) -> Any:
    """Encode an integer as a JSON number, or as a typed string if it needs 54 to 128 bits."""
    if -SAFE_INTEGER <= value <= SAFE_INTEGER:
        return value
    for name in ("BIGINT", "UBIGINT", "HUGEINT", "UHUGEINT"):
        bits, signed = INTEGER_BITS[name]
        if (-1 << bits - 1 if signed else 0) <= value < 1 << bits - signed:
            return {"type": name, "value": str(value)}
    return value


def _double(value: float) -> Any:
    """Encode a float as a JSON number, or as a typed string if it is NaN or infinite."""
    return float(value) if isfinite(value) else {"type": "DOUBLE", "value": double(value)}


def _timestamp(value: datetime) -> Any:
    """Encode a datetime as a typed ISO 8601 value: TIMESTAMP, WITH TIME ZONE if it has one."""
    kind = "TIMESTAMP" if value.tzinfo is None else "TIMESTAMP WITH TIME ZONE"
    return {"type": kind, "value": value.isoformat()}


def _time(value: time) -> Any:
    """Encode a time as a typed ISO 8601 value: TIME, WITH TIME ZONE if it has one."""
    return {"type": "TIME" if value.tzinfo is None else "TIME WITH TIME ZONE", "value": value.isoformat()}


def _dict(value: dict[Any, Any]) -> Any:
    """Encode a dict as a self-describing STRUCT if all its keys are strings, and otherwise as a MAP."""
    if all(isinstance(key, str) for key in value):
        return {"type": "STRUCT", "value": {key: encode_tagged(part) for key, part in value.items()}}
    return {
        "type": "MAP",
        "value": [[encode_tagged(key), encode_tagged(part)] for key, part in value.items()],
    }


_WRITERS: dict[type, Callable[[Any], Any]] = {
    int: _integer,
    float: _double,
    Decimal: _typed("DECIMAL", decimal),
    bytes: _typed("BLOB", blob),
    bytearray: _typed("BLOB", blob),
    memoryview: _typed("BLOB", blob),
    datetime: _timestamp,  # This must precede date, its base class.
    date: _typed("DATE", temporal),
    time: _time,
    timedelta: _typed("INTERVAL", interval),
    UUID: _typed("UUID", str),
    list: lambda value: [encode_tagged(element) for element in value],
    tuple: lambda value: {"type": "TUPLE", "value": [encode_tagged(element) for element in value]},
    dict: _dict,
}
