"""The columns and keys of a table as the planner wants them, read from DuckDB."""

from __future__ import annotations

from typing import Any

from ..catalog.definition import ForeignKey, Shape
from ..catalog.model import Table
from ..sql.names import check_spelling
from ..storage import duck, shard
from ..storage.table_info import generated_columns
from ..types import Column, quote_identifier
from .definitions import OF_TABLE
from .states import as_values, has_states


def shape_on(connection: duck.Connection, table: Table) -> Shape:
    """The columns and keys of a table on its first shard. Raises as `read_shape`."""
    return read_shape(
        connection, shard.alias(table.placements[0]), table.schema, table.name, is_bare=table.has_bare_shards
    )


def read_shape(
    connection: duck.Connection, database: str, schema: str, name: str, *, is_bare: bool = False
) -> Shape:
    """The columns and keys that a table has in DuckDB. Raises NotSupportedError for names that are too much alike."""
    table = ".".join(map(quote_identifier, (database, schema, name)))
    described = duck.rows(connection, f"DESCRIBE {table}")
    constraints: list[tuple[Any, ...]] = []
    # A temporary or bare table has no foreign keys, and DESCRIBE marks the columns of the others. Looking into DuckDB's
    # whole catalog takes longer than all the rest, the first time above all.
    if (database != "temp" and not is_bare) or any(row[3] for row in described):
        constraints = duck.rows(
            connection,
            "SELECT constraint_type, constraint_column_names, referenced_table, referenced_column_names"
            f" FROM system.main.duckdb_constraints() WHERE {OF_TABLE}",
            [database, schema, name],
        )
    primary = next((tuple(names) for kind, names, _, _ in constraints if kind == "PRIMARY KEY"), ())
    keys = tuple(tuple(names) for kind, names, _, _ in constraints if kind in ("PRIMARY KEY", "UNIQUE"))
    foreign = tuple(
        ForeignKey(tuple(names), parent, tuple(parent_names))
        for kind, names, parent, parent_names in constraints
        if kind == "FOREIGN KEY"
    )
    generated = tuple(generated_columns(connection, table, described))
    columns = tuple(Column(str(row[0]), str(row[1])) for row in described)
    for number, column in enumerate(columns):
        check_spelling(column.name, [other.name for other in columns[:number]])
    if has_states(columns):
        return Shape(
            as_values(connection, table, columns), primary, keys, foreign, generated, has_states=True
        )
    return Shape(columns, primary, keys, foreign, generated)
