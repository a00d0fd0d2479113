"""This module reads and compares qualified names."""

from __future__ import annotations

import string
from collections.abc import Iterable, Sequence

from ..errors import NotSupportedError
from .lexer import Kind, Lexeme, significant

_ASCII = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


def folded(name: str) -> str:
    """Lowercase only a name's ASCII letters, as DuckDB does. `str.lower` would also turn the Kelvin sign into a k."""
    return name.translate(_ASCII)


def check_case_collision(name: str, others: Iterable[str]) -> None:
    """Raise NotSupportedError if a name differs from another only in the case of a letter such as `Ö`.

    DuckDB folds only A to Z and would see two names, whereas duckraft would see one.
    """
    for other in others:
        if other.lower() == name.lower() and folded(other) != folded(name):
            raise NotSupportedError(
                f'name "{name}" differs from "{other}" only in case',
                hint="Use a different name. Names are case-insensitive, including non-ASCII letters.",
            )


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
                "".join(one.string or "" for one in lexemes[at : at + 1]),
            )  # DuckDB accepts a string too.
    return ("",)
