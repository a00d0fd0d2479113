"""Passes on rows that must stay in Arrow as references to their table and position, and assembles them at the end.

Code that orders or selects the rows of RETURNING or FOR UPDATE thus treats them like rows of Python values.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...adapter.returning import ReturnedArrow
from ...types import Row
from ...wal.rows import without_views
from .result import Result
from .row_source import ARROW_BATCH_ROWS

if TYPE_CHECKING:
    import pyarrow as pa


def exact_result(result: Result) -> Result:
    """Return a result, assembled as Arrow if its rows are references to Arrow tables."""
    rows = result.fetchall()
    whole = assemble_table(rows, [column.name for column in result.columns])
    if whole is None:
        return Result(result.columns, result.tag, rows=rows, rowcount=result.rowcount)
    from .arrow import ArrowRows

    batches = ArrowRows(whole.schema, iter(whole.to_batches(ARROW_BATCH_ROWS)))
    return Result(result.columns, result.tag, rowcount=result.rowcount, arrow=batches)


def assemble_table(rows: Sequence[Row], names: Sequence[str]) -> pa.Table | None:
    """Gather rows, given as (Arrow table, row index), into one Arrow table with the columns `names`.

    Return None if there are no rows, or they are plain Python values.
    """
    if not rows or not isinstance(rows[0][0], ReturnedArrow):
        return None
    import pyarrow as pa

    starts: dict[ReturnedArrow, int] = {}
    count = 0
    for returned in dict.fromkeys(row[0] for row in rows):
        starts[returned] = count
        count += returned.table.num_rows
    # Trailing columns, such as an ordering mark, are no longer needed.
    tables = [returned.table.select(range(len(names))).rename_columns(names) for returned in starts]
    # Arrow's `take` does not support string views, and only some of the tables may have them.
    whole = pa.Table.from_batches(without_views(batch) for table in tables for batch in table.to_batches())
    positions = [starts[row[0]] + row[1] for row in rows]
    if positions == list(range(count)):
        return whole
    try:
        return whole.take(pa.array(positions))
    except pa.ArrowNotImplementedError:  # String views are nested inside other types.
        return pa.concat_tables(whole.slice(place, 1) for place in positions).combine_chunks()
