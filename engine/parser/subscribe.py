"""SUBSCRIBE has its own syntax and row format.

    SUBSCRIBE TO table [, …] [FROM position] [WITH SNAPSHOT] [UNTIL NOW]
    SUBSCRIBE POSITION [OF table [, …]]

`cdc/stream/` executes the statements.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from enum import StrEnum

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import Column, Parameters, quote_identifier, quote_string
from .lexer import Kind, Lexeme
from .names import name_at
from .reader import Reader

POSITION_SQL = "SUBSCRIBE POSITION"
"""Nodes send this to the primary, which returns an archived position that follows all commits so far.

Given tables, it first enables their change capture, and also returns the position as a time.
"""

METADATA_COLUMNS = (
    Column("_position", "VARCHAR"),
    Column("_time", "TIMESTAMP WITH TIME ZONE"),
    Column("_transaction", "VARCHAR"),
    Column("_table", "VARCHAR"),
    Column("_kind", "VARCHAR"),
)
"""These metadata columns precede the tables' columns."""

RESUME_DETAIL_PREFIX = "The position behind that change is "
"""This starts the error detail that gives the quoted position at which to resume after a schema change."""

_SYNTAX = "SUBSCRIBE TO table [, …] [FROM 'position'] [WITH SNAPSHOT] [UNTIL NOW]"
_BARE = re.compile(r"[A-Za-z_][A-Za-z_0-9]*")


class RowKind(StrEnum):
    """These are the kinds of row. COMMIT and PROGRESS have no table, and confirm delivery up to their position."""

    SNAPSHOT = "snapshot"
    INSERT = "insert"
    DELETE = "delete"
    UPDATE_OLD = "update_old"
    UPDATE_NEW = "update_new"
    COMMIT = "commit"
    PROGRESS = "progress"


@dataclass(frozen=True, slots=True)
class Subscribe:
    """This is a parsed SUBSCRIBE to the tables in `names`. It streams the changes after `position` (None: now)."""

    names: tuple[tuple[str, ...], ...]
    position: str | None = None
    with_snapshot: bool = False
    until_now: bool = False

    @property
    def sql(self) -> str:
        """Return the statement as SQL."""
        tables = ", ".join(".".join(map(quote_identifier, name)) for name in self.names)
        start = "" if self.position is None else f" FROM {quote_string(self.position)}"
        return f"SUBSCRIBE TO {tables}{start}{' WITH SNAPSHOT' * self.with_snapshot}{' UNTIL NOW' * self.until_now}"


def parse_subscribe(sql: str, parameters: Parameters = None) -> Subscribe:
    """Parse a SUBSCRIBE. Only its position may be a parameter, with NULL for none. Raises ProgrammingError."""
    reader = Reader(sql)
    if reader.word(1) != "TO":
        raise _malformed(reader, 1)
    names, at = _names(reader, 2)
    values = list(parameters.values() if isinstance(parameters, Mapping) else parameters or ())
    position = None
    if reader.word(at) == "FROM":
        lexeme = reader.lexemes[at + 1] if at + 1 < reader.end else None
        if lexeme is None or (lexeme.string is None and lexeme.kind is not Kind.PARAMETER):
            raise _malformed(reader, at + 1)
        position, at = _position(lexeme, values), at + 2
    options = []
    for words in (("WITH", "SNAPSHOT"), ("UNTIL", "NOW")):
        options.append((reader.word(at), reader.word(at + 1)) == words)
        at += 2 * options[-1]
    if at < reader.end:
        raise _malformed(reader, at)
    if values:
        raise ProgrammingError("SUBSCRIBE accepts a parameter only for its position", sqlstate="42P02")
    return Subscribe(tuple(names), position, *options)


def parse_names(text: str, first: int = 0) -> list[tuple[str, ...]]:
    """Parse the list of names from lexeme `first` to the end of a text. Raises ProgrammingError."""
    reader = Reader(text)
    names, at = _names(reader, first) if first < reader.end else ([], reader.end)
    if at < reader.end:
        raise _malformed(reader, at)
    return names


def _names(reader: Reader, at: int) -> tuple[list[tuple[str, ...]], int]:
    """Return the names in a comma-separated list, and the index after it."""
    names: list[tuple[str, ...]] = []
    while True:
        if (found := name_at(reader.lexemes, at)) is None:
            raise _malformed(reader, at)
        names.append(found[0])
        if reader.symbol(found[1]) != ",":
            return names, found[1]
        at = found[1] + 1


def format_table_name(parts: Sequence[str]) -> str:
    """Format a table name for subscription rows, quoting only the parts that are not plain words."""
    return ".".join(part if _BARE.fullmatch(part) else quote_identifier(part) for part in parts)


def _position(lexeme: Lexeme, values: list[object]) -> str | None:
    """Return the start position of a SUBSCRIBE from a string, or pop it from the parameters. NULL gives None."""
    if lexeme.kind is not Kind.PARAMETER:
        return lexeme.string
    if not values:
        raise ProgrammingError(f"no value is given for the parameter {lexeme.text}", sqlstate="08P01")
    value = values.pop()
    return None if value is None else str(value)


def _malformed(reader: Reader, at: int) -> ProgrammingError:
    """Return the syntax error (42601) at a lexeme or the end of input, with SUBSCRIBE's syntax as its hint."""
    if at >= reader.end:
        return ProgrammingError("syntax error at end of input", sqlstate="42601", hint=_SYNTAX)
    lexeme = reader.lexemes[at]
    return ProgrammingError(
        f'syntax error at or near "{lexeme.text}"', sqlstate="42601", hint=_SYNTAX, position=lexeme.start + 1
    )
