"""PostgreSQL's `substring` with a regular expression is translated for DuckDB.

    substring(a FROM 'x=([0-9]*)')        regexp_extract_all(a, 'x=([0-9]*)', 1)[1]

The result is the first capture group, the whole match if there is no group, or NULL. Only a string literal is
recognized as a pattern. DuckDB treats anything else as a position, as PostgreSQL does with numbers.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....parser.brackets import outermost
from ....parser.edits import Edit, commas, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis

_GROUP = re.compile(r"\\.|\[\^?\]?[^\]]*\]|(?P<group>\((?!\?))", re.DOTALL)


def patterns(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that rewrite `substring` with a regular expression as `regexp_extract_all`."""
    for index, lexeme in enumerate(lexemes):
        if folded_at(lexemes, index) != "substring" or text_at(lexemes, index + 1) != "(":
            continue
        closing = matching_parenthesis(lexemes, index + 1)
        separator = _separator(lexemes, index + 1, closing) if closing is not None else None
        if closing is None or separator is None:
            continue
        pattern = lexemes[separator + 1]
        is_alone = separator + 2 == closing or text_at(lexemes, separator + 2) == "::"
        if pattern.kind is Kind.STRING and is_alone:
            start = lexemes[index - 2].start if text_at(lexemes, index - 1) == "." else lexeme.start
            yield Edit(start, lexeme.end, "regexp_extract_all")
            yield Edit(lexemes[separator].start, lexemes[separator].end, ",")
            yield Edit(lexemes[closing].start, lexemes[closing].end, f", {_group(pattern.text)})[1]")


def _separator(lexemes: list[Lexeme], opening: int, closing: int) -> int | None:
    """Return the index of the FROM, or of the only comma, between the arguments."""
    for index in outermost(lexemes, opening + 1, closing):
        if lexemes[index].upper == "FROM" and text_at(lexemes, index - 1).upper() != "DISTINCT":
            return index
    between = commas(lexemes, opening, closing)
    return lexemes.index(between[0]) if len(between) == 1 else None


def _group(pattern: str) -> int:
    """Return 1 if the pattern has a capture group, and otherwise 0 for the whole match."""
    return int(any(found["group"] for found in _GROUP.finditer(pattern)))
