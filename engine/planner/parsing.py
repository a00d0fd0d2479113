"""Statements as sqlglot parses them, if that does not take longer than planning could save.

sqlglot copies or examines what stands before each subscript and each call by a dot, so that a chain of these takes
time that grows with the square of its length, or faster. Nothing can cancel that. So the lexemes are counted before.
Promises: a text that is parsed takes time in proportion to its length.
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
# What sqlglot cannot parse is run by DuckDB as it stands: nothing that a user should be warned of.
logging.getLogger("sqlglot").setLevel(logging.ERROR)

_SHORT_TEXT = 100
"""Characters. In so few nothing can be repeated too often."""
_MOST_OPEN = 100
"""Of parentheses, brackets and braces."""
_MOST_REPEATED = 10_000
"""Lexemes that are gone through once more for what stands behind them. Each takes some 10 microseconds."""


_OPENING = frozenset({"(", "[", "{", "CASE"})
_CLOSING = frozenset({")", "]", "}", "END"})
_BEFORE_CONDITION = frozenset({"WHERE", "ON", "AND", "OR", "("})
_BEGINS_JOIN = frozenset({"JOIN", "INNER", "LEFT", "CROSS", "SEMI", "ANTI"})
_AFTER_CONDITION = ENDS_CLAUSE | _BEGINS_JOIN | {"AND", "OR", ")", ",", ";", "SELECT"}
_MOST_BOUNDARIES = 6
"""How many possible starts, and how many ends, of a condition are tried."""


class DollarParameters(DuckDB):
    """DuckDB's dialect without dollar-quoted strings: to sqlglot, `$1,$` in `IN ($1,$2)` is the beginning of one."""

    class Tokenizer(DuckDB.Tokenizer):
        """Takes each dollar for a parameter's."""

        HEREDOC_STRINGS: ClassVar = []


def parse(text: str, dialect: type[DuckDB] | None = None) -> exp.Expr | None:
    """The one statement that `text` is; None if sqlglot cannot tell, or would take too long."""
    if len(text) > _SHORT_TEXT and _is_costly(significant(text)):
        return None
    try:
        statements = sqlglot.parse(text, read=dialect or _dialect_of(text))
    except (SqlglotError, RecursionError, ValueError, IndexError):  # An IndexError for `SHOW ALL`.
        return None
    return statements[0] if len(statements) == 1 else None


def condition_span(text: str, condition: exp.Expr) -> tuple[int, int] | None:
    """Where a condition of a parsed statement is in its text; None if it is not found.

    sqlglot records only the positions of names and literals, so the spans around these are parsed until one matches.
    """
    known = [
        leaf.meta["start"] for leaf in condition.find_all(exp.Identifier, exp.Literal) if "start" in leaf.meta
    ]
    if not known:
        return None
    first, last, lexemes = min(known), max(known), significant(text)
    starts = [
        one.end for one in reversed(lexemes) if one.end <= first and one.text.upper() in _BEFORE_CONDITION
    ]
    ends = [one.start for one in lexemes if one.start > last and one.text.upper() in _AFTER_CONDITION]
    spans = product(starts[:_MOST_BOUNDARIES], [*ends, len(text)][:_MOST_BOUNDARIES])
    wanted = exp.Paren(this=condition.copy())
    return next(((start, end) for start, end in spans if parse(f"({text[start:end]}\n)") == wanted), None)


def _dialect_of(text: str) -> str | type[DollarParameters]:
    if "$" not in text or any(lexeme.kind is Kind.STRING and lexeme.text[0] == "$" for lexeme in scan(text)):
        return DIALECT
    return DollarParameters


def _is_costly(lexemes: list[Lexeme]) -> bool:
    """Whether a text nests too deep, or has too much before subscripts and calls by a dot."""
    opened: list[int] = []
    begin = repeated = 0  # Where the operand begins that a subscript would be behind.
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
        if len(opened) > _MOST_OPEN or repeated > _MOST_REPEATED:
            return True
        before = [before[1], mark]
    return False
