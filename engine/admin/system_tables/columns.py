"""`duckraft.columns` lists table columns and their positions in the shard key and primary key."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...types import Row, fold
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.columns`: every table column with its type and key positions."""
    return [
        (
            table.schema,
            table.name,
            column.name,
            position,
            column.type,
            _key_position(column.name, table.shard_key),
            _key_position(column.name, table.primary_key),
        )
        for table in gateway.catalog.listed_tables()
        for position, column in enumerate(table.columns, 1)
    ]


def _key_position(name: str, key: Sequence[str]) -> int | None:
    """Return a column's 1-based position in a key, or None if it is not part of the key."""
    folded = [fold(name) for name in key]
    return folded.index(fold(name)) + 1 if fold(name) in folded else None


TABLES = (
    SystemTable(
        "columns",
        "Table columns, in order.",
        (
            SystemColumn("table_schema", "VARCHAR", "table"),
            SystemColumn("table_name", "VARCHAR", "table"),
            SystemColumn("column_name", "VARCHAR", "column"),
            SystemColumn("position", "INTEGER", "position in the table, from 1"),
            SystemColumn("column_type", "VARCHAR", "DuckDB type"),
            SystemColumn(
                "shard_key_position",
                "INTEGER",
                "position in the key, from 1; otherwise `NULL`",
            ),
            SystemColumn("primary_key_position", "INTEGER", "position in the key, from 1; otherwise `NULL`"),
        ),
        _rows,
    ),
)
