"""Fixed-size values are converted between Arrow and the raw data of a vector.

A NULL is written as DuckDB writes it, never as whatever Arrow's buffer happens to contain. Only values that DuckDB
could have produced are accepted. `upload_types.py` defines the Arrow types.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from duckraft.engine.errors import invariant

from .arrays import Numbers, Valid, build_array, numbers
from .serial import malformed
from .types import Id, LogicalType
from .upload_types import arrow_type

_WIDE = np.dtype([("lower", "<u8"), ("upper", "<i8")])
_INTERVAL = np.dtype([("months", "<i4"), ("days", "<i4"), ("micros", "<i8")])
_TOP_BIT = -(2**63)
_DAY_US = 86_400_000_000
_ZONE_S_MAX = 57_599
_INFINITY = 2**63 - 1
_FIRST_DAY_US, _FIRST_DAY_NS = (-(_INFINITY // day) * day for day in (_DAY_US, _DAY_US * 1000))

_TIMESTAMPS = (
    Id.TIMESTAMP_S,
    Id.TIMESTAMP_MS,
    Id.TIMESTAMP,
    Id.TIMESTAMP_NS,
    Id.TIMESTAMPTZ,
    Id.TIMESTAMPTZ_NS,
)
_DTYPES: dict[Id, npt.DTypeLike] = {
    **dict.fromkeys((Id.BOOLEAN, Id.TINYINT), "i1"),
    Id.SMALLINT: "<i2",
    **dict.fromkeys((Id.NULL, Id.INTEGER, Id.DATE), "<i4"),
    **dict.fromkeys((Id.BIGINT, Id.TIME, Id.TIME_NS, Id.TIMETZ, *_TIMESTAMPS), "<i8"),
    Id.UTINYINT: "u1",
    Id.USMALLINT: "<u2",
    Id.UINTEGER: "<u4",
    Id.UBIGINT: "<u8",
    Id.FLOAT: "<f4",
    Id.DOUBLE: "<f8",
    **dict.fromkeys((Id.HUGEINT, Id.UUID), _WIDE),
    Id.UHUGEINT: [("lower", "<u8"), ("upper", "<u8")],
    Id.INTERVAL: _INTERVAL,
}
_RANGES = {
    Id.BOOLEAN: (0, 1),
    Id.DATE: (-(2**31 - 1), 2**31 - 1),
    Id.TIME: (0, _DAY_US),
    Id.TIME_NS: (0, _DAY_US * 1000),
    Id.TIMETZ: (0, _DAY_US << 24 | 2 * _ZONE_S_MAX),
    Id.TIMESTAMP_S: (_FIRST_DAY_US // 10**6, _INFINITY // 10**6),
    Id.TIMESTAMP_MS: (_FIRST_DAY_US // 10**3, _INFINITY // 10**3),
    **dict.fromkeys((Id.TIMESTAMP, Id.TIMESTAMPTZ), (_FIRST_DAY_US, _INFINITY)),
    **dict.fromkeys((Id.TIMESTAMP_NS, Id.TIMESTAMPTZ_NS), (_FIRST_DAY_NS, _INFINITY)),
}
"""DuckDB imports times outside these ranges from Arrow, and a cast that then fails may invalidate its instance."""
_PRINTED_INTERVAL = (
    r"^(?:(?P<years>-?\d+) years? ?)?(?:(?P<months>-?\d+) months? ?)?(?:(?P<days>-?\d+) days? ?)?"
    r"(?:(?P<sign>-?)(?P<hours>\d+):(?P<minutes>\d+):(?P<seconds>\d+)\.?(?P<fraction>\d*))?$"
)


def dtype_of(kind: LogicalType) -> np.dtype[Any]:
    """Return the NumPy dtype of DuckDB's physical representation of a type."""
    if kind.id is Id.DECIMAL:
        return np.dtype(
            "<i2" if kind.size <= 4 else "<i4" if kind.size <= 9 else "<i8" if kind.size <= 18 else _WIDE
        )
    if kind.id is Id.ENUM:
        return np.dtype("u1" if len(kind.labels) <= 0xFF else "<u2" if len(kind.labels) <= 0xFFFF else "<u4")
    return np.dtype(_DTYPES[kind.id])


def to_raw(array: pa.Array, kind: LogicalType, valid: Valid) -> Numbers:
    """Convert a fixed-width Arrow array to a NumPy array in DuckDB's physical layout, with placeholders for NULL.

    The array must not be an extension array.
    """
    dtype = dtype_of(kind)
    values = (
        np.zeros(len(array), dtype) if array.null_count == len(array) else _to_physical(array, kind, dtype)
    )
    if valid is not None:
        values = values.copy()
        values[~valid] = _null_placeholder(dtype)
    return values


def _null_placeholder(dtype: np.dtype[Any]) -> Any:
    """Return the placeholder that DuckDB stores for a NULL: NaN or the smallest integer, in each field."""
    if dtype.names is not None:
        return tuple(_null_placeholder(dtype[name]) for name in dtype.names)
    return np.nan if dtype.kind == "f" else np.iinfo(dtype).min


def _to_physical(array: pa.Array, kind: LogicalType, dtype: np.dtype[Any]) -> Numbers:
    """Convert an Arrow array to DuckDB's physical representation, with arbitrary values at its NULLs."""
    given = array.type
    if pa.types.is_boolean(given):
        return numbers(array.cast(pa.int8()), dtype)
    if kind.id is Id.ENUM:
        return _enum_indexes(array, kind).astype(dtype)
    if kind.id is Id.INTERVAL:
        return _intervals(array)
    if kind.id is Id.DECIMAL and given.byte_width > dtype.itemsize:
        # The data is little-endian, and each number fits in its low bytes.
        return numbers(array, f"V{given.byte_width}").view(dtype)[:: given.byte_width // dtype.itemsize]
    invariant(
        pa.types.is_primitive(given) or pa.types.is_fixed_size_binary(given) or pa.types.is_decimal(given),
        f"{kind.id.name} does not come as {given}",
    )
    invariant(given.byte_width == dtype.itemsize, f"{kind.id.name} does not come as {given}")
    values = numbers(array, dtype)
    if kind.id is Id.UUID:
        values = _reversed(values)
        values["upper"] ^= _TOP_BIT
    elif kind.id is Id.TIMESTAMPTZ and given.unit == "ns":
        values = np.where(np.abs(values) == _INFINITY, values, values // 1000)
    return values


def _reversed(values: Numbers) -> Numbers:
    """Return a copy with the 16 bytes of each value reversed."""
    return values.view(np.uint8).reshape(-1, 16)[:, ::-1].copy().view(_WIDE).reshape(-1)


def _enum_indexes(array: pa.Array, kind: LogicalType) -> Numbers:
    """Return the position of each value among the labels of its ENUM type."""
    labels = pa.array(kind.labels, pa.string())
    if pa.types.is_dictionary(array.type):
        places = pc.index_in(array.dictionary.cast(pa.string()), labels).take(array.indices)
    else:
        places = pc.index_in(array.cast(pa.string()), labels)
    invariant(places.null_count == array.null_count, "the values of an ENUM are those of its type")
    return numbers(places, np.int32)


def _intervals(array: pa.Array) -> Numbers:
    """Convert Arrow intervals, or DuckDB's interval text, to a NumPy array of (months, days, microseconds)."""
    if pa.types.is_interval(array.type):
        values = numbers(array, _INTERVAL).copy()
        values["micros"] //= 1000
        return values
    parts = pc.extract_regex(array.cast(pa.string()).fill_null(""), _PRINTED_INTERVAL)
    invariant(not parts.null_count, "an INTERVAL is as DuckDB prints it")

    def part(name: str, digits: int = 1) -> Numbers:
        return numbers(pc.ascii_rpad(parts.field(name), digits, "0").cast(pa.int64()), np.int64)

    micros = ((part("hours") * 60 + part("minutes")) * 60 + part("seconds")) * 1_000_000 + part("fraction", 6)
    values = np.empty(len(array), _INTERVAL)
    values["months"], values["days"] = part("years") * 12 + part("months"), part("days")
    values["micros"] = np.where(numbers(pc.binary_length(parts.field("sign")), np.int32), -micros, micros)
    return values


def read(values: Numbers, kind: LogicalType, valid: Valid) -> pa.Array:
    """Validate the raw values of a fixed-width DuckDB vector, and convert them to an Arrow array.

    `values` has the type `dtype_of(kind)`. Raises OperationalError (08P01).
    """
    count = len(values)
    # The copy is also aligned for its type, unlike bytes in the middle of a message.
    values = values.copy()
    if valid is not None:
        values[~valid] = 0
    _check(values if valid is None or kind.id is not Id.ENUM else values[valid], kind)
    match kind.id:
        case Id.NULL:
            return pa.nulls(count)
        case Id.BOOLEAN:
            values = np.packbits(values, bitorder="little")
        case Id.ENUM:
            indexes = build_array(pa.from_numpy_dtype(values.dtype), count, valid, [values])
            return pa.array(kind.labels, pa.string()).take(indexes)
        case Id.INTERVAL:
            return _interval_texts(values, valid)
        case Id.UUID:
            values["upper"] ^= _TOP_BIT
            values = _reversed(values)
        case Id.DECIMAL if values.dtype != _WIDE:
            narrow = values.astype(np.int64)
            values = np.stack([narrow, narrow >> 63], axis=1)
    array = build_array(arrow_type(kind), count, valid, [values])
    if kind.id is Id.DECIMAL:
        try:
            array.validate(full=True)
        except pa.ArrowInvalid:
            raise malformed(f"a value has too many digits for {kind.sql}") from None
    return array


def _check(values: Numbers, kind: LogicalType) -> None:
    """Raise OperationalError (08P01) if a raw boolean, enum, date or time value is outside its type's range."""
    bounds = (0, len(kind.labels) - 1) if kind.id is Id.ENUM else _RANGES.get(kind.id)
    if kind.id in _TIMESTAMPS:
        values = values[np.abs(values) != _INFINITY]
    if bounds is None or not len(values):
        return
    is_in_range = bounds[0] <= int(values.min()) and int(values.max()) <= bounds[1]
    if not is_in_range or (kind.id is Id.TIMETZ and (values & 0xFFFFFF).max() > 2 * _ZONE_S_MAX):
        raise malformed(f"a value of type {kind.id.name} is out of range")


def _interval_texts(values: Numbers, valid: Valid) -> pa.Array:
    """Convert raw intervals to an Arrow array of strings that DuckDB casts back exactly."""
    # Split off the seconds, because DuckDB cannot parse the most negative number of microseconds.
    seconds, micros = np.divmod(values["micros"], 1_000_000)
    carry = (seconds < 0) & (micros > 0)
    parts = (values["months"], values["days"], seconds + carry, micros - carry * 1_000_000)
    nulls = None if valid is None else ~valid
    months, days, whole, rest = (pa.array(part, mask=nulls).cast(pa.string()) for part in parts)
    return pc.binary_join_element_wise(months, "months", days, "days", whole, "seconds", rest, "us", " ")
