"""This module quotes names that DuckDB reserves and PostgreSQL does not, such as `at` in `pg_attribute at`.

The next token distinguishes a name from the keyword, because different tokens can follow each.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.edits import Edit, text_at
from ....parser.lexer import Lexeme
from ....types import fold, quote_identifier

WORDS = frozenset(
    {
        "ANTI",
        "ASOF",
        "AT",
        "BY",
        "DESCRIBE",
        "GLOB",
        "LAMBDA",
        "PIVOT",
        "PIVOT_LONGER",
        "PIVOT_WIDER",
        "POSITIONAL",
        "QUALIFY",
        "SEMI",
        "SHOW",
        "SUMMARIZE",
        "UNPACK",
        "UNPIVOT",
    }
)
"""DuckDB accepts these words as names only in quotes."""

_BEFORE_JOIN = frozenset({"ANTI", "ASOF", "POSITIONAL", "SEMI"})
_BEFORE_BY = frozenset({"GROUP", "INCREMENT", "ORDER", "OWNED", "PARTITION", "SHARD", "SORTED"})
_JOINS = frozenset({"JOIN", "LEFT", "RIGHT", "FULL", "INNER"})
_SYMBOLS = frozenset(
    {"", ".", ",", ")", "]", ";", "=", "<", ">", "<=", ">=", "<>", "!=", "||", "::", "/", "%"}
)
_CLAUSES = frozenset(
    {"FROM", "SET", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "OFFSET", "FETCH", "FOR"}
)
_SETS = frozenset({"UNION", "EXCEPT", "INTERSECT"})
_OPERATORS = frozenset(
    {"AND", "OR", "AS", "ASC", "DESC", "NULLS", "BETWEEN", "IN", "IS", "LIKE", "ILIKE", "ON", "USING"}
)
_AFTER_NAMES = _SYMBOLS | _CLAUSES | _SETS | _OPERATORS | _JOINS | _BEFORE_JOIN | {"CROSS", "NATURAL"}


def quote_reserved_names(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that quote reserved words used as names."""
    words = [index for index, lexeme in enumerate(lexemes) if index and lexeme.upper in WORDS]
    qualifiers = {lexemes[index].upper for index in words if text_at(lexemes, index + 1) == "."}
    for index in words:
        lexeme = lexemes[index]
        before, follows = text_at(lexemes, index - 1).upper(), text_at(lexemes, index + 1).upper()
        if (
            follows not in _AFTER_NAMES
            or before in (".", ";")
            or (lexeme.upper == "BY" and before in _BEFORE_BY)
        ):
            continue
        if follows in _JOINS and (
            text_at(lexemes, index + 2) == "("
            or (lexeme.upper in _BEFORE_JOIN and lexeme.upper not in qualifiers)
        ):
            continue  # A function such as left() follows, or this is one of DuckDB's join types.
        yield Edit(lexeme.start, lexeme.end, as_name(lexeme))


def as_name(lexeme: Lexeme) -> str:
    """Return a name, quoted if DuckDB reserves it."""
    return quote_identifier(fold(lexeme.text)) if lexeme.upper in WORDS else lexeme.text
