"""Applies the search path to statements about a whole database or schema, such as SHOW TABLES."""

from __future__ import annotations

from ...gateway.default_database import HOME
from ...parser.edits import Edit
from ...parser.lexer import Lexeme
from ...parser.search_path import SearchPath
from ...types import fold, fold_sql, quote_identifier, quote_string
from .namespace import Namespace

_PLACE = fold_sql("database_name || '.' || schema_name")


def search_path_edit(lexemes: list[Lexeme], path: SearchPath, known: Namespace) -> Edit | None:
    """Return the edit that makes a statement such as SHOW TABLES honor the search path, or None for others."""
    words = [lexeme.upper or lexeme.text for lexeme in lexemes[:6] if lexeme.text != ";"]
    database = path.current.database or HOME
    start, end = lexemes[0].start, lexemes[len(words) - 1].end
    if words in (["SHOW", "TABLES"], ["PRAGMA", "SHOW_TABLES"]):
        return Edit(
            start,
            end,
            "SELECT name FROM (SELECT database_name, schema_name, table_name AS name FROM duckdb_tables() UNION ALL"
            " SELECT database_name, schema_name, view_name FROM duckdb_views() WHERE NOT internal)"
            f" WHERE {_PLACE} IN {searched_sql(path)} ORDER BY name",
        )
    if words == ["SHOW", "SCHEMAS"]:
        current = quote_string(fold(f"{database}.{path.current.schema}"))
        shown = f'SELECT * REPLACE ({_PLACE} = {current} AS "current") FROM (SHOW SCHEMAS) ORDER BY 1, 2'
        return Edit(start, end, shown)
    if fold(database) == HOME:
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


def searched_sql(path: SearchPath, *more: str) -> str:
    """Return an SQL `IN` list of the search path's schemas and `temp.main`, as lowercase 'database.schema'."""
    places = [fold(f"{place.database or HOME}.{place.schema}") for place in path.searched]
    return f"({', '.join(map(quote_string, ['temp.main', *places, *more]))})"
