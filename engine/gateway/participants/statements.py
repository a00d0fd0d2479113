"""Runs the DML that DuckDB executes entirely on one connection."""

from __future__ import annotations

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, execute_whole, in_statement
from ...adapter.returning import run_returning
from ...types import Parameters
from ..connections import SessionConnections
from ..results.result import Result


def run_on_connection(
    connections: SessionConnections,
    connection: duck.Connection,
    text: ComposedSql,
    parameters: Parameters,
    verb: str,
    *,
    returning: bool,
) -> Result:
    """Run DML on one of the session's connections, and return its row count and any RETURNING rows as a result.

    `verb` begins the command tag. Raises errors.Error.
    """
    if not returning:
        execute_whole(connection, text, parameters)
        return row_count_result(connection, verb)
    with in_statement(text):
        columns, rows = run_returning(connection, text.sql, parameters, connections.wants_exact)
    return Result(columns, f"{verb} {len(rows)}", rows=rows, rowcount=len(rows))


def row_count_result(connection: duck.Connection, verb: str) -> Result:
    """Return the row count result of the DML without RETURNING that a connection has just run."""
    row = duck.guarded(connection.fetchone)
    count = row[0] if row is not None and isinstance(row[0], int) else 0
    return Result((), f"{verb} {count}", rowcount=count)
