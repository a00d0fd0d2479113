"""DuckDB's Python type class and its constructors are exposed from the compiled core (see `duck.py`)."""

from __future__ import annotations

from _duckdb import array_type, decimal_type, list_type, map_type, string_type, struct_type, union_type
from _duckdb._sqltypes import DuckDBPyType

from . import duck
from .conversion import converter

__all__ = [
    "DuckDBPyType",
    "array_type",
    "decimal_type",
    "list_type",
    "map_type",
    "sqltype",
    "string_type",
    "struct_type",
    "union_type",
]


def sqltype(type_str: str) -> DuckDBPyType:
    """Parse a type name such as `DECIMAL(9, 2)[]`. Raises errors.Error."""
    with converter() as connection:
        return duck.guarded(lambda: connection.sqltype(type_str))
