"""A named window is written out in ORDER BY, where DuckDB does not find it.

SELECT … WINDOW w AS (PARTITION BY a) ORDER BY rank() OVER (w ORDER BY b)
SELECT … WINDOW w AS (PARTITION BY a) ORDER BY rank() OVER (PARTITION BY a ORDER BY b)
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ....parser.brackets import closing, find_word, outermost
from ....parser.edits import Edit, edited, text_at
from ....parser.fingerprint import number_parameters
from ....parser.lexer import Lexeme, significant
from ....types import fold

_ENDS_SELECT = ("UNION", "INTERSECT", "EXCEPT")


def with_inlined_windows(sql: str) -> str:
    """Return the SQL with the definitions of the named windows in its ORDER BY clauses, or `sql` itself."""
    numbered = number_parameters(sql)  # A definition may have a parameter, and is repeated.
    lexemes = significant(numbered)
    edits = [
        edit
        for at, lexeme in enumerate(lexemes)
        if lexeme.upper == "WINDOW"
        for edit in _edits(numbered, lexemes, at)
    ]
    return edited(numbered, edits) if edits else sql


def _edits(sql: str, lexemes: list[Lexeme], at: int) -> Iterator[Edit]:
    """Yield the edits of the ORDER BY that follows the WINDOW clause at `at`."""
    windows: dict[str, str] = {}
    while [text_at(lexemes, at + ahead).upper() for ahead in (2, 3)] == ["AS", "("]:
        if (end := closing(lexemes, at + 3)) == len(lexemes):
            return
        windows[fold(lexemes[at + 1].identifier)] = _definition(sql, lexemes, at + 3, windows)
        if text_at(lexemes, at := end + 1) != ",":
            break
    start = find_word(lexemes, "ORDER", *_ENDS_SELECT, start=at) if windows else None
    if start is None or lexemes[start].upper != "ORDER":
        return
    at, last = start, max(outermost(lexemes, start))
    while at < last:
        after = lexemes[at + 1]
        if lexemes[at].text == "(" and after.upper in ("SELECT", "WITH", "FROM"):
            at = closing(lexemes, at)  # A subquery has its own windows.
        elif lexemes[at].upper == "OVER" and after.text == "(" and (end := closing(lexemes, at + 1)) <= last:
            if fold(lexemes[at + 2].identifier) in windows:
                yield Edit(after.end, lexemes[end].start, _definition(sql, lexemes, at + 1, windows))
        elif lexemes[at].upper == "OVER" and fold(after.identifier) in windows:
            yield Edit(after.start, after.end, f"({windows[fold(after.identifier)]})")
        at += 1


def _definition(sql: str, lexemes: list[Lexeme], opening: int, windows: Mapping[str, str]) -> str:
    """Return the text in the parentheses of a window, with the definition of a window that it builds on."""
    first, end = lexemes[opening + 1], lexemes[closing(lexemes, opening)].start
    base = windows.get(fold(first.identifier))
    return sql[first.start : end] if base is None else f"{base} {sql[first.end : end]}"
