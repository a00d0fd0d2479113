"""A statement is rejected if it grows too large when DuckDB inlines its references.

DuckDB inlines column aliases within a SELECT, and CTEs that are not materialized. Each one that references its
predecessor twice doubles the statement, so 30 of them would never finish, and the work cannot be canceled.

Accepted statements take at most a few seconds. Views and macros are not covered.
"""

from __future__ import annotations

import re
from dataclasses import field
from itertools import islice

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .lexer import Kind, Lexeme, significant

MAX_LEXEMES = 100_000
"""An expanded expression may have this many lexemes, plus a small multiple of the statement's own count."""
_MIN_COMMAS = 12
"""A statement with fewer commas has too few columns or CTEs to reach the limit."""

_NAME = re.compile(r"[^\W\d]\w*")
_OPENING = frozenset("([{")
_CLOSING = frozenset(")]}")
_NAMES = frozenset({Kind.WORD, Kind.QUOTED})
_BEFORE_OPERANDS = frozenset(
    {"AND", "OR", "NOT", "IS", "IN", "LIKE", "ILIKE", "COLLATE", "BETWEEN", "THEN", "ELSE"}
)
"""A name after one of these words is an operand, not an alias."""


@dataclass(slots=True)
class _Level:
    """A `_Level` tracks expanded sizes within the statement or one open bracket.

    `common` is the CTE's name if the level is an inlined CTE. `size` measures the current expression, `last` its last
    lexeme, and `total` the preceding expressions. `known` maps names to their expanded sizes.
    """

    common: str = ""
    size: int = 0
    last: int = 0
    total: int = 0
    known: dict[str, int] = field(default_factory=dict)


def check(text: str) -> None:
    """Raise ProgrammingError (54001) if inlining its column aliases and CTEs would make a statement too large."""
    if text.count(",") < _MIN_COMMAS or "select" not in text.lower():
        return
    if next(islice(_NAME.finditer(text), 3 * _MIN_COMMAS, None), None) is None:
        return  # Skip long lists of numbers.
    lexemes = significant(text)
    levels = [_Level()]
    max_size = MAX_LEXEMES + 4 * len(lexemes)
    for at, lexeme in enumerate(lexemes):
        level = levels[-1]
        mark = lexeme.text if lexeme.kind is Kind.SYMBOL else lexeme.upper
        if mark in _OPENING:
            levels.append(_Level(_inlined_cte_name(lexemes, at)))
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
            name = fold(lexeme.identifier)
            level.last = next((each.known[name] for each in reversed(levels) if name in each.known), 1)
            level.size += level.last
        else:
            level.size, level.last = level.size + 1, 1
        if level.size > max_size:
            raise ProgrammingError(
                "statement has too many nested references to column aliases or WITH queries",
                sqlstate="54001",
                hint=f"Expanding them would produce more than {MAX_LEXEMES} tokens. Use a MATERIALIZED WITH "
                "query, and reference its columns instead of aliases in the same SELECT.",
                position=lexeme.start + 1,
            )


def _alias(lexemes: list[Lexeme], end: int) -> str:
    """Return the alias of the expression that ends at `end`, or an empty string."""
    if end < 2 or lexemes[end - 1].kind not in _NAMES:
        return ""
    before = lexemes[end - 2]
    is_operand = before.upper not in _BEFORE_OPERANDS and (
        before.kind is not Kind.SYMBOL or before.text in _CLOSING
    )
    return fold(lexemes[end - 1].identifier) if is_operand else ""


def _inlined_cte_name(lexemes: list[Lexeme], opening: int) -> str:
    """Return the name of the NOT MATERIALIZED CTE whose query opens at `opening`, or an empty string."""
    words = [lexeme.upper for lexeme in lexemes[max(0, opening - 3) : opening]]
    if words != ["AS", "NOT", "MATERIALIZED"] or opening < 4:
        return ""
    return fold(lexemes[opening - 4].identifier)
