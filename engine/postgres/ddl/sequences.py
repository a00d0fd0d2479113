"""Sequences are dropped and renamed as in PostgreSQL.

CASCADE drops the defaults that use the sequence, and never a table as DuckDB's would. An owned sequence can be dropped
unless it belongs to an identity column. A renamed sequence continues with its next value, and the defaults that use it
are updated.

In DuckDB's dialect, dropping an unowned sequence is left to the engine.
"""

from __future__ import annotations

from dataclasses import replace

from ...catalog.objects import Sequence, Table
from ...errors import ProgrammingError
from ...gateway.results.result import Result
from ...gateway.sequences.auto_increment import column_sequences
from ...parser.classify import StatementKind
from ...parser.dialect import Dialect
from ...parser.names import name_at
from ...parser.words import Words
from ...types import Parameters, quote_identifier, quote_string
from ..client import PostgresClient
from ..dialect.additions.tables import sequence_named, table_named
from ..statement import Statement, refuse_parameters
from .serial_columns import drop_sequence, name_of, set_sequence_owner


class DropSequence(Statement):
    """This is a DROP SEQUENCE with PostgreSQL's semantics."""

    kind = StatementKind.DROP

    def __init__(self, state: PostgresClient, sql: str, name: tuple[str, ...], *, cascades: bool) -> None:
        self._state = state
        self._sql = sql
        self._name = name
        self._cascades = cascades

    def run(self, parameters: Parameters = None) -> Result:
        """Drop the sequence and, with CASCADE, the column defaults that use it, in one transaction."""
        refuse_parameters(parameters)
        self._state.session.catch_up()
        sequence = sequence_named(self._state.session.context, self._name)
        if sequence is None or (
            sequence.owner is None and self._state.session.context.settings.dialect is Dialect.DUCKDB
        ):
            return self._state.run(self._sql)
        steps = self._drop_default_statements(sequence)
        with self._state.atomic():
            for step in steps:
                self._state.run(step)
            drop_sequence(self._state, sequence)
        return Result((), "DROP SEQUENCE")

    def _drop_default_statements(self, sequence: Sequence) -> list[str]:
        """Return statements that drop the defaults using a sequence. Raises ProgrammingError if they must stay."""
        dependents = _dependent_columns(self._state, sequence)
        if dependents and (sequence.identity or not self._cascades):
            table, column = dependents[0]
            raise ProgrammingError(
                f'cannot drop sequence "{sequence.name}" because column "{column}" of table "{table.name}" '
                "requires it",
                sqlstate="2BP01",
                hint="Use ALTER COLUMN … DROP IDENTITY instead."
                if sequence.identity
                else "Use CASCADE to drop the column default too.",
            )
        return [
            f"ALTER TABLE {name_of(table)} ALTER {quote_identifier(column)} DROP DEFAULT"
            for table, column in dependents
        ]


class RenameSequence(Statement):
    """DuckDB cannot rename a sequence, so this statement replaces it with a new one, in one transaction."""

    kind = StatementKind.ALTER

    def __init__(self, state: PostgresClient, name: tuple[str, ...], new_name: str) -> None:
        self._state = state
        self._name = name
        self._new_name = new_name

    def run(self, parameters: Parameters = None) -> Result:
        """Recreate the sequence under its new name, keeping its next value, its owner and the defaults that use it."""
        refuse_parameters(parameters)
        state = self._state
        sequence = sequence_named(state.session.context, self._name)
        if sequence is None:
            raise ProgrammingError(f'relation "{self._name[-1]}" does not exist', sqlstate="42P01")
        new = name_of(replace(sequence, name=self._new_name))
        words = Words(sequence.sql, "")
        words.expect("CREATE")
        words.take("OR", "REPLACE")
        words.expect("SEQUENCE")
        words.take("IF", "NOT", "EXISTS")
        words.qualified_name()
        with state.atomic():
            state.run(f"CREATE SEQUENCE {new} {sequence.sql[words.lexemes[words.index - 1].end :]}")
            for table, column in _dependent_columns(state, sequence):
                default = f"nextval({quote_string(new)})"
                state.run(
                    f"ALTER TABLE {name_of(table)} ALTER {quote_identifier(column)} SET DEFAULT {default}"
                )
            ((value,),) = state.run(f"SELECT nextval({quote_string(name_of(sequence))})").fetchall()
            state.run(f"ALTER SEQUENCE {new} RESTART WITH {value}")
            if sequence.owner is not None:
                set_sequence_owner(
                    state, new, ".".join(map(quote_identifier, sequence.owner)), sequence.identity
                )
            drop_sequence(state, sequence)
        return Result((), "ALTER SEQUENCE")


def _dependent_columns(state: PostgresClient, sequence: Sequence) -> list[tuple[Table, str]]:
    """Return the columns whose defaults use a sequence."""
    gateway = state.session.context.gateway
    return [
        (table, column)
        for table in gateway.catalog.listed_tables()
        for column, used in column_sequences(gateway, table).items()
        if used.key == sequence.key
    ]


def find_rename_sequence(state: PostgresClient, sql: str) -> Statement | None:
    """Parse an ALTER SEQUENCE or ALTER TABLE that renames a sequence, or return None. Raises ProgrammingError."""
    words = Words(sql, "ALTER SEQUENCE [IF EXISTS] name RENAME TO new_name")
    if not (words.take("ALTER", "SEQUENCE") or words.take("ALTER", "TABLE")):
        return None
    words.take("IF", "EXISTS")
    found = name_at(words.lexemes, words.index)
    if found is None:
        return None
    name, words.index = found
    if not words.take("RENAME", "TO"):
        return None
    state.session.catch_up()
    if (
        sequence_named(state.session.context, name) is None
        or table_named(state.session.context, name) is not None
    ):
        return None
    new_name = words.name()
    words.finish()
    return RenameSequence(state, name, new_name)


def find_drop_sequence(state: PostgresClient, sql: str) -> Statement | None:
    """Parse a DROP SEQUENCE, or return None for any other statement. Raises ProgrammingError."""
    words = Words(sql, "DROP SEQUENCE [IF EXISTS] name [CASCADE]")
    if not words.take("DROP", "SEQUENCE"):
        return None
    words.take("IF", "EXISTS")
    name = words.qualified_name()
    cascades = words.take_one("CASCADE", "RESTRICT") == "CASCADE"
    return DropSequence(state, sql, name, cascades=cascades) if words.at_end else None
