"""Statements that name `rowid`, over the shards as the session's transaction has left them.

Leaves to others: what the numbers are, and which tables get them (`planner/row_numbers.py`).
"""

from __future__ import annotations

from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway


def numbered(gateway: Gateway, connections: SessionConnections, sql: str) -> str:
    """The text that runs on the gateway's connection for a statement; the same one if it means no rowid of a table.

    Of a transaction that has written it is asked inside `own_rows.changing_own`. Raises errors.Error.
    """
    if "rowid" not in sql.lower() or not gateway.catalog.tables:
        return sql
    from ...planner.row_numbers import with_row_numbers  # Late: it needs the planner.

    return with_row_numbers(sql, gateway.catalog, connections.transactions.numbered)
