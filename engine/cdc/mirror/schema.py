"""Local tables are created and altered to match published ones. All functions raise errors.Error."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

import pyarrow as pa

from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...catalog.subscriptions import MirroredTable, SourceColumn, SourceTable, Staleness
from ...catalog.triggers import triggers_of
from ...errors import DataError, NotSupportedError, ProgrammingError
from ...gateway.default_database import HOME
from ...parser.mentions import identifiers
from ...types import fold, fold_sql, quote_identifier, quote_string
from ..sessions import LocalSession
from . import publications
from .connection import Connection
from .type_mapping import conversion_sql, local_type, losses

NEW = Staleness("it has not been copied yet", 0)

_INTEGERS = ("SMALLINT", "INTEGER", "BIGINT")
_NOT_INDEXABLE = ("[]", "JSON", "INTERVAL")
_DATABASES = ("temp", "system", HOME)
"""DuckDB cannot tell schemas of these names from its databases."""


def local_name(published: SourceTable) -> tuple[str, str]:
    """Return a published table's local schema and name. The schema `public` becomes `main`."""
    return ("main" if published.schema == "public" else published.schema), published.name


def local_key(published: SourceTable) -> tuple[str, str]:
    """Return the catalog key of a published table's mirror."""
    schema, name = local_name(published)
    return fold(schema), fold(name)


def check_names(tables: Collection[SourceTable]) -> None:
    """Raise NotSupportedError if published names differ only in case or are reserved, or a table has no columns."""
    _check_distinct("tables", [".".join(local_name(table)) for table in tables])
    for table in tables:
        _check_distinct(f'columns of "{table.name}"', [column.name for column in table.columns])
        if not table.columns or any(fold(column.name) == "rowid" for column in table.columns):
            raise NotSupportedError(
                f'published table "{table.name}" must have columns, and none named "rowid"',
                hint="Rename the column, or publish the table with a column list.",
            )
        if fold(table.schema) in _DATABASES:
            raise NotSupportedError(
                f'schema "{table.schema}" of published table "{table.name}" has a reserved name',
                hint="Rename the schema, or leave it out of the publication.",
            )


def _check_distinct(what: str, names: Sequence[str]) -> None:
    """Raise NotSupportedError if two published names differ only in case."""
    seen: dict[str, str] = {}
    for name in names:
        if (other := seen.setdefault(fold(name), name)) != name:
            raise NotSupportedError(
                f'the published {what} "{other}" and "{name}" differ only in case',
                hint="Names are case-insensitive here. Rename one, or leave it out of the publication.",
            )


def target_of(catalog: Catalog, mirrored: MirroredTable) -> Table:
    """Return the catalog entry of a mirror table, after checking that replication may write to it.

    Raises errors.Error if it is missing or a materialized view, or has foreign keys or triggers, since changes are
    merged and reordered.
    """
    table = catalog.listed_table(*mirrored.key)
    if table is None:
        raise ProgrammingError(f'table "{mirrored.name}" does not exist', sqlstate="42P01")
    if table.key in catalog.options and catalog.options[table.key].query:
        raise NotSupportedError(f'table "{table.name}" cannot be mirrored because it is a materialized view')
    if (
        catalog.linked_with(table)[1:]
        or table.foreign_keys
        or any(trigger.table[1:] == table.key for trigger in triggers_of(catalog))
    ):
        raise NotSupportedError(
            f'table "{table.name}" cannot be mirrored because of a foreign key or a trigger',
            hint="Drop them. The publisher enforces its own.",
        )
    return table


def create_table(
    session: LocalSession,
    mirrored: MirroredTable,
    types: Mapping[str, str] | None = None,
    *,
    replaces: bool = False,
) -> None:
    """Create a mirror table, sharded by its key. The source enforces all other constraints."""
    published = mirrored.source
    types = types or {column.name: local_type(column) for column in published.columns}
    parts = [f"{quote_identifier(name)} {kind}" for name, kind in types.items()]
    key = ", ".join(map(quote_identifier, published.key))
    layout = "EVENLY"
    if key and not any(types[name].endswith(_NOT_INDEXABLE) for name in published.key):
        parts, layout = [*parts, f"PRIMARY KEY ({key})"], f"HASH ({key})"
    if fold(mirrored.schema) != "main":
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(mirrored.schema)}").close()
    verb = "CREATE OR REPLACE" if replaces else "CREATE"
    session.execute(f"{verb} TABLE {sql_name(mirrored)} ({', '.join(parts)}) SHARD BY {layout}").close()


def conflict_reason(before: SourceTable, current: SourceTable) -> str:
    """Return why a PostgreSQL table's schema change cannot be mirrored in place, or "" if it can.

    The reasons are a replaced table, a dropped, renamed or retyped column, and a new key or row filter.
    """
    if current.oid != before.oid:
        return "it was dropped or renamed, and another table has its name"
    columns = {column.number: column for column in current.columns}
    for old in before.columns:
        new = columns.get(old.number)
        if new is None or new.name != old.name:
            return f'column "{old.name}" was dropped, renamed or removed from the publication'
        if local_type(new) != local_type(old):
            return f'column "{old.name}" has another type'
    if current.key != before.key:
        return "its primary key or replica identity has changed"
    return "its row filter has changed" if current.row_filter != before.row_filter else ""


def add_columns(
    session: LocalSession, connection: Connection, mirrored: MirroredTable, current: SourceTable
) -> bool:
    """Add a PostgreSQL table's new columns to its mirror, with their defaults for existing rows.

    Return False if those rows need a new copy instead. The caller has checked that there is no `conflict_reason`.
    """
    before = mirrored.source
    if current.storage != before.storage:
        return False
    old = {column.number: column for column in before.columns}
    present = _types(session, mirrored)
    for column in current.columns:
        if column.number in old:
            if not set(old[column.number].labels) <= set(column.labels):
                return False
            continue
        values = publications.values_of_old_rows(connection, current, column)
        if column.number <= before.last_number or fold(column.name) in present or len(values) != 1:
            return False
        try:
            _add_column(session, mirrored, column, values.pop())
        except DataError:
            return False  # The copy records the loss.
    return True


def wanted_types(session: LocalSession, mirrored: MirroredTable, current: SourceTable) -> dict[str, str]:
    """Return the DuckDB type that each published column should have in the mirror, keeping users' choices."""
    present = _types(session, mirrored)
    old_names = {new: old for old, new in _renames(mirrored, current, present).items()}
    default_types = {(fold(column.name), local_type(column)) for column in mirrored.known_columns}
    published, types = {name for name, _ in default_types}, {}
    for column in current.columns:
        name = old_names.get(column.name, fold(column.name))
        is_chosen = (
            name in present
            and (name, present[name]) not in default_types
            and (name in published or not mirrored.is_created)
        )
        types[column.name] = present[name] if is_chosen else local_type(column)
    return types


def alter_to_match(
    session: LocalSession, mirrored: MirroredTable, current: SourceTable, *, keeps_rows: bool
) -> None:
    """Alter or recreate a mirror table to have the published columns, types and key, in a copy's transaction.

    With `keeps_rows`, existing values must survive; NotSupportedError is raised if they cannot.
    """
    table, present = target_of(session.context.gateway.catalog, mirrored), _types(session, mirrored)
    renames, wanted = _renames(mirrored, current, present), wanted_types(session, mirrored, current)
    key = {fold(renames.get(fold(name), name)): present[fold(name)] for name in table.primary_key}
    new_key = {fold(name): wanted[name] for name in current.key}
    new_key = {} if any(kind.endswith(_NOT_INDEXABLE) for kind in new_key.values()) else new_key
    has_same_key = key.keys() == new_key.keys() and all(_is_widened(key[name], new_key[name]) for name in key)
    numbers = {
        fold(column.name): column.number
        for column in mirrored.source.columns
        if current.oid == mirrored.source.oid
    }
    reuses_name = any(
        numbers.get(fold(column.name), column.number) != column.number for column in current.columns
    )
    if keeps_rows and (reuses_name or not (key and has_same_key)):
        obstacle = "a column has the former name of another" if reuses_name else "it has no key, or a new one"
        raise NotSupportedError(
            f"a copy cannot keep the rows that only the mirror may have, because {obstacle}",
            hint="Save those rows, and add WITH (resync = true) to the following statement.",
        )
    obsolete = {fold(column.name) for column in mirrored.known_columns} - set(map(fold, wanted))
    if mirrored.is_created and not has_same_key:
        kept = [sql for sql in indexes(session, mirrored) if obsolete.isdisjoint(identifiers(sql))]
        create_table(session, replace(mirrored, source=current), wanted, replaces=True)
        for sql in kept:
            session.execute(sql).close()
        return
    actions = [
        f"RENAME COLUMN {quote_identifier(old)} TO {quote_identifier(new)}" for old, new in renames.items()
    ]
    present = {fold(renames.get(name, name)): kind for name, kind in present.items()}
    for name, kind in wanted.items():
        if (old := present.get(fold(name))) is None:
            actions.append(f"ADD COLUMN {quote_identifier(name)} {kind}")
        elif old != kind:
            using = "" if keeps_rows or _is_widened(old, kind) else " USING NULL"
            actions += [
                f"ALTER COLUMN {quote_identifier(name)} {action}"
                for action in ("DROP DEFAULT", f"TYPE {kind}{using}")
            ]
    for action in (
        *actions,
        *(f"DROP COLUMN {quote_identifier(name)}" for name in sorted(obsolete & present.keys())),
    ):
        session.execute(f"ALTER TABLE {sql_name(mirrored)} {action}").close()


def indexes(session: LocalSession, mirrored: MirroredTable) -> list[str]:
    """Return the statements that create a table's indexes."""
    query = f"SELECT sql FROM duckdb_indexes() WHERE {fold_sql('schema_name')} = ? AND {fold_sql('table_name')} = ?"
    return [sql for (sql,) in session.execute(query, mirrored.key).fetchall()]


def _renames(mirrored: MirroredTable, current: SourceTable, present: Collection[str]) -> dict[str, str]:
    """Map the old name of each mirror column that was renamed on the publisher to its new name.

    A column whose new name is still in use here is left out, and gets its values from the copy.
    """
    names = {column.number: column.name for column in current.columns if fold(column.name) not in present}
    old = {
        column.number: fold(column.name) for column in mirrored.known_columns if fold(column.name) in present
    }
    return {
        old[number]: names[number]
        for number in old.keys() & names.keys()
        if current.oid == mirrored.source.oid
    }


def _is_widened(old: str, new: str) -> bool:
    """Return whether the new type is the old one, or a wider integer type."""
    return old == new or (old in _INTEGERS and new in _INTEGERS[_INTEGERS.index(old) :])


def sql_name(mirrored: MirroredTable) -> str:
    """Return a mirrored table's quoted SQL name."""
    return f"{quote_identifier(mirrored.schema)}.{quote_identifier(mirrored.name)}"


def _add_column(
    session: LocalSession, mirrored: MirroredTable, column: SourceColumn, text: str | None
) -> None:
    """Add a column whose value in existing rows is `text`. It stays the default, for older rows in the stream."""
    kind, default = local_type(column), ""
    if text is not None:
        if loss := next(losses(pa.array([text]), column, kind), None):
            raise DataError(loss)
        ((value,),) = session.execute(
            f"SELECT CAST({conversion_sql(quote_string(text), column, kind)} AS VARCHAR)"
        ).fetchall()
        default = f" DEFAULT CAST({quote_string(value)} AS {kind})"
    session.execute(
        f"ALTER TABLE {sql_name(mirrored)} ADD COLUMN {quote_identifier(column.name)} {kind}{default}"
    ).close()


def _types(session: LocalSession, mirrored: MirroredTable) -> dict[str, str]:
    """Return the DuckDB types of a mirror's local columns by case-folded name."""
    table = target_of(session.context.gateway.catalog, mirrored)
    return {fold(column.name): column.type for column in table.columns}
