"""These functions select and join Arrow rows with few calls of Arrow.

Every call but `slice` releases the GIL. Beside running queries, getting it back takes several times as long as the
call, so a write's latency depends on their number more than on its rows.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from contextlib import suppress
from itertools import filterfalse, groupby, repeat
from operator import attrgetter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import numpy as np
    import pyarrow as pa
    from numpy.typing import NDArray

FEW_ROWS = 24
"""Slicing and joining this many rows takes as long as one call of `take`."""


def take(rows: pa.RecordBatch, positions: Sequence[int] | NDArray[np.intp]) -> pa.RecordBatch:
    """Return the rows at these positions, in buffers of their own unless a range selects them all."""
    import numpy as np
    import pyarrow as pa

    if isinstance(positions, range) and positions == range(len(rows)):
        return rows
    # `pa.array` would import pandas.
    indexes = pa.py_buffer(np.ascontiguousarray(positions, np.int64))
    return rows.take(pa.Array.from_buffers(pa.int64(), len(positions), [None, indexes]))


def pieces_at(rows: pa.RecordBatch, positions: Sequence[int]) -> list[pa.RecordBatch]:
    """Return the rows at these positions as batches to concatenate, which may share the buffers of `rows`."""
    if len(positions) <= FEW_ROWS:
        return list(map(rows.slice, positions, repeat(1)))
    return [take(rows, positions)]


def concatenated(batches: Sequence[pa.RecordBatch]) -> pa.RecordBatch:
    """Return the rows of one or more batches with the same columns as one, in the types of the first."""
    if len(batches) == 1:
        return batches[0]
    import pyarrow as pa

    with suppress(pa.ArrowInvalid):
        return pa.concat_batches(batches)
    # Sessions differ in their time zones, and DuckDB's results in their kinds of strings. Most batches are single rows.
    first, *others = (pa.concat_batches([*run]) for _, run in groupby(batches, attrgetter("schema")))
    return pa.concat_batches([first, *(rows.cast(first.schema) for rows in others)])


def without(positions: Sequence[int], dropped: Set[int]) -> Sequence[int]:
    """Return the positions that are not among some, in their order."""
    return list(filterfalse(dropped.__contains__, positions)) if dropped else positions
