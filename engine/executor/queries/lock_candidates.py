"""SELECT … FOR UPDATE reads the rows that it may lock: their columns for the client, and their keys for the locks.

Keys are Python values. So are the other columns, unless that would change one for a client that wants exact values,
such as an interval of months. The query then runs again in that client's format.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, in_statement
from ...adapter.returning import INEXACT, ReturnedArrow, Texts
from ...gateway.results.exact import are_exact
from ...gateway.results.query_start import AlwaysArrow
from ...gateway.results.result import Result
from ...parser.parameters import parameters_in
from ...parser.statement import Statement
from ...types import Column, Parameters, Row
from ..context import Context
from . import queries, routed_queries
from .lockable_rows import LockingQuery


def read_candidates(
    context: Context, query: LockingQuery, parameters: Parameters, count: int | None
) -> tuple[Sequence[Column], list[Row]]:
    """Run a query without locking, and return its visible columns and up to `count` rows. Raises errors.Error.

    Each row ends with its keys. Before them it has values, or a reference for `row_references.exact_result`.
    """
    with (
        in_statement(query.text),
        closing(_run(context.with_format(None), query.text, parameters, count)) as result,
    ):
        visible = len(result.columns) - query.hidden
        columns, keys = result.columns[:visible], result.columns[visible:]
        if (exact := _exact_format(context, columns, query.hidden)) is None:
            return columns, result.fetchall()
        is_checkable = not isinstance(exact, Texts) and _are_preserved(columns, [])
        if is_checkable and _are_preserved(columns, rows := result.fetchall()):
            return columns, rows
    with in_statement(query.with_text_keys):
        result = _run(context.with_format(exact), query.with_text_keys, parameters, count)
        if isinstance(exact, Texts):
            found = result.fetchall()
            rows = [row[:visible] for row in found]
            texts = [[row[at] for row in found] for at in range(visible, len(result.columns))]
        else:
            table = result.fetch_arrow_table()
            rows = ReturnedArrow(table).rows(has_mark=False)
            texts = [column.to_pylist() for column in table.columns[visible:]]
    if not keys:
        return columns, rows
    casts = (f"CAST(unnest(CAST(? AS VARCHAR[])) AS {key.type})" for key in keys)
    values = duck.rows(context.connections.gateway, f"SELECT {', '.join(casts)}", texts)
    return columns, [(*row, *key) for row, key in zip(rows, values, strict=True)]


def _exact_format(context: Context, columns: Sequence[Column], hidden: int) -> AlwaysArrow | Texts | None:
    """Return the client's format for these columns and `hidden` more, or None if it wants Python values."""
    wants = context.returning_as_arrow
    if wants is None or not (types := wants(columns)):
        return None
    if isinstance(wants, Texts):
        return wants
    base = wants if isinstance(wants, AlwaysArrow) else AlwaysArrow()
    return base if types is True else replace(base, types=(*types, *[""] * hidden))


def _are_preserved(columns: Sequence[Column], rows: Sequence[Row]) -> bool:
    """Return whether these Python values are certain to equal DuckDB's. Without rows, only the types decide."""
    return all(
        are_exact([Column("", column.type.removesuffix(" WITH TIME ZONE"))], [(row[at],) for row in rows])
        for at, column in enumerate(columns)
        if INEXACT.search(column.type)
    )


def _run(context: Context, query: ComposedSql, parameters: Parameters, count: int | None) -> Result:
    """Start a query wherever its tables are, with a limit of `count` rows."""
    text = query.sql if count is None else f"{query.sql} LIMIT {count}"
    parameters, remote = parameters_in(text, parameters), context.connections.remote
    result = None if remote is None else remote.query(text, parameters, context.call.wants_arrow)
    if result is None:
        result = routed_queries.run_routed(context, text, parameters)
    return queries.run_query(context, Statement(text), parameters) if result is None else result
