"""Finds the underlying type of an aggregate state, to and from which DuckDB can cast it."""

from __future__ import annotations

from typing import Any

from ..errors import NotSupportedError
from ..types import quote_identifier

STATE = "AGGREGATE_STATE"


def value_type(kind: Any) -> str:
    """Return the SQL for a DuckDB client type, with each AGGREGATE_STATE replaced by its underlying type."""
    if STATE not in str(kind):
        return str(kind)
    parts = kind.children if kind.id in ("list", "array", "struct", "map", "decimal") else []
    match kind.id:
        case "list" | "array":
            return f"{value_type(parts[0][1])}[{''.join(str(size) for _, size in parts[1:])}]"
        case "struct":
            return (
                f"STRUCT({', '.join(f'{quote_identifier(name)} {value_type(part)}' for name, part in parts)})"
            )
        case "map" | "decimal":
            return f"{kind.id.upper()}({', '.join(value_type(part) for _, part in parts)})"
        case "enum" | "union" | "tuple":
            raise NotSupportedError(
                f"cannot store an aggregate state of type {kind.id.upper()} in a table",
                hint="Cast the values to VARCHAR before aggregating them.",
            )
    return str(kind.id).upper()
