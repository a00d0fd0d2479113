"""Arrow columns are encoded in PostgreSQL's text or binary format, vectorized where possible.

The output is byte for byte that of `scalars.py`. Values that Arrow formats differently from PostgreSQL (numbers with an
exponent, years after 9999, infinite dates) are encoded one by one. `rows.takes_arrow` handles types that lose
information in Arrow.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute
import pyarrow.types as kinds

from duckraft.engine.postgres.api import temporal

from .json_text import Pairs
from .scalars import TEXT, Encoder

_string_to_tzinfo: Any = getattr(pa, "lib").string_to_tzinfo  # noqa: B009  (no type checker sees it)
pc: Any = pyarrow.compute
"""The functions of this module are generated on import, so type checkers cannot see them."""

type Texts = Any
"""This is a pyarrow.LargeBinaryArray of encoded values, with nulls for NULL."""

_FIRST_DAY, _LAST_DAY = -719_162, 2_932_896
"""These are 0001-01-01 and 9999-12-31, in days since 1970."""
_LAST_LISTED_TRANSITION_DAY = 24_837
"""This is 2038-01-01. Arrow reads a zone's list of transitions, which ends before it, but not the rule that follows."""
_PER_SECOND = {"s": 1, "ms": 1_000, "us": 1_000_000, "ns": 1_000_000_000}
_POSTGRES_EPOCH_DAYS = 10_957
_LARGEST_PLAIN, _SMALLEST_PLAIN = {64: 1e9, 32: 1e5}, 1e-4
"""Between these bounds, Arrow formats numbers without an exponent, as PostgreSQL does."""


def column_text(array: pa.Array, kind: str, encoder: Encoder) -> Texts:
    """Encode a column of DuckDB type `kind` in text format. `encoder` is the per-value fallback."""
    fast = _fast_text(array, kind)
    return _encode_per_value(array, kind, encoder) if fast is None else pc.cast(fast, pa.large_binary())


def column_binary(array: pa.Array, kind: str, encoder: Encoder) -> Texts:
    """Encode a column of DuckDB type `kind` in binary format. `encoder` is the per-value fallback."""
    fast = _fast_binary(array, kind)
    return _encode_per_value(array, kind, encoder) if fast is None else fast


# These helpers avoid `pa.scalar`, `pa.array` and `to_numpy`, which import pandas if it is installed.


def fixed_width(data: npt.NDArray[Any]) -> Texts:
    """Return a binary array whose values are the raw bytes of each item of a NumPy array."""
    offsets = np.arange(0, (len(data) + 1) * data.itemsize, data.itemsize, dtype=np.int64)
    return _of_buffers(offsets, np.ascontiguousarray(data))


def binary_array(values: Sequence[bytes]) -> Texts:
    """Build a binary array from byte strings."""
    offsets = np.zeros(len(values) + 1, np.int64)
    np.cumsum(np.fromiter(map(len, values), np.int64, len(values)), out=offsets[1:])
    return _of_buffers(offsets, b"".join(values))


def numpy_view(array: pa.Array) -> npt.NDArray[Any]:
    """Return a NumPy view of a fixed-width column. The values at NULL positions are arbitrary."""
    kind = np.dtype(array.type.to_pandas_dtype())
    return np.frombuffer(array.buffers()[1] or b"", kind)[array.offset : array.offset + len(array)]


def validity_mask(array: pa.Array) -> npt.NDArray[np.bool_]:
    """Return the mask of the non-NULL values."""
    return numpy_view(pc.cast(pc.is_valid(array), pa.uint8())).astype(np.bool_)


def _of_buffers(offsets: npt.NDArray[np.int64], data: Any) -> Texts:
    """Wrap offsets and data in an Arrow binary array without nulls, copying nothing."""
    buffers = [None, pa.py_buffer(offsets), pa.py_buffer(data)]
    return pa.LargeBinaryArray.from_buffers(pa.large_binary(), len(offsets) - 1, buffers)


def _with_nulls(encoded: Texts, array: pa.Array) -> Texts:
    """Return the Arrow array `encoded` with a null at each position where the source column `array` is null."""
    return pc.if_else(pc.is_valid(array), encoded, _NULL) if array.null_count else encoded


def _encode_per_value(array: pa.Array, kind: str, encoder: Encoder) -> Texts:
    """Encode a column by calling `encoder` on each value in Python, keeping NULLs. This is the slow path."""
    values = values_of(array, kind)
    encoded = binary_array([b"" if value is None else encoder(value) for value in values])
    if not kinds.is_union(array.type):
        return _with_nulls(encoded, array)
    valid = fixed_width(np.array([value is not None for value in values], np.uint8))
    return pc.if_else(pc.equal(valid, _ONE), encoded, _NULL)  # Only a union's members record NULLs.


NOTHING = binary_array([b""])[0]
_ONE = binary_array([b"\x01"])[0]
_TRUE, _FALSE, _NULL = binary_array([b"t"])[0], binary_array([b"f"])[0], pa.nulls(1, pa.large_binary())[0]


def _fast_text(array: pa.Array, kind: str) -> pa.Array | None:
    """Encode a column as text in bulk, or return None if its values must be encoded one by one."""
    arrow_type = array.type
    if kind == "VARIANT":
        return None
    if (
        kinds.is_string(arrow_type)
        or kinds.is_large_string(arrow_type)
        or kinds.is_dictionary(arrow_type)
        or kinds.is_string_view(arrow_type)
    ):
        return pc.cast(array, pa.large_string())
    if kinds.is_boolean(arrow_type):
        return pc.if_else(array, _TRUE, _FALSE)
    if kinds.is_integer(arrow_type) or kinds.is_null(arrow_type):
        return pc.cast(array, pa.large_string())
    if kinds.is_decimal128(arrow_type) and arrow_type.scale <= 6 and kind != "UHUGEINT":
        return pc.cast(array, pa.large_string())
    if kinds.is_floating(arrow_type) and _needs_no_exponent(array):
        return pc.cast(array, pa.large_string())
    if kinds.is_date32(arrow_type) and _is_within(pc.cast(array, pa.int32()), _FIRST_DAY, _LAST_DAY):
        return pc.cast(array, pa.large_string())
    if kinds.is_time64(arrow_type) and _is_within(
        pc.cast(array, pa.int64()), 0, 86_400 * _PER_SECOND[arrow_type.unit] - 1
    ):
        return _without_zeros(_to_microseconds(pc.cast(array, pa.large_string()), array))
    if kinds.is_timestamp(arrow_type):
        day = 86_400 * _PER_SECOND[arrow_type.unit]
        # Narrow the range by a day on each side, because local time may fall in another year.
        bounds = max((_FIRST_DAY + 1) * day, -(1 << 63) + day), min(_LAST_DAY * day, (1 << 63) - day)
        if arrow_type.tz not in (None, "UTC", "Etc/UTC"):
            bounds = bounds[0], _LAST_LISTED_TRANSITION_DAY * day
        if _is_within(array.view(pa.int64()), *bounds):
            return _timestamp_texts(array)
    return None


def _timestamp_texts(array: pa.Array) -> pa.Array:
    """Format a timestamp column as PostgreSQL's text, in local time with a UTC offset if it has a zone."""
    if array.type.tz is None:
        text = pc.cast(array, pa.large_string())
        return text if array.type.unit == "s" else _without_zeros(_to_microseconds(text, array))
    clock = pc.local_timestamp(array)
    utc_offsets = pc.subtract(clock.view(pa.int64()), array.view(pa.int64()))
    known = pc.dictionary_encode(utc_offsets)
    suffixes = binary_array(
        [
            temporal.offset_text((offset or 0) // _PER_SECOND[array.type.unit]).encode()
            for offset in known.dictionary.to_pylist()
        ]
    )
    text = pc.cast(_timestamp_texts(clock), pa.large_binary())
    return pc.binary_join_element_wise(text, pc.take(suffixes, known.indices), NOTHING)


def _to_microseconds(text: pa.Array, array: pa.Array) -> pa.Array:
    """Cut the last three digits off formatted times or timestamps if their column has nanosecond precision."""
    return pc.utf8_slice_codeunits(text, 0, -3) if array.type.unit == "ns" else text


def _without_zeros(text: pa.Array) -> pa.Array:
    """Strip trailing zeros, and then a bare decimal point, from each text's fractional seconds."""
    return pc.ascii_rtrim(pc.ascii_rtrim(text, characters="0"), characters=".") if len(text) else text


def _fast_binary(array: pa.Array, kind: str) -> Texts | None:
    """Encode a column as binary in bulk, or return None if its values must be encoded one by one."""
    arrow_type = array.type
    width = _INTEGERS.get(kind)
    if width is not None:
        return _with_nulls(fixed_width(numpy_view(array).astype(width)), array)
    if kinds.is_float64(arrow_type) or kinds.is_float32(arrow_type):
        return _with_nulls(
            fixed_width(numpy_view(array).astype(">f8" if kinds.is_float64(arrow_type) else ">f4")), array
        )
    if kinds.is_boolean(arrow_type):
        return _with_nulls(fixed_width(numpy_view(pc.cast(array, pa.uint8()))), array)
    if kinds.is_date32(arrow_type) and _is_within(pc.cast(array, pa.int32()), _FIRST_DAY, _LAST_DAY):
        days = numpy_view(pc.cast(array, pa.int32())) - _POSTGRES_EPOCH_DAYS
        return _with_nulls(fixed_width(days.astype(">i4")), array)
    if kinds.is_timestamp(arrow_type) and arrow_type.unit == "us":
        micros = array.view(pa.int64())
        if _is_within(micros, _FIRST_DAY * temporal.DAY_US, _LAST_DAY * temporal.DAY_US):
            shifted = numpy_view(micros) - _POSTGRES_EPOCH_DAYS * temporal.DAY_US
            return _with_nulls(fixed_width(shifted.astype(">i8")), array)
        return None
    is_text = (
        kinds.is_string(arrow_type) or kinds.is_large_string(arrow_type) or kinds.is_dictionary(arrow_type)
    )
    if kind not in _NEEDS_BINARY_CONVERSION and (is_text or kinds.is_string_view(arrow_type)):
        return pc.cast(pc.cast(array, pa.large_string()), pa.large_binary())
    if kind == "BLOB":
        return pc.cast(array, pa.large_binary())
    return None


_NEEDS_BINARY_CONVERSION = frozenset({"UUID", "TIME WITH TIME ZONE", "VARIANT", "JSONB"})
"""These types arrive as strings, but their binary format is not that text."""
_INTEGERS = {
    "TINYINT": ">i2",
    "UTINYINT": ">i2",
    "SMALLINT": ">i2",
    "USMALLINT": ">i4",
    "INTEGER": ">i4",
    "UINTEGER": ">i8",
    "BIGINT": ">i8",
}


def _is_within(array: pa.Array, low: int, high: int) -> bool:
    """Return whether all non-NULL values of a column are between `low` and `high`, inclusive."""
    found = pc.min_max(array)
    lowest, highest = found["min"].as_py(), found["max"].as_py()
    return lowest is None or (lowest >= low and highest <= high)


def _needs_no_exponent(array: pa.Array) -> bool:
    """Return whether Arrow formats these floating-point numbers as PostgreSQL does."""
    size = np.abs(numpy_view(array))
    plain = (size >= _SMALLEST_PLAIN) & (size < _LARGEST_PLAIN[array.type.bit_width])
    return bool(np.all(plain | (size == 0)))


def values_of(array: pa.Array, kind: str) -> list[Any]:
    """Convert an Arrow column to a list of Python values for the per-value PostgreSQL encoders.

    The members of structs and maps become JSON-ready values.
    """
    arrow_type = array.type
    if kind == "VARIANT":  # A VARIANT arrives as JSON text.
        return [None if text is None else json.loads(text, parse_float=Decimal) for text in array.to_pylist()]
    for fits, read in _READERS:
        if fits(arrow_type):
            return read(array, kind)
    # Only inside a struct, where `kind` is unknown, is a BIGNUM recognized by its Arrow type.
    stored = _STORED.get("BIGNUM" if isinstance(array, pa.ExtensionArray) and not kind else kind)
    if stored is not None:
        return [None if value is None else stored(value) for value in _storage_values(array)]
    values: list[Any] = array.to_pylist()
    return values


def _storage_values(array: pa.Array) -> list[Any]:
    """Convert an Arrow column to a Python list, using the raw storage values of an extension type."""
    values: list[Any] = (array.storage if isinstance(array, pa.ExtensionArray) else array).to_pylist()
    return values


def _date_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow date column to a list of days since 1970."""
    values: list[Any] = pc.cast(array, pa.int32()).to_pylist()
    return values


def _timestamp_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow timestamp column to microseconds since 1970, or to local time text if it has a zone."""
    zone = None if array.type.tz is None else _string_to_tzinfo(array.type.tz)
    unit = array.type.unit
    numbers = array.view(pa.int64()).to_pylist()
    if zone is None:
        return [None if number is None else _in_micros(number, unit) for number in numbers]
    return [
        None if number is None else temporal.timestamptz_text(_in_micros(number, unit), zone)
        for number in numbers
    ]


def _in_micros(number: int, unit: str) -> int:
    """Convert a timestamp from an Arrow time unit to microseconds, preserving infinity."""
    if abs(number) == temporal.INFINITE_US:
        return number
    return number * 1_000_000 // _PER_SECOND[unit]


def _time_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow time column to a list of microseconds since midnight."""
    numbers: list[Any] = pc.cast(array, pa.int64()).to_pylist()
    if array.type.unit != "ns":
        return numbers
    return [None if number is None else number // 1000 for number in numbers]


def _interval_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow interval column to a list of (months, days, microseconds)."""
    return [
        None if interval is None else (interval.months, interval.days, interval.nanoseconds // 1000)
        for interval in array.to_pylist()
    ]


def _decimal_values(array: pa.Array, kind: str) -> list[Any]:
    """Convert an Arrow decimal column to exact integers if it is HUGEINT or UHUGEINT, or else to Decimals."""
    if kind not in ("HUGEINT", "UHUGEINT"):
        return _storage_values(array)
    # Arrow types these as 38-digit decimals, but they may have 39 digits.
    data, signed = array.buffers()[1].to_pybytes(), kind == "HUGEINT"
    return [
        int.from_bytes(data[at * 16 : at * 16 + 16], "little", signed=signed) if is_valid else None
        for at, is_valid in enumerate(array.is_valid().to_pylist(), start=array.offset)
    ]


def _list_values(array: pa.Array, kind: str) -> list[Any]:
    """Convert an Arrow list column to Python lists, converting the elements recursively."""
    items = iter(values_of(array.flatten(), kind.rpartition("[")[0]))
    return [
        None if length is None else [next(items) for _ in range(length)]
        for length in pc.list_value_length(array).to_pylist()
    ]


def _union_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow union column to the JSON-ready value of each row's active member."""
    members = [_for_json(array.field(index)) for index in range(array.type.num_fields)]
    return [members[code][at] for at, code in enumerate(array.type_codes.to_pylist())]


def _struct_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow struct column to dicts of JSON-ready field values."""
    fields = [(field.name, _for_json(array.field(index))) for index, field in enumerate(array.type)]
    return [
        {name: values[at] for name, values in fields} if is_valid else None
        for at, is_valid in enumerate(array.is_valid().to_pylist())
    ]


def _map_values(array: pa.Array, _: str) -> list[Any]:
    """Convert an Arrow map column to one list of JSON-ready key and value pairs per row."""
    offsets = array.offsets.to_pylist()
    first = offsets[0] if offsets else 0
    count = (offsets[-1] if offsets else 0) - first
    keys = _for_json(array.keys.slice(first, count))
    items = _for_json(array.items.slice(first, count))
    return [
        Pairs(zip(keys[low - first : high - first], items[low - first : high - first], strict=True))
        if is_valid
        else None
        for low, high, is_valid in zip(offsets, offsets[1:], array.is_valid().to_pylist(), strict=False)
    ]


def _for_json(array: pa.Array) -> list[Any]:
    """Convert the values inside a struct or map for JSON, formatting temporal values as text."""
    arrow_type = array.type
    if kinds.is_list(arrow_type) or kinds.is_fixed_size_list(arrow_type) or kinds.is_large_list(arrow_type):
        items = iter(_for_json(array.flatten()))
        return [
            None if length is None else [next(items) for _ in range(length)]
            for length in pc.list_value_length(array).to_pylist()
        ]
    values = values_of(
        array,
        "HUGEINT"
        if kinds.is_decimal128(arrow_type) and arrow_type.precision == 38 and not arrow_type.scale
        else "",
    )
    oid = next((oid for fits, oid in _TEXT_OIDS if fits(arrow_type)), None)
    if oid is None:
        return values
    return [None if value is None else TEXT[oid](value).decode() for value in values]


def _bignum(data: bytes) -> int:
    """Decode DuckDB's storage format of a BIGNUM to a Python integer."""
    positive = data[0] >= 0x80
    digits = data[3:] if positive else bytes(0xFF - byte for byte in data[3:])
    value = int.from_bytes(digits, "big")
    return value if positive else -value


def _bits(data: bytes) -> str:
    """Decode DuckDB's storage format of a BIT value to a string of 0s and 1s, without its padding."""
    return "".join(f"{byte:08b}" for byte in data[1:])[data[0] :]


_STORED: dict[str, Callable[[bytes], Any]] = {"BIGNUM": _bignum, "BIT": _bits}
"""This maps each DuckDB type that arrives as raw bytes to its decoder."""

_READERS: tuple[tuple[Callable[[pa.DataType], bool], Callable[[pa.Array, str], list[Any]]], ...] = (
    (kinds.is_date32, _date_values),
    (kinds.is_timestamp, _timestamp_values),
    (kinds.is_time64, _time_values),
    (kinds.is_interval, _interval_values),
    (kinds.is_decimal128, _decimal_values),
    (kinds.is_map, _map_values),
    (kinds.is_struct, _struct_values),
    (kinds.is_union, _union_values),
    (lambda what: kinds.is_list(what) or kinds.is_fixed_size_list(what), _list_values),
)

_TEXT_OIDS: tuple[tuple[Callable[[pa.DataType], bool], int], ...] = (
    (kinds.is_date32, 1082),
    (kinds.is_time64, 1083),
    (kinds.is_timestamp, 1114),
    (kinds.is_interval, 1186),
)
