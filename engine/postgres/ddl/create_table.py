"""CREATE TABLE is extended with what DuckDB lacks: serial columns and PostgreSQL's types.

SERIAL and GENERATED … AS IDENTITY become a default that uses the column's own sequence (`serial_columns.py`). A
GENERATED … STORED column is computed when it is read. An UNLOGGED table is as durable as any other.

`duckraft.engine.parser.declared_types` defines the types, and `duckraft.engine.postgres.pg_catalog` handles casts to
them. The engine handles the rest of the table.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...adapter.composed_sql import composed_of, in_statement
from ...ddl.unique_keys import index_sql
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.brackets import arguments, outermost
from ...parser.classify import StatementKind, classify
from ...parser.constraints import UniqueClause, is_table_constraint, unique_keys_in
from ...parser.declared_types import types_of_postgresql
from ...parser.edits import Edit, text_at
from ...parser.lexer import Lexeme
from ...parser.names import name_at
from ...parser.words import Words
from ...types import Parameters, quote_identifier, quote_string
from ..client import PostgresClient, engine_name_of
from ..dialect.additions.tables import table_named
from ..statement import Statement, refuse_parameters
from .serial_columns import SerialSpec, identity_at, make_sequence, serial_at, set_sequence_owner


@dataclass(frozen=True, slots=True)
class _Part:
    """A `_Part` is a span of the statement that DuckDB does not understand.

    `type` replaces the span if it is a type or STORED. `numbering` is set for a serial or identity column, and
    `key` for a unique constraint that becomes an index.
    """

    column: str
    start: int
    end: int
    type: str
    numbering: SerialSpec | None = None
    key: UniqueClause | None = None


class CreateTable(Statement):
    """This is an emulated CREATE TABLE. `is_there` means that the table `name` exists, so nothing is created."""

    kind = StatementKind.CREATE_TABLE

    def __init__(
        self, state: PostgresClient, sql: str, name: tuple[str, ...], parts: list[_Part], *, is_there: bool
    ) -> None:
        self._state = state
        self._sql = sql
        self._name = name
        self._parts = parts
        self._exists = is_there

    def run(self, parameters: Parameters = None) -> Result:
        """Create the sequences and then the table, and make the table their owner."""
        refuse_parameters(parameters)
        numbered = {part: part.numbering for part in self._parts if part.numbering is not None}
        indexed = [part.key for part in self._parts if part.key is not None]
        if self._exists or not (numbered or indexed):
            return self._make({})
        is_temporary = classify(self._sql).temporary
        table = ".".join(map(quote_identifier, engine_name_of(self._state, self._name)))
        with self._state.atomic():
            sequences: dict[_Part, str] = {}
            for part, numbering in numbered.items():
                sequences[part] = make_sequence(
                    self._state, self._name, part.column, numbering, is_temporary=is_temporary
                )
            result = self._make(sequences)
            for key in indexed:
                self._state.run(index_sql(table, self._name[-1], key)).close()
            self._state.session.catch_up()
            if table_named(self._state.session.context, self._name) is not None and not is_temporary:
                for part, sequence in sequences.items():
                    set_sequence_owner(self._state, sequence, table, numbered[part].identity)
            return result

    def _make(self, sequences: Mapping[_Part, str]) -> Result:
        """Run the CREATE TABLE with rewritten types, and a `nextval` default for each column in `sequences`."""
        defaults = {
            part: f" DEFAULT nextval({quote_string(name)}) NOT NULL" for part, name in sequences.items()
        }
        composed = composed_of(
            self._sql,
            (Edit(part.start, part.end, part.type + defaults.get(part, "")) for part in self._parts),
        )
        with in_statement(composed):
            return self._state.run(composed.sql)


def find_create_table(state: PostgresClient, sql: str) -> Statement | None:
    """Return an emulated CREATE TABLE if it has SERIAL, IDENTITY, STORED, UNLOGGED or PostgreSQL types, or None."""
    words = Words(sql, "")
    words.take("CREATE")
    words.take("OR", "REPLACE")
    is_unlogged = words.take_one("TEMP", "TEMPORARY", "UNLOGGED") == "UNLOGGED"
    if is_unlogged:
        word = words.lexemes[words.index - 1]
        sql = sql[: word.start] + " " * len(word.text) + sql[word.end :]
    if not words.take("TABLE"):
        return None
    may_exist = words.take("IF", "NOT", "EXISTS")
    found = name_at(words.lexemes, words.index)
    if found is None:
        return None
    name, opening = found
    types = [
        _Part(column, known.start, known.end, known.postgresql) for column, known in types_of_postgresql(sql)
    ]
    parts = [*types, *_generated_column_parts(words.lexemes, opening)]
    parts += _indexed_keys(words.lexemes, opening, [part.column for part in parts if part.type == "VIRTUAL"])
    parts.sort(key=lambda part: part.start)
    if not parts and not is_unlogged:
        return None
    gateway, full = state.session.context.gateway, engine_name_of(state, name)
    exists = may_exist and gateway.find_listed(full) is not None
    return CreateTable(state, sql, name, parts, is_there=exists)


def _indexed_keys(lexemes: list[Lexeme], opening: int, generated: list[str]) -> Iterator[_Part]:
    """Yield the unique constraints on generated columns. A table constraint takes the comma after it along."""
    for first, end in arguments(lexemes, opening) if generated else ():
        for key in unique_keys_in(item := lexemes[first:end]):
            if key.needs_index(generated):
                has_comma = is_table_constraint(item) and text_at(lexemes, end) == ","
                yield _Part("", key.start, lexemes[end].end if has_comma else key.end, "", key=key)


def _generated_column_parts(lexemes: list[Lexeme], opening: int) -> Iterator[_Part]:
    """Yield the SERIAL, IDENTITY and STORED parts of the column list that starts at index `opening`."""
    for first, end in arguments(lexemes, opening):
        for index in outermost(lexemes, first + 1, end):
            column, lexeme = lexemes[first].identifier, lexemes[index]
            if lexeme.upper == "STORED" and lexemes[index - 1].text == ")":
                yield _Part(column, lexeme.start, lexeme.end, "VIRTUAL")
            elif found := (index == first + 1 and serial_at(lexemes, index)) or identity_at(lexemes, index):
                yield _Part(column, found.start, found.end, found.type, found)
