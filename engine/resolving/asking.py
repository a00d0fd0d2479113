"""Where a statement asks for what the session keeps in DuckDB's place: its search path, and some settings.

Leaves to others: views, macros and defaults, which would have to ask whoever uses them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ..dialects.edits import Edit, text_at
from ..gateway.home import HOME
from ..running.configuring.kept import Value
from ..sql.lexer import Lexeme, matching_parenthesis
from ..sql.search_path import MAIN, SearchPath
from ..types import quote_identifier, quote_string
from .known import Known
from .qualifying import is_usual

_BARE = frozenset({"CURRENT_SCHEMA", "CURRENT_CATALOG"})


def answers(lexemes: list[Lexeme], path: SearchPath, kept: Mapping[str, Value]) -> Iterator[Edit]:
    """What stands for each call of `current_schema()`, `current_setting('search_path')` and their like."""
    for index, lexeme in enumerate(lexemes):
        word = lexeme.upper
        if not word.startswith(("CURRENT_", "IN_SEARCH_PATH")) or text_at(lexemes, index - 1).upper() in (
            ".",
            "AS",
        ):
            continue
        closing = matching_parenthesis(lexemes, index + 1) if text_at(lexemes, index + 1) == "(" else None
        if closing is not None:
            yield from _of_call(word, lexemes[index : closing + 1], path, kept)
        elif word in _BARE and not is_usual(path):
            yield Edit(lexeme.start, lexeme.end, _text(_current(word, path)))


def _of_call(
    function: str, call: list[Lexeme], path: SearchPath, kept: Mapping[str, Value]
) -> Iterator[Edit]:
    start, end = call[0].start, call[-1].end
    if function in ("CURRENT_SCHEMA", "CURRENT_DATABASE", "CURRENT_CATALOG") and len(call) == 3:
        if not is_usual(path):
            yield Edit(start, end, _text(_current(function, path)))
    elif function == "CURRENT_SCHEMAS" and len(call) > 3:
        named = [place.schema for place in path.places]
        yield Edit(start, call[1].end, "(CASE CAST((")
        implied = _list([MAIN, *named, MAIN, MAIN, "pg_catalog"])
        yield Edit(
            call[-1].start, end, f") AS BOOLEAN) WHEN true THEN {implied} WHEN false THEN {_list(named)} END)"
        )
    elif function == "IN_SEARCH_PATH" and not is_usual(path):
        yield Edit(start, call[1].end, "(system.main.lower(system.main.concat_ws('.', ")
        yield Edit(call[-1].start, end, f")) IN {_searched(path, 'system.main', 'system.pg_catalog')})")
    elif function == "CURRENT_SETTING" and len(call) == 4:
        name = (call[2].string or "").lower()
        if name in ("search_path", "schema"):
            yield Edit(start, end, _text(str(path) if name == "search_path" else path.current.schema))
        elif name in kept:
            yield Edit(start, end, kept[name].sql)


def listing(lexemes: list[Lexeme], path: SearchPath, known: Known) -> Edit | None:
    """What stands for a statement about the current database or its schemas, such as SHOW TABLES; None for others."""
    words = [lexeme.upper or lexeme.text for lexeme in lexemes[:6] if lexeme.text != ";"]
    database = path.current.database or HOME
    start, end = lexemes[0].start, lexemes[len(words) - 1].end
    if words in (["SHOW", "TABLES"], ["PRAGMA", "SHOW_TABLES"]):
        return Edit(
            start,
            end,
            "SELECT name FROM (SELECT database_name, schema_name, table_name AS name FROM duckdb_tables() UNION ALL"
            " SELECT database_name, schema_name, view_name FROM duckdb_views() WHERE NOT internal)"
            f" WHERE {_PLACE} IN {_searched(path)} ORDER BY name",
        )
    if words == ["SHOW", "SCHEMAS"]:
        current = quote_string(f"{database}.{path.current.schema}".lower())
        shown = f'SELECT * REPLACE ({_PLACE} = {current} AS "current") FROM (SHOW SCHEMAS) ORDER BY 1, 2'
        return Edit(start, end, shown)
    if database.lower() == HOME:
        return None
    quoted = quote_identifier(database)
    if words[:3] == ["SHOW", "TABLES", "FROM"] and len(words) == 4:
        at = lexemes[3].start
        return Edit(at, at, f"{quoted}.") if known.has_schema(database, lexemes[3].identifier) else None
    if words in (["CHECKPOINT"], ["FORCE", "CHECKPOINT"]):
        return Edit(end, end, f" {quoted}")
    if words[:2] == ["EXPORT", "DATABASE"] and "TO" not in words[3:4]:
        return Edit(lexemes[1].end, lexemes[1].end, f" {quoted} TO")
    return None


_PLACE = "system.main.lower(database_name || '.' || schema_name)"


def _searched(path: SearchPath, *more: str) -> str:
    """A list in parentheses of the places that are searched, as `_PLACE` gives them."""
    places = [f"{place.database or HOME}.{place.schema}".lower() for place in path.searched]
    return f"({', '.join(map(quote_string, ['temp.main', *places, *more]))})"


def _current(function: str, path: SearchPath) -> str:
    return path.current.schema if function == "CURRENT_SCHEMA" else path.current.database or HOME


def _text(value: str) -> str:
    return f"CAST({quote_string(value)} AS VARCHAR)"


def _list(values: list[str]) -> str:
    return f"CAST([{', '.join(map(quote_string, values))}] AS VARCHAR[])"
