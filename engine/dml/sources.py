"""Inspects the source of a write, which is the query that gives its new rows or its keys.

A write names its rows by value if its source reads no table of the catalog and no file.
"""

from __future__ import annotations

from ..adapter import duck
from ..executor.context import Context
from ..parser.determinism import FUNCTIONS, GENERATORS, clock_calls
from ..parser.mentions import identifiers, keywords, references_in
from ..parser.references import ReferenceKind
from ..storage.failures import UnsupportedError
from ..types import fold
from ..wal.rows import INPUT_ROWS

_TEMPORARY_TABLES = "SELECT table_name, sql FROM system.main.duckdb_tables() WHERE temporary"
_SERIES = frozenset({"range", "generate_series"})
_BLOCKING = frozenset(
    {"GROUP", "ORDER", "DISTINCT", "JOIN", "OVER", "EXCEPT", "INTERSECT", "RECURSIVE", "SAMPLE"}
)
_ARBITRARY = frozenset({"LIMIT", "OFFSET", "FETCH", "SAMPLE", "TABLESAMPLE", "ASOF", "POSITIONAL"})
_REPEATABLE_FUNCTIONS = FUNCTIONS | GENERATORS | {"error", "from_json", "list_transform", "string_to_array"}


def check_macros(context: Context, sql: str) -> None:
    """Raise UnsupportedError if SQL may read a table through a macro."""
    if context.gateway.calls_macro(sql) and any(
        definition.kind == "MACRO" and not keywords(definition.sql).isdisjoint(("SELECT", "FROM"))
        for definition in context.gateway.catalog.definitions
    ):
        raise UnsupportedError("it calls a macro that may read a table")


def check_streaming(sql: str) -> None:
    """Raise UnsupportedError if SQL may have to read all its input before it returns a row."""
    if not keywords(sql).isdisjoint(_BLOCKING):
        raise UnsupportedError("its source is a query")


def is_repeatable(context: Context, query: str) -> bool:
    """Return whether a source is certain to give the same rows when it is evaluated again."""
    words, names = keywords(query), references_in(query).names
    calls = {fold(found.name[-1]) for found in names if found.sort is ReferenceKind.FUNCTION}
    is_arbitrary = not words.isdisjoint(_ARBITRARY) or words >= {"DISTINCT", "ON"}
    return calls <= _REPEATABLE_FUNCTIONS and not (
        is_arbitrary or clock_calls(query) or context.gateway.calls_macro(query)
    )


def may_collate(context: Context, query: str) -> bool:
    """Return whether a query, or a macro, type or temporary table that it may use, has a COLLATE clause."""
    names, texts = identifiers(query), [query]
    definitions = [
        definition
        for definition in context.gateway.catalog.definitions
        if definition.kind in ("MACRO", "TYPE")
    ]
    if any(fold(definition.name) in names for definition in definitions):
        texts += [definition.sql for definition in definitions]
    if not context.temporaries.names.isdisjoint(names):
        tables = duck.rows(context.connections.gateway, _TEMPORARY_TABLES)
        texts += [sql for name, sql in tables if fold(name) in names]
    return any("COLLATE" in keywords(text) for text in texts)


def has_only_given_rows(context: Context, query: str) -> bool:
    """Return whether a query has only rows that came with the statement.

    Raises UnsupportedError if it reads a table.
    """
    found, is_bounded = references_in(query), True
    if found.computes_names or found.queries:
        raise UnsupportedError("its source reads a table")
    for reference in found.names:
        name = ".".join(map(fold, reference.name))
        if reference.sort is ReferenceKind.RELATION and name != INPUT_ROWS:
            is_bounded = False
            if not context.temporaries.frames.get(name) and not _is_temporary_table(context, name):
                raise UnsupportedError("its source reads a table")
        elif reference.is_source and fold(reference.name[-1]) != "unnest":
            is_bounded = False
            if name not in _SERIES:
                raise UnsupportedError("its source reads a file or calls a table function")
    return is_bounded


def _is_temporary_table(context: Context, name: str) -> bool:
    """Return whether a folded name is that of a temporary table, and not of a view."""
    if (name := name.removeprefix("temp.").removeprefix("main.")) not in context.temporaries.names:
        return False
    return name in {fold(table) for table, _ in duck.rows(context.connections.gateway, _TEMPORARY_TABLES)}
