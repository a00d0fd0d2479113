"""Names are quoted if DuckDB reserves them and PostgreSQL does not, such as `at` in `pg_attribute at`.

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
    {
        "AND",
        "OR",
        "AS",
        "ASC",
        "DESC",
        "NULLS",
        "BETWEEN",
        "IN",
        "IS",
        "LIKE",
        "ILIKE",
        "ON",
        "USING",
        "THEN",
        "ELSE",
        "END",
        "WHEN",
        "COLLATE",
        "ISNULL",
        "NOTNULL",
        "RETURNING",
    }
)
_AFTER_NAMES = _SYMBOLS | _CLAUSES | _SETS | _OPERATORS | _JOINS | _BEFORE_JOIN | {"CROSS", "NATURAL"}
_BEFORE_OPERANDS = ((_SYMBOLS | _CLAUSES | _OPERATORS) - {")", "]", "END"}) | {
    "(",
    "[",
    "+",
    "-",
    "*",
    "SELECT",
    "DISTINCT",
    "BY",
    "NOT",
    "CASE",
    "COLUMN",
    "INTO",
    "OF",
}


def quote_reserved_names(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that quote reserved words used as names."""
    words = [index for index, lexeme in enumerate(lexemes) if index and lexeme.upper in WORDS]
    qualifiers = {lexemes[index].upper for index in words if text_at(lexemes, index + 1) == "."}
    for index in words:
        lexeme = lexemes[index]
        before, follows = text_at(lexemes, index - 1).upper(), text_at(lexemes, index + 1).upper()
        is_name = follows in _AFTER_NAMES or (lexeme.upper == "AT" and not _is_keyword_at(lexemes, index))
        if not is_name or before in (".", ";") or (lexeme.upper == "BY" and before in _BEFORE_BY):
            continue
        if follows in _JOINS and (
            text_at(lexemes, index + 2) == "("
            or (lexeme.upper in _BEFORE_JOIN and lexeme.upper not in qualifiers)
        ):
            continue  # A function such as left() follows, or this is one of DuckDB's join types.
        yield Edit(lexeme.start, lexeme.end, as_name(lexeme))


def _is_keyword_at(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether an `at` is the keyword of AT TIME ZONE, of time travel, or of a clause such as SPLIT AT."""
    after = lexemes[index + 1]
    if after.upper == "TIME":
        return text_at(lexemes, index + 2).upper() == "ZONE"
    if after.text == "(":
        return lexemes[index - 1].upper not in ("AS", "INTO", "TABLE", "WITH")
    # The keyword never follows an operator, nor a word that an expression follows.
    before = lexemes[index - 1]
    return (before.upper or before.text) not in _BEFORE_OPERANDS


def as_name(lexeme: Lexeme) -> str:
    """Return a name, quoted if DuckDB reserves it."""
    return quote_identifier(fold(lexeme.text)) if lexeme.upper in WORDS else lexeme.text
