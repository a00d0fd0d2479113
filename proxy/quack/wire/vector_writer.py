"""The vector writer encodes Arrow arrays as flat vectors.

A whole array is converted at once, and each chunk's vector is sliced from the result, so no Python code runs per value
except for VARIANT. The writer accepts the Arrow types of `engine/gateway/results/lossless.py` and `upload_types.py`.

The members of a NULL are written as NULL, as DuckDB requires. `chunks.py` limits the rows per vector.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pyarrow as pa

from . import scalars
from .arrays import Valid, as_bytes, build_array, intersect_masks, numbers, storage, validity
from .runs import encode_entries, encode_strings, without_nulls
from .serial import END, Bytes, field, unsigned
from .types import LISTS, STRINGS, STRUCTS, Id, LogicalType
from .variants import as_members

SliceEncoder = Callable[[int, int], list[Bytes]]
"""A `SliceEncoder` returns the encoded pieces of the rows from a start index up to a stop index."""

_PACKS_STRINGS_FROM = 3
"""Clients read the packed string form from this protocol version on."""
_WKB = field(99) + unsigned(1)
_ALL_VALID = field(100) + b"\x00"
_MASKED = field(100) + b"\x01" + field(101)
_VALUES = field(102)


def vector(array: pa.Array, kind: LogicalType, version: int, parent_valid: Valid = None) -> SliceEncoder:
    """Return a function that serializes any row range of an Arrow array as a flat DuckDB vector.

    `parent_valid` is the validity mask of the enclosing vector. Raises errors.Error.
    """
    array = storage(array)
    if pa.types.is_union(array.type):
        array = _union_to_struct(array, kind)
    elif kind.id is Id.VARIANT:
        array = as_members(array, intersect_masks(validity(array), parent_valid))
    valid = intersect_masks(validity(array), parent_valid)
    if kind.id in STRUCTS:
        values = _members(array, kind, version, valid)
    elif kind.id in LISTS:
        values = _lists(array, kind, version, valid)
    elif kind.id is Id.ARRAY:
        values = _arrays(array, kind, version, valid)
    elif kind.id not in STRINGS:
        values = _fixed(array, kind, valid)
    elif version >= _PACKS_STRINGS_FROM and kind.id is not Id.GEOMETRY:
        values = _packed_strings(array, valid)
    else:
        values = _listed_strings(array, valid)
    form = _WKB if kind.id is Id.GEOMETRY else b""
    return lambda start, stop: [form + _mask(valid, start, stop), *values(start, stop), END]


def _mask(valid: Valid, start: int, stop: int) -> bytes:
    """Encode the validity bitmap of rows `start` to `stop`, or just a flag if none of them is NULL."""
    if valid is None or valid[start:stop].all():
        return _ALL_VALID
    bits = np.ones(-(-(stop - start) // 64) * 64, np.bool_)
    bits[: stop - start] = valid[start:stop]
    return _MASKED + unsigned(len(bits) // 8) + np.packbits(bits, bitorder="little").tobytes()


def _fixed(array: pa.Array, kind: LogicalType, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of a fixed-width column as raw vector data."""
    values = scalars.to_raw(array, kind, valid)
    data, width = as_bytes(values), values.itemsize
    return lambda start, stop: [
        _VALUES + unsigned((stop - start) * width),
        data[start * width : stop * width],
    ]


def _listed_strings(array: pa.Array, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of a string column as a list of length-prefixed strings."""
    data, offsets = encode_strings(array, valid)
    return lambda start, stop: [_VALUES + unsigned(stop - start), data[offsets[start] : offsets[stop]]]


def _packed_strings(array: pa.Array, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of a string column as all lengths followed by all bytes."""
    array = array.cast(pa.large_binary())
    offsets = numbers(array, np.int64, 1)
    given = np.frombuffer(array.buffers()[2] or b"", np.uint8)[offsets[0] : offsets[-1]]
    values, lengths = without_nulls(given, np.diff(offsets), valid)
    data, ends, declared = as_bytes(values), np.cumsum(lengths), as_bytes(lengths.astype("<u4"))

    def cut(start: int, stop: int) -> list[Bytes]:
        first, last = (int(ends[row - 1]) if row else 0 for row in (start, stop))
        total = unsigned(last - first)
        head = field(107) + total + field(108) + unsigned(4 * (stop - start))
        return [head, declared[4 * start : 4 * stop], field(109) + total, data[first:last]]

    return cut


def _union_to_struct(array: pa.Array, kind: LogicalType) -> pa.Array:
    """Convert a sparse union, whose extra first member may stand for NULL, to a struct of its tag and members."""
    codes = numbers(array, np.uint8)
    members = [array.field(at) for at in range(array.type.num_fields)]
    if len(members) == len(kind.children):
        valid, tags, members = codes != 0, codes - 1, members[1:]
    else:
        valid, tags = np.where(codes == 0, members[0].is_valid().to_numpy(zero_copy_only=False), True), codes
    parts = [pa.array(tags), *members]
    declared = pa.struct([(str(at), part.type) for at, part in enumerate(parts)])
    return build_array(declared, len(array), valid, children=parts)


def _members(array: pa.Array, kind: LogicalType, version: int, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of a struct or union column as one vector per member."""
    members = []
    for at, part in enumerate(kind.children):
        is_chosen = numbers(array.field(0), np.uint8) == at - 1 if kind.id is Id.UNION and at else None
        members.append(vector(array.field(at), part, version, intersect_masks(valid, is_chosen)))
    head = field(103) + unsigned(len(members))
    return lambda start, stop: [head, *(piece for member in members for piece in member(start, stop))]


def _lists(array: pa.Array, kind: LogicalType, version: int, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of a LIST or MAP column as entries and a child vector."""
    given = numbers(array, np.int64 if pa.types.is_large_list(array.type) else np.int32, 1)
    offsets = given - given[0]
    child = vector(array.values.slice(given[0], offsets[-1]), kind.child, version)

    def cut(start: int, stop: int) -> list[Bytes]:
        first, last = int(offsets[start]), int(offsets[stop])
        starts, lengths = offsets[start:stop] - first, np.diff(offsets[start : stop + 1])
        if valid is not None:
            starts, lengths = starts * valid[start:stop], lengths * valid[start:stop]
        head = field(104) + unsigned(last - first) + field(105) + unsigned(stop - start)
        return [head, encode_entries(starts, lengths), field(106), *child(first, last)]

    return cut


def _arrays(array: pa.Array, kind: LogicalType, version: int, valid: Valid) -> SliceEncoder:
    """Return a function that encodes row ranges of an ARRAY column as its size and a child vector."""
    size = kind.size
    elements = array.values.slice(array.offset * size, len(array) * size)
    child = vector(elements, kind.child, version, None if valid is None else np.repeat(valid, size))
    head = field(103) + unsigned(size) + field(104)
    return lambda start, stop: [head, *child(start * size, stop * size)]
