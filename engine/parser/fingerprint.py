"""A statement's shape: its text with literals taken out, so that statements that differ only in values are one.

Promises: two texts of one shape have the same lexemes but for the values of string and number literals, blanks and
comments; a number never meets a string of the same place. Costs a few microseconds.
Leaves to others: what may be concluded from the shape (`planner/cache.py` uses it for routing only).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from itertools import count

from ..lazy import regex
from .edits import with_parameters_replaced
from .text_cache import LONGEST_TEXT, by_text

# What has no literals is one part, as long as it can be: each part costs a fraction of a microsecond.
_PART = regex(
    r"""
      (?P<fixed>(?:
          [^\W\d][\w$]*(?!['\w$])
        | "[^"]*(?:""[^"]*)*"
        | [(),;:|\[\]{}] | [-=<>*.+%?](?!-) | \$\d+ | \$[^\W\d]\w*+(?!\$)
        | [ ](?!\s)
      )+)
    | (?P<string>'[^']*(?:''[^']*)*')
    | (?P<number>\d+(?:\.\d+)?(?![\w.$]))
    | (?P<blank>\s+)
    """,
    re.VERBOSE,
)
_FIXED, _STRING, _NUMBER = 1, 2, 3


@by_text
def fingerprint(text: str) -> tuple[str, tuple[str, ...]] | None:
    """The shape of `text` and its literals in order, quotes included; None for a text too unusual for the fast road."""
    if len(text) > LONGEST_TEXT:
        return None
    text = without_terminator(text)
    shape: list[str] = []
    literals: list[str] = []
    position = 0
    for part in _PART.finditer(text):
        start, end = part.span()
        if start != position:
            return None
        position = end
        group = part.lastindex
        if group == _FIXED:
            shape.append(part.group())
        elif group == _STRING:
            literals.append(part.group())
            shape.append("'?'")
        elif group == _NUMBER:
            literals.append(part.group())
            shape.append("0")
        else:
            shape.append(" ")
    return ("".join(shape), tuple(literals)) if position == len(text) else None


def without_terminator(text: str) -> str:
    """Remove the blanks and semicolons at the end of a text, which are no part of its shape."""
    return text.rstrip(" \t\r\n;")


def with_literals(shape: str, literals: Sequence[str]) -> str:
    """A text of this shape. literals: as many as the shape has, each of the kind that it has there."""
    left = iter(literals)
    return "".join(
        next(left) if part.lastindex in (_STRING, _NUMBER) else part.group() for part in _PART.finditer(shape)
    )


_DIGITS_MAX = 4300
"""Of a whole number that Python reads. DuckDB takes those of more than 39 for doubles, as which these are infinite."""


def literal_value(literal: str) -> int | Decimal | float | str:
    """The value of a literal as DuckDB reads it: whole numbers, decimals, doubles (with an exponent), strings."""
    if literal[0] == "'":
        return literal[1:-1].replace("''", "'")
    if literal.isdigit() and len(literal) <= _DIGITS_MAX:
        return int(literal)
    if literal.isdigit() or "e" in literal or "E" in literal:
        return float(literal)
    return Decimal(literal)


def number_parameters(text: str) -> str:
    """`text` with each bare `?` given its number, `$1`, `$2`, …: the same statement for DuckDB, and each findable."""
    numbers = count(1)
    return (
        with_parameters_replaced(text, lambda name: None if name else f"${next(numbers)}")
        if "?" in text
        else text
    )
