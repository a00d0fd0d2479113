"""The shrinker minimizes a failing statement by removing or replacing parts of its text.

It uses no grammar. It splits the text into lexemes, and removes bracketed groups, list items, clauses and operands of
AND. An invalid text fails alike on both databases, and so does not count as a mismatch.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from .harness import Statement

_LEXEME = re.compile(
    r"\s+|'(?:[^']|'')*'|\"[^\"]*\"|[A-Za-z_$][\w$]*(?:\.\w+)*|\d+(?:\.\d+)?|::|<=|>=|<>|.", re.DOTALL
)
_CLAUSES = frozenset(
    [
        *("WHERE", "GROUP", "HAVING", "QUALIFY", "ORDER", "LIMIT", "OFFSET", "WINDOW"),
        *("UNION", "INTERSECT", "EXCEPT", "FILTER", "ROWS", "RANGE", "GROUPS", "EXCLUDE"),
        *("PARTITION", "JOIN", "LEFT", "RIGHT", "FULL", "INNER", "CROSS", "SEMI"),
        *("ANTI", "ASOF", "POSITIONAL", "NATURAL", "TABLESAMPLE", "DISTINCT", "AND", "OR"),
        *("NOT", "REPEATABLE", "WITH", "USING"),
    ]
)
_REPLACEMENTS = ("NULL", "1", "true", "")
MAX_ATTEMPTS = 600


def shrink(statement: Statement, fails: Callable[[Statement], bool]) -> Statement:
    """Return the smallest variant of a statement found for which `fails` is true, or else the statement itself."""
    tries = 0
    found = True
    while found and tries < MAX_ATTEMPTS:
        found = False
        for text in candidates(statement.sql):
            tries += 1
            smaller = replace(statement, sql=text, parameters=_used_parameters(statement, text))
            if fails(smaller):
                statement, found = smaller, True
                break
            if tries >= MAX_ATTEMPTS:
                break
    return statement


def _used_parameters(
    statement: Statement, text: str
) -> Mapping[str, object] | list[object] | tuple[object, ...] | None:
    """Return the named parameters that the text still uses. Positional parameters are all kept."""
    if isinstance(statement.parameters, Mapping):
        return {name: value for name, value in statement.parameters.items() if f"${name}" in text}
    return list(statement.parameters) if statement.parameters is not None else None


def candidates(sql: str) -> Iterator[str]:
    """Yield shorter variants of the SQL, each with one part removed or replaced, the largest parts first."""
    lexemes = _LEXEME.findall(sql)
    seen: set[str] = {sql}
    for start, end, replacements in sorted(_spans(lexemes), key=lambda span: span[0] - span[1]):
        for text in replacements:
            smaller = re.sub(
                r"\s+", " ", " ".join(["".join(lexemes[:start]), text, "".join(lexemes[end:])])
            ).strip()
            if len(smaller) < len(sql) and smaller not in seen:
                seen.add(smaller)
                yield smaller


def _spans(lexemes: list[str]) -> Iterator[tuple[int, int, tuple[str, ...]]]:
    """Yield (start, exclusive end, replacement texts) for each range of lexemes that may be removed."""
    closing = _closing(lexemes)
    for start, lexeme in enumerate(lexemes):
        if lexeme in "([{" and start in closing:
            end = closing[start] + 1
            inner = "".join(lexemes[start + 1 : end - 1])
            yield start, end, (*_REPLACEMENTS, inner)
            if start and lexeme == "(" and re.fullmatch(r"[a-z_]\w*", lexemes[start - 1]):
                yield start - 1, end, (inner, "NULL", "1")
        if lexeme.upper() in _CLAUSES:
            for end in _ends(lexemes, closing, start):
                yield start, end, ("",)
        if lexeme == ",":
            end = next(_ends(lexemes, closing, start, (",",)), len(lexemes))
            yield start, end, ("",)
        if lexeme.upper() in ("SELECT", "BY", "ON", "(", "DISTINCT", "VALUES", "WITH"):
            yield from _first_of_list(lexemes, closing, start)


def _first_of_list(
    lexemes: list[str], closing: dict[int, int], start: int
) -> Iterator[tuple[int, int, tuple[str, ...]]]:
    """Yield the span of the first item of the list after `start`, including its comma."""
    for end in _ends(lexemes, closing, start, (",",)):
        if end < len(lexemes) and lexemes[end] == ",":
            yield start + 1, end + 1, (" ",)
        return


def _closing(lexemes: list[str]) -> dict[int, int]:
    """Map the index of each opening bracket to that of its closing bracket."""
    opened: list[int] = []
    found: dict[int, int] = {}
    for index, lexeme in enumerate(lexemes):
        if lexeme in "([{":
            opened.append(index)
        elif lexeme in ")]}" and opened:
            found[opened.pop()] = index
    return found


def _ends(
    lexemes: list[str], closing: dict[int, int], start: int, marks: tuple[str, ...] = ()
) -> Iterator[int]:
    """Yield the indexes at which a part may end: at the next clauses of its nesting level, or that level's end."""
    index, found = start + 1, 0
    while index < len(lexemes) and found < 4:
        lexeme = lexemes[index]
        if index in closing:
            index = closing[index]
        elif lexeme in ")]}":
            yield index
            return
        elif lexeme.upper() in _CLAUSES or lexeme in marks:
            found += 1
            yield index
        index += 1
    if index >= len(lexemes):
        yield len(lexemes)
