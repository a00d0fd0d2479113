"""This module resolves the names of tables and sequences in a statement before it is translated."""

from __future__ import annotations

from ....catalog.model import Sequence, Table
from ....executor.context import Context
from ....gateway.home import HOME as HOME_DATABASE
from ....parser.search_path import MAIN, SearchPath
from ....types import fold
from ...pg_catalog.contents import PUBLIC_SCHEMA


def sequence_named(context: Context, name: tuple[str, ...]) -> Sequence | None:
    """Resolve a sequence name in a session. Return None if it is missing or uncertain."""
    found = (context.gateway.catalog.sequence(schema, name[-1]) for schema in _schemas(context, name))
    return next(filter(None, found), None)


def table_named(context: Context, name: tuple[str, ...]) -> Table | None:
    """Resolve a table name in a session. Return None if it is not certain to be a table of the catalog."""
    catalog, last = context.gateway.catalog, fold(name[-1])
    for schema in _schemas(context, name):
        table = catalog.listed_table(schema, last)
        if table is not None or any(known.key == ("VIEW", schema, last) for known in catalog.definitions):
            return table
    return None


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
    path = (context.search_path or SearchPath()).searched
    if last in context.temporaries or any(fold(place.database) not in ("", HOME_DATABASE) for place in path):
        return []
    return [fold(place.schema) for place in path]
