"""Casts values exactly as DuckDB does, for the types that Python can represent without loss.

A cast returns the same value that DuckDB's client would read back, or raises UnsupportedError.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Sequence
from datetime import MAXYEAR, MINYEAR, date, datetime
from decimal import Context, Decimal
from functools import cache, partial
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from ...adapter import duck
from ...storage.failures import UnsupportedError
from ...storage.row_decoder import MAX_VALUE_BYTES

Cast = Callable[[Any], Any]
"""A cast converts a value that is not None."""

SIGNED = ("TINYINT", "SMALLINT", "INTEGER", "BIGINT")
UTC = ZoneInfo("UTC")
"""DuckDB's client represents UTC by this object."""
EXACT = Context(prec=80)
"""Decimal arithmetic uses this context, regardless of what the embedding program has set."""

_DECIMAL = re.compile(r"DECIMAL\((\d+),(\d+)\)")
_INTEGER = re.compile(r"-?[0-9]{1,18}")
_NUMBER = re.compile(r"-?[0-9]{1,38}(?:\.[0-9]{1,38})?")
_UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_TIMESTAMP = re.compile(_DATE.pattern + r"[ T](?!24)[0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]{1,6})?")
"""Python would accept 24:00:00 after a date that does not exist."""
_TIMESTAMPTZ = re.compile(_TIMESTAMP.pattern + r"[+-][01][0-9](?::[0-5][0-9])?")
_ESCAPE = re.compile(r"(?i)\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f])|.)")
_DOUBLE_DIGITS = 15
_DECIMAL_DIGITS = 38


@cache
def cast_to(kind: str) -> Cast | None:
    """Return a Python function that casts values to an SQL type as DuckDB does, or None if there is none."""
    if kind.removeprefix("U") in SIGNED:
        count = 1 << (8 << SIGNED.index(kind.removeprefix("U")))
        return partial(_integer, *((-count // 2, count // 2) if kind in SIGNED else (0, count)))
    if _DECIMAL.fullmatch(kind):
        width, scale = decimal_size(kind)
        return partial(_decimal, 10 ** (width - scale), Decimal(f"1e-{scale}"))
    return _CASTS.get(kind)


def decimal_size(kind: str) -> tuple[int, int]:
    """Return the width and the scale of a DECIMAL type."""
    _, width, scale, _ = _DECIMAL.split(kind)
    return int(width), int(scale)


def is_inexact_sql(name: str, kind: str) -> str:
    """Return an SQL condition for a column's values that the fast path cannot represent, or "" if there are none.

    These are non-finite doubles, extreme dates and very long values.
    """
    if kind == "DOUBLE":
        return f"NOT system.main.isfinite({name})"
    if kind in ("DATE", "TIMESTAMP", "TIMESTAMPTZ"):
        return f"{name} < '0002-01-01' OR {name} >= '9999-01-01'"
    length = {"VARCHAR": "strlen", "JSON": "strlen", "BLOB": "octet_length"}.get(kind)
    return f"system.main.{length}({name}) > {MAX_VALUE_BYTES}" if length else ""


def has_inexact(kinds: Sequence[str], row: Sequence[Any]) -> bool:
    """Return whether `is_inexact_sql` holds for a value of a row that DuckDB has returned, given the types."""
    return any(value is not None and _is_inexact(value, kind) for value, kind in zip(row, kinds, strict=True))


def _is_inexact(value: Any, kind: str) -> bool:
    """Return whether the fast path cannot represent a value."""
    if kind in ("DATE", "TIMESTAMP", "TIMESTAMPTZ"):
        return not (isinstance(value, date) and date.min.year < value.year < date.max.year)
    if isinstance(value, str | bytes):
        return len(value.encode() if isinstance(value, str) else value) > MAX_VALUE_BYTES
    return kind == "DOUBLE" and not math.isfinite(value)


def checked(value: Any, is_certain: bool) -> Any:
    """Return `value` if `is_certain`, and otherwise raise UnsupportedError so that DuckDB runs the statement."""
    if not is_certain:
        raise UnsupportedError("a value needs DuckDB's cast")
    return value


def _parsed(value: Any, form: re.Pattern[str], parse: Callable[[str], Any]) -> Any:
    """Parse a string in a format that DuckDB and Python interpret alike. Return any other value unchanged."""
    try:
        return parse(value) if type(value) is str and form.fullmatch(value) else value
    except ValueError:  # An example is February 30.
        return value


def _integer(low: int, high: int, value: Any) -> Any:
    """Cast a value to an integer in the range [low, high), or raise UnsupportedError."""
    if type(value) is int and low <= value < high:
        return value
    value = _parsed(value, _INTEGER, int)
    return checked(value, type(value) is int and low <= value < high)


def _digits(value: Any) -> float:
    """Return the width of the DECIMAL needed for a value, or infinity if the value is not such a number."""
    if type(value) is not Decimal or not value.is_finite():
        return math.inf
    _, digits, exponent = value.as_tuple()
    return math.inf if int(exponent) > 0 else max(len(digits), 1 - int(exponent))


def _decimal(limit: int, unit: Decimal, value: Any) -> Any:
    """Cast a value to a DECIMAL. Raises UnsupportedError if it would overflow or need rounding."""
    value = Decimal(value) if type(value) is int else _parsed(value, _NUMBER, Decimal)
    checked(value, _digits(value) <= _DECIMAL_DIGITS and -limit < value < limit)
    scaled = EXACT.plus(EXACT.quantize(value, unit))  # `plus` removes the sign of a zero.
    return checked(scaled, scaled == value)


def double_of(value: Any) -> Any:
    """Cast a value to a finite DOUBLE. Raises UnsupportedError if DuckDB's result might differ."""
    value = Decimal(value) if type(value) is int else _parsed(value, _NUMBER, float)
    if _digits(value) <= _DOUBLE_DIGITS:
        return float(value) + 0.0
    # Compression may lose the sign of a zero.
    return checked(value, type(value) is float and math.isfinite(value) and (value or str(value)) != "-0.0")


def text_of(value: Any) -> Any:
    """Return a string as a VARCHAR. Raises UnsupportedError for other types, long texts, NUL or invalid Unicode."""
    try:
        return checked(
            value, type(value) is str and len(value.encode()) <= MAX_VALUE_BYTES and "\0" not in value
        )
    except UnicodeEncodeError:  # The string contains a lone surrogate.
        return checked(value, False)


def json_parameter(value: Any) -> Any:
    """Return the text of a parameter that has the type JSON, as a server binds objects and arrays."""
    checked(value, isinstance(value, duck.Value) and str(value.type) == "JSON")
    return _json(text_of(value.object))


def has_lone_surrogate(document: str) -> bool:
    """Return whether a JSON text escapes half of a surrogate pair, which Python accepts and DuckDB rejects."""
    return ("\\ud" in document or "\\uD" in document) and any(_ESCAPE.findall(document))


def _json(value: Any) -> Any:
    """Return the text of a JSON value, or raise UnsupportedError unless DuckDB certainly accepts it."""
    if type(value) is not str:
        return json_parameter(value)
    try:
        json.loads(text_of(value), parse_constant=double_of, parse_float=double_of, parse_int=double_of)
    except ValueError, RecursionError:
        return checked(value, False)
    return checked(value, not has_lone_surrogate(value))


def _boolean(value: Any) -> Any:
    """Cast a bool, or "t", "true", "f" or "false", to BOOLEAN. Anything else raises UnsupportedError."""
    if type(value) is str:
        value = {"t": True, "true": True, "f": False, "false": False}.get(value)
    return checked(value, type(value) is bool)


def _uuid(value: Any) -> Any:
    """Cast a UUID or its lowercase text to UUID, or raise UnsupportedError."""
    value = _parsed(value, _UUID, UUID)
    return checked(value, type(value) is UUID)


def _date(value: Any) -> Any:
    """Cast a date or its ISO text to DATE, or raise UnsupportedError."""
    value = _parsed(value, _DATE, date.fromisoformat)
    return checked(value, type(value) is date and MINYEAR < value.year < MAXYEAR)


def _timestamp(value: Any) -> Any:
    """Cast a naive datetime or its ISO text to TIMESTAMP, or raise UnsupportedError."""
    value = _parsed(value, _TIMESTAMP, datetime.fromisoformat)
    is_naive = type(value) is datetime and value.tzinfo is None and not value.fold
    return checked(value, is_naive and MINYEAR < value.year < MAXYEAR)


def _timestamptz(value: Any) -> Any:
    """Cast an aware datetime, or ISO text with an offset, to a datetime in UTC, or raise UnsupportedError."""
    value = _parsed(value, _TIMESTAMPTZ, datetime.fromisoformat)
    is_aware = type(value) is datetime and value.utcoffset() is not None
    return checked(value, is_aware and MINYEAR + 1 < value.year < MAXYEAR - 1).astimezone(UTC)


_CASTS: dict[str, Cast] = {
    "BOOLEAN": _boolean,
    "BLOB": lambda value: checked(value, type(value) is bytes and len(value) <= MAX_VALUE_BYTES),
    "DOUBLE": double_of,
    "VARCHAR": text_of,
    "JSON": _json,
    "UUID": _uuid,
    "DATE": _date,
    "TIMESTAMP": _timestamp,
    "TIMESTAMPTZ": _timestamptz,
}
