"""One Arrow batch cut into a piece for each shard.

Promises: every row goes into exactly one piece and keeps its order there.
Leaves to others: which row belongs where.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ...errors import invariant
from ...lazy import dataclass
from ...storage.views import is_view

if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt
    import pyarrow as pa

    Indices = npt.NDArray[np.int64]
    ShardNumbers = npt.NDArray[np.integer[Any]]

_VIEW = "c16"
"""The 16 bytes of a view as a complex number, the widest element that numpy copies in one step."""


@dataclass(frozen=True, slots=True)
class Piece:
    """Some rows of a batch. rows: their positions; None for all of them."""

    batch: pa.RecordBatch
    rows: Indices | None = None

    def gathered(self) -> pa.RecordBatch:
        """The rows as a batch of their own. This is what costs, and least while the batch is in the caches."""
        import pyarrow as pa
        import pyarrow.compute as compute

        if self.rows is None:
            return self.batch
        # Not by `pa.array`, which loads pandas.
        rows = pa.Array.from_buffers(pa.int64(), len(self.rows), [None, pa.py_buffer(self.rows)])
        if not any(map(is_view, self.batch.schema.types)):
            return compute.take(self.batch, rows, boundscheck=False)
        columns = [
            _gather_views(column, self.rows) if is_view(column.type) else column.take(rows)
            for column in self.batch.columns
        ]
        return pa.RecordBatch.from_arrays(columns, schema=self.batch.schema)


def scatter(batch: pa.RecordBatch, shard_numbers: ShardNumbers, shard_count: int) -> list[tuple[int, Piece]]:
    """(shard, its rows) for each shard that has some. shard_numbers: one per row, 0 ≤ number < shard_count."""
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


def deal(batch: pa.RecordBatch, dealt: int, shard_count: int) -> list[tuple[int, Piece]]:
    """Slices of a batch for the shards of a spread table, as even as if rows were dealt one by one.

    dealt: how many rows of the table were dealt before, which decides on the shard that comes first.
    """
    share, rest = divmod(batch.num_rows, shard_count)
    pieces: list[tuple[int, Piece]] = []
    start = 0
    for turn in range(shard_count):
        length = share + (1 if turn < rest else 0)
        if length:
            pieces.append(((dealt + turn) % shard_count, Piece(batch.slice(start, length))))
        start += length
    return pieces


def _gather_views(column: pa.Array, rows: Indices) -> pa.Array:
    """The values at these positions of a column of views, which Arrow's `take` does not know."""
    import numpy as np
    import pyarrow as pa

    _, data, *others = column.buffers()
    views = np.frombuffer(data, dtype=_VIEW, count=column.offset + len(column))[column.offset :]
    validity = None
    if column.null_count:
        valid = column.is_valid().to_numpy(zero_copy_only=False)
        validity = pa.py_buffer(np.packbits(valid.take(rows), bitorder="little"))
    return pa.Array.from_buffers(column.type, len(rows), [validity, pa.py_buffer(views.take(rows)), *others])
