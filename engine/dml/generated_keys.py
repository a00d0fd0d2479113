"""Generates the serial values or random UUID keys of an INSERT … VALUES in advance, and inlines them.

The keys are then known in time to route the rows, and to lock them instead of the whole table.
`gateway/sequences/blocks.py` ensures that no sequence value is issued twice.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from uuid import uuid4

from ..adapter import duck
from ..errors import Error
from ..executor import last_value
from ..executor.context import Context
from ..gateway.schema.columns import Insertable, TableColumns, described_columns
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.insert import InsertParts
from ..parser.lexer import Kind
from ..parser.reader import Reader
from ..parser.sequences import may_advance_sequence, sequence_names
from ..parser.statement import Statement
from ..parser.text_cache import cached_by_text
from ..types import fold, quote_identifier, quote_string

GeneratedValue = tuple[str, str]
"""This type pairs a value-generating expression with the type of its target column."""
Draw = Callable[[GeneratedValue, int], Sequence[str | None]]
"""This callback evaluates an expression so many times, and returns the values as text."""

RANDOM_UUIDS = frozenset({"gen_random_uuid", "uuid", "uuidv4"})
"""These functions return a UUID of version 4."""
_MAX_ROWS = 256
MAX_SQL_CHARS = 1 << 16


@dataclass(frozen=True, slots=True)
class ValuesList:
    """A `ValuesList` is a parsed VALUES list, in which each value is SQL text or an expression to evaluate in advance.

    `names` lists its columns, and is None for all.
    """

    names: Sequence[str] | None
    rows: Sequence[Sequence[str | GeneratedValue]]

    @property
    def counts(self) -> Counter[GeneratedValue]:
        """Count the occurrences in the VALUES rows of each expression to evaluate in advance, such as `nextval`."""
        return Counter(item for row in self.rows for item in row if not isinstance(item, str))

    def written(self, parts: InsertParts, text: str, draw: Draw) -> str:
        """Evaluate the rows' sequence calls, and return the INSERT's SQL with their values. Raises errors.Error."""
        literals = {
            generated: _literals(generated[1], draw(generated, count))
            for generated, count in self.counts.items()
        }
        return self.with_literals(parts, text, literals) if literals else text

    def with_literals(
        self, parts: InsertParts, text: str, literals: Mapping[GeneratedValue, Iterator[str]]
    ) -> str:
        """Return the INSERT's SQL with the given literals in place of its sequence calls and random defaults."""
        values = (
            ", ".join(item if isinstance(item, str) else next(literals[item]) for item in row)
            for row in self.rows
        )
        body = f"VALUES ({'), ('.join(values)})"
        if self.names is not None:
            body = f"({', '.join(map(quote_identifier, self.names))}) {body}"
        return f"{text[: parts.body_start]} {body}{text[parts.body_start + len(parts.body) :]}"


def parse_values_list(
    described: TableColumns, parts: InsertParts, random: Sequence[Insertable] = ()
) -> ValuesList | None:
    """Parse an INSERT's VALUES rows and add the omitted serial columns. Return None if they cannot be parsed.

    `random` lists further columns whose defaults are generated in advance.
    """
    reader = Reader(parts.body)
    at = reader.find(0, "VALUES") or 0
    is_default = reader.word(at - 1) == "DEFAULT"
    named = () if is_default else parts.columns
    omitted = omitted_serial_columns(described, named)
    known = {fold(entry.column.name): entry for entry in described.insertable}
    columns = described.insertable if named is None else [known.get(fold(name)) for name in named]
    omitted += [entry for entry in random if entry not in columns]
    spans = [[]] if is_default else _row_spans(reader, at + 1)
    if spans is None or parts.by_name or any(len(row) != len(columns) for row in spans):
        return None
    rows = [
        [
            *(
                _item(reader, span, column, column in random)
                for span, column in zip(row, columns, strict=True)
            ),
            *map(_default, omitted),
        ]
        for row in spans
    ]
    return ValuesList(None if named is None else [*named, *(entry.column.name for entry in omitted)], rows)


@contextmanager
def with_generated_keys(
    context: Context, statement: Statement, *, reserves: bool = False
) -> Iterator[Statement]:
    """Yield a short INSERT … VALUES with its serial or random UUID keys inlined, or any other write unchanged.

    `reserves` makes serial values durable immediately, which the commit of a write set does not. Raises errors.Error.
    """
    text, written = statement.text, None
    parts = (
        statement.insert if statement.kind is StatementKind.INSERT and len(text) <= MAX_SQL_CHARS else None
    )
    if parts is not None:
        if context.gateway.catalog.sequences and (found := serial_key_rows(context, parts)):
            written = found.written(
                parts, text, partial(_next_reserved_values if reserves else _next_values, context)
            )
        else:
            written = _with_random_keys(context, parts, text)
    if parts is None or written is None:
        yield statement
        return
    try:
        yield statement.with_text(written)
    except Error as error:
        if error.position is not None and error.position > parts.body_start:
            position = error.position - len(written) + len(text)
            error.position = position if position > parts.body_start + len(parts.body) else None
        raise


def _next_values(context: Context, generated: GeneratedValue, count: int) -> Sequence[str | None]:
    """Advance a sequence and return its values, recording the last for `lastval()`."""
    if context.connections.transactions.is_remote and (remote := context.connections.remote) is not None:
        return remote.draw(generated, count)
    values = [value for (value,) in duck.rows(context.connections.gateway, values_query(generated, count))]
    last_value.record(context, values)
    return values


def _next_reserved_values(context: Context, generated: GeneratedValue, count: int) -> Sequence[str | None]:
    """Advance a sequence, and return its values once they are durably reserved."""
    values, sequences = _next_values(context, generated, count), context.gateway.sequences
    numbers = [int(value) for value in values if value and value.isdecimal()]
    # `settle` asks DuckDB for the state of all sequences, which takes longer than the rest of the INSERT.
    if len(numbers) < len(values) or not all(
        sequences.has_reserved(name[-1], numbers) for name in sequence_names(generated[0])
    ):
        sequences.settle()
    return values


def _with_random_keys(context: Context, parts: InsertParts, text: str) -> str | None:
    """Return the statement with literals for a shard key that defaults to a random UUID, or None if it needs none."""
    gateway = context.gateway
    table = gateway.find_placed(parts.name) if parts.is_values and not parts.prefix else None
    keys = {column.name for column in table.strategy.key if column.type == "UUID"} if table else ()
    if (
        table is None
        or not keys
        or context.temporaries.has_state
        or any(map(gateway.has_macro, RANDOM_UUIDS))
    ):
        return None
    described = described_columns(gateway, table)
    random = [
        entry
        for entry in described.insertable
        if entry.column.name in keys and (entry.default or "").removesuffix("()") in RANDOM_UUIDS
    ]
    found = parse_values_list(described, parts, random) if random else None
    if found is None or len(found.rows) > _MAX_ROWS or found.counts.keys() != {*map(_default, random)}:
        return None
    literals = (f"'{uuid4()}'" for _ in range(found.counts.total()))
    return found.with_literals(parts, text, dict.fromkeys(found.counts, literals))


def serial_key_rows(context: Context, parts: InsertParts) -> ValuesList | None:
    """Return a short INSERT's parsed VALUES rows if their serial values can be generated in advance, else None.

    That takes one plain `nextval` call or default per row, usually for the shard key, and no `currval`.
    """
    table = context.gateway.find_placed(parts.name) if parts.is_values and not parts.prefix else None
    if table is None or "currval" in f"{parts.body} {parts.tail}".lower():
        return None
    described = described_columns(context.gateway, table)
    found = parse_values_list(described, parts)
    if found is None or len(found.rows) > _MAX_ROWS or list(found.counts.values()) != [len(found.rows)]:
        return None
    ((expression, _),) = found.counts
    return found if only_sequence(expression) else None


@cached_by_text
def only_sequence(expression: str) -> tuple[str, ...]:
    """Return the name of the sequence if an expression is just one call of `nextval`, and otherwise ()."""
    is_call = len(Reader(expression).lexemes) == len(("nextval", "(", "name", ")"))
    return next(iter(sequence_names(expression)), ()) if is_call else ()


def omitted_serial_columns(described: TableColumns, named: Sequence[str] | None) -> list[Insertable]:
    """Return the columns that an INSERT omits and whose defaults use a sequence. With `named` None, it omits none."""
    if named is None:
        return []
    folded = {fold(name) for name in named}
    return [
        entry
        for entry in described.insertable
        if _uses_sequence(entry) and fold(entry.column.name) not in folded
    ]


def _uses_sequence(column: Insertable) -> bool:
    """Return whether a column's default may advance a sequence."""
    return column.default is not None and may_advance_sequence(column.default)


def _row_spans(reader: Reader, start: int) -> list[list[tuple[int, int]]] | None:
    """Return the token ranges of the values in each row of a VALUES list, or None if an item is not a row."""
    spans = reader.listed(start, reader.end)
    if any(reader.symbol(first) != "(" or reader.closing(first) != last - 1 for first, last in spans):
        return None
    return [reader.listed(first + 1, last - 1) for first, last in spans]


def _item(
    reader: Reader, span: tuple[int, int], column: Insertable | None, is_random: bool
) -> str | GeneratedValue:
    """Return a VALUES item's SQL, or (expression, type) if it is a sequence or UUID value to generate in advance."""
    piece = reader.piece(*span)
    written = "" if piece is None else piece.text
    if column is None:
        return written
    if written.upper() == "DEFAULT":
        return _default(column) if is_random or _uses_sequence(column) else written
    has_parameters = any(lexeme.kind is Kind.PARAMETER for lexeme in reader.lexemes[slice(*span)])
    is_call = any(
        lexeme.kind is Kind.WORD and may_advance_sequence(lexeme.text)
        for lexeme in reader.lexemes[slice(*span)]
    )
    return (written, column.column.type) if is_call and not has_parameters else written


def _default(column: Insertable) -> GeneratedValue:
    """Return a column's default expression, or NULL if it has none, paired with the column's type."""
    return column.default or "NULL", column.column.type


def values_query(generated: GeneratedValue, count: int) -> str:
    """Return a query that evaluates an expression so many times, as text."""
    return "SELECT CAST(CAST(({}) AS {}) AS VARCHAR) FROM range({})".format(*generated, count)


def _literals(kind: str, texts: Sequence[str | None]) -> Iterator[str]:
    """Return the literals for values of a type."""
    # A row can be routed directly by a bare number.
    is_number = kind.endswith(("INT", "INTEGER"))
    return iter(
        "NULL" if text is None else text if is_number else f"CAST({quote_string(text)} AS {kind})"
        for text in texts
    )
