"""Single values in JSON: scalars of each type, and values that say themselves what they are.

Promises: a value that is written and read again is equal to what it was and of the same Python type. No number is
written that a client with 64-bit floating point numbers would read as another one.
Leaves to others: which column has which type (`rows.py`).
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

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.storage import duck
from duckraft.engine.types import Parameters

SAFE_INTEGER = (1 << 53) - 1
"""Up to here, and down to its negative, a JSON number is exact for every client."""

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
"""The integer types: how many bits, and whether one is a sign."""


def integer(value: int) -> int | str:
    """A number as long as every client reads it exactly, a text of digits beyond."""
    return value if -SAFE_INTEGER <= value <= SAFE_INTEGER else str(value)


def double(value: float) -> float | str:
    """A number, or `NaN`, `Infinity`, `-Infinity`."""
    if isfinite(value):
        return value
    return "NaN" if value != value else "Infinity" if value > 0 else "-Infinity"


def decimal(value: Decimal) -> str:
    """All digits, never an exponent."""
    text = str(value)
    return format(value, "f") if "E" in text else text


def blob(value: bytes) -> str:
    """Base64 with padding (RFC 4648, section 4)."""
    return b64encode(value).decode()


def moment(value: date | time | str) -> str:
    """ISO 8601. A text is what DuckDB gives for a moment that Python cannot have, and stays as it is."""
    return value if isinstance(value, str) else value.isoformat()


def interval(value: timedelta | str) -> str:
    """ISO 8601 in days and parts of a day, such as `P3DT4H5M6.789S`; a negative one begins with `-`.

    A text is what DuckDB prints, for a client that asked for it, and stays as it is.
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
    """The interval that `interval` wrote. Raises ValueError."""
    found = _INTERVAL.fullmatch(text)
    if found is None:
        raise ValueError("expected an interval such as P3DT4H5M6.789S")
    days, hours, minutes, seconds = (int(found[part] or 0) for part in (2, 3, 4, 5))
    microseconds = int((found[6] or "").ljust(6, "0"))
    read = timedelta(days, seconds, microseconds, hours=hours, minutes=minutes)
    return -read if found[1] == "-" else read


def read_date(text: str) -> date:
    """`YYYY-MM-DD`. Raises ValueError."""
    if len(text) != 10 or text[4] != "-":
        raise ValueError("expected a date such as 2026-01-31, with a year from 1 to 9999")
    return date.fromisoformat(text)


def read_time(text: str) -> time:
    """`HH:MM:SS`, with a fraction and an offset if there are such. Raises ValueError."""
    if text[2:3] != ":" or text.startswith("24"):
        raise ValueError("expected a time such as 23:59:59.999999")
    return time.fromisoformat(text)


def read_timestamp(text: str) -> datetime:
    """`YYYY-MM-DDTHH:MM:SS`, with a fraction and an offset if there are such. Raises ValueError."""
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
    """Base64 with padding. Raises ValueError."""
    return b64decode(text, validate=True)


def described_parameters(parameters: Parameters) -> Any:
    """Return the parameters of a statement, each as `described` does."""
    if parameters is None:
        return None
    if type(parameters) is not list and isinstance(parameters, Mapping):
        return {str(name): described(one) for name, one in parameters.items()}
    return [*map(described, parameters)]


def described(value: Any) -> Any:
    """A value of any type in JSON, in a form that says what it is: what `read_described` reads.

    JSON's own values stand for themselves: numbers without fraction or exponent are integers, the others DOUBLE; an
    array is a list. Everything else is `{"type": …, "value": …}`. Raises ProgrammingError for what has no such form.
    """
    if value is None or isinstance(value, str | bool):
        return value
    writer = _WRITERS.get(type(value))
    if writer is None:
        writer = next((known for kind, known in _WRITERS.items() if isinstance(value, kind)), None)
    if writer is None and isinstance(value, duck.Value) and CAST_FROM_TEXT.fullmatch(str(value.type)):
        return {"type": str(value.type), "text": described(value.object)}
    if writer is None:
        raise ProgrammingError(
            f'cannot send a value of Python type {type(value).__name__}', sqlstate="22023",
            hint='Send a number, string, bytes, date, time, interval or UUID, or a list or dict of these.',
        )  # fmt: skip
    return writer(value)


def _typed(name: str, write: Callable[[Any], Any]) -> Callable[[Any], Any]:
    return lambda value: {"type": name, "value": write(value)}


def _integer(value: int) -> Any:
    if -SAFE_INTEGER <= value <= SAFE_INTEGER:
        return value
    for name in ("BIGINT", "UBIGINT", "HUGEINT", "UHUGEINT"):
        bits, signed = INTEGER_BITS[name]
        if (-1 << bits - 1 if signed else 0) <= value < 1 << bits - signed:
            return {"type": name, "value": str(value)}
    return value


def _double(value: float) -> Any:
    return float(value) if isfinite(value) else {"type": "DOUBLE", "value": double(value)}


def _timestamp(value: datetime) -> Any:
    kind = "TIMESTAMP" if value.tzinfo is None else "TIMESTAMP WITH TIME ZONE"
    return {"type": kind, "value": value.isoformat()}


def _time(value: time) -> Any:
    return {"type": "TIME" if value.tzinfo is None else "TIME WITH TIME ZONE", "value": value.isoformat()}


def _dict(value: dict[Any, Any]) -> Any:
    if all(isinstance(key, str) for key in value):
        return {"type": "STRUCT", "value": {key: described(part) for key, part in value.items()}}
    return {"type": "MAP", "value": [[described(key), described(part)] for key, part in value.items()]}


_WRITERS: dict[type, Callable[[Any], Any]] = {
    int: _integer,
    float: _double,
    Decimal: _typed("DECIMAL", decimal),
    bytes: _typed("BLOB", blob),
    bytearray: _typed("BLOB", blob),
    memoryview: _typed("BLOB", blob),
    datetime: _timestamp,  # Before date, of which it is a kind.
    date: _typed("DATE", moment),
    time: _time,
    timedelta: _typed("INTERVAL", interval),
    UUID: _typed("UUID", str),
    list: lambda value: [described(one) for one in value],
    tuple: lambda value: {"type": "TUPLE", "value": [described(one) for one in value]},
    dict: _dict,
}
