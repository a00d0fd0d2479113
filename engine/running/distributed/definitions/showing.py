"""What a group tells of a table, so that this database can show it as one of its own."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ....sql.sequences import from_groups
from ....types import Column, quote_identifier, quote_string

if TYPE_CHECKING:
    from ....catalog.model import Table
    from ..connections.sessions import GroupSessions

# Not as a row comparison: DuckDB cannot push one into duckdb_columns(), which then binds all its built-in views.
_OF_TABLE = "WHERE schema_name = $1 AND table_name = $2"
_MADE_BY = f"""
    SELECT 1 AS part, NULL AS name, sql FROM duckdb_tables() {_OF_TABLE}
    UNION ALL SELECT 2, index_name, sql FROM duckdb_indexes() {_OF_TABLE}
    UNION ALL SELECT 3, NULL, comment FROM duckdb_tables() {_OF_TABLE} AND comment IS NOT NULL
    UNION ALL SELECT 4, column_name, comment FROM duckdb_columns() {_OF_TABLE} AND comment IS NOT NULL
    ORDER BY part ASC, name ASC
"""


def made_by(sessions: GroupSessions, group: str, table: Table) -> tuple[str, ...]:
    """The statements that make a table, empty, as `GroupedTable.made_by` has them. Raises errors.Error."""
    target = ".".join(map(quote_identifier, (table.schema, table.name)))
    found = sessions.execute(group, _MADE_BY, [table.schema, table.name]).fetchall()
    statements = []
    for part, name, text in found:
        if part == 3:
            text = f"COMMENT ON TABLE {target} IS {quote_string(text)}"
        elif part == 4:
            text = f"COMMENT ON COLUMN {target}.{quote_identifier(name)} IS {quote_string(text)}"
        statements.append(from_groups(str(text)))
    return tuple(statements)


def shape_in(sessions: GroupSessions, group: str, table: Table) -> tuple[tuple[Column, ...], tuple[str, ...]]:
    """The columns and the primary key that a table has in a group. Raises errors.Error."""
    described = sessions.execute(
        group, f"DESCRIBE {'.'.join(map(quote_identifier, (table.schema, table.name)))}"
    )
    columns = tuple(Column(str(row[0]), str(row[1])) for row in described.fetchall())
    query = f"SELECT constraint_column_names FROM duckdb_constraints() {_OF_TABLE} AND constraint_type = 'PRIMARY KEY'"
    keys = sessions.execute(group, query, [table.schema, table.name]).fetchall()
    return columns, tuple(keys[0][0]) if keys else ()
