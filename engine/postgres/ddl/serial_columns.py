"""Columns that number their rows: SERIAL, and GENERATED … AS IDENTITY with the options of its sequence.

Each draws from a sequence of its own, named as PostgreSQL names it, which its table owns.
Leaves to others: the default that draws from it (`create_table.py`, `alter_table.py`), refusing values where it is
GENERATED ALWAYS (`duckraft.engine.postgres.dialect.additions.identities`).
"""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import count

from ...catalog.model import Sequence, Table
from ...lazy import dataclass
from ...parser.lexer import Lexeme, matching_parenthesis
from ...parser.names import name_at
from ...types import quote_identifier
from ..client import PostgresClient, home_of
from ..dialect.additions.tables import sequence_named, table_named

_NUMBERS = {
    "SMALLSERIAL": "SMALLINT",
    "SERIAL2": "SMALLINT",
    "SERIAL": "INTEGER",
    "SERIAL4": "INTEGER",
    "BIGSERIAL": "BIGINT",
    "SERIAL8": "BIGINT",
}
_IDENTITIES = (["GENERATED", "BY", "DEFAULT", "AS", "IDENTITY"], ["GENERATED", "ALWAYS", "AS", "IDENTITY"])
_CACHE = re.compile(r"\bcache\s+\d+|\bas\s+(?:smallint|integer|bigint)\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Numbering:
    """What says so, from `start` to `end` of the text.

    type: what takes its place, for a SERIAL. options: of the sequence. sequence: its name, if the text gives it one.
    identity: `ALWAYS` or `BY DEFAULT`; empty for a SERIAL.
    """

    start: int
    end: int
    type: str = ""
    options: str = ""
    sequence: tuple[str, ...] = ()
    identity: str = ""


def serial_at(lexemes: list[Lexeme], index: int) -> Numbering | None:
    """The SERIAL that stands as a type at `index`."""
    kind = _NUMBERS.get(lexemes[index].upper) if index < len(lexemes) else None
    return None if kind is None else Numbering(lexemes[index].start, lexemes[index].end, kind)


def identity_at(lexemes: list[Lexeme], index: int) -> Numbering | None:
    """The GENERATED … AS IDENTITY that begins at `index`."""
    for identity in _IDENTITIES:
        behind = index + len(identity)
        if [one.upper for one in lexemes[index:behind]] == identity:
            return replace(_identity(lexemes, index, behind), identity=" ".join(identity[1:-2]))
    return None


def _identity(lexemes: list[Lexeme], start: int, behind: int) -> Numbering:
    """Options of the sequence may stand in parentheses at the index behind its words."""
    closing = matching_parenthesis(lexemes, behind) if lexemes[behind : behind + 1] else None
    if closing is None or lexemes[behind].text != "(":
        return Numbering(lexemes[start].start, lexemes[behind - 1].end)
    sequence: tuple[str, ...] = ()
    first = behind + 1
    if [lexeme.upper for lexeme in lexemes[first : first + 2]] == ["SEQUENCE", "NAME"]:
        named = name_at(lexemes, first + 2)
        if named is not None:
            sequence, first = named
    options = _CACHE.sub("", " ".join(lexeme.text for lexeme in lexemes[first:closing]))
    return Numbering(lexemes[start].start, lexemes[closing].end, "", options, sequence)


def make_sequence(
    state: PostgresClient,
    table: tuple[str, ...],
    column: str,
    numbering: Numbering,
    *,
    is_temporary: bool = False,
) -> str:
    """Make the sequence of a column; its name as it is written in SQL. Raises errors.Error."""
    *schema, last = home_of(state, table)
    context = state.session.context
    if is_temporary:  # No table owns it: the next one of this name takes it.
        name = quote_identifier(f"{last}_{column}_seq")
        state.run(f"CREATE OR REPLACE TEMP SEQUENCE {name} {numbering.options}")
        return name
    state.session.catch_up()
    names = ((*schema, f"{last}_{column}_seq{number or ''}") for number in count())
    free = (
        one for one in names if sequence_named(context, one) is None and table_named(context, one) is None
    )
    name = ".".join(map(quote_identifier, home_of(state, numbering.sequence or next(free))))
    state.run(f"CREATE SEQUENCE {name} {numbering.options}")
    return name


def give_sequence(state: PostgresClient, sequence: str, table: str, identity: str) -> None:
    """Have a table own a sequence; both as they are written in SQL. identity: as in `Numbering`."""
    state.run(f"ALTER SEQUENCE {sequence} OWNED BY {table}{identity and ' GENERATED '}{identity}")


def drop_sequence(state: PostgresClient, sequence: Sequence) -> None:
    """Drop one from which no column draws any more, whoever owns it. Raises errors.Error."""
    if sequence.owner is not None:
        state.run(f"ALTER SEQUENCE {name_of(sequence)} OWNED BY NONE")
    state.run(f"DROP SEQUENCE {name_of(sequence)}")


def name_of(known: Sequence | Table) -> str:
    """As it is written in SQL."""
    return f"{quote_identifier(known.schema)}.{quote_identifier(known.name)}"
