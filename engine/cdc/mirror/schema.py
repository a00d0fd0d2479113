"""Local tables for published ones, and which changes of a published table can be followed.

The stream carries no DDL, so the source's catalog is compared with what was last seen of it. That catalog may be ahead
of the stream. This is harmless: a column that is added early has the value that old rows will have, and a new copy is
of a later snapshot. All functions raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

import pyarrow as pa

from ...catalog.model import Catalog, Table
from ...catalog.subscriptions import MirroredTable, SourceColumn, SourceTable
from ...catalog.triggers import triggers_of
from ...errors import DataError, NotSupportedError, ProgrammingError
from ...gateway.home import HOME
from ...parser.names import folded
from ...types import quote_identifier, quote_string
from . import source
from .connection import Connection
from .sessions import LocalSession
from .type_mapping import check_fits, converted, local_type

_NOT_INDEXABLE = ("[]", "JSON", "INTERVAL")
_DATABASES = ("temp", "system", HOME)
"""DuckDB cannot tell schemas of these names from its databases."""


def local_name(published: SourceTable) -> tuple[str, str]:
    """PostgreSQL's default schema is DuckDB's."""
    return ("main" if published.schema == "public" else published.schema), published.name


def check_names(tables: Collection[SourceTable]) -> None:
    """Refuse names that cannot be used here."""
    _check_distinct("tables", [".".join(local_name(table)) for table in tables])
    for table in tables:
        _check_distinct(f'columns of "{table.name}"', [column.name for column in table.columns])
        if not table.columns or any(folded(column.name) == "rowid" for column in table.columns):
            raise NotSupportedError(
                f'published table "{table.name}" must have columns, and none named "rowid"',
                hint="Rename the column, or publish the table with a column list.",
            )
        if folded(table.schema) in _DATABASES:
            raise NotSupportedError(
                f'schema "{table.schema}" of published table "{table.name}" has a reserved name',
                hint="Rename the schema, or leave it out of the publication.",
            )


def _check_distinct(what: str, names: Sequence[str]) -> None:
    seen: dict[str, str] = {}
    for name in names:
        if (other := seen.setdefault(folded(name), name)) != name:
            raise NotSupportedError(
                f'the published {what} "{other}" and "{name}" differ only in case',
                hint="Names are case-insensitive here. Rename one, or leave it out of the publication.",
            )


def target_of(catalog: Catalog, mirrored: MirroredTable) -> Table:
    """The table to write. Changes are merged and reordered, so it must have no rule that depends on their order."""
    table = catalog.listed_table(*mirrored.key)
    if table is None:
        raise ProgrammingError(f'table "{mirrored.name}" does not exist', sqlstate="42P01")
    if table.key in catalog.options:
        raise NotSupportedError(
            f'table "{table.name}" cannot be mirrored because it has a TTL or is a materialized view'
        )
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


def create_table(session: LocalSession, mirrored: MirroredTable, *, replaces: bool = False) -> None:
    """Create it, sharded by its key. Other constraints are the source's to enforce."""
    published = mirrored.source
    types = {column.name: local_type(column) for column in published.columns}
    parts = [f"{quote_identifier(name)} {kind}" for name, kind in types.items()]
    key = ", ".join(map(quote_identifier, published.key))
    layout = "EVENLY"
    if key and not any(types[name].endswith(_NOT_INDEXABLE) for name in published.key):
        parts, layout = [*parts, f"PRIMARY KEY ({key})"], f"HASH ({key})"
    if folded(mirrored.schema) != "main":
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(mirrored.schema)}").close()
    verb = "CREATE OR REPLACE" if replaces else "CREATE"
    session.execute(f"{verb} TABLE {sql_name(mirrored)} ({', '.join(parts)}) SHARD BY {layout}").close()


def conflict(before: SourceTable, now: SourceTable | None) -> str:
    """Why a table cannot be followed without losing something here, which a user has to agree to; empty if it can."""
    if now is None:
        return "it was dropped, or removed from the publication"
    columns = {column.number: column for column in now.columns}
    for old in before.columns:
        new = columns.get(old.number)
        if new is None or new.name != old.name:
            return f'column "{old.name}" was dropped, renamed or removed from the publication'
        if local_type(new) != local_type(old):
            return f'column "{old.name}" has another type'
    if now.key != before.key:
        return "its primary key or replica identity has changed"
    return "its row filter has changed" if now.row_filter != before.row_filter else ""


def add_columns(
    session: LocalSession, connection: Connection, mirrored: MirroredTable, now: SourceTable
) -> bool:
    """Follow a change without a `conflict` in place. False if only a new copy can tell the values of existing rows."""
    before = mirrored.source
    if (now.storage, now.membership) != (before.storage, before.membership):
        return False
    old = {column.number: column for column in before.columns}
    present = _types(session, mirrored)
    for column in now.columns:
        if column.number in old:
            if not set(old[column.number].labels) <= set(column.labels):
                return False
            continue
        values = source.values_of_old_rows(connection, now, column)
        if column.number <= before.last_number or folded(column.name) in present or len(values) != 1:
            return False
        try:
            _add_column(session, mirrored, column, values.pop())
        except DataError:
            return False  # The copy says which value it is.
    return True


def add_empty_columns(session: LocalSession, mirrored: MirroredTable, now: SourceTable) -> None:
    """Give a table the published columns that it lacks, for a copy to fill."""
    present = _types(session, mirrored)
    for column in now.columns:
        if folded(column.name) not in present:
            _add_column(session, mirrored, column, None)


def adopt_conflicts(session: LocalSession, mirrored: MirroredTable, now: SourceTable) -> None:
    """Then make the changes that lose values. In the transaction of the copy, so that nobody sees them missing."""
    before = mirrored.source
    if mirrored.is_created and _key_types(before) != _key_types(now):
        create_table(session, replace(mirrored, source=now), replaces=True)
        return
    wanted, present = {folded(column.name): column for column in now.columns}, _types(session, mirrored)
    obsolete = [
        old
        for old in before.columns
        if (new := wanted.get(folded(old.name))) is None
        # A type that the user has chosen stays, as does that of the user's key.
        or (
            local_type(new) != local_type(old) == present.get(folded(old.name)) and old.name not in before.key
        )
    ]
    for old in obsolete:
        alter, name = f"ALTER TABLE {sql_name(mirrored)}", quote_identifier(old.name)
        if (new := wanted.get(folded(old.name))) is None:
            session.execute(f"{alter} DROP COLUMN IF EXISTS {name}").close()
        else:
            session.execute(f"{alter} ALTER COLUMN {name} TYPE {local_type(new)} USING NULL").close()


def sql_name(mirrored: MirroredTable) -> str:
    """Its name in statements."""
    return f"{quote_identifier(mirrored.schema)}.{quote_identifier(mirrored.name)}"


def _add_column(
    session: LocalSession, mirrored: MirroredTable, column: SourceColumn, text: str | None
) -> None:
    """text: the value of existing rows. It stays the default, for rows of the stream that are older than the column."""
    kind, default = local_type(column), ""
    if text is not None:
        check_fits(pa.array([text]), column, kind)
        ((value,),) = session.execute(
            f"SELECT CAST({converted(quote_string(text), column, kind)} AS VARCHAR)"
        ).fetchall()
        default = f" DEFAULT CAST({quote_string(value)} AS {kind})"
    session.execute(
        f"ALTER TABLE {sql_name(mirrored)} ADD COLUMN {quote_identifier(column.name)} {kind}{default}"
    ).close()


def _types(session: LocalSession, mirrored: MirroredTable) -> dict[str, str]:
    table = target_of(session.context.gateway.catalog, mirrored)
    return {folded(column.name): column.type for column in table.columns}


def _key_types(table: SourceTable) -> list[tuple[str, str]]:
    types = {column.name: local_type(column) for column in table.columns}
    return [(name, types[name]) for name in table.key]
