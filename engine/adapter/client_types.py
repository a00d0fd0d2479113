"""The DuckDB client's classes for types, typed values and function kinds are re-exported.

duckraft's Python API accepts and returns the same classes.
"""

from __future__ import annotations

import duckdb
from duckdb import PythonExceptionHandling, Value, func, sqltypes

from .type_constructors import (
    DuckDBPyType,
    array_type,
    decimal_type,
    list_type,
    map_type,
    sqltype,
    string_type,
    struct_type,
    union_type,
)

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
"""This maps names to `Value` and its subclasses, such as `DecimalValue`."""
