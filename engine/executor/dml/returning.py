"""The rows that DML returns, in the form that the client wants.

Rows of RETURNING are Python's values, or as exact as the session's client wants them: then they stay Arrow's, and each
is passed on as where it is, until `exactly` makes a result of all.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...catalog.model import Table
from ...gateway.results import query_start
from ...gateway.results.query_start import WantsArrow
from ...gateway.results.result import Result
from ...gateway.results.row_source import ARROW_BATCH_ROWS
from ...parser.lexer import Kind, significant
from ...storage.returning import INEXACT, Kept, as_arrow
from ...storage.rows import without_views
from ...types import Column, Row

if TYPE_CHECKING:
    import pyarrow as pa


def needs_exact(wants: WantsArrow | None, columns: Sequence[Column]) -> bool:
    """Return whether Python's values of these returned columns may not be enough for a client."""
    return wants == query_start.exactly or any(INEXACT.search(column.type) for column in columns)


def wants_exact(wants: WantsArrow | None, sql: str, table: Table | None) -> WantsArrow | None:
    """What a client wants of the rows of a change, if they may have values that Python has not; else None.

    table: that changes, if it is one of the catalog.
    """
    if wants is None or "returning" not in sql.lower():
        return None
    lexemes = list(significant(sql))
    starts = [at for at, lexeme in enumerate(lexemes) if lexeme.upper == "RETURNING"]
    if not starts:
        return None
    if wants == query_start.exactly:
        return as_arrow  # They go back into DuckDB, on another node.
    types = {column.name.lower(): column.type for column in table.columns} if table is not None else {}
    for lexeme in lexemes[starts[-1] + 1 :]:
        found: Sequence[str | None] = ()
        if lexeme.text == "*":
            found = list(types.values()) or [None]
        elif lexeme.kind in (Kind.WORD, Kind.QUOTED):
            found = [types.get(lexeme.identifier.lower())]
        if any(kind is None or INEXACT.search(kind) for kind in found):
            return wants  # An expression may give anything.
    return None


def exactly(result: Result) -> Result:
    """The result of a change, whose rows come as Arrow if they were kept so."""
    rows = result.fetchall()
    whole = kept_table(rows, [column.name for column in result.columns])
    if whole is None:
        return Result(result.columns, result.tag, rows=rows, rowcount=result.rowcount)
    from ...gateway.results.arrow import ArrowRows

    batches = ArrowRows(whole.schema, iter(whole.to_batches(ARROW_BATCH_ROWS)))
    return Result(result.columns, result.tag, rowcount=result.rowcount, arrow=batches)


def kept_table(rows: Sequence[Row], names: Sequence[str]) -> pa.Table | None:
    """The rows of a change as one table with these columns, if they were kept as Arrow; None if there are none."""
    if not rows or not isinstance(rows[0][0], Kept):
        return None
    import pyarrow as pa

    starts: dict[Kept, int] = {}
    count = 0
    for kept in dict.fromkeys(row[0] for row in rows):
        starts[kept] = count
        count += kept.table.num_rows
    # A mark behind the columns has done its work.
    tables = [kept.table.select(range(len(names))).rename_columns(names) for kept in starts]
    # Arrow takes no rows of views of strings, and only some of these may have them.
    whole = pa.Table.from_batches(without_views(batch) for table in tables for batch in table.to_batches())
    places = [starts[row[0]] + row[1] for row in rows]
    if places == list(range(count)):
        return whole
    try:
        return whole.take(pa.array(places))
    except pa.ArrowNotImplementedError:  # There are views inside other types.
        return pa.concat_tables(whole.slice(place, 1) for place in places).combine_chunks()
