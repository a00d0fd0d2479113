"""Text and binary parameters are decoded into values that DuckDB's client binds with the same meaning.

Every type that can occur in a result is accepted in both formats. `duckraft.engine.postgres.values` parses text, and
invalid binary input raises DataError (22P03). Intervals, and dates and times that Python cannot represent, become typed
DuckDB values. `backend.py` supplies each parameter's type.
"""

from __future__ import annotations

import json
import re
import struct
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import Any

from duckraft.engine.data_api import typed_value
from duckraft.engine.errors import DataError, NotSupportedError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.api import (
    DEFAULT_OPTIONS,
    PLAIN_TIMESTAMP,
    InputOptions,
    by_oid,
    input_of,
    map_elements,
    parse_array,
    parse_interval,
    parse_time,
    parse_timestamp,
    scalars,
    temporal,
    types,
)

from .arrays import parse_array_binary
from .numbers import parse_numeric_binary
from .plain_elements import INTEGER_RANGES, are_json_containers, converted, skip_json

_POSTGRES_EPOCH_DAYS = 10_957
_POSTGRES_EPOCH_US = _POSTGRES_EPOCH_DAYS * temporal.DAY_US
_MAX_DIGITS = 38
_MAX_DIGITS_OF_INTEGERS = 1000
_LARGE_INTEGERS = {"HUGEINT": range(-(2**127), 2**127), "UHUGEINT": range(2**128)}
"""These types hold integers too large for DECIMAL. Still larger integers become BIGNUM."""

_INTEGER_FORMATS = {types.INT2: ("h", 2), types.INT4: ("i", 4), types.INT8: ("q", 8)}
_FLAT_HEADER = struct.Struct("!iiIi4x")
"""This has an array's number of dimensions, its flag for NULLs, its element type and its length."""
_STRING_TYPES = (types.TEXT, types.VARCHAR)
_PLAIN_TIMESTAMP = re.compile(f"(?!.{{11}}24){PLAIN_TIMESTAMP}".encode()).fullmatch
"""Python would accept 24:00:00 after a date that does not exist."""
_PLAIN_INTEGER = re.compile(rb"-?\d{1,19}").fullmatch


def decode(value: bytes, oid: int, code: int, options: InputOptions = DEFAULT_OPTIONS) -> Any:
    """Decode the bytes of a non-NULL Bind parameter to a value that DuckDB can bind. Raises errors.Error.

    `oid` is its type, or 0 if unknown. `code` is 0 for text and 1 for binary.
    """
    if not code and oid in INTEGER_RANGES and _PLAIN_INTEGER(value):  # This is the most common case.
        number = int(value)
        if number in INTEGER_RANGES[oid]:
            return number
    if code == 1 and oid in _INTEGER_FORMATS and len(value) == _INTEGER_FORMATS[oid][1]:
        return int.from_bytes(value, signed=True)
    if oid in _STRING_TYPES and code in (0, 1):
        return _text(value)
    if not code and oid in (types.TIMESTAMP, types.TIMESTAMPTZ) and (moment := _iso_timestamp(value, oid)):
        return moment
    known = by_oid(oid)
    if known is None and code:
        raise NotSupportedError(
            f"binary format is not supported for parameters of type OID {oid}", hint="Send them as text."
        )
    if code not in (0, 1):
        raise DataError(f"unsupported format code: {code}", sqlstate="22023")
    try:
        if known is not None and known.element:
            return _to_bindable(_array(value, known.element, code, options))
        return _to_bindable(_scalar(value, oid, code, options))
    except (ValueError, struct.error, OverflowError) as error:
        if code:
            raise DataError(
                f"incorrect binary data format for a value of type {_name(oid)}",
                sqlstate="22P03",
                detail=str(error),
            ) from None
        shown = value[:100].decode(errors="replace")
        raise DataError(f'invalid input syntax for type {_name(oid)}: "{shown}"', sqlstate="22P02") from None


def _iso_timestamp(value: bytes, oid: int) -> datetime | None:
    """Decode a plain timestamp with Python's much faster parser, or return None."""
    try:
        moment = datetime.fromisoformat(value.decode()) if _PLAIN_TIMESTAMP(value) else None
        if moment is None or moment.tzinfo is None:
            return moment
        return moment.astimezone(UTC) if oid == types.TIMESTAMPTZ else moment.replace(tzinfo=None)
    except ValueError, OverflowError:
        return None


def _scalar(value: bytes, oid: int, code: int, options: InputOptions) -> Any:
    """Decode a non-array parameter by its type OID and format. A type without a decoder gives a string."""
    if code and oid in _JSON_TYPES:
        return _parsed(_binary_jsonb(value) if oid == types.JSONB else _text(value), oid, options)
    return _BINARY.get(oid, _text)(value) if code else _parsed(_text(value), oid, options)


def _parsed(text: str, oid: int, options: InputOptions) -> Any:
    """Parse the text of a non-array value. Raises DataError."""
    try:
        if oid in _JSON_TYPES and options.is_strict():
            scalars.checked_json(text)
        return _DATETIMES[oid](text, options) if oid in _DATETIMES else _TEXT.get(oid, str)(text)
    except (ValueError, OverflowError) as cause:
        if (reader := input_of(types.duckdb_type(oid) or "")) is None:
            raise
        raise reader.error(text, cause) from None


def _array(value: bytes, element: int, code: int, options: InputOptions) -> Any:
    """Decode a text or binary array parameter to nested lists of decoded elements."""
    if not code:
        items = parse_array(_text(value))
        if element in _STRING_TYPES:
            return items
        if element in _JSON_TYPES and are_json_containers(items):
            return typed_value(items, "JSON[]")
        if (values := converted(items, element)) is not None:
            return values
        return map_elements(items, partial(_parsed, oid=element, options=options))
    if element in _INTEGER_FORMATS and (integers := _binary_integers(value, element)) is not None:
        return integers
    inner, items = parse_array_binary(value)
    # An unknown OID is an enum, with text labels.
    is_enum = element == types.TEXT and by_oid(inner) is None
    if items and inner != element and not is_enum:
        raise ValueError(f"unexpected element type OID {inner}")
    return map_elements(items, partial(_scalar, oid=element, code=code, options=options))


def _binary_integers(data: bytes, element: int) -> list[int] | None:
    """Decode a flat binary array of integers in one call, or return None if it has a NULL or is invalid."""
    code, size = _INTEGER_FORMATS[element]
    count, rest = divmod(len(data) - _FLAT_HEADER.size, 4 + size)
    if count < 1 or rest or _FLAT_HEADER.unpack_from(data) != (1, 0, element, count):
        return None
    sizes, numbers = zip(*struct.iter_unpack(f"!i{code}", data[_FLAT_HEADER.size :]), strict=True)
    return [*numbers] if sizes.count(size) == count else None


@dataclass(frozen=True, slots=True)
class _Typed:
    """A `_Typed` is a value that Python cannot represent, given as DuckDB's text and type name."""

    text: str
    kind: str


def _to_bindable(value: Any) -> Any:
    """Convert type-tagged text, or a list with some, to a typed DuckDB value. Return other values unchanged."""
    if isinstance(value, _Typed):
        return typed_value(value.text, value.kind)
    if (
        isinstance(value, list)
        and not {_Typed, list}.isdisjoint(map(type, value))
        and (kinds := {item.kind for item in _flat(value) if isinstance(item, _Typed)})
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
        skip_json(text)
    except ValueError:
        try:
            json.loads(text)  # This also takes NaN, as DuckDB does.
        except ValueError:
            return text
    return _Typed(text, "JSON")


def _date(days: int) -> Any:
    """Convert days since 1970 to a date, or to typed DuckDB text if it is out of Python's range."""
    known = temporal.date_of(days)
    return _Typed(temporal.with_duckdb_era(temporal.date_text(days)), "DATE") if known is None else known


def _timestamp(micros: int) -> Any:
    """Convert microseconds since 1970 to a naive datetime, or to typed text if out of Python's range."""
    known = temporal.datetime_of(micros)
    return (
        _Typed(temporal.with_duckdb_era(temporal.timestamp_text(micros)), "TIMESTAMP")
        if known is None
        else known
    )


def _timestamptz(micros: int) -> Any:
    """Convert microseconds since 1970 to a UTC datetime, or to typed text if out of Python's range."""
    known = temporal.datetime_of(micros, UTC)
    text = temporal.timestamp_text(micros, "+00")
    return _Typed(temporal.with_duckdb_era(text), "TIMESTAMP WITH TIME ZONE") if known is None else known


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
    return _Typed(temporal.duckdb_interval_text(value), "INTERVAL")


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


def _text_timestamptz(text: str, options: InputOptions) -> Any:
    """Parse a timestamptz parameter to a UTC datetime, or to a naive one for DuckDB to read in the session's zone."""
    value = parse_timestamp(text, options)
    return _timestamp(value.local_us) if value.offset_s is None else _timestamptz(value.utc_us)


def _text_timetz(text: str, options: InputOptions) -> Any:
    """Parse a timetz parameter. Without a zone, it gets the session's current offset."""
    value = parse_time(text, options)
    offset_s = parse_time("now", options).offset_s if value.offset_s is None else value.offset_s
    return _timetz(value.time_us, offset_s or 0)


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
    return _Typed(scalars.checked_bits("".join(f"{byte:08b}" for byte in data[4:])[:count]), "BIT")


def _binary_jsonb(data: bytes) -> str:
    """Return the JSON text of a binary jsonb value, after checking its version byte. Raises ValueError."""
    if data[:1] != b"\x01":
        raise ValueError("unsupported jsonb version number")
    return _text(data[1:])


_JSON_TYPES = (types.JSON, types.JSONB)
_DATETIMES: dict[int, Callable[[str, InputOptions], Any]] = {
    types.DATE: lambda text, options: _date(parse_timestamp(text, options).days),
    types.TIME: lambda text, options: _time(parse_time(text, options).time_us),
    types.TIMESTAMP: lambda text, options: _timestamp(parse_timestamp(text, options).local_us),
    types.TIMESTAMPTZ: _text_timestamptz,
    types.TIMETZ: _text_timetz,
}
_TEXT: dict[int, Callable[[str], Any]] = {
    types.BOOL: scalars.parse_boolean,
    types.BYTEA: scalars.parse_bytea,
    **{oid: partial(scalars.parse_integer, valid=valid) for oid, valid in INTEGER_RANGES.items()},
    types.FLOAT4: partial(scalars.parse_float, is_single=True),
    types.FLOAT8: scalars.parse_float,
    types.NUMERIC: lambda text: _numeric(scalars.parse_numeric(text)),
    types.INTERVAL: lambda text: _interval(parse_interval(text)),
    **dict.fromkeys((types.BIT, types.VARBIT), lambda text: _Typed(scalars.parse_bits(text), "BIT")),
    types.UUID: scalars.parse_uuid,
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
