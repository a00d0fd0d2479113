"""Expressions are rejected if DuckDB's optimizer would spend too long on them.

Its time is cubic in the length of an operator chain (half a second for 500, four seconds for 900), and it cannot be
canceled. Accepted statements take at most a few seconds. AND, OR and lists do not form chains.
"""

from __future__ import annotations

import re

from ..errors import ProgrammingError
from ..lazy import dataclass
from .lexer import Kind, Lexeme, significant

MAX_OPERATORS = 500
"""A chain may have this many operators, including those nested in its operands."""
MAX_CHAINS = 4
"""A statement may have this many maximum-length chains, or more shorter ones."""

_OPERATOR_CHARACTERS = "+-*/%^|&~@<>=!.[:"
_OPERATORS = ("IS", "ISNULL", "NOTNULL", "NOT", "LIKE", "ILIKE", "GLOB", "SIMILAR", "IN", "COLLATE", "AT")
_WORDS = re.compile(rf"\b(?:{'|'.join(_OPERATORS)})\b", re.IGNORECASE)
_CHAIN_TERMINATORS = frozenset(
    {
        *("SELECT", "FROM", "WHERE", "AND", "OR", "ON", "WHEN", "THEN", "ELSE", "BY", "HAVING", "QUALIFY"),
        *("SET", "VALUES", "UNION", "INTERSECT", "EXCEPT", "LIMIT"),
    }
)
"""These keywords end an operator chain."""
_OPENING = frozenset("([{")
_CLOSING = frozenset(")]}")


def check(text: str) -> None:
    """Raise ProgrammingError (54001) if a statement's operator chains would take DuckDB too long to optimize."""
    if len(text) > MAX_OPERATORS and (
        sum(map(text.count, _OPERATOR_CHARACTERS)) > MAX_OPERATORS
        or len(_WORDS.findall(text)) > MAX_OPERATORS
    ):
        _check_operators(significant(text))


@dataclass(slots=True)
class _Chain:
    """This counts an expression's operator chain.

    `within` is the longest chain in an operand, and `longest` the longest in the preceding expressions.
    """

    operators: int = 0
    within: int = 0
    longest: int = 0

    def end(self) -> int:
        """End the current operator chain, and return its estimated cost for DuckDB's optimizer.

        The cost is the cube of the chain's length, minus the cube of the longest chain in an operand.
        """
        length, within = self.operators + self.within, self.within
        self.longest = max(self.longest, length)
        self.operators = self.within = 0
        return length**3 - within**3


def _check_operators(lexemes: list[Lexeme]) -> None:
    """Raise ProgrammingError (54001) if an operator chain exceeds `MAX_OPERATORS`, or there are too many long ones."""
    chains = [_Chain()]
    cost = 0
    before = ["", ""]
    for lexeme in lexemes:
        chain = chains[-1]
        mark = lexeme.text if lexeme.kind is Kind.SYMBOL else lexeme.upper
        if mark in _OPENING:
            chain.operators += mark == "["
            chains.append(_Chain())
        elif mark in _CLOSING:
            cost += chain.end()
            if len(chains) > 1:
                chains.pop()
                chains[-1].within = max(chains[-1].within, chain.longest + 1)
        elif mark in (",", ";") or mark in _CHAIN_TERMINATORS:
            cost += chain.end()
        elif mark == ".":
            chain.operators += before[0] == "."  # The first dot only separates a table from its column.
        elif lexeme.kind is Kind.SYMBOL or mark in _OPERATORS:
            chain.operators += 1
        if chain.operators + chain.within > MAX_OPERATORS or cost > MAX_CHAINS * MAX_OPERATORS**3:
            raise ProgrammingError(
                "statement has too many chained operators",
                sqlstate="54001",
                hint=f"The limit is {MAX_OPERATORS} operators per expression and {MAX_CHAINS} such expressions per "
                "statement. Compute parts of the expression in a subquery, or put the values into a table or "
                "a list.",
                position=lexeme.start + 1,
            )
        before = [before[1], mark]
