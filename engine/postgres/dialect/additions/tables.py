"""The names of tables and sequences in a statement are resolved before it is translated."""

from __future__ import annotations

from ....adapter import duck
from ....catalog.objects import Sequence, Table
from ....executor.context import Context
from ....gateway.default_database import HOME as HOME_DATABASE
from ....gateway.schema.columns import current_columns
from ....parser.lexer import Lexeme
from ....parser.names import name_at
from ....parser.search_path import MAIN, SearchPath
from ....types import Column, fold, quote_identifier
from ...pg_catalog.contents import PUBLIC_SCHEMA


def sequence_named(context: Context, name: tuple[str, ...]) -> Sequence | None:
    """Resolve a sequence name in a session. Return None if it is missing or uncertain."""
    found = (context.gateway.catalog.sequence(schema, name[-1]) for schema in _schemas(context, name))
    return next(filter(None, found), None)


def current_table_named(context: Context, name: tuple[str, ...]) -> Table | None:
    """Resolve a name like `table_named`, once this node has the DDL that the session must see. Raises errors.Error.

    A distributed table needs no request to the metadata group, since its own groups reject an outdated statement.
    """
    if (table := table_named(context, name)) is not None and table.key in context.gateway.catalog.grouped:
        return table
    context.nodes.catch_up()
    return table_named(context, name)


def table_named(context: Context, name: tuple[str, ...]) -> Table | None:
    """Resolve a table name in a session. Return None if it is not certain to be a table of the catalog."""
    catalog, last = context.gateway.catalog, fold(name[-1])
    for schema in _schemas(context, name):
        table = catalog.listed_table(schema, last)
        if table is not None or any(known.key == ("VIEW", schema, last) for known in catalog.definitions):
            return table
    return None


def writable_columns(context: Context, name: tuple[str, ...]) -> list[Column]:
    """Return the columns that a write can fill, also in a temporary table, or none if the table is unknown."""
    if fold(name[-1]) in context.temporaries.names and name[:-1] in ((), ("temp",), ("pg_temp",)):
        described = duck.rows(context.connections.gateway, f"DESCRIBE temp.{quote_identifier(name[-1])}")
        return [Column(row[0], row[1]) for row in described]
    table = table_named(context, name)
    return (
        []
        if table is None
        else [known.column for known in current_columns(context.gateway, table).insertable]
    )


def column_types(columns: list[Column], names: tuple[str, ...] | None) -> list[str]:
    """Return the types of the named columns, or of all for None. That of an unknown column is empty."""
    types = {fold(column.name): column.type for column in columns}
    return [types.get(fold(name), "") for name in names or types]


def altered_type(context: Context, lexemes: list[Lexeme], column: str) -> str:
    """Return the type of a column of the table in an ALTER TABLE, which is empty if it is unknown."""
    start = next(at for at in range(2, len(lexemes)) if lexemes[at].upper not in ("IF", "EXISTS", "ONLY"))
    name = name_at(lexemes, start)
    return column_types(writable_columns(context, name[0]), (column,))[0] if name else ""


def _schemas(context: Context, name: tuple[str, ...]) -> list[str]:
    """Return the schemas in which to look for a name, in order."""
    gateway = context.gateway
    *qualifiers, last = (fold(part) for part in name)
    if len(qualifiers) == 2 and qualifiers[0].lower() in (gateway.name.lower(), HOME_DATABASE):
        del qualifiers[0]
    if qualifiers == [PUBLIC_SCHEMA] and not gateway.has_schema(PUBLIC_SCHEMA):
        return [MAIN]
    if qualifiers:
        return qualifiers if len(qualifiers) == 1 else []
    path = (context.settings.search_path or SearchPath()).searched
    if last in context.temporaries.names or any(
        fold(place.database) not in ("", HOME_DATABASE) for place in path
    ):
        return []
    return [fold(place.schema) for place in path]
