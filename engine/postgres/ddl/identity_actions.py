"""Identity columns can be altered, and a column's sequence is dropped with the column.

    ALTER COLUMN id DROP IDENTITY [IF EXISTS]
    ALTER COLUMN id SET GENERATED ALWAYS SET INCREMENT BY 2 RESTART WITH 100

`alter_table.py` provides the transaction, and the engine interprets the sequence options.
"""

from __future__ import annotations

from ...catalog.objects import Sequence
from ...errors import Notice, ProgrammingError
from ...gateway.sequences.auto_increment import column_sequences
from ...lazy import dataclass
from ...parser.reader import Reader
from ...types import fold, quote_identifier
from ..client import PostgresClient
from ..dialect.additions.tables import table_named
from .serial_columns import drop_sequence, name_of, set_sequence_owner

_OPTIONS = frozenset({"GENERATED", "INCREMENT", "START", "MINVALUE", "MAXVALUE", "CYCLE", "NO", "CACHE"})


@dataclass(frozen=True, slots=True)
class IdentityAction:
    """`generated` is `ALWAYS`, `BY DEFAULT`, or empty for no change. `options` is passed to ALTER SEQUENCE."""

    drops: bool = False
    if_exists: bool = False
    generated: str = ""
    options: str = ""

    def run(self, state: PostgresClient, name: tuple[str, ...], column: str) -> None:
        """Drop a column's identity, or change its GENERATED mode or sequence options. Raises errors.Error."""
        table, sequence = table_named(state.session.context, name), owned_sequence(state, name, column)
        if table is None or sequence is None or not sequence.identity:
            # This query raises the proper error if the table or column does not exist.
            state.run(
                f"SELECT {quote_identifier(column)} FROM {'.'.join(map(quote_identifier, name))} LIMIT 0"
            ).close()
            message = f'column "{column}" of relation "{name[-1]}" is not an identity column'
            if not self.if_exists:
                raise ProgrammingError(message, sqlstate="55000")
            state.add_notice(Notice(f"{message}, skipping"))
            return
        if self.drops:
            state.run(f"ALTER TABLE {name_of(table)} ALTER {quote_identifier(column)} DROP DEFAULT")
            drop_unused(state, sequence)
        if self.generated:
            set_sequence_owner(state, name_of(sequence), name_of(table), self.generated)
        if self.options:
            state.run(f"ALTER SEQUENCE {name_of(sequence)} {self.options}")


def identity_action(reader: Reader, start: int) -> IdentityAction | None:
    """Parse DROP IDENTITY, SET GENERATED or sequence options after ALTER COLUMN name. Return None for other actions."""
    words = [lexeme.upper or lexeme.text for lexeme in reader.lexemes[start : reader.end]]
    if words in (["DROP", "IDENTITY"], ["DROP", "IDENTITY", "IF", "EXISTS"]):
        return IdentityAction(drops=True, if_exists=len(words) > 2)
    if words[:1] != ["RESTART"] and not (words[:1] == ["SET"] and _OPTIONS.intersection(words[1:2])):
        return None
    options = " ".join(word for word in words if word != "SET")
    generated = next((kind for kind in ("ALWAYS", "BY DEFAULT") if f"GENERATED {kind}" in options), "")
    if generated:
        options = options.replace(f"GENERATED {generated}", "")
    return IdentityAction(generated=generated, options=options.strip())


def owned_sequence(state: PostgresClient, name: tuple[str, ...], column: str) -> Sequence | None:
    """Return the sequence of a column's default if its table owns it, or else None. Raises errors.Error."""
    context = state.session.context
    state.session.catch_up()
    table = table_named(context, name)
    if table is None or all(sequence.owner != table.key for sequence in context.gateway.catalog.sequences):
        return None
    sequence = column_sequences(context.gateway, table).get(fold(column))
    return sequence if sequence is not None and sequence.owner == table.key else None


def drop_unused(state: PostgresClient, sequence: Sequence) -> None:
    """Drop a sequence unless a column default still uses it. Raises errors.Error."""
    gateway = state.session.context.gateway
    state.session.catch_up()
    drawn = (
        used
        for table in gateway.catalog.listed_tables()
        for used in column_sequences(gateway, table).values()
    )
    if all(used.key != sequence.key for used in drawn):
        drop_sequence(state, sequence)
