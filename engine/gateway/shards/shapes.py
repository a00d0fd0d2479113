"""Reads a table's columns and keys from DuckDB for the planner."""

from __future__ import annotations

from dataclasses import replace

from ...adapter import duck
from ...adapter.table_info import generated_columns
from ...catalog.definition import ForeignKey, Shape
from ...catalog.objects import Table
from ...storage import shard
from ...types import Column
from .aggregate_states import has_states, with_value_types
from .definitions import OF_TABLE
from .names import shard_table


def shape_on(connection: duck.Connection, table: Table) -> Shape:
    """Return the columns of a table on its first shard, and the keys that DuckDB enforces there."""
    shape = read_columns(connection, shard_table(table, 0))
    if table.has_bare_shards:
        return shape
    constraints = duck.rows(
        connection,
        "SELECT constraint_type, constraint_column_names, referenced_table, referenced_column_names"
        f" FROM system.main.duckdb_constraints() WHERE {OF_TABLE}",
        [shard.alias(table.placements[0]), table.schema, table.name],
    )
    primary = next((tuple(names) for kind, names, _, _ in constraints if kind == "PRIMARY KEY"), ())
    keys = tuple(tuple(names) for kind, names, _, _ in constraints if kind in ("PRIMARY KEY", "UNIQUE"))
    foreign = tuple(
        ForeignKey(tuple(names), parent, tuple(parent_names))
        for kind, names, parent, parent_names in constraints
        if kind == "FOREIGN KEY"
    )
    return replace(shape, primary_key=primary, keys=keys, foreign_keys=foreign)


def read_columns(connection: duck.Connection, table: str) -> Shape:
    """Describe a DuckDB table's column names, types and generated columns as a `Shape` without keys."""
    described = duck.rows(connection, f"DESCRIBE {table}")
    generated = tuple(generated_columns(connection, table, described))
    columns = tuple(Column(str(row[0]), str(row[1])) for row in described)
    if has_states(columns):
        return Shape(with_value_types(connection, table, columns), generated=generated, has_states=True)
    return Shape(columns, generated=generated)
