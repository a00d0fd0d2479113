"""Rewrites DML into a form that DuckDB can bind, so that it can be described or prepared.

A shard lacks the keys that duckraft enforces itself. A distributed table has no shard here and its name is a view, so
its empty stand-in becomes the target.
"""

from __future__ import annotations

from ...executor.context import Context
from ...gateway.shards.stub_tables import stub_name
from ...parser.classify import DML, StatementKind
from ...parser.dml import without_schema
from ...parser.target import find_target
from ...types import fold


def bindable(context: Context, sql: str, kind: StatementKind) -> str:
    """Rewrite an upsert, or DML on a distributed table, so that the local DuckDB can bind and describe it.

    The returned SQL has the same parameters and result columns, and must not be run. Other SQL is returned unchanged.
    Raises ProgrammingError.
    """
    gateway = context.gateway
    if kind is StatementKind.INSERT and gateway.placed.tables:
        from .conflicts import as_bindable  # Imported lazily: it needs the planner.

        if (resolved := as_bindable(gateway, sql)) != sql:
            return resolved
    if kind in DML and gateway.catalog.grouped and (target := find_target(sql)) is not None:
        name, start, end = target
        is_hidden = len(name) == 1 and fold(name[0]) in context.temporaries.names
        if not is_hidden and (grouped := gateway.find_distributed(name)) is not None:
            table = grouped.table
            return sql[:start] + stub_name(table) + without_schema(sql[end:], table.schema, table.name)
    return sql
