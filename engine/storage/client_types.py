"""The classes in which DuckDB's Python client has types, values of a type, and kinds of functions.

Ours takes and gives the same.
"""

from __future__ import annotations

import duckdb
from duckdb import (
    PythonExceptionHandling,
    Value,
    array_type,
    decimal_type,
    func,
    list_type,
    map_type,
    sqltypes,
    string_type,
    struct_type,
    union_type,
)
from duckdb.sqltypes import DuckDBPyType

from . import duck
from .converting import converter

__all__ = [
    "VALUES",
    "DuckDBPyType",
    "PythonExceptionHandling",
    "Value",
    "array_type",
    "decimal_type",
    "func",
    "list_type",
    "map_type",
    "sqltype",
    "sqltypes",
    "string_type",
    "struct_type",
    "union_type",
]

VALUES = {
    name: kind for name, kind in vars(duckdb).items() if isinstance(kind, type) and issubclass(kind, Value)
}
"""`Value` and its subclasses, such as `DecimalValue`, by their names."""


def sqltype(type_str: str) -> DuckDBPyType:
    """A type by its name, such as `DECIMAL(9, 2)[]`. Raises errors.Error."""
    with converter() as connection:
        return duck.guarded(lambda: connection.sqltype(type_str))
