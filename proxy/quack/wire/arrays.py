"""Arrays are converted between Arrow and NumPy without copying, honoring slice offsets."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

Numbers = npt.NDArray[Any]
Valid = npt.NDArray[np.bool_] | None
"""This mask is True for each non-NULL row. None means that no row is NULL."""


def storage(array: pa.Array) -> pa.Array:
    """Return the storage of an extension array, or any other array as it is."""
    return array.storage if isinstance(array, pa.ExtensionArray) else array


def numbers(array: pa.Array, dtype: npt.DTypeLike, extra: int = 0) -> Numbers:
    """Return a NumPy view of an Arrow array's data buffer: one item per row, plus `extra`, as offsets need."""
    dtype = np.dtype(dtype)
    if not len(array):
        return np.zeros(extra, dtype)
    return np.frombuffer(array.buffers()[1], dtype, len(array) + extra, array.offset * dtype.itemsize)


def validity(array: pa.Array) -> Valid:
    """Return the mask of non-NULL rows, or None if no row is NULL."""
    if not array.null_count:
        return None
    valid: Numbers = array.is_valid().to_numpy(zero_copy_only=False)
    return valid


def intersect_masks(one: Valid, other: Valid) -> Valid:
    """Return the intersection of two validity masks."""
    return other if one is None else one if other is None else one & other


def build_array(
    kind: pa.DataType,
    count: int,
    valid: Valid,
    buffers: Sequence[Any] = (),
    children: Sequence[pa.Array] = (),
) -> pa.Array:
    """Build an Arrow array from a validity mask, its other `buffers` and its children, without validating them."""
    if isinstance(kind, pa.BaseExtensionType):
        return pa.ExtensionArray.from_storage(kind, build_array(kind.storage_type, count, valid, buffers))
    mask = None if valid is None else pa.py_buffer(np.packbits(valid, bitorder="little"))
    return pa.Array.from_buffers(
        kind, count, [mask, *map(pa.py_buffer, buffers)], children=list(children) or None
    )


def offsets_of(lengths: Numbers) -> Numbers:
    """Return the start offsets of consecutive runs of these lengths, followed by the end of the last."""
    offsets = np.zeros(len(lengths) + 1, np.int64)
    np.cumsum(lengths, out=offsets[1:])
    return offsets


def as_bytes(values: Numbers) -> memoryview:
    """Return the raw bytes of a NumPy array."""
    return np.ascontiguousarray(values).reshape(-1).view(np.uint8).data
