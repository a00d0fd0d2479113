"""Single values are encoded in PostgreSQL's text and binary formats, by one function per type and format.

A value comes from DuckDB's client or from Arrow through `columns.py`. In the latter case dates and times are integers
and intervals are tuples, as in `engine/postgres/values/temporal.py`. DuckDB's client returns text for values outside
Python's range, and that text is parsed here.

A value that a format cannot represent raises DataError 22008 or 22003; none is changed silently.
"""

from __future__ import annotations

import struct
import uuid
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Any

from duckraft.engine.errors import DataError
from duckraft.engine.postgres.api import parse_interval, parse_time, parse_timestamp, temporal, types

from .arrays import array_binary
from .numbers import double_text, float_text, numeric_binary, numeric_text

Encoder = Callable[[Any], bytes]

_POSTGRES_EPOCH_DAYS = 10_957
_POSTGRES_EPOCH_US = _POSTGRES_EPOCH_DAYS * temporal.DAY_US
_MICROSECOND = timedelta(microseconds=1)
_oid = struct.Struct("!I").pack

_int2, _int4, _int8 = struct.Struct("!h").pack, struct.Struct("!i").pack, struct.Struct("!q").pack
_float4, _float8 = struct.Struct("!f").pack, struct.Struct("!d").pack
_tid = struct.Struct("!IH").pack
_interval, _timetz = struct.Struct("!qii").pack, struct.Struct("!qi").pack


def any_text(value: Any) -> str:
    """Format a value of unknown SQL type, such as a struct field, as PostgreSQL text by its Python type."""
    encoder = _BY_CLASS.get(type(value))
    return str(value) if encoder is None else encoder(value).decode()


def _text(value: Any) -> bytes:
    """Encode `str(value)` as UTF-8. This is the default for types without an encoder of their own."""
    # DuckDB's strings are valid UTF-8, so they contain no lone surrogates.
    return str(value).encode()


def _bool_text(value: Any) -> bytes:
    """Encode a boolean as `t` or `f`."""
    return b"t" if value else b"f"


def _int_text(value: Any) -> bytes:
    """Encode an integer as ASCII decimal digits."""
    return b"%d" % value


def _bytea_text(value: Any) -> bytes:
    """Encode bytes in bytea's hex format: a backslash, `x`, and two digits per byte."""
    return b"\\x" + bytes(value).hex().encode()


def _double_text(value: Any) -> bytes:
    """Encode a 64-bit float as PostgreSQL's text, with the fewest digits that round-trip."""
    return double_text(value).encode()


def _float_text(value: Any) -> bytes:
    """Encode a 32-bit float as PostgreSQL's text, with the fewest digits that round-trip."""
    return float_text(value).encode()


def _numeric_text(value: Any) -> bytes:
    """Encode a decimal as text with all its digits and no exponent."""
    return numeric_text(value).encode()


def _parsed[T](parse: Callable[[str], T], text: str) -> T:
    """Parse DuckDB's text for a date, time or interval. Raises DataError (22008)."""
    try:
        return parse(text)
    except ValueError, OverflowError:
        raise DataError(f'"{text}" cannot be represented in PostgreSQL format', sqlstate="22008") from None


def _days(value: Any) -> int:
    """Convert a date, given as a number, a `date` or text, to days since 1970. Raises DataError (22008)."""
    if isinstance(value, int):
        return value
    if isinstance(value, date):
        return temporal.days_of(value)
    return _parsed(parse_timestamp, value).days


def _micros(value: Any) -> int:
    """Convert a timestamp (number, `datetime` or text) to UTC microseconds since 1970. Raises DataError."""
    if isinstance(value, int):
        return value
    if isinstance(value, datetime):
        return temporal.micros_of(value)
    return _parsed(parse_timestamp, value).truncated().utc_us


def _date_text(value: Any) -> bytes:
    """Encode a date as PostgreSQL's ISO text, including infinite and BC dates."""
    if isinstance(value, str):
        return _to_postgres_era(value)
    return temporal.date_text(_days(value)).encode()


def _timestamp_text(value: Any) -> bytes:
    """Encode a timestamp as PostgreSQL's ISO text, without trailing zeros in its fraction."""
    if isinstance(value, str):
        return _to_postgres_era(value)
    if isinstance(value, datetime):
        text = value.isoformat(" ")
        return (text.rstrip("0") if value.microsecond else text).encode()
    return temporal.timestamp_text(value).encode()


def _timestamptz_text(value: Any) -> bytes:
    """Encode a timestamp with time zone as its local time followed by its UTC offset."""
    if isinstance(value, str):
        return _to_postgres_era(value)
    offset = value.utcoffset() or timedelta()
    clock = value.replace(tzinfo=None)
    return _timestamp_text(clock) + temporal.offset_text(int(offset.total_seconds())).encode()


def _to_postgres_era(text: str) -> bytes:
    """Convert DuckDB's text for a date or timestamp to PostgreSQL's, which differs only in the place of `BC`."""
    if " (BC)" in text:
        text = text.replace(" (BC)", "", 1) + " BC"
    return text.encode()


def _time_us(value: Any) -> int:
    """Convert a time (number, `time` or text) to microseconds since midnight. Raises DataError (22008)."""
    if isinstance(value, int):
        return value
    if isinstance(value, time):
        return temporal.time_micros(value)
    return _parsed(parse_time, value).truncated().time_us


def _time_text(value: Any) -> bytes:
    """Encode a time of day as HH:MM:SS, followed by any fractional seconds."""
    if isinstance(value, str):
        return value.encode()
    return temporal.time_text(_time_us(value)).encode()


def _timetz_parts(value: Any) -> tuple[int, int]:
    """Return a time's microseconds since midnight and its UTC offset in seconds."""
    if isinstance(value, time):
        offset = value.utcoffset() or timedelta()
        return temporal.time_micros(value), int(offset.total_seconds())
    found = _parsed(parse_time, value)
    return found.time_us, found.offset_s or 0


def _timetz_text(value: Any) -> bytes:
    """Encode a time with time zone as HH:MM:SS, any fractional seconds, and its UTC offset."""
    micros, offset = _timetz_parts(value)
    return (temporal.time_text(micros) + temporal.offset_text(offset)).encode()


def _interval_parts(value: Any) -> temporal.Interval:
    """Convert a timedelta, text or tuple to (months, days, microseconds). Raises DataError (22008)."""
    if isinstance(value, timedelta):
        return 0, value.days, (value - timedelta(days=value.days)) // _MICROSECOND
    months, days, micros = _parsed(parse_interval, value) if isinstance(value, str) else value
    return months, days, micros


def iso_interval_text(value: Any) -> bytes:
    """Encode an interval in the `iso_8601` style."""
    return temporal.iso_interval_text(_interval_parts(value)).encode()


def _interval_text(value: Any) -> bytes:
    """Encode an interval in the `postgres` style, such as `1 year 2 mons 03:04:05`."""
    return temporal.interval_text(_interval_parts(value)).encode()


def _bool_binary(value: Any) -> bytes:
    """Encode a boolean as one byte, 1 or 0."""
    return b"\x01" if value else b"\x00"


def _date_binary(value: Any) -> bytes:
    """Encode a date as 32-bit days since 2000, with the extreme values for infinity."""
    days = _days(value)
    if abs(days) == temporal.INFINITE_DAYS:
        return _int4(temporal.INFINITE_DAYS if days > 0 else -(1 << 31))
    return _pack_checked(_int4, days - _POSTGRES_EPOCH_DAYS, "date")


def _timestamp_binary(value: Any) -> bytes:
    """Encode a timestamp as 64-bit microseconds since 2000, with the extreme values for infinity."""
    micros = _micros(value)
    if abs(micros) == temporal.INFINITE_US:
        return _int8(temporal.INFINITE_US if micros > 0 else -(1 << 63))
    return _pack_checked(_int8, micros - _POSTGRES_EPOCH_US, "timestamp")


def _pack_checked(pack: Callable[[int], bytes], value: int, kind: str) -> bytes:
    """Pack the integer of a date or timestamp. Raises DataError (22008) if it overflows the binary format."""
    try:
        return pack(value)
    except struct.error:
        raise DataError(
            f"{kind} is out of range for the binary format",
            sqlstate="22008",
            hint="Request it in text format.",
        ) from None


def _time_binary(value: Any) -> bytes:
    """Encode a time as 64-bit microseconds since midnight."""
    return _int8(_time_us(value))


def _timetz_binary(value: Any) -> bytes:
    """Encode a timetz as microseconds since midnight, followed by its zone in seconds west of UTC."""
    micros, offset = _timetz_parts(value)
    return _timetz(micros, -offset)


def _interval_binary(value: Any) -> bytes:
    """Encode an interval in binary format: microseconds, days and months."""
    months, days, micros = _interval_parts(value)
    return _interval(micros, days, months)


def _bit_binary(value: Any) -> bytes:
    """Encode a string of 0s and 1s as its bit count, followed by the bits packed into bytes."""
    padded = value.ljust(-(-len(value) // 8) * 8, "0")
    return _int4(len(value)) + bytes(int(padded[at : at + 8], 2) for at in range(0, len(padded), 8))


def _jsonb_binary(value: Any) -> bytes:
    """Encode JSON text as binary jsonb: a version byte followed by the text."""
    return b"\x01" + _text(value)  # The version of the format.


def _uuid_binary(value: Any) -> bytes:
    """Encode a UUID, given as an object or as text, as its 16 bytes."""
    data: bytes = (value if isinstance(value, uuid.UUID) else uuid.UUID(value)).bytes
    return data


def _vector_text(value: Any) -> bytes:
    """Encode an int2vector or oidvector as numbers separated by spaces."""
    return " ".join(map(str, value)).encode()


def _tid_text(value: Any) -> bytes:
    """Encode a `ctid` struct as the text `(block,offset)`."""
    return "({ctid_block},{ctid_offset})".format(**value).encode()


def _tid_binary(value: Any) -> bytes:
    """Encode a `ctid` struct as a 32-bit block number and a 16-bit offset."""
    return _tid(value["ctid_block"], value["ctid_offset"])


TEXT: dict[int, Encoder] = {
    types.BOOL: _bool_text,
    types.BYTEA: _bytea_text,
    types.INT8: _int_text,
    types.INT2: _int_text,
    types.INT4: _int_text,
    types.OID: _int_text,
    types.TID: _tid_text,
    types.INT2VECTOR: _vector_text,
    types.OIDVECTOR: _vector_text,
    types.FLOAT4: _float_text,
    types.FLOAT8: _double_text,
    types.NUMERIC: _numeric_text,
    types.DATE: _date_text,
    types.TIME: _time_text,
    types.TIMESTAMP: _timestamp_text,
    types.TIMESTAMPTZ: _timestamptz_text,
    types.INTERVAL: _interval_text,
    types.TIMETZ: _timetz_text,
}
"""These are the text encoders by OID. Values of other types are encoded with `str`."""

BINARY: dict[int, Encoder] = {
    types.BOOL: _bool_binary,
    types.BYTEA: bytes,
    types.INT8: _int8,
    types.INT2: _int2,
    types.INT4: _int4,
    types.OID: _oid,
    types.TID: _tid_binary,
    types.INT2VECTOR: partial(array_binary, element=_int2, element_oid=types.INT2),
    types.OIDVECTOR: partial(array_binary, element=_oid, element_oid=types.OID),
    types.FLOAT4: _float4,
    types.FLOAT8: _float8,
    types.NUMERIC: numeric_binary,
    types.DATE: _date_binary,
    types.TIME: _time_binary,
    types.TIMESTAMP: _timestamp_binary,
    types.TIMESTAMPTZ: _timestamp_binary,
    types.INTERVAL: _interval_binary,
    types.TIMETZ: _timetz_binary,
    types.BIT: _bit_binary,
    types.VARBIT: _bit_binary,
    types.JSONB: _jsonb_binary,
    types.UUID: _uuid_binary,
}

_BY_CLASS: dict[type[Any], Encoder] = {
    bool: _bool_text,
    float: _double_text,
    Decimal: _numeric_text,
    bytes: _bytea_text,
    date: _date_text,
    datetime: lambda value: _timestamptz_text(value) if value.tzinfo else _timestamp_text(value),
    time: lambda value: _timetz_text(value) if value.tzinfo else _time_text(value),
    timedelta: _interval_text,
}


def text_encoder(oid: int) -> Encoder:
    """Return the function that encodes values of a non-array type OID in PostgreSQL's text format."""
    return TEXT.get(oid, _text)


def binary_encoder(oid: int) -> Encoder:
    """Return the function that encodes values of a non-array type OID in PostgreSQL's binary format."""
    return BINARY.get(oid, _text)
