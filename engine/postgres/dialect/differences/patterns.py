"""The backslash escapes of LIKE and the patterns of SIMILAR TO are translated for DuckDB.

A SIMILAR TO pattern is rewritten as a regular expression, so it must be a literal.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....errors import NotSupportedError
from ....parser.edits import Edit, text_at
from ....parser.lexer import Kind, Lexeme
from ....types import quote_string
from ..operands import end_of_operand
from ..regexes import similar_regex
from .statement import Statement

_LIKE = {"~~": "LIKE", "!~~": "NOT LIKE", "~~*": "ILIKE", "!~~*": "NOT ILIKE"}


def like(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edits that make backslash the default escape of a LIKE, ILIKE or `~~`, as in PostgreSQL."""
    lexemes, operator = statement.lexemes, statement.lexemes[index]
    follows = text_at(lexemes, index + 1)
    if text_at(lexemes, index - 1) in ("(", ",", "") or follows.upper() in ("", "ANY", "ALL", "SOME"):
        return  # As in CREATE TABLE t (LIKE other).
    end = end_of_operand(lexemes, index + 1)
    if operator.text in _LIKE:
        yield Edit(operator.start, operator.end, f" {_LIKE[operator.text]} ")
    elif end < len(lexemes) and lexemes[end].upper == "ESCAPE":
        if text_at(lexemes, end + 1) == "''":
            yield Edit(lexemes[end].start, lexemes[end + 1].end, "")
        return
    pattern = text_of(lexemes[index + 1]) if end == index + 2 else None
    if pattern is None or "\\" in pattern:
        place = lexemes[end - 1].end
        yield Edit(place, place, " ESCAPE '\\'", closes=True)


def similar(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edit that converts a SIMILAR TO pattern to a regex. Raises NotSupportedError for a non-literal."""
    lexemes = statement.lexemes
    if not statement.is_followed_by(index, "TO"):
        return
    end = end_of_operand(lexemes, index + 2)
    pattern = text_of(lexemes[index + 2]) if end == index + 3 else None
    if pattern is None:
        raise _non_literal_error(lexemes[min(index + 2, len(lexemes) - 1)])
    escape = "\\"
    if end < len(lexemes) and lexemes[end].upper == "ESCAPE":
        escape = text_of(lexemes[end + 1]) or ""
        end += 2
    regex = quote_string(f"(?s){similar_regex(pattern, escape)}")
    yield Edit(lexemes[index + 2].start, lexemes[end - 1].end, regex)


def _non_literal_error(lexeme: Lexeme) -> NotSupportedError:
    """Return the error for a SIMILAR TO pattern that is not a string literal."""
    return NotSupportedError(
        "the pattern of SIMILAR TO must be a string literal",
        position=lexeme.start + 1,
        hint="Use the ~ operator for a non-constant pattern.",
    )


def text_of(lexeme: Lexeme) -> str | None:
    """Return the value of a plain single-quoted string, or None for any other lexeme."""
    if lexeme.kind is not Kind.STRING or not lexeme.text.startswith("'"):
        return None
    return lexeme.text[1:-1].replace("''", "'")
