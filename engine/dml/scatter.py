"""Partitions an Arrow batch into one piece per shard.

Every row goes into exactly one piece, in its original order. The caller computes each row's shard.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..adapter.arrow_views import is_view
from ..errors import invariant
from ..lazy import dataclass

if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt
    import pyarrow as pa

    Indices = npt.NDArray[np.int64]
    ShardNumbers = npt.NDArray[np.integer[Any]]

_VIEW = "c16"
"""This dtype treats a 16-byte view as a complex number, the widest element that numpy copies in one step."""


@dataclass(frozen=True, slots=True)
class Piece:
    """A `Piece` selects the rows of a batch at the positions `rows`, or all of them for None."""

    batch: pa.RecordBatch
    rows: Indices | None = None

    def gathered(self) -> pa.RecordBatch:
        """Return the rows selected for one shard as their own Arrow batch.

        Copying is fastest while they are in cache.
        """
        import pyarrow as pa
        import pyarrow.compute as compute

        if self.rows is None:
            return self.batch
        # Avoid `pa.array`, which imports pandas.
        rows = pa.Array.from_buffers(pa.int64(), len(self.rows), [None, pa.py_buffer(self.rows)])
        if not any(map(is_view, self.batch.schema.types)):
            return compute.take(self.batch, rows, boundscheck=False)
        columns = [
            _gather_views(column, self.rows) if is_view(column.type) else column.take(rows)
            for column in self.batch.columns
        ]
        return pa.RecordBatch.from_arrays(columns, schema=self.batch.schema)


def scatter(batch: pa.RecordBatch, shard_numbers: ShardNumbers, shard_count: int) -> list[tuple[int, Piece]]:
    """Partition an Arrow batch by its rows' shard numbers, and return (shard, row selection) pairs, none empty.

    All numbers must be below `shard_count`.
    """
    import numpy as np

    counts = np.bincount(shard_numbers, minlength=shard_count)
    invariant(len(counts) == shard_count, "a row was placed on a shard that the table does not have")
    filled = np.flatnonzero(counts)
    if len(filled) == 1:
        return [(int(filled[0]), Piece(batch))]
    # A stable sort of small integers is a radix sort: one pass for each of their bytes.
    order = np.argsort(
        shard_numbers.astype(np.min_scalar_type(shard_count), copy=False), kind="stable"
    ).astype(np.int64, copy=False)
    pieces: list[tuple[int, Piece]] = []
    start = 0
    for shard in filled:
        end = start + int(counts[shard])
        pieces.append((int(shard), Piece(batch, order[start:end])))
        start = end
    return pieces


def scatter_round_robin(batch: pa.RecordBatch, offset: int, shard_count: int) -> list[tuple[int, Piece]]:
    """Slice a batch across the shards of a round-robin table, as evenly as if it were distributed row by row.

    `offset` counts the rows distributed earlier, which determines the first shard.
    """
    share, rest = divmod(batch.num_rows, shard_count)
    pieces: list[tuple[int, Piece]] = []
    start = 0
    for turn in range(shard_count):
        length = share + (1 if turn < rest else 0)
        if length:
            pieces.append(((offset + turn) % shard_count, Piece(batch.slice(start, length))))
        start += length
    return pieces


def _gather_views(column: pa.Array, rows: Indices) -> pa.Array:
    """Return the values at the positions `rows` of an Arrow string or binary view array, which `take` cannot."""
    import numpy as np
    import pyarrow as pa

    _, data, *others = column.buffers()
    views = np.frombuffer(data, dtype=_VIEW, count=column.offset + len(column))[column.offset :]
    validity = None
    if column.null_count:
        valid = column.is_valid().to_numpy(zero_copy_only=False)
        validity = pa.py_buffer(np.packbits(valid.take(rows), bitorder="little"))
    return pa.Array.from_buffers(column.type, len(rows), [validity, pa.py_buffer(views.take(rows)), *others])
