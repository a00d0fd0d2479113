"""A statement's shape is its text with the literals replaced by placeholders.

Texts of one shape have the same lexemes, apart from literal values, whitespace and comments. A number never matches a
string. No constant is left in a shape: text with one that the pattern cannot read, such as `.5`, has no shape.
Computing a shape takes a few microseconds.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from itertools import count

from ..lazy import regex
from .edits import with_parameters_replaced
from .text_cache import MAX_CACHED_LENGTH, cached_by_text

# Text without literals is matched in maximal runs, because each match costs a fraction of a microsecond.
_PART = regex(
    r"""
      (?P<fixed>(?:
          [^\W\d][\w$]*(?!['\w$])
        | "[^"]*(?:""[^"]*)*"
        | [(),;:|\[\]{}] | [-=<>*+%?](?!-) | \.(?![-\d]) | /(?![-*]) | !(?==) | \$\d+ | \$[^\W\d]\w*+(?!\$)
        | [ ](?!\s)
      )+)
    | (?P<string>'[^']*(?:''[^']*)*')
    | (?P<number>\d+(?:\.\d+)?(?![\w.$]))
    | (?P<blank>\s+)
    """,
    re.VERBOSE,
)
_FIXED, _STRING, _NUMBER = 1, 2, 3


@cached_by_text
def fingerprint(text: str) -> tuple[str, tuple[str, ...]] | None:
    """Return SQL with placeholders for its literals, and those literals as written.

    Return None if the text is too long, or has syntax that the fast pattern does not cover, such as a comment.
    """
    if len(text) > MAX_CACHED_LENGTH:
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
    """Strip the trailing whitespace and semicolons from SQL text."""
    return text.rstrip(" \t\r\n;")


def with_literals(shape: str, literals: Sequence[str]) -> str:
    """Rebuild SQL by putting literals into a fingerprint's placeholders, which they must match in number and kind."""
    left = iter(literals)
    return "".join(
        next(left) if part.lastindex in (_STRING, _NUMBER) else part.group() for part in _PART.finditer(shape)
    )


_MAX_DIGITS = 4300
"""Python parses integers of up to this many digits. DuckDB reads over 39 as a double, here an infinite one."""


def literal_value(literal: str) -> int | Decimal | float | str:
    """Convert a literal as DuckDB does, to an integer, a decimal, a double (with an exponent) or a string."""
    if literal[0] == "'":
        return literal[1:-1].replace("''", "'")
    if literal.isdigit() and len(literal) <= _MAX_DIGITS:
        return int(literal)
    if literal.isdigit() or "e" in literal or "E" in literal:
        return float(literal)
    return Decimal(literal)


def number_parameters(text: str) -> str:
    """Replace each bare `?` with `$1`, `$2`, …, which is equivalent but makes each parameter identifiable."""
    numbers = count(1)
    return (
        with_parameters_replaced(text, lambda name: None if name else f"${next(numbers)}")
        if "?" in text
        else text
    )
