"""One Arrow batch cut into a piece for each shard.

Promises: every row goes into exactly one piece and keeps its order there. Fixed-width columns, string views among
them, are gathered by numpy: measured on lineitem, several times as fast as Arrow's own `take`.
Leaves to others: which row belongs where.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ...errors import invariant
from ...lazy import dataclass

if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt
    import pyarrow as pa

    Indices = npt.NDArray[np.intp]
    ShardNumbers = npt.NDArray[np.integer[Any]]


@dataclass(frozen=True, slots=True)
class Piece:
    """Some rows of a batch. rows: their positions; None for all of them."""

    batch: pa.RecordBatch
    rows: Indices | None = None

    def gathered(self) -> pa.RecordBatch:
        """The rows as a batch of their own. This is what costs: each writer does it for itself, beside the others."""
        import pyarrow as pa

        if self.rows is None:
            return self.batch
        columns = [_gather(column, self.rows) for column in self.batch.columns]
        return pa.RecordBatch.from_arrays(columns, schema=self.batch.schema)


def scatter(batch: pa.RecordBatch, shard_numbers: ShardNumbers, shard_count: int) -> list[tuple[int, Piece]]:
    """(shard, its rows) for each shard that has some. shard_numbers: one per row, 0 ≤ number < shard_count."""
    import numpy as np

    counts = np.bincount(shard_numbers, minlength=shard_count)
    invariant(len(counts) == shard_count, "a row was placed on a shard that the table does not have")
    filled = np.flatnonzero(counts)
    if len(filled) == 1:
        return [(int(filled[0]), Piece(batch))]
    # A stable sort of small integers is a radix sort: linear in the rows.
    order = np.argsort(shard_numbers, kind="stable")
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


def _gather(column: pa.Array, rows: Indices) -> pa.Array:
    """The values of `column` at these positions."""
    import numpy as np
    import pyarrow as pa

    width = _fixed_width(column.type)
    if width is None:
        return column.take(pa.array(rows))
    _, data, *others = column.buffers()
    values = np.frombuffer(data, dtype=_WORDS[width], count=len(column), offset=column.offset * width)
    validity = None
    if column.null_count:
        valid = column.is_valid().to_numpy(zero_copy_only=False)
        validity = pa.py_buffer(np.packbits(valid.take(rows), bitorder="little"))
    taken = pa.py_buffer(values.take(rows))
    return pa.Array.from_buffers(column.type, len(rows), [validity, taken, *others])


# 16 bytes are moved as one complex number, the widest element that numpy copies in one step.
_WORDS = {1: "i1", 2: "i2", 4: "i4", 8: "i8", 16: "c16"}


def _fixed_width(kind: pa.DataType) -> int | None:
    """Bytes per value where values can be moved as plain words: nothing nested, no bits; else None."""
    import pyarrow.types as kinds

    if kinds.is_nested(kind) or kinds.is_boolean(kind) or kinds.is_dictionary(kind):
        return None
    if kinds.is_string_view(kind) or kinds.is_binary_view(kind):
        return 16
    if kinds.is_primitive(kind) or kinds.is_decimal(kind):
        width: int = kind.bit_width // 8
        return width if width in _WORDS else None
    return None
