"""The clauses `LIKE source [INCLUDING | EXCLUDING option …]` are found in the column list of a CREATE TABLE."""

from __future__ import annotations

from enum import Flag, auto

from ..errors import ProgrammingError
from ..lazy import dataclass
from .brackets import arguments
from .edits import text_at
from .lexer import Lexeme
from .names import name_at, skip_if_exists


class Included(Flag):
    """These properties of a source table can be copied besides its columns, their collations and NOT NULL."""

    COMMENTS = auto()
    COMPRESSION = auto()
    CONSTRAINTS = auto()
    DEFAULTS = auto()
    GENERATED = auto()
    IDENTITY = auto()
    INDEXES = auto()
    STATISTICS = auto()
    STORAGE = auto()


@dataclass(frozen=True, slots=True)
class LikeClause:
    """A `LikeClause` copies the table or view `source`, and spans the offsets from `start` to `end`."""

    source: tuple[str, ...]
    included: Included
    start: int
    end: int


def like_clauses(lexemes: list[Lexeme]) -> list[LikeClause]:
    """Return the LIKE clauses of a CREATE TABLE. Raises ProgrammingError for a malformed one."""
    table = next((at for at, lexeme in enumerate(lexemes) if lexeme.upper == "TABLE"), len(lexemes))
    named = name_at(lexemes, skip_if_exists(lexemes, table + 1))
    if named is None or text_at(lexemes, named[1]) != "(":
        return []
    items = arguments(lexemes, named[1])
    return [
        _clause(lexemes, first, end) for first, end in items if first < end and lexemes[first].upper == "LIKE"
    ]


def _clause(lexemes: list[Lexeme], first: int, end: int) -> LikeClause:
    """Parse the clause from its LIKE at `first` up to `end`. Later options override earlier ones."""
    if (named := name_at(lexemes, first + 1)) is None:
        raise _syntax_error(lexemes, first + 1)
    included, options = Included(0), {**Included.__members__, "ALL": ~Included(0)}
    for at in range(named[1], end, 2):
        if lexemes[at].upper not in ("INCLUDING", "EXCLUDING"):
            raise _syntax_error(lexemes, at)
        if (option := options.get(text_at(lexemes, at + 1).upper())) is None:
            raise _syntax_error(lexemes, at + 1)
        included = included | option if lexemes[at].upper == "INCLUDING" else included & ~option
    return LikeClause(named[0], included, lexemes[first].start, lexemes[end - 1].end)


def _syntax_error(lexemes: list[Lexeme], at: int) -> ProgrammingError:
    """Return the error for an unexpected lexeme in a LIKE clause."""
    lexeme = lexemes[min(at, len(lexemes) - 1)]
    return ProgrammingError(
        f'syntax error at or near "{lexeme.text}"',
        sqlstate="42601",
        position=lexeme.start + 1,
        hint=f"Write LIKE table, followed by INCLUDING or EXCLUDING and {', '.join(Included.__members__)} or ALL.",
    )
