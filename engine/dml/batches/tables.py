"""Describes a table's columns and keys for change batches, or says why the table cannot take them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from functools import cached_property

import pyarrow as pa

from ...adapter import duck
from ...catalog.capture import Capture, capture_of, digest
from ...catalog.objects import KeyKind, Table, UniqueKey
from ...gateway.connections.transport import are_plain
from ...gateway.constraints.enforced_keys import TableKeys, enforced_keys
from ...gateway.gateway import Gateway
from ...gateway.participants.unique_checks import keys_on_shards
from ...gateway.schema.columns import described_columns, user_defined_names
from ...gateway.shards.definitions import constraints_of, nullable_columns, table_ddl
from ...gateway.shards.names import shard_table, user_table
from ...lazy import dataclass
from ...parser.determinism import clock_calls, is_replayable_expression, mentions_time_zone
from ...parser.mentions import identifiers
from ...parser.sequences import may_advance_sequence
from ...parser.sort_keys import order_by, sort_terms
from ...storage.change_batches import delete_sql, insert_sql
from ...storage.failures import UnsupportedError
from ...storage.key_values import has_plain_form
from ...storage.mapped_keys import MappedKey, hides_rowid, mapped_key
from ...storage.row_selection import take
from ...storage.row_writes import Field, type_name
from ...storage.shared_reads import Selection
from ...types import Column, fold, quote_identifier
from ...wal.rows import empty_batch, round_trips_in_arrow, without_views


@dataclass(frozen=True, slots=True)
class LocalKey:
    """A `LocalKey` is a unique key that contains the shard key. `positions` are those of its columns.

    `name` is empty for the key that identifies rows in write sets and locks. `constraint` is its folded SQL name.
    """

    name: str
    positions: tuple[int, ...]
    mapped: MappedKey
    constraint: str


@dataclass(frozen=True, eq=False)
class BatchTable:
    """A `BatchTable` has what a change batch needs to know about a table, for one version of the catalog.

    `columns` are the stored ones, `schema` is their form in Arrow, and `required` has the names of those that are NOT
    NULL. `defaults` and `generated` map column names to SQL, and `checks` are the conditions of CHECK constraints.
    `keys` begins with the one that identifies rows, and `enforced` has the constraints that span shards.
    `is_zoned` says that a check or generated column may depend on the time zone.
    """

    table: Table
    columns: tuple[Column, ...]
    schema: pa.Schema
    required: tuple[str, ...]
    defaults: Mapping[str, str]
    generated: Mapping[str, str]
    checks: tuple[str, ...]
    is_zoned: bool
    keys: tuple[LocalKey, ...]
    enforced: TableKeys
    capture: Capture | None
    _schemas: dict[tuple[int, ...], pa.Schema] = field(default_factory=dict, init=False)
    _selections: dict[tuple[int, ...], Selection] = field(default_factory=dict, init=False)

    @cached_property
    def constraints_digest(self) -> str:
        """Return a digest of all that decides whether a single row is valid."""
        # Only a coordinator knows the declared types, and it has enforced them before it evaluates a row.
        columns = tuple(Column(column.name, column.type) for column in self.columns)
        return digest((columns, self.required, self.checks, self.generated))

    @cached_property
    def has_serial(self) -> bool:
        """Return whether the default of a column may draw from a sequence."""
        return any(map(may_advance_sequence, self.defaults.values()))

    @cached_property
    def is_plain(self) -> bool:
        """Return whether the columns need no checks on their way from DuckDB to Arrow."""
        return are_plain(self.columns)

    @cached_property
    def positions(self) -> Mapping[str, int]:
        """Return the position of each column by its folded name."""
        return {fold(column.name): at for at, column in enumerate(self.columns)}

    @cached_property
    def identity(self) -> tuple[int, ...]:
        """Return the positions of the key that identifies rows, or () if the table has none."""
        return self.keys[0].positions if self.keys else ()

    @cached_property
    def key_fields(self) -> tuple[Field, ...]:
        """Return the identifying key as point writes describe it."""
        return tuple(
            (quote_identifier(column.name), type_name(column.type)) for column in self.at(self.identity)
        )

    @cached_property
    def insert_sql(self) -> str:
        """Return the statement that applies new rows to a shard."""
        terms = sort_terms(self.table.sort_key, self.columns)
        names = [column.name for column in self.columns]
        return insert_sql(user_table(self.table), names, self.identity, order_by(terms) if terms else "")

    @cached_property
    def delete_sql(self) -> str:
        """Return the statement that applies deleted keys to a shard."""
        return delete_sql(
            user_table(self.table), {column.name: column.type for column in self.at(self.identity)}
        )

    def at(self, positions: Iterable[int]) -> list[Column]:
        """Return the columns at these positions."""
        return [self.columns[at] for at in positions]

    def names(self, positions: Iterable[int]) -> list[str]:
        """Return the names of the columns at these positions."""
        return [self.columns[at].name for at in positions]

    def schema_at(self, positions: Iterable[int]) -> pa.Schema:
        """Return the schema of the columns at these positions."""
        if (schema := self._schemas.get(listed := tuple(positions))) is None:
            schema = self._schemas[listed] = pa.schema(map(self.schema.field, listed))
        return schema

    def selection_at(self, positions: Iterable[int]) -> Selection:
        """Return the columns at these positions as stored rows are asked for them."""
        if (selection := self._selections.get(listed := tuple(positions))) is None:
            names = tuple(map(quote_identifier, self.names(listed)))
            selection = self._selections[listed] = Selection(names, are_plain(self.at(listed)))
        return selection

    def conformed(self, columns: Sequence[pa.Array], positions: Iterable[int]) -> pa.RecordBatch:
        """Return arrays as the columns at these positions, in the types of `schema` in any time zone."""
        schema = self.schema_at(positions)
        arrays = [
            column if column.type == kind else column.cast(kind)
            for column, kind in zip(columns, schema.types, strict=True)
        ]
        return pa.RecordBatch.from_arrays(arrays, schema=schema)


def describe(gateway: Gateway, table: Table) -> BatchTable:
    """Collect the columns, keys and constraints of a table. Raises UnsupportedError or errors.Error."""
    described = described_columns(gateway, table)
    columns = tuple(entry.column for entry in described.insertable)
    known = {fold(column.name): column for column in columns}
    if not (table.has_bare_shards or table.is_distributed) or hides_rowid(table):
        raise UnsupportedError("the table has indexes of DuckDB, or a column named rowid")
    if described.like or not round_trips_in_arrow(column.type for column in columns):
        raise UnsupportedError("a column has a type that Arrow would change")
    keys = sorted(keys_on_shards(gateway, table), key=lambda key: key.kind is not KeyKind.PRIMARY)
    names = {fold(name) for key in keys for name in key.columns} | set(map(fold, table.shard_key))
    if not all(key.is_plain for key in keys) or not all(
        name in known and has_plain_form(known[name].type) for name in names
    ):
        raise UnsupportedError("a key has an expression, or a type that only DuckDB can compare")
    with gateway.internal_connection() as connection:
        if " COLLATE " in (table_ddl(connection, table) or ""):
            raise UnsupportedError("the table has a collation")
        nullable, constraints = nullable_columns(connection, table), constraints_of(connection, table)
        schema = _schema(connection, table, columns)
    checks = tuple(
        constraint.text.removeprefix("CHECK") for constraint in constraints if constraint.kind == "CHECK"
    )
    return BatchTable(
        table,
        columns,
        schema,
        tuple(column.name for column in table.columns if fold(column.name) not in nullable),
        {entry.column.name: entry.default for entry in described.insertable if entry.default is not None},
        described.generated,
        checks,
        _is_zoned(gateway, table, [*checks, *described.generated.values()]),
        tuple(_local_key(table, list(known), key, is_first=not at) for at, key in enumerate(keys)),
        enforced_keys(gateway, table),
        capture_of(gateway.catalog, table),
    )


def _local_key(table: Table, names: Sequence[str], key: UniqueKey, *, is_first: bool) -> LocalKey:
    """Describe a local key, given the folded names of the stored columns."""
    positions = tuple(names.index(fold(name)) for name in key.columns)
    return LocalKey(
        "" if is_first else key.name,
        positions,
        mapped_key(table, key),
        "" if key.kind is KeyKind.INDEX else fold(key.name),
    )


def _schema(connection: duck.Connection, table: Table, columns: Sequence[Column]) -> pa.Schema:
    """Return the Arrow schema of some columns. Raises UnsupportedError unless Arrow can rearrange such rows."""
    listed = ", ".join(quote_identifier(column.name) for column in columns)
    query = f"SELECT {listed} FROM (SELECT 1) LEFT JOIN (FROM {shard_table(table, 0)} LIMIT 0) ON false"
    (row,) = duck.arrow_stream(connection, query, None, 1, plain_texts=True, is_plain=are_plain(columns))
    try:
        return pa.concat_batches([take(row := without_views(row), [0, 0]), empty_batch(row.schema)]).schema
    except pa.ArrowException:
        raise UnsupportedError("a column has a type that Arrow cannot rearrange") from None


def _is_zoned(gateway: Gateway, table: Table, expressions: Sequence[str]) -> bool:
    """Return whether the time zone may affect expressions that DuckDB evaluates again in a flush.

    Raises UnsupportedError if they may have another result then in any case.
    """
    if any(
        clock_calls(expression) or not is_replayable_expression(expression, user_defined_names(gateway))
        for expression in expressions
    ):
        raise UnsupportedError("a CHECK constraint or generated column is not deterministic")
    used = {name for expression in expressions for name in identifiers(expression)}
    types = [column.type for column in table.columns if fold(column.name) in used]
    return mentions_time_zone(" ".join(expressions), types, None)
