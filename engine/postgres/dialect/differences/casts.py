"""Casts to `varchar(n)` and `char(n)` are translated so that they truncate, as in PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.brackets import enclosing
from ....parser.edits import Edit, text_at
from ....parser.lexer import Lexeme
from ....types import fold, quote_string
from ..additions.missing_types import is_cast, operand_start
from ..operands import end_of_type
from .patterns import text_of
from .statement import Statement

_TEXTS = frozenset({"text", "varchar", "char", "character", "bpchar"})


def cast(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edits that make a cast truncate a string to the length of its type.

    The cast's `::` or AS is at `index`.
    """
    lexemes = statement.lexemes
    is_operator = lexemes[index].text == "::"
    if index + 1 >= len(lexemes) or not (is_operator or is_cast(lexemes, index)):
        return
    first = operand_start(lexemes, index) if is_operator else _after_opening(lexemes, index)
    end = end_of_type(lexemes, index + 1)
    name, length = fold(lexemes[index + 1].text), None
    is_try_cast = not is_operator and lexemes[first - 2].upper == "TRY_CAST"
    if text_at(lexemes, end - 1) == "]" or first >= index or is_try_cast:
        return
    if text_at(lexemes, end - 1) == ")" and name in _TEXTS:
        length = lexemes[end - 2].text
    operand = lexemes[first]
    literal = text_of(operand) if first == index - 1 else None
    if literal is not None and length is not None and length.isdecimal():
        if len(literal) > int(length):
            yield Edit(operand.start, operand.end, quote_string(literal[: int(length)]))
    elif length is not None or (name in ("char", "character") and end == index + 2):
        yield from _truncate(lexemes, first, end, length or "1", is_operator=is_operator)


def _truncate(
    lexemes: list[Lexeme], first: int, end: int, length: str, *, is_operator: bool
) -> Iterator[Edit]:
    """Truncate the result of a cast to `varchar(n)` to n characters."""
    begin, after = (first, end - 1) if is_operator else (first - 2, end)
    yield Edit(lexemes[begin].start, lexemes[begin].start, "system.main.left(")
    yield Edit(lexemes[after].end, lexemes[after].end, f", {length})", closes=True)


def _after_opening(lexemes: list[Lexeme], index: int) -> int:
    """Return the index just after the opening parenthesis that encloses `index`, or `index` if there is none."""
    return enclosing(lexemes, index) + 1 or index
