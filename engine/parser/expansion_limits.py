"""Statements that become too long when DuckDB writes out what they name.

It does so with the columns of a SELECT that others of it name, and with WITHs that are not materialised: each that
names the one before it twice doubles the statement, and 30 of them would take for ever. Nothing can cancel that.
Promises: what is let through takes a few seconds at most.
Leaves to others: views and macros.
"""

from __future__ import annotations

import re
from dataclasses import field
from itertools import islice

from ..errors import ProgrammingError
from ..lazy import dataclass
from .lexer import Kind, Lexeme, significant

MAX_LEXEMES = 100_000
"""Of an expression, once what it names is written out; beside a few times as many as the statement has."""
_FEWEST = 12
"""Commas between columns or WITHs that can make it so long."""

_NAME = re.compile(r"[^\W\d]\w*")
_OPENING = frozenset("([{")
_CLOSING = frozenset(")]}")
_NAMES = frozenset({Kind.WORD, Kind.QUOTED})
_BEFORE_OPERANDS = frozenset(
    {"AND", "OR", "NOT", "IS", "IN", "LIKE", "ILIKE", "COLLATE", "BETWEEN", "THEN", "ELSE"}
)
"""Words behind which no alias comes."""


@dataclass(slots=True)
class _Level:
    """What is open: the statement, or a parenthesis. common: the name of the WITH that it is, if that is written out.

    size: of the expression that is being read; last: of its last lexeme; total: of the expressions before it.
    known: what names stand for, as sizes.
    """

    common: str = ""
    size: int = 0
    last: int = 0
    total: int = 0
    known: dict[str, int] = field(default_factory=dict)


def check(text: str) -> None:
    """Raise ProgrammingError (54001) for a statement that would take too long."""
    if text.count(",") < _FEWEST or "select" not in text.lower():
        return
    if next(islice(_NAME.finditer(text), 3 * _FEWEST, None), None) is None:
        return  # Long lists of numbers.
    lexemes = significant(text)
    levels = [_Level()]
    most = MAX_LEXEMES + 4 * len(lexemes)
    for at, lexeme in enumerate(lexemes):
        level = levels[-1]
        mark = lexeme.text if lexeme.kind is Kind.SYMBOL else lexeme.upper
        if mark in _OPENING:
            levels.append(_Level(_common_table(lexemes, at)))
        elif mark in _CLOSING and len(levels) > 1:
            levels.pop()
            if level.common:
                levels[-1].known[level.common] = level.total + level.size
            levels[-1].size += level.total + level.size
        elif mark in (",", "FROM", "SELECT"):
            if name := _alias(lexemes, at):
                level.known[name] = level.size - level.last
            level.total, level.size = level.total + level.size, 0
        elif lexeme.kind in _NAMES and (at == 0 or lexemes[at - 1].text != "."):
            name = lexeme.identifier.lower()
            level.last = next((each.known[name] for each in reversed(levels) if name in each.known), 1)
            level.size += level.last
        else:
            level.size, level.last = level.size + 1, 1
        if level.size > most:
            raise ProgrammingError(
                "statement has too many nested references to column aliases or WITH queries",
                sqlstate="54001",
                hint=f"Expanding them would produce more than {MAX_LEXEMES} tokens. Use a MATERIALIZED WITH "
                "query, and reference its columns instead of aliases in the same SELECT.",
                position=lexeme.start + 1,
            )


def _alias(lexemes: list[Lexeme], end: int) -> str:
    """The name of the column whose expression ends there; empty if it has none."""
    if end < 2 or lexemes[end - 1].kind not in _NAMES:
        return ""
    before = lexemes[end - 2]
    is_operand = before.upper not in _BEFORE_OPERANDS and (
        before.kind is not Kind.SYMBOL or before.text in _CLOSING
    )
    return lexemes[end - 1].identifier.lower() if is_operand else ""


def _common_table(lexemes: list[Lexeme], opening: int) -> str:
    """The name of the WITH whose query stands in this parenthesis, if it is NOT MATERIALIZED; else empty."""
    words = [lexeme.upper for lexeme in lexemes[max(0, opening - 3) : opening]]
    if words != ["AS", "NOT", "MATERIALIZED"] or opening < 4:
        return ""
    return lexemes[opening - 4].identifier.lower()
