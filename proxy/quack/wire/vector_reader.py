"""Flat, constant, dictionary and sequence vectors, nested in any way, are decoded into Arrow arrays.

Input is untrusted. Every count, index and length is checked before it is used to allocate or look up anything, and the
expanded size of a constant or dictionary is first charged to `Reader.charge`. The arrays are valid Arrow, with the
types defined in `upload_types.py`.

`chunks.py` decodes the enclosing chunk. DuckDB validates JSON, WKB and the uniqueness of map keys when it reads the
arrays.
"""

from __future__ import annotations

from enum import IntEnum

import numpy as np
import pyarrow as pa

from . import scalars
from .arrays import Numbers, Valid, build_array, intersect_masks, numbers, offsets_of, storage, validity
from .runs import read_entries, read_strings, strings, without_nulls
from .serial import Reader
from .types import LISTS, STRINGS, STRUCTS, Id, LogicalType
from .upload_types import arrow_type
from .variants import as_parquet

_VECTOR_BYTES = 1024
"""This is Python's approximate overhead per array."""
_ROW_BYTES = 8
"""Each row is charged this overhead for a temporary offset or index."""
_INTERVAL_TEXT_BYTES = 64
_INTEGERS = frozenset(
    {Id.TINYINT, Id.SMALLINT, Id.INTEGER, Id.BIGINT, Id.UTINYINT, Id.USMALLINT, Id.UINTEGER, Id.UBIGINT}
)
_OBJECT_NAME = "a vector"


class _VectorType(IntEnum):
    """A `_VectorType` is the physical layout of a serialized vector, numbered as in DuckDB."""

    FLAT = 0
    CONSTANT = 2
    DICTIONARY = 3
    SEQUENCE = 4


def read_vector(reader: Reader, kind: LogicalType, count: int, parent_valid: Valid = None) -> pa.Array:
    """Decode a flat, constant, dictionary or sequence DuckDB vector of `count` rows to an Arrow array.

    `parent_valid` is the validity mask of the enclosing vector. Rows that it excludes are ignored and may hold garbage.
    Raises errors.Error.
    """
    reader.charge(_VECTOR_BYTES + count * _ROW_BYTES)
    match form := reader.unsigned() if reader.has(90) else _VectorType.FLAT:
        case _VectorType.FLAT:
            array = _flat(reader, kind, count, parent_valid)
        case _VectorType.CONSTANT:
            array = _gather(reader, _flat(reader, kind, 1), np.zeros(count, np.int32), parent_valid)
        case _VectorType.DICTIONARY:
            indexes = np.frombuffer(reader.expect(91, _OBJECT_NAME).raw(4 * count, "indexes"), "<u4").copy()
            size = reader.expect(92, _OBJECT_NAME).unsigned()
            if count and int(indexes.max()) >= size:
                raise reader.error(f"index is out of range for a dictionary of {size} values")
            reader.charge(size * _ROW_BYTES)
            array = _gather(reader, _flat(reader, kind, size), indexes, parent_valid)
        case _VectorType.SEQUENCE:
            array = _sequence(reader, kind, count, parent_valid)
        case _:
            raise reader.error(f"invalid vector type {form}")
    reader.end(_OBJECT_NAME)
    return array


def _gather(reader: Reader, array: pa.Array, indexes: Numbers, valid: Valid = None) -> pa.Array:
    """Return an Arrow array's rows at `indexes`, which may repeat, charging their size to the memory budget."""
    reader.charge(int(_sizes(array)[indexes].sum()))
    return array.take(pa.array(indexes, mask=None if valid is None else ~valid))


def _sizes(array: pa.Array) -> Numbers:
    """Estimate the size of each row in bytes, including nested values."""
    array = storage(array)
    kind, count = array.type, len(array)
    sizes = np.full(count, _ROW_BYTES, np.int64)
    if pa.types.is_struct(kind):
        for at in range(kind.num_fields):
            sizes += _sizes(array.field(at))
    elif pa.types.is_fixed_size_list(kind):
        sizes += _sizes(array.values)[: count * kind.list_size].reshape(count, kind.list_size).sum(axis=1)
    elif pa.types.is_nested(kind):
        sizes += np.diff(offsets_of(_sizes(array.values))[numbers(array, np.int32, 1)])
    elif pa.types.is_string(kind) or pa.types.is_binary(kind):
        sizes += np.diff(numbers(array, np.int32, 1))
    elif not pa.types.is_null(kind):
        sizes += kind.bit_width // 8
    return sizes


def _sequence(reader: Reader, kind: LogicalType, count: int, valid: Valid) -> pa.Array:
    """Expand a sequence vector, given as a start and a step, to an array of `count` integers."""
    start, step = reader.expect(91, _OBJECT_NAME).signed(), reader.expect(92, _OBJECT_NAME).signed()
    if kind.id not in _INTEGERS:
        raise reader.error(f"invalid type {kind.id.name} for a sequence")
    dtype = scalars.dtype_of(kind)
    bounds = np.iinfo(dtype)
    if not all(bounds.min <= value <= bounds.max for value in (start, start + step * max(count - 1, 0))):
        raise reader.error(f"sequence exceeds the range of {kind.id.name}")
    reader.charge(count * dtype.itemsize)
    # Intermediate overflow wraps around to the right values, since both ends are in range.
    return scalars.read((np.arange(count, dtype=np.int64) * step + start).astype(dtype), kind, valid)


def _flat(reader: Reader, kind: LogicalType, count: int, parent_valid: Valid = None) -> pa.Array:
    """Decode a flat vector of any type, its validity mask and then its values, to an Arrow array."""
    if kind.id is Id.GEOMETRY and reader.expect(99, _OBJECT_NAME).unsigned() != 1:
        raise reader.error("geometries are not WKB")
    valid = intersect_masks(_mask(reader, count), parent_valid)
    if kind.id in STRUCTS:
        return _members(reader, kind, count, valid)
    if kind.id in LISTS:
        return _lists(reader, kind, count, valid)
    if kind.id is Id.ARRAY:
        return _arrays(reader, kind, count, valid)
    if kind.id in STRINGS:
        return _strings(reader, kind, count, valid)
    dtype = scalars.dtype_of(kind)
    values = np.frombuffer(reader.expect(102, _OBJECT_NAME).raw(count * dtype.itemsize, kind.id.name), dtype)
    if kind.id is Id.ENUM and kind.labels:
        lengths = np.array([len(label.encode()) for label in kind.labels])
        reader.charge(
            len(lengths) * _ROW_BYTES + int(lengths.sum() + lengths.take(values, mode="clip").sum())
        )
    reader.charge(count * (_INTERVAL_TEXT_BYTES if kind.id is Id.INTERVAL else dtype.itemsize))
    return scalars.read(values, kind, valid)


def _mask(reader: Reader, count: int) -> Valid:
    """Decode a vector's validity bitmap to a mask of its non-NULL rows, or None if no row is NULL."""
    if not reader.expect(100, _OBJECT_NAME).boolean():
        return None
    mask = np.frombuffer(
        reader.expect(101, _OBJECT_NAME).raw(-(-count // 64) * 8, "a validity mask"), np.uint8
    )
    valid = np.unpackbits(mask, count=count, bitorder="little").view(np.bool_)
    return None if valid.all() else valid


def _expect_count(reader: Reader, number: int, count: int, what: str) -> None:
    """Read field `number`, and raise an error unless it equals `count`."""
    declared = reader.expect(number, _OBJECT_NAME).unsigned()
    if declared != count:
        raise reader.error(f"expected {count} {what}, but found {declared}")


def _strings(reader: Reader, kind: LogicalType, count: int, valid: Valid) -> pa.Array:
    """Decode and validate a vector of variable-length values, in packed or list form, to an Arrow array."""
    if reader.has(107):
        total = reader.unsigned()
        lengths = np.frombuffer(reader.expect(108, _OBJECT_NAME).raw(4 * count, "lengths"), "<u4").astype(
            np.int64
        )
        if int(lengths.sum()) != total:
            raise reader.error(f"string lengths do not add up to {total}")
        data = np.frombuffer(reader.expect(109, _OBJECT_NAME).raw(total, "strings"), np.uint8)
    else:
        _expect_count(reader, 102, count, "strings")
        if count > reader.left:
            raise reader.error("strings extend past the end of the data")
        reader.charge(count * 5 * _ROW_BYTES)
        data, lengths = read_strings(reader, count)
    reader.charge(len(data))
    data, lengths = without_nulls(data, lengths, valid)
    array = strings(arrow_type(kind), data, lengths, valid)
    if kind.id is Id.VARCHAR:
        try:
            array.validate(full=True)
        except pa.ArrowInvalid:
            raise reader.error("a string is not valid UTF-8") from None
    elif kind.id in (Id.BIT, Id.BIGNUM):
        given = lengths if valid is None else lengths[valid]
        if not (_are_bits if kind.id is Id.BIT else _are_bignums)(data, offsets_of(given)[:-1], given):
            raise reader.error(f"invalid {kind.id.name} value")
    return array


def _are_bits(data: Numbers, starts: Numbers, lengths: Numbers) -> bool:
    """Return whether each BIT value starts with its count of padding bits, followed by that many ones."""
    if (lengths < 2).any() or (data[starts] > 7).any():
        return False
    padding = 0xFF00 >> data[starts].astype(np.int64) & 0xFF
    return bool((data[starts + 1] & padding == padding).all())


def _are_bignums(data: Numbers, starts: Numbers, lengths: Numbers) -> bool:
    """Return whether each BIGNUM has its sign and length in the first three bytes, inverted if negative."""
    if (lengths < 4).any():
        return False
    heads = sum(data[starts + at].astype(np.int64) << 8 * (2 - at) for at in range(3))
    return bool((np.where(heads >> 23, heads, ~heads) & 0x7FFFFF == lengths - 3).all())


def _members(reader: Reader, kind: LogicalType, count: int, valid: Valid) -> pa.Array:
    """Decode the child vectors of a STRUCT, TUPLE, UNION or VARIANT to one Arrow struct array."""
    _expect_count(reader, 103, len(kind.children), "members")
    if kind.id is Id.UNION:
        tags = read_vector(reader, kind.child, count, valid)
        chosen = numbers(tags, np.uint8)
        has_valid_tag = intersect_masks(chosen < len(kind.children) - 1, validity(tags))
        if has_valid_tag is not None and not has_valid_tag[... if valid is None else valid].all():
            raise reader.error("UNION tag does not match any member")
        parts = enumerate(kind.children[1:])
        members = [
            tags,
            *(read_vector(reader, part, count, intersect_masks(valid, chosen == at)) for at, part in parts),
        ]
    else:
        members = [read_vector(reader, part, count, valid) for part in kind.children]
    if kind.id is Id.VARIANT:
        return as_parquet(reader, members, valid)
    return build_array(arrow_type(kind), count, valid, children=members)


def _lists(reader: Reader, kind: LogicalType, count: int, valid: Valid) -> pa.Array:
    """Decode a LIST or MAP vector to an Arrow array, checking its entries and making the elements consecutive."""
    size = reader.expect(104, _OBJECT_NAME).unsigned()
    _expect_count(reader, 105, count, "list entries")
    starts, lengths = read_entries(reader, count)
    child = read_vector(reader.expect(106, _OBJECT_NAME), kind.child, size)
    is_used = intersect_masks(lengths > 0, valid)
    starts, lengths = starts * is_used, lengths * is_used
    if ((lengths > size) | (starts > size) | (starts + lengths > size)).any():
        raise reader.error(f"list extends past the {size} available elements")
    starts, lengths = starts.astype(np.int64), lengths.astype(np.int64)
    offsets = offsets_of(lengths)
    total = int(offsets[-1])
    shifts = (starts - offsets[:-1]) * is_used
    if total != size or shifts.any():
        # DuckDB's lists may be stored in any order and share elements, but Arrow's are consecutive.
        reader.charge(total * _ROW_BYTES)
        child = _gather(reader, child, np.arange(total) + np.repeat(shifts, lengths))
    declared = arrow_type(kind)
    if kind.id is Id.MAP:
        if child.null_count or child.field(0).null_count:
            raise reader.error("the key of a MAP is NULL")
        child = build_array(declared.field(0).type, total, None, children=[child.field(0), child.field(1)])
    return build_array(declared, count, valid, [offsets.astype(np.int32)], [child])


def _arrays(reader: Reader, kind: LogicalType, count: int, valid: Valid) -> pa.Array:
    """Decode a fixed-size ARRAY vector to an Arrow fixed-size list array."""
    _expect_count(reader, 103, kind.size, "elements in each ARRAY")
    reader.charge(count * kind.size)
    parent_valid = None if valid is None else np.repeat(valid, kind.size)
    child = read_vector(reader.expect(104, _OBJECT_NAME), kind.child, count * kind.size, parent_valid)
    return build_array(arrow_type(kind), count, valid, children=[child])
