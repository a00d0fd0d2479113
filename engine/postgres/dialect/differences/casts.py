"""This module translates casts that DuckDB accepts and PostgreSQL rejects, or whose results differ.

For example, a string with a decimal point is not an integer, and `varchar(2)` truncates. Column types are unknown here,
so the output tests `typeof(column) = …`, which DuckDB folds away during planning.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....errors import DataError
from ....parser.brackets import closing, enclosing
from ....parser.edits import Edit, text_at
from ....parser.lexer import Lexeme
from ....types import fold, quote_string
from ..additions.missing_types import is_cast, operand_start
from ..operands import end_of_type, is_column
from .patterns import text_of
from .statement import Statement

_INTEGERS = {
    "int": "integer",
    "int2": "smallint",
    "int4": "integer",
    "int8": "bigint",
    "integer": "integer",
    "smallint": "smallint",
    "bigint": "bigint",
}
_TEXTS = frozenset({"text", "varchar", "char", "character", "bpchar"})
_BOOLEANS = frozenset({"bool", "boolean"})
_INTEGER = re.compile(r"\s*[+-]?[0-9]+\s*")
_BITS = {"smallint": 16, "integer": 32, "bigint": 64}
_TRUE = frozenset({"t", "tr", "tru", "true", "y", "ye", "yes", "on", "1"})
_FALSE = frozenset({"f", "fa", "fal", "fals", "false", "n", "no", "off", "of", "0"})
_TIMES = frozenset({"date", "timestamp", "timestamptz"})
_SPECIAL_TIMES = {
    "now": "now()",
    "today": "current_date",
    "tomorrow": "(current_date + 1)",
    "yesterday": "(current_date - 1)",
}
_TEXT_FUNCTIONS = frozenset(
    {
        "btrim",
        "concat",
        "format",
        "left",
        "lower",
        "ltrim",
        "regexp_replace",
        "replace",
        "right",
        "rtrim",
        "split_part",
        "string_agg",
        "substr",
        "substring",
        "to_char",
        "trim",
        "upper",
    }
)
"""These functions always return text."""
_NO_DIGITS = ".eE_xXbBoO"
"""DuckDB accepts these characters in an integer, and PostgreSQL does not."""


def cast(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edits that give one cast PostgreSQL's semantics, such as strict integers and truncated strings.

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
    if literal is not None:
        yield from _literal_edits(operand, literal, name)
    elif name in _INTEGERS:
        yield from _to_integer(statement, first, index, end, is_operator=is_operator)
    if literal is not None and length is not None and length.isdecimal():
        if len(literal) > int(length):
            yield Edit(operand.start, operand.end, quote_string(literal[: int(length)]))
    elif length is not None or (name in ("char", "character") and end == index + 2):
        yield from _truncate(lexemes, first, end, length or "1", is_operator=is_operator)


def _literal_edits(operand: Lexeme, literal: str, name: str) -> Iterator[Edit]:
    """Validate a string literal cast to an integer, or rewrite one such as 'today' or 'yes' for a time or Boolean."""
    if name in _INTEGERS:
        _check_integer(operand, literal, _INTEGERS[name])
    word = fold(literal.strip())
    if name in _TIMES and word in _SPECIAL_TIMES:
        yield Edit(operand.start, operand.end, _SPECIAL_TIMES[word])
    if name in _BOOLEANS and word in _TRUE | _FALSE:
        yield Edit(operand.start, operand.end, "'true'" if word in _TRUE else "'false'")


def _check_integer(operand: Lexeme, literal: str, kind: str) -> None:
    """Raise DataError unless a string literal is an integer within the range of the type `kind`."""
    if _INTEGER.fullmatch(literal) is None:
        message, sqlstate = f'invalid input syntax for type {kind}: "{literal}"', "22P02"
    elif len(literal) > 100 or not -1 <= int(literal) >> (_BITS[kind] - 1) <= 0:
        message, sqlstate = f'value "{literal}" is out of range for type {kind}', "22003"
    else:
        return
    raise DataError(message, sqlstate=sqlstate, position=operand.start + 1)


def _to_integer(
    statement: Statement, first: int, index: int, end: int, *, is_operator: bool
) -> Iterator[Edit]:
    """Yield the edits that make a cast from text to integer reject strings such as '1.5' and '1e3'.

    They replace each of `_NO_DIGITS` with a character that DuckDB rejects.
    """
    lexemes = statement.lexemes
    kind = statement.sql[lexemes[index + 1].start : lexemes[end - 1].end]
    start, stop = lexemes[first].start, lexemes[index - 1].end
    if _gives_text(lexemes, first, index):
        yield Edit(start, start, "translate(")
        yield Edit(stop, stop, f", '{_NO_DIGITS}', '{'?' * len(_NO_DIGITS)}')", closes=True)
    elif is_column(lexemes, first, index):
        column = statement.sql[start:stop]
        strict = f"translate(CAST({column} AS VARCHAR), '{_NO_DIGITS}', '{'?' * len(_NO_DIGITS)}')"
        made = f"CASE WHEN typeof({column}) = 'VARCHAR' THEN CAST({strict} AS {kind}) ELSE CAST({column} AS {kind}) END"
        yield from _replace_cast(lexemes, first, end, made, is_operator=is_operator)


def _replace_cast(
    lexemes: list[Lexeme], first: int, end: int, made: str, *, is_operator: bool
) -> Iterator[Edit]:
    """Replace the whole cast by the expression `made`, in parentheses."""
    if is_operator:
        yield Edit(lexemes[first].start, lexemes[end - 1].end, f"({made})")
    else:
        yield Edit(lexemes[first - 2].start, lexemes[end - 1].end, f"({made}")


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


def _gives_text(lexemes: list[Lexeme], first: int, last: int) -> bool:
    """Return whether an expression is certain to be text: a string function, a cast to text, or `->>`."""
    if fold(lexemes[first].text) in _TEXT_FUNCTIONS and text_at(lexemes, first + 1) == "(":
        return closing(lexemes, first + 1) == last - 1
    if text_at(lexemes, first) == "(" and closing(lexemes, first) == last - 1:
        return text_at(lexemes, last - 3) == "->>"
    return text_at(lexemes, last - 2) == "::" and fold(lexemes[last - 1].text) in ("text", "varchar")
