"""This module decodes text and binary parameters into values that DuckDB's client binds with the same meaning.

Every type that can occur in a result is accepted in both formats. Invalid input raises DataError 22P02 (text), 22P03
(binary), 22003 or 22007, and is never silently reinterpreted. Intervals, and dates and times that Python cannot
represent, become typed DuckDB values. `backend.py` supplies each parameter's type.
"""

from __future__ import annotations

import json
import math
import re
import struct
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import Any, TypeVar

from duckraft.engine.errors import DataError, NotSupportedError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.dialect.additions import bytea
from duckraft.engine.postgres.pg_catalog import types
from duckraft.engine.postgres.pg_catalog.types import by_oid
from duckraft.engine.storage.duck import typed_value

from . import temporal
from .arrays import parse_array_binary, parse_array_text
from .numbers import parse_numeric_binary

_POSTGRES_EPOCH_DAYS = 10_957
_POSTGRES_EPOCH_US = _POSTGRES_EPOCH_DAYS * temporal.DAY_US
_MAX_DIGITS = 38
_MAX_DIGITS_OF_INTEGERS = 1000
_LARGE_INTEGERS = {"HUGEINT": range(-(2**127), 2**127), "UHUGEINT": range(2**128)}
"""These types hold integers too large for DECIMAL. Still larger integers become BIGNUM."""

_T = TypeVar("_T")

_TRUE, _FALSE = ("true", "yes", "on", "1"), ("false", "no", "off", "0")
_FLAGS = re.ASCII | re.IGNORECASE
"""Only the ASCII digits count as digits."""
_INTEGER = re.compile(r"[+-]?\d{1,40}", re.ASCII)
_PLAIN_INTEGER = re.compile(rb"-?\d{1,19}").fullmatch
_FLOAT = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|[+-]?inf(?:inity)?|nan", _FLAGS)
_NUMERIC = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d{1,5})?|nan|[+-]?inf(?:inity)?", _FLAGS)
_BITS = re.compile(r"[01]*")
_SUB_MICROSECOND = re.compile(r":\d{2}\.\d{6}\d*[1-9]")
"""This matches a time with sub-microsecond precision."""


def decode(value: bytes, oid: int, code: int) -> Any:
    """Decode the bytes of a non-NULL Bind parameter to a value that DuckDB can bind. Raises errors.Error.

    `oid` is its type, or 0 if unknown. `code` is 0 for text and 1 for binary.
    """
    if not code and oid in _RANGES and _PLAIN_INTEGER(value):  # This is the most common case.
        low, high = _RANGES[oid]
        if low <= (number := int(value)) <= high:
            return number
    known = by_oid(oid)
    if known is None and code:
        raise NotSupportedError(
            f"binary format is not supported for parameters of type OID {oid}", hint="Send them as text."
        )
    if code not in (0, 1):
        raise DataError(f"unsupported format code: {code}", sqlstate="22023")
    try:
        if known is not None and known.element:
            return _to_bindable(_array(value, known.element, code))
        return _to_bindable(_scalar(value, oid, code))
    except (ValueError, struct.error, OverflowError) as error:
        if code:
            raise DataError(
                f"incorrect binary data format for a value of type {_name(oid)}",
                sqlstate="22P03",
                detail=str(error),
            ) from None
        shown = value[:100].decode(errors="replace")
        raise DataError(f'invalid input syntax for type {_name(oid)}: "{shown}"', sqlstate="22P02") from None


def _scalar(value: bytes, oid: int, code: int) -> Any:
    """Decode a non-array parameter by its type OID and format. A type without a decoder gives a string."""
    if code:
        return _BINARY.get(oid, _text)(value)
    reader = _TEXT.get(oid)
    text = _text(value)
    return text if reader is None else reader(text)


def _array(value: bytes, element: int, code: int) -> Any:
    """Decode a text or binary array parameter to nested lists of decoded elements."""
    if code:
        inner, items = parse_array_binary(value)
        # An unknown OID is an enum, with text labels.
        is_enum = element == types.TEXT and by_oid(inner) is None
        if items and inner != element and not is_enum:
            raise ValueError(f"unexpected element type OID {inner}")
    else:
        items = parse_array_text(value)
    return _map_nested(items, lambda item: _scalar(item, element, code))


def _map_nested(items: list[Any], read: Callable[[bytes], Any]) -> list[Any]:
    """Return nested lists with `read` applied to every non-NULL element."""
    return [
        None if item is None else _map_nested(item, read) if isinstance(item, list) else read(item)
        for item in items
    ]


@dataclass(frozen=True, slots=True)
class _Typed:
    """A `_Typed` is a value that Python cannot represent, given as DuckDB's text and type name."""

    text: str
    kind: str


def _to_bindable(value: Any) -> Any:
    """Convert type-tagged text, or a list with some, to a typed DuckDB value. Return other values unchanged."""
    if isinstance(value, _Typed):
        return typed_value(value.text, value.kind)
    if isinstance(value, list) and (
        kinds := {item.kind for item in _flat(value) if isinstance(item, _Typed)}
    ):
        # DuckDB's client cannot bind a list of typed values, but can cast a list of strings to any type.
        return typed_value(_texts(value), kinds.pop() + "[]" * _depth(value))
    return value


def _flat(items: list[Any]) -> Iterator[Any]:
    """Yield the elements of nested lists, depth first."""
    for item in items:
        if isinstance(item, list):
            yield from _flat(item)
        else:
            yield item


def _texts(items: list[Any]) -> list[Any]:
    """Return nested lists with every non-NULL element converted to a string, for DuckDB to cast."""
    return [
        None
        if item is None
        else _texts(item)
        if isinstance(item, list)
        else item.text
        if isinstance(item, _Typed)
        else str(item)
        for item in items
    ]


def _depth(items: list[Any]) -> int:
    """Return the number of dimensions of nested lists, judged by their first elements."""
    return 1 + (_depth(items[0]) if items and isinstance(items[0], list) else 0)


# Helpers for both formats.


def _integer(value: int, oid: int) -> int:
    """Return `value` if it is in the range of the integer type `oid`. Raises DataError (22003) otherwise."""
    low, high = _RANGES[oid]
    if not low <= value <= high:
        name = _name(oid)
        raise DataError(f'value "{value}" is out of range for type {name}', sqlstate="22003")
    return value


def _numeric(value: Decimal) -> Decimal | float | _Typed:
    """Convert a numeric to a value that DuckDB can bind. Raises DataError (22003) for too many digits.

    NaN and infinity become floats, and an integer too large for DECIMAL becomes HUGEINT, UHUGEINT or BIGNUM.
    """
    if not value.is_finite():
        return float(value)
    _, digits, exponent = value.as_tuple()
    places = int(exponent)
    if places >= 0 and _MAX_DIGITS < len(digits) + places <= _MAX_DIGITS_OF_INTEGERS:
        whole = int(value)
        kind = next((kind for kind, values in _LARGE_INTEGERS.items() if whole in values), "BIGNUM")
        return _Typed(str(whole), kind)
    if max(len(digits) + max(places, 0), -places) > _MAX_DIGITS:
        raise DataError(
            f"a numeric value has more than {_MAX_DIGITS} digits", sqlstate="22003", hint="Send fewer digits."
        )
    return value


def _json(text: str) -> str | _Typed:
    """Tag a JSON object or array as JSON, which DuckDB can also cast to structs and maps.

    Other text is returned unchanged, since it may be a literal in DuckDB's own syntax.
    """
    if text[:1] not in ("{", "["):
        return text
    try:
        json.loads(text)
    except ValueError:
        return text
    return _Typed(text, "JSON")


def _date(days: int) -> Any:
    """Convert days since 1970 to a date, or to typed DuckDB text if it is out of Python's range."""
    known = temporal.date_of(days)
    return _Typed(_to_duckdb_era(temporal.date_text(days)), "DATE") if known is None else known


def _timestamp(micros: int) -> Any:
    """Convert microseconds since 1970 to a naive datetime, or to typed text if out of Python's range."""
    known = temporal.datetime_of(micros)
    return _Typed(_to_duckdb_era(temporal.timestamp_text(micros)), "TIMESTAMP") if known is None else known


def _timestamptz(micros: int) -> Any:
    """Convert microseconds since 1970 to a UTC datetime, or to typed text if out of Python's range."""
    known = temporal.datetime_of(micros, UTC)
    text = temporal.timestamp_text(micros, "+00")
    return _Typed(_to_duckdb_era(text), "TIMESTAMP WITH TIME ZONE") if known is None else known


def _time(micros: int) -> Any:
    """Convert microseconds since midnight to a time, or to typed text for 24:00:00. Raises ValueError."""
    if not 0 <= micros <= temporal.DAY_US:
        raise ValueError("time value is out of range")
    if micros == temporal.DAY_US:
        return _Typed("24:00:00", "TIME")
    return (datetime.min + timedelta(microseconds=micros)).time()


def _timetz(micros: int, offset: int) -> Any:
    """Convert microseconds since midnight and a UTC offset in seconds to DuckDB text typed as TIMETZ."""
    _time(micros)
    # DuckDB's client rejects a Python time with a negative UTC offset.
    return _Typed(temporal.time_text(micros) + temporal.offset_text(offset), "TIME WITH TIME ZONE")


def _interval(value: temporal.Interval) -> Any:
    """Convert (months, days, microseconds) to DuckDB text typed as INTERVAL."""
    # A Python timedelta would lose the months and change the number of days.
    months, days, micros = value
    return _Typed(f"{months} months {days} days {micros} microseconds", "INTERVAL")


def _to_duckdb_era(text: str) -> str:
    """Convert the BC notation of a date or timestamp from PostgreSQL's to DuckDB's."""
    if not text.endswith(" BC"):
        return text
    day, space, clock = text.removesuffix(" BC").partition(" ")
    return f"{day} (BC){space}{clock}"


# Text.


def _text(value: bytes) -> str:
    """Decode a parameter as UTF-8. Raises DataError (22021) for invalid bytes or a NUL."""
    if b"\0" in value:
        raise DataError('invalid byte sequence for encoding "UTF8": 0x00', sqlstate="22021")
    try:
        return value.decode()
    except UnicodeDecodeError as error:
        raise DataError(
            f'invalid byte sequence for encoding "UTF8": 0x{value[error.start]:02x}', sqlstate="22021"
        ) from None


def _text_bool(text: str) -> bool:
    """Parse a boolean: true, yes, on, 1, their opposites, or a unique prefix. Raises ValueError."""
    word = text.strip().lower()
    if word and word not in ("o",):
        if any(full.startswith(word) for full in _TRUE):
            return True
        if any(full.startswith(word) for full in _FALSE):
            return False
    raise ValueError


def _text_integer(text: str, oid: int) -> int:
    """Parse a decimal integer and check the range of its type. Raises ValueError, DataError (22003)."""
    text = text.strip()
    if not _INTEGER.fullmatch(text):
        raise ValueError
    return _integer(int(text), oid)


def _text_float(text: str) -> float:
    """Parse a float, which may be NaN or infinite. Raises ValueError, or DataError (22003) on overflow."""
    text = text.strip()
    if not _FLOAT.fullmatch(text):
        raise ValueError
    value = float(text)
    if math.isinf(value) and "inf" not in text.lower():
        raise DataError(f'"{text}" is out of range for type double precision', sqlstate="22003")
    return value


def _text_numeric(text: str) -> Decimal | float | _Typed:
    """Parse the text of a numeric parameter to a value that DuckDB can bind, normally a Decimal."""
    text = text.strip()
    if not _NUMERIC.fullmatch(text):
        raise ValueError
    return _numeric(Decimal(text))


def _text_date(text: str) -> Any:
    """Parse the text of a date parameter. A timestamp is accepted, and its time is dropped."""
    days = temporal.parse_date(text)
    if days is None:
        found = _require_parsed(temporal.parse_timestamp(text), "date", text)
        days = found[0] // temporal.DAY_US
    return _date(days)


def _text_timestamp(text: str) -> Any:
    """Parse a timestamp parameter, ignoring any UTC offset. Sub-microsecond digits make it TIMESTAMP_NS."""
    if _SUB_MICROSECOND.search(text):
        return _Typed(text, "TIMESTAMP_NS")
    # The offset is ignored, as in PostgreSQL.
    return _timestamp(_require_parsed(temporal.parse_timestamp(text), "timestamp", text)[0])


def _text_timestamptz(text: str) -> Any:
    """Parse a timestamptz parameter to a UTC datetime, or to a naive one if it has no offset."""
    clock, offset = _require_parsed(temporal.parse_timestamp(text), "timestamp with time zone", text)
    if offset is None:
        return _timestamp(clock)  # DuckDB interprets it in the session's time zone.
    return _timestamptz(clock - offset * temporal.SECOND_US)


def _text_time(text: str) -> Any:
    """Parse a time parameter, ignoring any UTC offset. Sub-microsecond digits make it TIME_NS."""
    if _SUB_MICROSECOND.search(text):
        return _Typed(text, "TIME_NS")
    return _time(_require_parsed(temporal.parse_time(text), "time", text)[0])


def _text_timetz(text: str) -> Any:
    """Parse a timetz parameter. Text without a UTC offset gives a plain time."""
    micros, offset = _require_parsed(temporal.parse_time(text), "time with time zone", text)
    return _time(micros) if offset is None else _timetz(micros, offset)


def _text_interval(text: str) -> Any:
    """Parse an interval parameter in PostgreSQL's or ISO 8601 style to a typed DuckDB value."""
    return _interval(_require_parsed(temporal.parse_interval(text), "interval", text))


def _require_parsed(found: _T | None, name: str, text: str) -> _T:
    """Return the result of a date or time parser, or raise DataError (22007) if it is None."""
    if found is None:
        raise DataError(f'invalid input syntax for type {name}: "{text}"', sqlstate="22007")
    return found


def _text_bit(text: str) -> Any:
    """Parse a string of 0s and 1s to a DuckDB BIT value. Raises ValueError for other characters."""
    if not _BITS.fullmatch(text):
        raise ValueError
    return _bits(text)


def _bits(text: str) -> Any:
    """Tag a string of 0s and 1s as a DuckDB BIT value. Raises DataError (22026) if it is empty."""
    if not text:
        raise DataError("empty bit strings are not supported", sqlstate="22026", hint="Use NULL instead.")
    return _Typed(text, "BIT")


# Binary.


def _binary_bool(data: bytes) -> bool:
    """Decode a one-byte boolean, which is true unless zero. Raises ValueError for another length."""
    if len(data) != 1:
        raise ValueError("a boolean must be one byte")
    return data != b"\0"


def _unpacker(layout: str) -> Callable[[bytes], Any]:
    """Return a function that unpacks one binary number of the `struct` format `layout`."""
    unpack = struct.Struct(layout).unpack
    return lambda data: unpack(data)[0]


def _binary_date(data: bytes) -> Any:
    """Decode a binary date parameter, which counts days since 2000 and may be infinite."""
    (days,) = struct.unpack("!i", data)
    if days in (temporal.INFINITE_DAYS, -(1 << 31)):
        return _date(temporal.INFINITE_DAYS if days > 0 else -temporal.INFINITE_DAYS)
    return _date(days + _POSTGRES_EPOCH_DAYS)


def _binary_micros(data: bytes) -> int:
    """Decode a binary timestamp to microseconds since 1970, preserving infinity."""
    (micros,) = struct.unpack("!q", data)
    if micros in (temporal.INFINITE_US, -(1 << 63)):
        return temporal.INFINITE_US if micros > 0 else -temporal.INFINITE_US
    return int(micros) + _POSTGRES_EPOCH_US


def _binary_timetz(data: bytes) -> Any:
    """Decode a binary timetz parameter: microseconds since midnight, and seconds west of UTC."""
    micros, west = struct.unpack("!qi", data)
    return _timetz(micros, -west)


def _binary_interval(data: bytes) -> Any:
    """Decode a binary interval parameter (microseconds, days, months) to a typed DuckDB value."""
    micros, days, months = struct.unpack("!qii", data)
    return _interval((months, days, micros))


def _binary_bit(data: bytes) -> Any:
    """Decode a binary bit string, a bit count followed by packed bits, to a DuckDB BIT value."""
    (count,) = struct.unpack_from("!i", data)
    if count < 0 or len(data) != 4 + (count + 7) // 8:
        raise ValueError("invalid bit string length")
    return _bits("".join(f"{byte:08b}" for byte in data[4:])[:count])


def _binary_jsonb(data: bytes) -> str:
    """Return the JSON text of a binary jsonb value, after checking its version byte. Raises ValueError."""
    if data[:1] != b"\x01":
        raise ValueError("unsupported jsonb version number")
    return _text(data[1:])


_RANGES = {
    types.INT2: (-(1 << 15), (1 << 15) - 1),
    types.INT4: (-(1 << 31), (1 << 31) - 1),
    types.INT8: (-(1 << 63), (1 << 63) - 1),
    types.OID: (0, (1 << 32) - 1),
}

_TEXT: dict[int, Callable[[str], Any]] = {
    types.BOOL: _text_bool,
    types.BYTEA: bytea.read,
    **{oid: partial(_text_integer, oid=oid) for oid in _RANGES},
    types.FLOAT4: _text_float,
    types.FLOAT8: _text_float,
    types.NUMERIC: _text_numeric,
    types.DATE: _text_date,
    types.TIME: _text_time,
    types.TIMESTAMP: _text_timestamp,
    types.TIMESTAMPTZ: _text_timestamptz,
    types.INTERVAL: _text_interval,
    types.TIMETZ: _text_timetz,
    types.BIT: _text_bit,
    types.VARBIT: _text_bit,
    types.UUID: uuid.UUID,
    types.JSON: _json,
    types.JSONB: _json,
}
"""These are the text decoders by OID. Values of other types stay strings."""

_BINARY: dict[int, Callable[[bytes], Any]] = {
    types.BOOL: _binary_bool,
    types.BYTEA: bytes,
    types.INT8: _unpacker("!q"),
    types.INT2: _unpacker("!h"),
    types.INT4: _unpacker("!i"),
    types.OID: _unpacker("!I"),
    types.FLOAT4: _unpacker("!f"),
    types.FLOAT8: _unpacker("!d"),
    types.NUMERIC: lambda data: _numeric(parse_numeric_binary(data)),
    types.DATE: _binary_date,
    types.TIME: lambda data: _time(struct.unpack("!q", data)[0]),
    types.TIMESTAMP: lambda data: _timestamp(_binary_micros(data)),
    types.TIMESTAMPTZ: lambda data: _timestamptz(_binary_micros(data)),
    types.INTERVAL: _binary_interval,
    types.TIMETZ: _binary_timetz,
    types.BIT: _binary_bit,
    types.VARBIT: _binary_bit,
    types.UUID: lambda data: uuid.UUID(bytes=data),
    types.JSON: lambda data: _json(_text(data)),
    types.JSONB: lambda data: _json(_binary_jsonb(data)),
}


def _name(oid: int) -> str:
    """Return the SQL name of a PostgreSQL type OID, such as `integer[]`, or `text` if the OID is unknown."""
    known = by_oid(oid)
    if known is None:
        return "text"
    if known.element:
        return f"{_name(known.element)}[]"
    return _SQL_TYPE_NAMES.get(known.name, known.name)


_SQL_TYPE_NAMES = {
    "bool": "boolean",
    "int2": "smallint",
    "int4": "integer",
    "int8": "bigint",
    "float4": "real",
    "float8": "double precision",
    "varbit": "bit varying",
    "timestamptz": "timestamp with time zone",
    "timetz": "time with time zone",
}
