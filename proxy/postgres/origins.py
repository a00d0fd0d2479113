"""The origin of a result column consists of its source table, source column and declared type.

PostgreSQL reports these in RowDescription. Drivers use them for updatable result sets, and tools display them. A column
keeps its origin through subqueries, CTEs and joins. An expression has no origin, and a view's columns belong to the
view. For an array built from a column, only the type is known.

The numbers match pg_class and pg_attribute. Origins that cannot be determined are omitted without an error. Results are
cached by statement shape, so statements that differ only in literals are analyzed once.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from duckraft.engine.api import Context, ShapePart
from duckraft.engine.data_api import duck
from duckraft.engine.errors import Error
from duckraft.engine.parser.api import Dialect
from duckraft.engine.postgres.api import INFORMATION, SCHEMA, column_names, relations, types
from duckraft.engine.types import Column, fold, fold_sql

if TYPE_CHECKING:
    from .origin_resolver import Columns, Origin


_ORIGINS = ShapePart[tuple["Origin", ...]]()


def origins(context: Context, sql: str) -> tuple[Origin, ...]:
    """Return the source table and column of each result column of DuckDB SQL, or () if they are unknown."""
    if context.temporaries.names:
        return _resolve_uncached(context, sql)
    return _ORIGINS.cached(context.gateway, sql, lambda: _resolve_uncached(context, sql))


def client_columns(
    columns: Sequence[Column], found: Sequence[Origin], query: str, dialect: Dialect
) -> list[Column]:
    """Return result columns with the names and declared types that the client should see.

    `found` holds their origins, and `query` is the text that the client wrote.
    """
    names = column_names(query, [column.name for column in columns])
    declared = [origin.declared for origin in found] if len(found) == len(columns) else [""] * len(columns)
    named = [
        Column(name, column.type, kind) for name, column, kind in zip(names, columns, declared, strict=True)
    ]
    return types.with_nested_arrays(named) if dialect is Dialect.POSTGRESQL else named


def _resolve_uncached(context: Context, sql: str) -> tuple[Origin, ...]:
    """Parse a statement and trace its result columns to their tables, uncached. Return () on failure."""
    from .origin_resolver import Resolver, UnresolvedError  # Imported lazily: it needs sqlglot.

    try:
        return Resolver(lambda parts: _relation(context, parts)).resolve(sql)
    except UnresolvedError, Error:
        return ()


def _relation(context: Context, parts: tuple[str, ...]) -> Columns | None:
    """Return the name and origin of each column of a table, view or PostgreSQL catalog relation, or None if unknown.

    An origin holds the relation's OID, the column's number and its declared type.
    """
    from .origin_resolver import Origin

    place, name = ".".join(parts[:-1]), parts[-1]
    if place in (SCHEMA, INFORMATION):
        relation = relations().get(name if place == SCHEMA else f"information_schema.{name}")
        if relation is None:
            return None
        return [
            (column, Origin(relation.oid, number, "name" if kind == "name" else ""))
            for number, (column, kind) in enumerate(relation.columns, start=1)
        ]
    gateway = context.gateway
    if (len(parts) == 1 and fold(name) in context.temporaries.names) or gateway.is_elsewhere(parts):
        return None
    schema, name = gateway.schema_and_name(parts)
    with gateway.internal_connection() as connection:
        rows = duck.rows(
            connection,
            "SELECT view_oid FROM system.main.duckdb_views() WHERE database_name = 'memory'"
            f" AND {fold_sql('schema_name')} = ? AND {fold_sql('view_name')} = ?",
            [fold(schema), fold(name)],
        )
        if not rows:
            return None
        table = gateway.catalog.listed_table(schema, name)
        if table is not None:
            columns = [(column.name, column.declared) for column in table.columns]
        else:
            query = "SELECT name, '' FROM system.main.pragma_table_info(?)"
            columns = duck.rows(connection, query, [f'memory."{schema}"."{name}"'])
    return [
        (column, Origin(rows[0][0], number, declared))
        for number, (column, declared) in enumerate(columns, start=1)
    ]
