"""Statements that name `rowid`, over the shards as the session's transaction has left them.

Leaves to others: what the numbers are, and which tables get them (`planner/row_numbers.py`).
"""

from __future__ import annotations

from ...sql.clauses import parse_create_table
from ..context import Context


def with_rowids(context: Context, sql: str) -> str:
    """The text that runs on the gateway's connection for a statement; the same one if it means no rowid of a table.

    Of a transaction that has written it is asked inside `own_rows.changing_own`. Raises errors.Error.
    """
    catalog = context.gateway.catalog
    if "rowid" not in sql.lower() or not catalog.tables:
        return sql
    from ...planner.row_numbers import with_row_numbers  # Late: it needs the planner.

    return with_row_numbers(sql, catalog, context.connections.transactions.numbered, context.temporaries)


def created_with_rowids(context: Context, sql: str) -> str:
    """The same for a CREATE TABLE, which may have clauses of ours before its query."""
    query = parse_create_table(sql).query if "rowid" in sql.lower() else None
    if query is None:
        return sql
    start = sql.rindex(query)
    return sql[:start] + with_rowids(context, query) + sql[start + len(query) :]
