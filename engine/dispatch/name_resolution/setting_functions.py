"""Inlines the calls that read the search path, or settings that the session emulates for DuckDB.

Calls in views, macros and defaults are not handled, since they would depend on the session that uses them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...gateway.default_database import HOME
from ...gateway.settings.global_settings import Value
from ...parser.edits import Edit, folded_at, text_at
from ...parser.lexer import Lexeme, matching_parenthesis
from ...parser.search_path import MAIN, SearchPath
from ...types import quote_string
from .qualification import is_default_path
from .schema_statements import searched_sql

_BARE = frozenset({"CURRENT_SCHEMA", "CURRENT_CATALOG"})


def inlining_edits(lexemes: list[Lexeme], path: SearchPath, emulated: Mapping[str, Value]) -> Iterator[Edit]:
    """Yield text edits that replace calls such as `current_schema()` by their values in the session."""
    for index, lexeme in enumerate(lexemes):
        word = lexeme.upper
        if not word.startswith(("CURRENT_", "IN_SEARCH_PATH")):
            continue
        is_qualified = text_at(lexemes, index - 1) == "." and folded_at(lexemes, index - 2) == "pg_catalog"
        first = index - 2 * is_qualified
        if text_at(lexemes, first - 1).upper() in (".", "AS"):
            continue
        closing = matching_parenthesis(lexemes, index + 1) if text_at(lexemes, index + 1) == "(" else None
        if closing is not None:
            yield from _inline_call(word, lexemes[first].start, lexemes[index : closing + 1], path, emulated)
        elif word in _BARE and not is_default_path(path):
            yield Edit(lexemes[first].start, lexeme.end, _text(_current(word, path)))


def _inline_call(
    function: str, start: int, call: list[Lexeme], path: SearchPath, emulated: Mapping[str, Value]
) -> Iterator[Edit]:
    """Yield the edits that replace one call, such as `current_schema()`, by its value in the session."""
    end = call[-1].end
    if function in ("CURRENT_SCHEMA", "CURRENT_DATABASE", "CURRENT_CATALOG") and len(call) == 3:
        if not is_default_path(path):
            yield Edit(start, end, _text(_current(function, path)))
    elif function == "CURRENT_SCHEMAS" and len(call) > 3:
        named = [place.schema for place in path.places]
        yield Edit(start, call[1].end, "(CASE CAST((")
        implied = _list([MAIN, *named, MAIN, MAIN, "pg_catalog"])
        yield Edit(
            call[-1].start, end, f") AS BOOLEAN) WHEN true THEN {implied} WHEN false THEN {_list(named)} END)"
        )
    elif function == "IN_SEARCH_PATH" and not is_default_path(path):
        yield Edit(start, call[1].end, "(system.main.lower(system.main.concat_ws('.', ")
        yield Edit(call[-1].start, end, f")) IN {searched_sql(path, 'system.main', 'system.pg_catalog')})")
    elif function == "CURRENT_SETTING" and len(call) == 4:
        name = (call[2].string or "").lower()
        if name in ("search_path", "schema"):
            yield Edit(start, end, _text(str(path) if name == "search_path" else path.current.schema))
        elif name in emulated:
            yield Edit(start, end, emulated[name].sql)


def _current(function: str, path: SearchPath) -> str:
    """Return the search path's current schema for CURRENT_SCHEMA, and otherwise its current database."""
    return path.current.schema if function == "CURRENT_SCHEMA" else path.current.database or HOME


def _text(value: str) -> str:
    """Return a string as an SQL literal cast to VARCHAR."""
    return f"CAST({quote_string(value)} AS VARCHAR)"


def _list(values: list[str]) -> str:
    """Return strings as an SQL list literal cast to VARCHAR[]."""
    return f"CAST([{', '.join(map(quote_string, values))}] AS VARCHAR[])"
