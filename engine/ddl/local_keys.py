"""Turns the declarations of local keys into catalog entries, for tables with bare shards.

`gateway/shards/declarations.py` does the reverse. Validating a key, and checking the rows against it, are out of scope.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from ..catalog.declarations import LocalDeclaration
from ..catalog.objects import KeyKind, Table, UniqueKey
from ..gateway.shards.definitions import default_name
from ..parser.constraints import (
    UniqueClause,
    is_table_constraint,
    items_of,
    keyword_spans,
    without_unique_keys,
)
from ..parser.lexer import significant
from ..types import fold
from .constraint_names import stored_names


def with_bare_shards(table: Table, columns_sql: str) -> tuple[Table, str]:
    """Move primary and unique keys from a CREATE TABLE column list into the catalog entry; return entry and SQL.

    The shards' DuckDB tables then have no keys. The list must be valid, and each shard able to enforce its keys alone.
    The table's `constraint_names` are those of the list, before and after.
    """
    bare_sql, clauses = without_unique_keys(columns_sql, lambda _: True)
    table = replace(table, has_bare_shards=True)
    if not clauses:
        return table, columns_sql
    items = items_of(significant(columns_sql)[:-1])
    checks = [start for item in items for start, _ in keyword_spans(item, "CHECK")]
    required = {
        fold(item[0].identifier): at for item in items for at, _ in keyword_spans(item, "NOT", "NULL")
    }
    of_table = {item[0].start for item in items if is_table_constraint(item)}
    names = dict(
        zip(sorted([*checks, *(clause.start for clause in clauses)]), table.constraint_names, strict=False)
    )
    keys = [
        local_key(
            table,
            replace(clause, name=names.get(clause.start)),
            LocalDeclaration(
                is_inline=clause.start not in of_table,
                checks_before=sum(at < clause.start for at in checks),
                not_nulls_before=sum(at < clause.start for at in required.values()),
            ),
            required,
        )
        for clause in clauses
    ]
    of_checks = stored_names(names.get(at, "") for at in checks)
    return replace(table, unique_keys=(*keys, *table.unique_keys), constraint_names=of_checks), bare_sql


def local_key(
    table: Table, clause: UniqueClause, place: LocalDeclaration, required: Collection[str]
) -> UniqueKey:
    """Build the catalog entry of a PRIMARY KEY or UNIQUE clause that each shard can enforce alone.

    `required` holds the case-folded names of the columns that are NOT NULL without it.
    """
    kind, columns = KeyKind.PRIMARY if clause.is_primary else KeyKind.UNIQUE, spelled(table, clause.columns)
    implied = tuple(at for at, name in enumerate(columns) if clause.is_primary and fold(name) not in required)
    declaration = replace(place, is_named=bool(clause.name), implied_not_null=implied)
    return UniqueKey(
        clause.name or default_name(table.name, kind, columns), kind, columns, declaration=declaration
    )


def spelled(table: Table, columns: Sequence[str]) -> tuple[str, ...]:
    """Return column names in the table's spelling, and an empty name for anything else."""
    known = {fold(column.name): column.name for column in table.columns}
    return tuple(known.get(fold(name), "") for name in columns)


def with_name(key: UniqueKey, name: str) -> UniqueKey:
    """Return a key with a name that the user has chosen."""
    return replace(key, name=name, declaration=key.declaration and replace(key.declaration, is_named=True))


def with_default_names(table: Table) -> Table:
    """Return a table whose unnamed per-shard unique keys have default names from its current name and columns."""
    keys = (
        replace(key, name=default_name(table.name, key.kind, key.columns))
        if key.declaration and not key.declaration.is_named
        else key
        for key in table.unique_keys
    )
    return replace(table, unique_keys=tuple(keys))


def without_local_keys(table: Table) -> Table:
    """Return a table's catalog entry without its indexes and the unique keys that each shard enforces alone.

    The catalog has this form when DuckDB or the replication groups store them.
    """
    return replace(table, unique_keys=table.declared_global_keys, indexes=(), has_bare_shards=False)
