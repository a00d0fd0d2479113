"""The rows of RETURNING are delivered in the form that the client wants.

They are Python values, unless the client needs exact ones. Then they stay in Arrow, and each row is passed on as a
reference to its table and position, until `exact_result` assembles the result.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..adapter.returning import INEXACT, ReturnedArrow, as_arrow
from ..catalog.objects import Table
from ..gateway.results import query_start
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..gateway.results.row_source import ARROW_BATCH_ROWS
from ..parser.lexer import Kind, significant
from ..types import Column, Row, fold
from ..wal.rows import without_views

if TYPE_CHECKING:
    import pyarrow as pa


def needs_exact(wants: WantsArrow | None, columns: Sequence[Column]) -> bool:
    """Return whether RETURNING rows must stay in Arrow: the client demands it, or Python would alter a type."""
    return wants == query_start.exact_arrow or any(INEXACT.search(column.type) for column in columns)


def wants_exact(wants: WantsArrow | None, sql: str, table: Table | None) -> WantsArrow | None:
    """Return the callback that requests Arrow if RETURNING may have values that Python would alter, else None.

    `wants` is the client's callback, and `table` the target, if it is a catalog table.
    """
    if wants is None or "returning" not in sql.lower():
        return None
    lexemes = list(significant(sql))
    starts = [at for at, lexeme in enumerate(lexemes) if lexeme.upper == "RETURNING"]
    if not starts:
        return None
    if wants == query_start.exact_arrow:
        return as_arrow  # The rows go back into DuckDB on another node.
    types = {fold(column.name): column.type for column in table.columns} if table is not None else {}
    for lexeme in lexemes[starts[-1] + 1 :]:
        found: Sequence[str | None] = ()
        if lexeme.text == "*":
            found = list(types.values()) or [None]
        elif lexeme.kind in (Kind.WORD, Kind.QUOTED):
            found = [types.get(fold(lexeme.identifier))]
        if any(kind is None or INEXACT.search(kind) for kind in found):
            return wants  # An expression may have any type.
    return None


def exact_result(result: Result) -> Result:
    """Return a write's result, assembled as Arrow if its rows are references to Arrow tables."""
    rows = result.fetchall()
    whole = assemble_table(rows, [column.name for column in result.columns])
    if whole is None:
        return Result(result.columns, result.tag, rows=rows, rowcount=result.rowcount)
    from ..gateway.results.arrow import ArrowRows

    batches = ArrowRows(whole.schema, iter(whole.to_batches(ARROW_BATCH_ROWS)))
    return Result(result.columns, result.tag, rowcount=result.rowcount, arrow=batches)


def assemble_table(rows: Sequence[Row], names: Sequence[str]) -> pa.Table | None:
    """Gather RETURNING rows, given as (Arrow table, row index), into one Arrow table with the columns `names`.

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
    # Drop the trailing ordering mark, which is no longer needed.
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
