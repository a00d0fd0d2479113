"""Adds a similar name to the error for a missing table, whichever layer has raised it.

DuckDB's own suggestion is often a shard's table, which is hidden, or one of its built-in views. Every user may list all
names, so a suggestion reveals nothing.
"""

from __future__ import annotations

import re
from difflib import get_close_matches

from ..catalog.objects import SCHEMA
from ..errors import Error
from ..executor.context import Context
from ..types import fold

_MISSING = re.compile(
    r"(?P<fact>(?:(?:Table|View) with name |(?:sharded )?table |relation |materialized view )?"
    r'"?(?P<name>[^"]+)"? does not exist!?)(?:\nDid you mean "(?P<suggested>.*)"\?)?'
)
_UNBOUND = (
    "The catalog has a view of this name, but its query cannot be bound."
    " Attach or create what it reads, or replace the view."
)


def suggest_table(context: Context, error: Error) -> Error | None:
    """Return a 42P01 error with the most similar table or view in its hint, or None if that adds nothing."""
    if (missing := _MISSING.fullmatch(error.message)) is None or "Did you mean" in (error.hint or ""):
        return None
    written, suggested, names = fold(missing["name"]), missing["suggested"], _names(context)
    if written.rpartition(".")[2] in context.gateway.views.deferred_names:
        return type(error)(missing["fact"], sqlstate=error.sqlstate, hint=_UNBOUND, position=error.position)
    if suggested:
        names[fold(suggested).rpartition(".")[2]] = suggested
    matches = get_close_matches(written.rpartition(".")[2], names, n=1)
    if not matches or (best := names[matches[0]]) == suggested or fold(best) == written:
        return None
    hint = f'Did you mean "{best}"? {error.hint or ""}'.rstrip()
    return type(error)(missing["fact"], sqlstate=error.sqlstate, hint=hint, position=error.position)


def _names(context: Context) -> dict[str, str]:
    """Map the folded names of tables and views to those to suggest, preferring one that needs no schema."""
    catalog = context.gateway.catalog
    relations = [(table.schema, table.name) for table in catalog.listed_tables()]
    relations += [(view.schema, view.name) for view in catalog.definitions if view.kind == "VIEW"]
    return {
        **{fold(name): f"{schema}.{name}" for schema, name in relations if schema != SCHEMA},
        **{fold(name): name for schema, name in relations if schema == "main"},
        **{name: name for name in context.temporaries.names},
    }
