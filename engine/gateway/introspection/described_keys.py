"""DESCRIBE of a query or a view marks the key columns.

DuckDB traces each column to its table, but finds no key on a bare shard. So the statement is first bound against empty
temporary tables with the declared definitions. If that fails, it runs as it is, and reports its own error.
"""

from __future__ import annotations

from ...adapter import duck
from ...catalog.objects import Table
from ...errors import Error, QueryCanceledError
from ...parser.constraints import text_after_name
from ...parser.lexer import first_word, significant
from ...parser.sequences import unmask_nextval
from ...types import Parameters, quote_identifier, quote_string
from ..connections import SessionConnections
from ..connections.referenced_names import reachable_tables
from ..gateway import Gateway
from ..shards.binding import row_view_name
from ..shards.declarations import declared_ddl, local_constraints
from ..shards.definitions import table_ddl
from ..shards.names import shard_table

_TRACED = {"null": 2, "key": 3, "default": 4}


def with_key_marks(
    gateway: Gateway, connections: SessionConnections, sql: str, parameters: Parameters
) -> str | None:
    """Rewrite the DESCRIBE of a query or view to mark its key columns, or return None if there are none to mark."""
    if first_word(sql) not in ("DESC", "DESCRIBE"):
        return None
    tables = reachable_tables(sql, gateway.catalog, gateway.catalog.ready_tables())
    if not any(map(local_constraints, tables)):
        return None
    try:
        with connections.reader(None) as connection:
            duck.execute(connection, ";".join(_stand_in(connection, table) for table in tables))
            described = duck.rows(connection, sql, parameters)
    except QueryCanceledError:
        raise
    except Error:
        return None
    if not any(row[_TRACED["key"]] for row in described):
        return None
    replaced = []
    for name, at in _TRACED.items():
        listed = ", ".join("NULL" if row[at] is None else quote_string(row[at]) for row in described)
        replaced.append(f'CAST([{listed}][row_number() OVER ()] AS VARCHAR) AS "{name}"')
    end = next(lexeme.end for lexeme in reversed(significant(sql)) if lexeme.text != ";")
    return f"SELECT * REPLACE ({', '.join(replaced)}) FROM ({sql[:end]})"


def _stand_in(connection: duck.Connection, table: Table) -> str:
    """Return DDL for a temporary stand-in for a table's rows: an empty table with its keys, or else a view."""
    name = quote_identifier(row_view_name(table))
    if not local_constraints(table) or (text := table_ddl(connection, table)) is None:
        return f"CREATE TEMP VIEW {name} AS FROM {shard_table(table, 0)}"
    return f"CREATE TEMP TABLE {name} {unmask_nextval(declared_ddl(connection, table, text_after_name(text, 'TABLE')))}"
