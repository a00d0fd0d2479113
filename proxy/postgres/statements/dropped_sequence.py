"""DROP SEQUENCE as PostgreSQL means it. To DuckDB the table depends on its sequence, and goes with it by CASCADE.

Promises: no table is dropped. CASCADE drops the defaults that draw from the sequence; that a table owns it is no
hindrance, unless it is that of an identity column.
Leaves to others: a sequence that no table owns, for a client that speaks DuckDB's SQL.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from duckraft.engine.catalog.model import Sequence
from duckraft.engine.dialects.additions.tables import sequence_named
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.gateway.column_sequences import column_sequences
from duckraft.engine.results.result import Result
from duckraft.engine.sql.classify import StatementKind
from duckraft.engine.sql.dialect import Dialect
from duckraft.engine.sql.words import Words
from duckraft.engine.types import Parameters, quote_identifier

from .numbering import drop_sequence, name_of
from .statement import Statement, refuse_parameters

if TYPE_CHECKING:
    from ..state import ClientState


class DropSequence(Statement):
    """One of a sequence of the catalog."""

    kind = StatementKind.DROP

    def __init__(self, state: ClientState, sql: str, name: tuple[str, ...], *, cascades: bool) -> None:
        self._state = state
        self._sql = sql
        self._name = name
        self._cascades = cascades

    def run(self, parameters: Parameters = None) -> Result:
        """Drop the defaults, then the sequence."""
        refuse_parameters(parameters)
        self._state.session.catch_up()
        sequence = sequence_named(self._state.session.context, self._name)
        if sequence is None or (sequence.owner is None and self._state.session.dialect is Dialect.DUCKDB):
            return self._state.run(self._sql)
        steps = self._without_defaults(sequence)
        with self._state.as_one():
            for step in steps:
                self._state.run(step)
            drop_sequence(self._state, sequence)
        return Result((), "DROP SEQUENCE")

    def _without_defaults(self, sequence: Sequence) -> list[str]:
        """The statements that drop them. Raises ProgrammingError if they must stay."""
        gateway = self._state.session.context.gateway
        drawing = [
            (table, column)
            for table in gateway.catalog.listed_tables()
            for column, one in column_sequences(gateway, table).items()
            if one.key == sequence.key
        ]
        if drawing and (sequence.identity or not self._cascades):
            table, column = drawing[0]
            raise ProgrammingError(
                f'cannot drop sequence "{sequence.name}" because column "{column}" of table "{table.name}" needs it',
                sqlstate="2BP01",
                hint="ALTER COLUMN … DROP IDENTITY drops it."
                if sequence.identity
                else "CASCADE drops that default.",
            )
        return [
            f"ALTER TABLE {name_of(table)} ALTER {quote_identifier(column)} DROP DEFAULT"
            for table, column in drawing
        ]


def find_drop_sequence(state: ClientState, sql: str) -> Statement | None:
    """The DROP SEQUENCE in `sql`; None for another statement. Raises ProgrammingError."""
    words = Words(sql, "DROP SEQUENCE [IF EXISTS] name [CASCADE]")
    if not words.take("DROP", "SEQUENCE"):
        return None
    words.take("IF", "EXISTS")
    name = words.qualified_name()
    cascades = words.take_one("CASCADE", "RESTRICT") == "CASCADE"
    return DropSequence(state, sql, name, cascades=cascades) if words.at_end else None
