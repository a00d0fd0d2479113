"""Qualified names are read from SQL and compared."""

from __future__ import annotations

from collections.abc import Sequence

from .lexer import Kind, Lexeme, significant


def name_at(lexemes: Sequence[Lexeme], index: int) -> tuple[tuple[str, ...], int] | None:
    """Return the parts of the qualified name at `index` and the index after it, or None if there is none."""
    parts: list[str] = []
    while index < len(lexemes) and lexemes[index].kind in (Kind.WORD, Kind.QUOTED):
        parts.append(lexemes[index].identifier)
        index += 1
        if index >= len(lexemes) or lexemes[index].text != ".":
            return tuple(parts), index
        index += 1
    return None


def skip_if_exists(lexemes: Sequence[Lexeme], index: int) -> int:
    """Return the lexeme index after an IF [NOT] EXISTS at `index`, or else `index`. IF or EXISTS alone is a name."""
    words = [lexeme.upper for lexeme in lexemes[index : index + 3]]
    return index + (3 if words == ["IF", "NOT", "EXISTS"] else 2 if words[:2] == ["IF", "EXISTS"] else 0)


def object_name(text: str, kind: str) -> tuple[str, ...]:
    """Return the name after `CREATE … kind [IF NOT EXISTS]` or `DROP … kind [IF EXISTS]`, or `("",)`.

    `kind` is the uppercase keyword before the name.
    """
    lexemes = significant(text)
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper == kind:
            at = skip_if_exists(lexemes, index + 1)
            if (found := name_at(lexemes, at)) is not None:
                return found[0]
            return (
                "".join(lexeme.string or "" for lexeme in lexemes[at : at + 1]),
            )  # DuckDB accepts a string too.
    return ("",)
