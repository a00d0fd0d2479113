"""Describes a table for point statements, provided that its constraints can be checked without DuckDB."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

from sqlglot import exp

from ...catalog.capture import capture_of
from ...catalog.objects import KeyKind, Table
from ...errors import NoShardError
from ...gateway.connections.locked_rows import PinnedKey
from ...gateway.gateway import Gateway
from ...gateway.participants.unique_checks import keys_on_shards
from ...gateway.schema.columns import described_columns
from ...gateway.shards.definitions import constraints_of, indexes_of, nullable_columns, table_ddl
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ...parser.constraints import indexed_columns
from ...sharding import UNDECIDED
from ...sharding.key_types import KeyType
from ...sharding.keys import types_of
from ...storage.failures import UnsupportedError
from ...storage.key_values import plain_value
from ...storage.row_writes import type_name
from ...storage.write_set import RowLayout
from ...transactions.locks import RowName
from ...types import Column, Row, fold, quote_identifier
from ..targets import related_tables
from .capture import PointCapture
from .expressions import Compiler, Evaluate
from .syntax import FUNCTIONS, parsed
from .values import cast_to, checked, has_inexact, is_inexact_sql


@dataclass(frozen=True, slots=True, eq=False)
class PointTable:
    """A `PointTable` has what a point statement needs to know about a table.

    `columns` are the columns of `layout`. `shard_key` has the positions and types of the shard key's columns, and
    `required` the positions of the NOT NULL columns. `defaults` maps column names to SQL. `takes_inserts` is true if
    all columns outside the layout may be left NULL in a new row.
    """

    table: Table
    layout: RowLayout
    columns: tuple[Column, ...]
    shard_key: tuple[tuple[int, KeyType], ...]
    required: tuple[int, ...]
    checks: tuple[Evaluate, ...]
    defaults: Mapping[str, str]
    takes_inserts: bool
    capture: PointCapture | None
    locks_rows: bool
    """This is true if a write locks its row, and not the row's whole shard key value."""

    def check(self, row: Row) -> None:
        """Raise UnsupportedError if the row violates a NOT NULL or CHECK constraint."""
        if None in map(row.__getitem__, self.required) or (
            self.checks and any(check((), row) is False for check in self.checks)
        ):
            raise UnsupportedError("a row violates a constraint")

    def name_of(self, row: Row) -> RowName:
        """Return the name under which a row or primary key is locked. Raises UnsupportedError."""
        key = [plain_value(value, kind) for value, (_, kind) in zip(row, self.layout.key, strict=False)]
        return "", checked(tuple(key), None not in key)

    def place(self, row: Row) -> PinnedKey:
        """Return the shard and the lock key of a row or primary key. Raises UnsupportedError."""
        values: list[Any] = []
        locked: list[Any] = []
        for at, kind in self.shard_key:
            value = row[at]
            # The value has been cast to its column's type, so it is already canonical.
            if type(value) is int:
                values.append(value)
                locked.append(value)
                continue
            value = None if value is None else kind.coerce(value)
            if value is UNDECIDED:
                raise UnsupportedError("only DuckDB can find the shard of a key")
            values.append(value)
            locked.append(None if value is None else kind.canonical(value))
        try:
            return self.table.placements[self.table.strategy.shard_of(values)], tuple(locked)
        except NoShardError:
            raise UnsupportedError("a key has no shard") from None


def describe(gateway: Gateway, table: Table) -> PointTable:
    """Collect the columns, keys, defaults and constraints that the primary key fast path needs for a table.

    Raises UnsupportedError if the fast path cannot use the table, or errors.Error.
    """
    if table.is_reference:
        raise UnsupportedError("it uses a reference table")
    described = described_columns(gateway, table)
    with gateway.internal_connection() as connection:
        constraints, indexes = constraints_of(connection, table), indexes_of(connection, table)
        nullable, text = nullable_columns(connection, table), table_ddl(connection, table) or ""
    keys = keys_on_shards(gateway, table)
    key = [fold(name) for key in keys if key.kind is KeyKind.PRIMARY for name in key.columns]
    supported = {fold(column.name): column for column in table.columns if cast_to(type_name(column.type))}
    shard_key = [fold(name) for name in table.shard_key]
    obstacles = {
        "a generated column": described.generated,
        "a collation": " COLLATE " in text,
        "a UNIQUE constraint on its shards": any(key.kind is not KeyKind.PRIMARY for key in keys),
        "a legacy foreign key": any(constraint.kind == "FOREIGN KEY" for constraint in constraints)
        or related_tables(gateway, table),
        "an index on an expression": any("" in indexed_columns(index.sql) for index in indexes),
        "a type that only DuckDB can hold or compare": described.like
        or not supported
        or any(
            name not in supported or supported[name].type in ("DOUBLE", "JSON") for name in (*key, *shard_key)
        ),
        "a primary key that does not determine the shard": key and not (shard_key and {*shard_key} <= {*key}),
    }
    for obstacle, is_there in obstacles.items():
        if is_there:
            raise UnsupportedError(f"the table has {obstacle}")
    if any(map(gateway.has_macro, FUNCTIONS)):
        raise UnsupportedError("a macro has the name of a built-in function")
    names = [*key, *(name for name in supported if name not in key)]
    columns = tuple(supported[name] for name in names)
    fields = tuple((quote_identifier(column.name), type_name(column.type)) for column in columns)
    is_inexact = " OR ".join(filter(None, (is_inexact_sql(*field) for field in fields))) or "false"
    defaults = {
        entry.column.name: entry.default for entry in described.insertable if entry.default is not None
    }
    listed = ([fold(name) for name in key.columns] for key in table.global_keys)
    global_keys = tuple(tuple(map(names.index, key)) for key in listed if supported.keys() >= {*key})
    capture = capture_of(gateway.catalog, table)
    return PointTable(
        table,
        RowLayout(
            table.key,
            user_table(table),
            fields,
            fields[: len(key)],
            is_inexact,
            global_keys,
            partial(has_inexact, [kind for _, kind in fields]),
            is_whole=len(columns) == len(table.columns),
        ),
        columns,
        tuple(
            zip(map(names.index, shard_key), types_of(table.strategy.key) if shard_key else (), strict=True)
        ),
        tuple(at for at, column in enumerate(columns) if at < len(key) or fold(column.name) not in nullable),
        tuple(
            _compile_check(columns, constraint.text)
            for constraint in constraints
            if constraint.kind == "CHECK"
        ),
        defaults,
        all(
            column in columns or (fold(column.name) in nullable and column.name not in defaults)
            for column in table.columns
        ),
        None if capture is None else PointCapture(table, columns, capture),
        bool(shard_key) and len(key) != len(shard_key),
    )


def scope_of(
    columns: tuple[Column, ...], *qualifiers: str, first: int = 0
) -> dict[tuple[str, str], tuple[int, str]]:
    """Map each folded (qualifier, column name) to the column's position in a row, counted from `first`, and its
    type."""
    return {
        (fold(qualifier), fold(column.name)): (at, type_name(column.type))
        for at, column in enumerate(columns, first)
        for qualifier in qualifiers
    }


def _compile_check(columns: tuple[Column, ...], text: str) -> Evaluate:
    """Compile a CHECK constraint into a function of a row. Raises UnsupportedError if it depends on the time."""
    compiler, root = Compiler(scope_of(columns, "")), parsed(text.removeprefix("CHECK"))
    condition = compiler.condition(root)
    if compiler.is_zoned or root.find(exp.CurrentTimestamp, exp.Anonymous):
        raise UnsupportedError("a CHECK constraint depends on the time or the time zone")
    return condition
