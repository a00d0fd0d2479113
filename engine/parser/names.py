"""Qualified names in a statement, found by its lexemes."""

from __future__ import annotations

import string
from collections.abc import Iterable, Sequence

from ..errors import NotSupportedError
from .lexer import Kind, Lexeme, significant

_ASCII = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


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


def after_condition(lexemes: Sequence[Lexeme], index: int) -> int:
    """Return the index after IF [NOT] EXISTS, if that begins at `index`. IF or EXISTS alone is a name."""
    words = [lexeme.upper for lexeme in lexemes[index : index + 3]]
    return index + (3 if words == ["IF", "NOT", "EXISTS"] else 2 if words[:2] == ["IF", "EXISTS"] else 0)


def object_name(text: str, kind: str) -> tuple[str, ...]:
    """The name behind `CREATE … kind [IF NOT EXISTS]` or `DROP … kind [IF EXISTS]`; `("",)` if there is none.

    kind: the last word before the name, in upper case.
    """
    lexemes = significant(text)
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper == kind:
            at = after_condition(lexemes, index + 1)
            if (found := name_at(lexemes, at)) is not None:
                return found[0]
            return (
                "".join(one.string or "" for one in lexemes[at : at + 1]),
            )  # DuckDB accepts a string too.
    return ("",)
