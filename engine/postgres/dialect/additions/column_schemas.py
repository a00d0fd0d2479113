"""A column that is written as `schema.table.column` loses its schema, wherever it means the same without.

Prisma and Metabase write every column so, and the planner and the fast paths recognize only `table.column`. Blanks
replace the schema, so that error positions stay right.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....executor.context import Context
from ....lazy import regex
from ....parser.dialect import Dialect
from ....parser.edits import blanked, text_at
from ....parser.lexer import Kind, Lexeme, significant
from ....parser.value_lists import find_value_list
from ....types import fold
from ...pg_catalog.contents import PUBLIC_SCHEMA
from .tables import table_named

_HAS_THREE_PARTS = regex(r'\.(?:"[^"]++"|[^\W\d]\w*+)\.')
_VERBS = frozenset({"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE"})
_BEFORE_CLAUSE = frozenset({"DO", "THEN", "FOR", "KEY", "AS", "."})
"""After these, a verb begins no statement."""
_BEFORE_TABLE = frozenset({"FROM", "JOIN", "INTO", "UPDATE"})
_AFTER_TABLE = frozenset(
    {"", "(", ")", ",", ";", "WHERE", "GROUP", "ORDER", "LIMIT", "FOR", "UNION", "SET", "USING", "VALUES"}
    | {"RETURNING", "ON", "JOIN", "INNER", "LEFT", "RIGHT", "FULL", "CROSS"}
)
"""A table that one of these follows has no alias."""


def without_column_schemas(context: Context, sql: str) -> str:
    """Return a query or write without the schemas of its columns, or `sql` itself if none can go.

    A reference to an outer query stays, since a column of the inner one may have the table's name. So do all references
    to a table whose name has another use, and those to an unknown column, which could otherwise find the field of a
    struct with the table's name. DuckDB's dialect names results after their text, except with `public`.
    """
    if not _HAS_THREE_PARTS.search(sql) or find_value_list(sql, with_defaults=True):
        return sql
    lexemes = significant(sql)
    words = [*(lexeme.upper or lexeme.text for lexeme in lexemes), "", "", "", "", ""]
    names = [fold(one.identifier) if one.kind in (Kind.WORD, Kind.QUOTED) else "" for one in lexemes]
    if words[0] in ("CREATE", "ALTER"):
        return sql
    scopes = list(_scopes(words))
    pairs = [at for at in range(1, len(names) - 2) if words[at - 1] != "." == words[at + 1] and names[at]]
    sources = {
        (scopes[at], names[at], names[at + 2])
        for at in pairs
        if words[at - 1] in _BEFORE_TABLE and words[at + 3] in _AFTER_TABLE
    }
    columns = {
        (schema, table, fold(column))
        for schema, table in {source[1:] for source in sources}
        if (context.settings.dialect is Dialect.POSTGRESQL or schema == PUBLIC_SCHEMA)
        and _is_always_in_schema(lexemes, names, schema, table)
        and (found := table_named(context, (schema, table))) is not None
        for column in ("*", *(known.name for known in found.columns))
    }
    schemas = [
        (lexemes[at].start, lexemes[at + 2].start)
        for at in pairs
        if words[at + 3] == "."
        and at + 4 < len(names)
        and words[at + 5] != "("
        and (names[at], names[at + 2], names[at + 4] or words[at + 4]) in columns
        and (scopes[at], names[at], names[at + 2]) in sources
    ]
    return blanked(sql, schemas)


def _scopes(words: list[str]) -> Iterator[int]:
    """Yield for each word the position at which the innermost query or statement around it begins."""
    stack = [0]
    for at, word in enumerate(words):
        if word == "(":
            stack.append(stack[-1])
        elif word == ")" and stack[1:]:
            stack.pop()
        elif (word in _VERBS and words[at - 1] not in _BEFORE_CLAUSE) or words[at - 1 : at + 1] == [
            "(",
            "FROM",
        ]:
            stack[-1] = at
        yield stack[-1]


def _is_always_in_schema(lexemes: list[Lexeme], names: list[str], schema: str, table: str) -> bool:
    """Return whether each occurrence of a table's name follows its schema, or qualifies a column itself."""
    return all(
        names[at - 2] == schema if text_at(lexemes, at - 1) == "." else text_at(lexemes, at + 1) == "."
        for at, name in enumerate(names)
        if name == table
    )
