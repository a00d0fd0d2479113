"""Marks key columns in the DESCRIBE of a query or a view.

DuckDB traces each column to its table, but finds no key on a bare shard. So the statement is first bound against empty
temporary tables that have the keys. If that fails, the statement runs as it is, and reports its own error.
"""

from __future__ import annotations

from ..catalog.model import Table
from ..errors import Error, QueryCanceledError
from ..lazy import regex
from ..shards.binding import rows_name
from ..shards.declarations import local_constraints
from ..sql.lexer import significant
from ..storage import duck
from ..types import Parameters, quote_identifier, quote_string
from .connections import SessionConnections
from .connections.reach import reached
from .gateway import Gateway

_DESCRIBE = regex(r"(?i)\s*desc(?:ribe)?\b")


def with_key_marks(
    gateway: Gateway, connections: SessionConnections, sql: str, parameters: Parameters
) -> str | None:
    """Return a query to run in place of such a DESCRIBE, or None if there is nothing to mark."""
    if not _DESCRIBE.match(sql):
        return None
    keyed = reached(sql, gateway.catalog, filter(local_constraints, gateway.catalog.ready_tables()))
    if not keyed:
        return None
    try:
        with connections.reader(None) as connection:
            duck.execute(connection, ";".join(map(_stand_in, keyed)))
            marks = [row[3] for row in duck.rows(connection, sql, parameters)]
    except QueryCanceledError:
        raise
    except Error:
        return None
    if not any(marks):
        return None
    listed = ", ".join(quote_string(mark) if mark else "NULL" for mark in marks)
    end = next(one.end for one in reversed(significant(sql)) if one.text != ";")
    return f"SELECT * REPLACE ([{listed}][row_number() OVER ()] AS key) FROM ({sql[:end]})"


def _stand_in(table: Table) -> str:
    """Return the statement that creates what the table's view reads on this connection."""
    items = [f"{quote_identifier(column.name)} {column.type}" for column in table.columns]
    items += [f"{key.kind} ({', '.join(key.parts)})" for key, _ in local_constraints(table)]
    return f"CREATE TEMP TABLE {quote_identifier(rows_name(table))} ({', '.join(items)})"
