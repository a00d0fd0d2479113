"""Qualified names in a statement, found by its lexemes."""

from __future__ import annotations

import string
from collections.abc import Iterable, Sequence

from ..errors import NotSupportedError
from .lexer import Kind, Lexeme, significant

_ASCII = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)
_BETWEEN = frozenset({"IF", "NOT", "EXISTS"})


def folded(name: str) -> str:
    """A name as DuckDB compares it: only in ASCII is case the same. `str.lower` takes the Kelvin sign for a K."""
    return name.translate(_ASCII)


def check_spelling(name: str, others: Iterable[str]) -> None:
    """Refuse a name that only the case of a letter such as `Ö` tells from another one. Raises NotSupportedError.

    DuckDB folds the case of A to Z alone, so to it they are two names; here they would be one.
    """
    for other in others:
        if other.lower() == name.lower() and folded(other) != folded(name):
            raise NotSupportedError(
                f'name "{name}" differs from "{other}" only in case',
                hint="Use a different name. Names are case-insensitive, including non-ASCII letters.",
            )


def name_at(lexemes: Sequence[Lexeme], index: int) -> tuple[tuple[str, ...], int] | None:
    """The parts of the qualified name that starts at `index`, and the index behind it; None if there is no name."""
    parts: list[str] = []
    while index < len(lexemes) and lexemes[index].kind in (Kind.WORD, Kind.QUOTED):
        parts.append(lexemes[index].identifier)
        index += 1
        if index >= len(lexemes) or lexemes[index].text != ".":
            return tuple(parts), index
        index += 1
    return None


def object_name(text: str, kind: str) -> tuple[str, ...]:
    """The name behind `CREATE … kind [IF NOT EXISTS]` or `DROP … kind [IF EXISTS]`; `("",)` if there is none.

    kind: the last word before the name, in upper case.
    """
    lexemes = [lexeme for lexeme in significant(text) if lexeme.upper not in _BETWEEN]
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper == kind:
            found = name_at(lexemes, index + 1)
            strings = [
                one.string for one in lexemes[index + 1 : index + 2] if one.string
            ]  # DuckDB takes one, too.
            return found[0] if found is not None else (*strings, "")[:1]
    return ("",)
