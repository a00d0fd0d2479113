"""Column collations are extracted from a table's DDL, the only place where DuckDB exposes them."""

from __future__ import annotations

from .constraints import items_of
from .lexer import significant


def collations_in(definition: str) -> tuple[tuple[str, str], ...]:
    """Return (column, collation) for the VARCHAR columns in DuckDB's CREATE TABLE text, omitting binary collations."""
    lexemes = significant(definition)
    start = next(at for at, lexeme in enumerate(lexemes) if lexeme.text == "(")
    found: list[tuple[str, str]] = []
    for name, *rest in items_of(lexemes[start:]):
        if [lexeme.upper for lexeme in rest[:2]] == ["VARCHAR", "COLLATE"]:
            end = 3
            while end < len(rest) and rest[end].text == ".":
                end += 2
            found.append((name.identifier, "".join(lexeme.text for lexeme in rest[2:end])))
    return tuple(pair for pair in found if pair[1].upper() not in ("C", "POSIX", "BINARY"))
