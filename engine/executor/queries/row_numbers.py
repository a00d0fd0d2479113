"""Rewrites statements that reference `rowid` to read the shards as the session's transaction sees them.

`planner/rowids.py` defines the numbers, and which tables get them.
"""

from __future__ import annotations

from ...gateway.participants.markers import NUMBERED, is_coordinator
from ...parser.clauses import parse_create_table
from ...parser.lexer import significant
from ..context import Context


def with_rowids(context: Context, sql: str) -> str:
    """Return SQL text rewritten so that `rowid` is unique across shards, or the same text if it has no `rowid`.

    The result is for the gateway connection. If the transaction has written, call this inside
    `own_rows.own_writes_overlay`. Raises errors.Error.
    """
    catalog = context.gateway.placed
    if "rowid" not in sql.lower() or not catalog.tables:
        return sql
    from ...planner.rowids import with_table_rowids  # Imported lazily: it needs the planner.

    if NUMBERED in sql and is_coordinator(context.gateway, context.client):
        return _expanded(context, sql)
    return with_table_rowids(
        sql, catalog, context.connections.transactions.numbered, context.temporaries.names
    )


def _expanded(context: Context, sql: str) -> str:
    """Replace each `NUMBERED("schema"."table")` in a coordinator's SQL with the numbered rows of that table."""
    from ...planner.rowids import rowid_subquery

    lexemes = significant(sql)
    for at in reversed(range(len(lexemes) - 5)):
        call, _, schema, _, name, closing = lexemes[at : at + 6]
        if call.text == NUMBERED and (
            table := context.gateway.catalog.table(schema.identifier, name.identifier)
        ):
            rows = rowid_subquery(table, context.connections.transactions.numbered)
            sql = sql[: call.start] + rows + sql[closing.end :]
    return sql


def created_with_rowids(context: Context, sql: str) -> str:
    """Rewrite the query of a CREATE TABLE AS so that `rowid` works across shards, keeping the other clauses."""
    query = parse_create_table(sql).query if "rowid" in sql.lower() else None
    if query is None:
        return sql
    start = sql.rindex(query)
    return sql[:start] + with_rowids(context, query) + sql[start + len(query) :]
