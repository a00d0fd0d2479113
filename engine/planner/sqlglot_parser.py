"""Statements are parsed with sqlglot, unless that would cost more than planning could save.

sqlglot copies or inspects the operand before each subscript and dot call, so a chain of them takes at least quadratic
time, and cannot be canceled. Counting lexemes first ensures that any accepted text parses in linear time.
"""

from __future__ import annotations

import logging
from itertools import product
from typing import ClassVar

import sqlglot
from sqlglot import exp
from sqlglot.dialects.duckdb import DuckDB
from sqlglot.errors import SqlglotError

from ..parser.lexer import Kind, Lexeme, scan, significant
from ..parser.references import ENDS_CLAUSE

DIALECT = "duckdb"
# DuckDB runs unchanged whatever sqlglot cannot parse, so users need no warning.
logging.getLogger("sqlglot").setLevel(logging.ERROR)

_SHORT_TEXT = 100
"""A text of at most this many characters cannot be expensive to parse."""
_MAX_NESTING = 100
"""Parentheses, brackets and braces may nest this deep."""
_MAX_REVISITED_LEXEMES = 10_000
"""sqlglot may revisit this many lexemes for subscripts and dot calls, at about 10 microseconds each."""


_OPENING = frozenset({"(", "[", "{", "CASE"})
_CLOSING = frozenset({")", "]", "}", "END"})
_BEFORE_CONDITION = frozenset({"WHERE", "ON", "AND", "OR", "("})
_BEGINS_JOIN = frozenset({"JOIN", "INNER", "LEFT", "CROSS", "SEMI", "ANTI"})
_AFTER_CONDITION = ENDS_CLAUSE | _BEGINS_JOIN | {"AND", "OR", ")", ",", ";", "SELECT"}
_MAX_BOUNDARIES = 6
"""This many candidate starts, and as many ends, are tried for a condition."""


class DollarParameters(DuckDB):
    """This DuckDB dialect has no dollar-quoted strings, since sqlglot reads `$1,$` in `IN ($1,$2)` as one."""

    class Tokenizer(DuckDB.Tokenizer):
        """This tokenizer treats each dollar sign as the start of a parameter."""

        HEREDOC_STRINGS: ClassVar = []


def parse(text: str, dialect: type[DuckDB] | None = None) -> exp.Expr | None:
    """Parse a single statement, or return None if sqlglot fails or would take too long."""
    if len(text) > _SHORT_TEXT and _is_costly(significant(text)):
        return None
    try:
        statements = sqlglot.parse(text, read=dialect or _dialect_of(text))
    except SqlglotError, RecursionError, ValueError, IndexError:  # `SHOW ALL` raises IndexError.
        return None
    return statements[0] if len(statements) == 1 else None


def condition_span(text: str, condition: exp.Expr) -> tuple[int, int] | None:
    """Return a parsed condition's span in the statement's text, or None if it is not found.

    sqlglot records only the positions of names and literals, so the spans around these are parsed until one matches.
    """
    known = [
        leaf.meta["start"] for leaf in condition.find_all(exp.Identifier, exp.Literal) if "start" in leaf.meta
    ]
    if not known:
        return None
    first, last, lexemes = min(known), max(known), significant(text)
    starts = [
        lexeme.end
        for lexeme in reversed(lexemes)
        if lexeme.end <= first and lexeme.text.upper() in _BEFORE_CONDITION
    ]
    ends = [
        lexeme.start for lexeme in lexemes if lexeme.start > last and lexeme.text.upper() in _AFTER_CONDITION
    ]
    spans = product(starts[:_MAX_BOUNDARIES], [*ends, len(text)][:_MAX_BOUNDARIES])
    wanted = exp.Paren(this=condition.copy())
    return next(((start, end) for start, end in spans if parse(f"({text[start:end]}\n)") == wanted), None)


def _dialect_of(text: str) -> str | type[DollarParameters]:
    """Return sqlglot's dialect for a text: `DollarParameters` if it has `$` but no dollar quotes, else DuckDB's."""
    if "$" not in text or any(lexeme.kind is Kind.STRING and lexeme.text[0] == "$" for lexeme in scan(text)):
        return DIALECT
    return DollarParameters


def _is_costly(lexemes: list[Lexeme]) -> bool:
    """Return whether a text nests too deeply, or has too many lexemes before subscripts and dot calls."""
    opened: list[int] = []
    begin = repeated = 0  # `begin` is the start of the current operand.
    before = ["", ""]
    for at, lexeme in enumerate(lexemes):
        mark = lexeme.text if lexeme.kind is Kind.SYMBOL else lexeme.upper
        if mark in _OPENING:
            if mark == "[" or before[0] == ".":
                repeated += at - begin
            opened.append(begin)
            begin = at + 1
        elif mark in _CLOSING:
            begin = opened.pop() if opened else at
        elif lexeme.kind is Kind.SYMBOL:
            begin = begin if mark == "." else at + 1
        elif before[1] != ".":
            begin = at
        if len(opened) > _MAX_NESTING or repeated > _MAX_REVISITED_LEXEMES:
            return True
        before = [before[1], mark]
    return False
