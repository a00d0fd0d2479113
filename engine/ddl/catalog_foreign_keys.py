"""The foreign keys that duckraft enforces itself are added, updated and removed in the catalog.

DuckDB's own foreign keys see only one file, block updates of referenced rows, and cannot be deferred. So the shards'
tables are created without them. In every catalog returned here, the referenced tables and columns exist and are unique.
`gateway/constraints/` checks the rows.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial

from ..catalog.model import Catalog
from ..catalog.objects import ForeignKey, Table, TableState
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import default_name, unique_keys
from ..parser.clauses import CreateTable
from ..parser.constraints import (
    ForeignKeyClause,
    constraint_names,
    extract_foreign_keys,
    without_key_options,
    without_unique_keys,
)
from ..types import INTEGER_TYPES, Column, fold
from .local_keys import with_default_names
from .unique_keys import free_name, is_global, with_constraints, with_renamed

_NUMBERS = INTEGER_TYPES | {"FLOAT", "DOUBLE"}


def strip_foreign_keys(create: CreateTable) -> tuple[CreateTable, list[ForeignKeyClause]]:
    """Return a CREATE TABLE with its foreign keys blanked out, and their clauses. Raises errors.Error."""
    text, found = extract_foreign_keys(create.columns_sql, blanks=True)
    moved = [replace(clause, position=clause.position + create.columns_start) for clause in found]
    return replace(create, columns_sql=text), moved


def with_declared_keys(
    gateway: Gateway,
    table: Table,
    columns_sql: str,
    keys: Sequence[Sequence[str]],
    clauses: Iterable[ForeignKeyClause],
) -> tuple[Table, str]:
    """Move a new table's foreign and cross-shard unique keys from its column list into its catalog entry.

    Return the entry and the remaining SQL. `columns_sql` and `clauses` come from `strip_foreign_keys`. `keys` holds the
    columns of all its unique constraints. Raises errors.Error.
    """
    columns_sql, unique = without_unique_keys(columns_sql, partial(is_global, table))
    columns_sql = without_key_options(columns_sql)
    names = constraint_names(columns_sql)
    table = with_constraints(gateway, table, unique, names)
    deferrable = [set(key.columns) for key in table.unique_keys if key.deferrable]
    own_keys = [key for key in keys if table.colocates(key) and set(key) not in deferrable]
    return with_keys(gateway, table, own_keys, clauses, names), columns_sql


def with_keys(
    gateway: Gateway,
    table: Table,
    own_keys: Sequence[Sequence[str]],
    clauses: Iterable[ForeignKeyClause],
    taken: Collection[str] = (),
) -> Table:
    """Return a table with the foreign keys of `clauses` added. Raises errors.Error.

    `own_keys` holds the columns of its DuckDB unique constraints, and `taken` the names of DuckDB's constraints.
    """
    for clause in clauses:
        key = _resolved(gateway, table, own_keys, clause, taken)
        table = replace(table, foreign_keys=(*table.foreign_keys, key))
    return table


def check_types(child: Table, key: ForeignKey, parent: Table, position: int | None = None) -> None:
    """Raise ProgrammingError unless the columns at the two ends of a key can be compared."""
    for name, referenced in zip(key.columns, key.parent_columns, strict=True):
        own, other = _column(child, name, position), _column(parent, referenced, position)
        if own.type != other.type and not (_is_number(own) and _is_number(other)):
            raise ProgrammingError(
                f'foreign key constraint "{key.name}" cannot be implemented',
                sqlstate="42804",
                detail=f'Key columns "{own.name}" and "{other.name}" are of incompatible types: {own.type} and'
                f" {other.type}.",
                position=position,
            )


def without_keys_to(catalog: Catalog, gone: Iterable[Table]) -> Catalog:
    """Return the catalog without the foreign keys by which other tables reference the given dropped tables."""
    names = {table.key for table in gone}
    for table in list(catalog.listed_tables()):
        kept = tuple(key for key in table.foreign_keys if key.parent_key not in names)
        if table.key not in names and kept != table.foreign_keys:
            catalog = catalog.with_table(replace(table, foreign_keys=kept))
    return catalog


def with_table_renamed(catalog: Catalog, old: Table, new: Table) -> Catalog:
    """Update the foreign keys that reference a renamed table. `catalog` must already contain `new`."""

    def renamed(key: ForeignKey) -> ForeignKey:
        return replace(key, parent=(new.schema, new.name)) if key.parent_key == old.key else key

    return _map_foreign_keys(catalog, renamed, renamed, new)


def with_column_renamed(catalog: Catalog, table: Table, before: str, after: str) -> Catalog:
    """Return the catalog with all keys updated for a renamed column."""

    def of(names: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(after if fold(name) == fold(before) else name for name in names)

    def parent_renamed(key: ForeignKey) -> ForeignKey:
        return replace(key, parent_columns=of(key.parent_columns)) if key.parent_key == table.key else key

    unique = tuple(with_renamed(key, before, after) for key in table.unique_keys)
    renamed = replace(table, unique_keys=unique, primary_key=of(table.primary_key))
    catalog = catalog.with_table(with_default_names(renamed))
    return _map_foreign_keys(
        catalog, parent_renamed, lambda key: parent_renamed(replace(key, columns=of(key.columns))), table
    )


def _map_foreign_keys(
    catalog: Catalog,
    changed: Callable[[ForeignKey], ForeignKey],
    own_changed: Callable[[ForeignKey], ForeignKey],
    own: Table,
) -> Catalog:
    """Return the catalog with a function applied to each foreign key.

    The keys of the table `own` get `own_changed`, and all others `changed`.
    """
    for table in list(catalog.listed_tables()):
        change = own_changed if table.key == own.key else changed
        keys = tuple(map(change, table.foreign_keys))
        if keys != table.foreign_keys:
            catalog = catalog.with_table(replace(table, foreign_keys=keys))
    return catalog


def _resolved(
    gateway: Gateway,
    table: Table,
    own_keys: Sequence[Sequence[str]],
    clause: ForeignKeyClause,
    taken: Collection[str],
) -> ForeignKey:
    """Turn a REFERENCES clause into a named `ForeignKey`, checking its parent's unique key and column types.

    Raises errors.Error.
    """
    in_own_schema = (fold(table.schema), fold(clause.parent[-1]))
    is_in_own_schema = len(clause.parent) == 1 and (
        in_own_schema == table.key or in_own_schema in gateway.placed.tables
    )
    schema, name = gateway.schema_and_name(in_own_schema if is_in_own_schema else clause.parent)
    is_itself = (fold(schema), fold(name)) == table.key
    parent = table if is_itself else gateway.catalog.listed_table(schema, name)
    if parent is None:
        raise ProgrammingError(
            f'Table with name "{name}" does not exist!', sqlstate="42P01", position=clause.position
        )
    named = clause.parent_columns or parent.primary_key
    if not named:
        raise ProgrammingError(
            f'there is no primary key for referenced table "{parent.name}"',
            sqlstate="42704",
            position=clause.position,
        )
    columns = [_column(table, column, clause.position) for column in clause.columns]
    referenced = [_column(parent, column, clause.position) for column in named]
    if len(columns) != len(referenced):
        raise ProgrammingError(
            "number of referencing and referenced columns for foreign key disagree",
            sqlstate="42830",
            position=clause.position,
        )
    unique = [*own_keys] if is_itself else []
    if parent.state is TableState.READY:
        unique += unique_keys(gateway.instance, parent)
    unique += [key.columns for key in parent.unique_keys if key.identifies_rows]
    if {fold(column.name) for column in referenced} not in [{fold(name) for name in key} for key in unique]:
        raise ProgrammingError(
            f'there is no unique constraint matching given keys for referenced table "{parent.name}"',
            sqlstate="42830",
            hint="Reference its primary key or the columns of a unique constraint.",
            position=clause.position,
        )
    names = tuple(column.name for column in columns)
    key = ForeignKey(
        free_name(table, clause.name, default_name(table.name, "FOREIGN KEY", names), taken),
        names,
        (parent.schema, parent.name),
        tuple(column.name for column in referenced),
        deferrable=clause.deferrable,
        deferred=clause.deferred,
        on_delete=clause.on_delete,
        on_update=clause.on_update,
    )
    check_types(table, key, parent, clause.position)
    return key


def _column(table: Table, name: str, position: int | None) -> Column:
    """Return the column that a foreign key names, ignoring case. Raises ProgrammingError if it is missing."""
    found = next((column for column in table.columns if fold(column.name) == fold(name)), None)
    if found is None:
        raise ProgrammingError(
            f'column "{name}" referenced in foreign key constraint does not exist',
            sqlstate="42703",
            position=position,
        )
    return found


def _is_number(column: Column) -> bool:
    """Return whether a column has an integer, floating-point or DECIMAL type."""
    return column.type in _NUMBERS or column.type.startswith("DECIMAL")
