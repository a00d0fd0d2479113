"""Reads single rows from Arrow as the tuples of point statements, straight from the buffers.

The values equal those of DuckDB's client. Arrow's scalars take several times as long, and release the GIL.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from datetime import MAXYEAR, MINYEAR, date, datetime, timedelta
from decimal import Context, Decimal
from functools import cache, partial
from struct import calcsize
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ..types import Row
from .key_values import storage_type
from .row_writes import Field

if TYPE_CHECKING:
    import pyarrow as pa

MAX_VALUE_BYTES = 4000
"""A value in a cache or write set has at most this size. DuckDB's indexes accept at least as much."""
INEXACT: Row = ("inexact",)
"""A lookup returns this for a row that only DuckDB can provide. Compare it by identity."""

Decoder = Callable[[int], Row]
"""This returns the row at a position, or INEXACT."""

_Getter = Callable[[int], Any]
_CODES = {
    **dict(zip(("int8", "int16", "int32", "int64", "double"), "bhiqd", strict=True)),
    **dict(zip(("uint8", "uint16", "uint32", "uint64"), "BHIQ", strict=True)),
}
_OFFSET_CODES = {"string": "i", "binary": "i", "large_string": "q", "large_binary": "q"}
_EXACT = Context(prec=38)


def decoder_of(rows: pa.RecordBatch, fields: Sequence[Field]) -> Decoder:
    """Return the decoder for some columns of a batch that has rows, and no string views."""
    getters = [_getter(rows.column(name[1:-1].replace('""', '"')), kind) for name, kind in fields]

    def decode(at: int) -> Row:
        try:
            return tuple([get(at) for get in getters])
        except OverflowError:
            return INEXACT

    return decode


def _getter(column: pa.Array, kind: str) -> _Getter:
    """Return a function for a column's values, which raises OverflowError for one that is too long or infinite."""
    validity, *buffers = (memoryview(buffer or b"").cast("B") for buffer in column.buffers())
    get, first = _value_getter(storage_type(column.type), kind, buffers), column.offset
    if not column.null_count:
        return (lambda at: get(at + first)) if first else get
    return lambda at: get(at + first) if validity[at + first >> 3] >> (at + first & 7) & 1 else None


def _value_getter(stored: pa.DataType, kind: str, buffers: Sequence[memoryview]) -> _Getter:
    """Return a function for the value at a position of the buffers, which is not NULL."""
    data, name = buffers[-1], str(stored)
    if name in _OFFSET_CODES:
        return partial(_text, _numbers(buffers[0], _OFFSET_CODES[name]), data, kind != "BLOB")
    if kind == "UUID":
        return lambda at: UUID(int=int.from_bytes(data[16 * at : 16 * at + 16]))
    if kind.startswith("DECIMAL"):
        return partial(_decimal, data, stored.byte_width, -stored.scale)
    number = _numbers(data, _CODES[name]).__getitem__
    if (convert := _conversions().get(kind)) is None:
        return number
    return lambda at: convert(number(at))


def _numbers(data: memoryview, code: Any) -> memoryview:
    """Return a buffer as numbers of a `struct` format, without any padding at its end."""
    return data[: len(data) - len(data) % calcsize(code)].cast(code)


def _text(offsets: memoryview, data: memoryview, is_text: bool, at: int) -> str | bytes:
    """Return one string or BLOB."""
    value = data[offsets[at] : offsets[at + 1]]
    if len(value) > MAX_VALUE_BYTES:
        raise OverflowError
    return str(value, "utf-8") if is_text else value.tobytes()


def _decimal(data: memoryview, width: int, exponent: int, at: int) -> Decimal:
    """Return one decimal, with all the digits of its scale."""
    return _EXACT.scaleb(
        int.from_bytes(data[width * at : width * at + width], "little", signed=True), exponent
    )


def _double(value: float) -> float:
    """Return a finite number."""
    if not math.isfinite(value):
        raise OverflowError
    return value


def _moment(epoch: date, days: int, microseconds: int) -> date:
    """Return a date or timestamp that can be converted to any time zone."""
    value = epoch + timedelta(days, 0, microseconds)
    if not MINYEAR < value.year < MAXYEAR:
        raise OverflowError
    return value


@cache
def _conversions() -> Mapping[str, Callable[[Any], Any]]:
    """Return for some types the function that turns a stored number into its value."""
    from zoneinfo import ZoneInfo  # Imported lazily: it reads files.

    return {
        "BOOLEAN": bool,
        "DOUBLE": _double,
        "DATE": partial(_moment, date(1970, 1, 1), microseconds=0),
        "TIMESTAMP": partial(_moment, datetime(1970, 1, 1), 0),
        "TIMESTAMPTZ": partial(_moment, datetime(1970, 1, 1, tzinfo=ZoneInfo("UTC")), 0),
    }
