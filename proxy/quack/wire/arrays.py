"""Arrow's arrays as numpy's and back, without copying. Slices are minded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

Numbers = npt.NDArray[Any]
Valid = npt.NDArray[np.bool_] | None
"""For each row whether it is not NULL; None if all are."""


def storage(array: pa.Array) -> pa.Array:
    """The array without what an extension says that it means."""
    return array.storage if isinstance(array, pa.ExtensionArray) else array


def numbers(array: pa.Array, dtype: npt.DTypeLike, extra: int = 0) -> Numbers:
    """The array's second buffer, with an item for each row. extra: how many more items there are, as of offsets."""
    dtype = np.dtype(dtype)
    if not len(array):
        return np.zeros(extra, dtype)
    return np.frombuffer(array.buffers()[1], dtype, len(array) + extra, array.offset * dtype.itemsize)


def validity(array: pa.Array) -> Valid:
    """Which of its rows are not NULL."""
    if not array.null_count:
        return None
    valid: Numbers = array.is_valid().to_numpy(zero_copy_only=False)
    return valid


def both(one: Valid, other: Valid) -> Valid:
    """The rows that are valid in both."""
    return other if one is None else one if other is None else one & other


def assembled(
    kind: pa.DataType,
    count: int,
    valid: Valid,
    buffers: Sequence[Any] = (),
    children: Sequence[pa.Array] = (),
) -> pa.Array:
    """An array of these parts, which are not checked. buffers: those after the validity."""
    if isinstance(kind, pa.BaseExtensionType):
        return pa.ExtensionArray.from_storage(kind, assembled(kind.storage_type, count, valid, buffers))
    mask = None if valid is None else pa.py_buffer(np.packbits(valid, bitorder="little"))
    return pa.Array.from_buffers(
        kind, count, [mask, *map(pa.py_buffer, buffers)], children=list(children) or None
    )


def offsets_of(lengths: Numbers) -> Numbers:
    """Where each of consecutive runs of these lengths starts, and where the last ends."""
    offsets = np.zeros(len(lengths) + 1, np.int64)
    np.cumsum(lengths, out=offsets[1:])
    return offsets


def as_bytes(values: Numbers) -> memoryview:
    """The bytes of numbers."""
    return np.ascontiguousarray(values).reshape(-1).view(np.uint8).data
