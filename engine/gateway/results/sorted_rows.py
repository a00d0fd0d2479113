"""Sorts Arrow rows into a canonical table that is independent of input order and batching.

Types and values are preserved. Sorting needs extra memory of about twice the size of the rows.
"""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ...adapter import duck
from ...adapter.conversion import converter

_BATCH_BYTES = 64 << 20
_BATCH_ROWS = 1 << 20


def sorted_rows(table: pa.Table) -> pa.Table:
    """Return the table sorted by all columns. Raises errors.Error."""
    if table.num_rows < 2:
        return table
    order, batches = _order(table), table.to_batches()
    starts = np.cumsum([0, *(batch.num_rows for batch in batches)])
    # Use a power of two, so that small differences in padding do not move batch boundaries.
    step = min(
        _BATCH_ROWS, 1 << max(0, (_BATCH_BYTES * table.num_rows // max(1, table.nbytes)).bit_length() - 1)
    )
    pieces = []
    # Not `table.take`: it concatenates each column first, which fails beyond 2 GB of text.
    for first in range(0, table.num_rows, step):
        wanted = order[first : first + step]
        ascending = np.sort(wanted)
        in_batches = np.split(ascending, np.searchsorted(ascending, starts[1:-1]))
        taken = [
            batch.take(rows - start) for batch, rows, start in zip(batches, in_batches, starts, strict=False)
        ]
        pieces.append(pa.Table.from_batches(taken).take(np.searchsorted(ascending, wanted)))
    return pa.concat_tables(pieces)


def _order(table: pa.Table) -> np.ndarray:
    """Return the row positions in sort order. DuckDB sorts, because Arrow cannot sort lists or structs."""
    names = [f"c{at}" for at in range(table.num_columns)]
    numbered = table.rename_columns(names).append_column("position", pa.array(np.arange(table.num_rows)))
    with converter() as connection:
        duck.register(connection, "numbered", numbered)
        duck.execute(connection, f"SELECT position FROM numbered ORDER BY {', '.join(names)}")
        order: np.ndarray = duck.guarded(connection.fetchnumpy)["position"]
    return order
