"""Statements as a shard can bind them, for who describes or prepares one: it has not the keys that duckraft keeps."""

from __future__ import annotations

from ....sql.classify import StatementKind
from ...context import Context


def bindable(context: Context, sql: str, kind: StatementKind) -> str:
    """A text with the same parameters and result, which is not to be run. Raises ProgrammingError."""
    if kind is not StatementKind.INSERT or not context.gateway.catalog.tables:
        return sql
    from .conflicts import as_bindable  # Late: it needs the planner.

    return as_bindable(context.gateway, sql)
