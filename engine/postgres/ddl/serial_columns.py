"""SERIAL and GENERATED … AS IDENTITY columns are parsed, and backed by sequences.

Each such column has its own sequence, which is named as in PostgreSQL and owned by the table. `create_table.py` and
`alter_table.py` set the column default. `duckraft.engine.postgres.dialect.additions.identities` rejects explicit values
for GENERATED ALWAYS.
"""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import count

from ...catalog.objects import Sequence, Table
from ...lazy import dataclass
from ...parser.lexer import Lexeme, matching_parenthesis
from ...parser.names import name_at
from ...types import quote_identifier
from ..client import PostgresClient, engine_name_of
from ..dialect.additions.tables import sequence_named, table_named

_SERIAL_TYPES = {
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
class SerialSpec:
    """This is a SERIAL type or an IDENTITY clause, from `start` to `end` of the text.

    `type` is the integer type that replaces a SERIAL. `options` and `sequence` are the sequence's options and name, if
    given. `identity` is `ALWAYS`, `BY DEFAULT`, or empty for a SERIAL.
    """

    start: int
    end: int
    type: str = ""
    options: str = ""
    sequence: tuple[str, ...] = ()
    identity: str = ""


def serial_at(lexemes: list[Lexeme], index: int) -> SerialSpec | None:
    """Parse the SERIAL type at `index`, or return None."""
    kind = _SERIAL_TYPES.get(lexemes[index].upper) if index < len(lexemes) else None
    return None if kind is None else SerialSpec(lexemes[index].start, lexemes[index].end, kind)


def identity_at(lexemes: list[Lexeme], index: int) -> SerialSpec | None:
    """Parse the GENERATED … AS IDENTITY clause at `index`, or return None."""
    for identity in _IDENTITIES:
        after = index + len(identity)
        if [lexeme.upper for lexeme in lexemes[index:after]] == identity:
            return replace(_identity(lexemes, index, after), identity=" ".join(identity[1:-2]))
    return None


def _identity(lexemes: list[Lexeme], start: int, after: int) -> SerialSpec:
    """Parse an identity clause, including the sequence options in parentheses that may follow its keywords."""
    closing = matching_parenthesis(lexemes, after) if lexemes[after : after + 1] else None
    if closing is None or lexemes[after].text != "(":
        return SerialSpec(lexemes[start].start, lexemes[after - 1].end)
    sequence: tuple[str, ...] = ()
    first = after + 1
    if [lexeme.upper for lexeme in lexemes[first : first + 2]] == ["SEQUENCE", "NAME"]:
        named = name_at(lexemes, first + 2)
        if named is not None:
            sequence, first = named
    options = _CACHE.sub("", " ".join(lexeme.text for lexeme in lexemes[first:closing]))
    return SerialSpec(lexemes[start].start, lexemes[closing].end, "", options, sequence)


def make_sequence(
    state: PostgresClient,
    table: tuple[str, ...],
    column: str,
    numbering: SerialSpec,
    *,
    is_temporary: bool = False,
) -> str:
    """Create a column's sequence and return its quoted name. Raises errors.Error."""
    *schema, last = engine_name_of(state, table)
    context = state.session.context
    if is_temporary:  # The sequence has no owner, so the next table of this name replaces it.
        name = quote_identifier(f"{last}_{column}_seq")
        state.run(f"CREATE OR REPLACE TEMP SEQUENCE {name} {numbering.options}")
        return name
    state.session.catch_up()
    names = ((*schema, f"{last}_{column}_seq{number or ''}") for number in count())
    free = (
        candidate
        for candidate in names
        if sequence_named(context, candidate) is None and table_named(context, candidate) is None
    )
    name = ".".join(map(quote_identifier, engine_name_of(state, numbering.sequence or next(free))))
    state.run(f"CREATE SEQUENCE {name} {numbering.options}")
    return name


def set_sequence_owner(state: PostgresClient, sequence: str, table: str, identity: str) -> None:
    """Make a table the owner of a sequence. Both names must be quoted.

    `identity` is `ALWAYS`, `BY DEFAULT`, or empty for a SERIAL.
    """
    state.run(f"ALTER SEQUENCE {sequence} OWNED BY {table}{identity and ' GENERATED '}{identity}")


def drop_sequence(state: PostgresClient, sequence: Sequence) -> None:
    """Drop a sequence that no column uses any more, even if a table owns it. Raises errors.Error."""
    if sequence.owner is not None:
        state.run(f"ALTER SEQUENCE {name_of(sequence)} OWNED BY NONE")
    state.run(f"DROP SEQUENCE {name_of(sequence)}")


def name_of(known: Sequence | Table) -> str:
    """Return the quoted, schema-qualified name of a table or sequence."""
    return f"{quote_identifier(known.schema)}.{quote_identifier(known.name)}"
