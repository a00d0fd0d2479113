"""Two settings decide what an operator means when DuckDB parses a text, rather than when the statement runs.

DuckDB keeps its views and triggers parsed. duckraft keeps texts, and parses them again in other sessions and after a
restart, where they must mean the same.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from .edits import Edit, edited
from .lexer import Kind, significant

_DIVISION = "integer_division"
_OPERATORS = {
    _DIVISION: re.compile("(?<!/)/(?!/)"),
    "regex_match_operator_semantics": re.compile("(?<!~)~(?!~)"),
}

_Overrides = Iterable[tuple[str, str]]
"""These are the names and values of the settings that differ from their defaults."""


def reinterpreting(settings: _Overrides, texts: Iterable[str]) -> str | None:
    """Return the name of one of these settings that changes an operator in some SQL, or else None."""
    names = [name for name, _ in settings if name in _OPERATORS]
    return next((name for sql in texts for name in names if [*_offsets(name, sql)]), None)


def with_explicit_division(settings: _Overrides, sql: str) -> str:
    """Return SQL with `//` for each `/` if the settings give it that meaning."""
    offsets = _offsets(_DIVISION, sql) if _DIVISION in dict(settings) else ()
    return edited(sql, (Edit(at, at + 1, "//") for at in offsets))


def _offsets(setting: str, sql: str) -> Iterator[int]:
    """Yield the offsets of the operators that a setting changes."""
    for lexeme in significant(sql):
        if lexeme.kind is Kind.SYMBOL:
            yield from (lexeme.start + found.start() for found in _OPERATORS[setting].finditer(lexeme.text))
