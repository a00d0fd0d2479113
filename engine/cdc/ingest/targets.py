"""A `Target` arranges decoded fields as *staged rows* of a table, and describes the batch write that casts them.

Staged rows have their record's `number`, `is_deleted`, and `c<i>` for column i of the table. If that has a default, or
the records are partial, `m<i>` says that the record lacks it. Text stays text, so their schema does not depend on the
records. A source adds `u<i>` for a column in which some records keep the stored value.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

import pyarrow as pa

from ...adapter.arrow_types import compute
from ...cluster.forwarding.collations import collations_of
from ...dml.batch_writes import BatchAction, BatchWrite
from ...dml.table_names import resolve_table
from ...errors import DataError, IntegrityError, ProgrammingError
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.schema.columns import current_columns
from ...gateway.shards.definitions import constraints_of, nullable_columns, table_ddl
from ...gateway.shards.names import user_table
from ...parser.constraints import uses_column
from ...postgres.column_bounds import bound_of
from ...postgres.values.options import options_of
from ...types import INTEGER_TYPES, Column, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from .formats import Faults, Fields, unknown_column_error
from .options import LoadOptions
from .values import cast_sql, staged_values

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...executor.context import Context
    from ...gateway.gateway import Gateway

NUMBER, IS_DELETED = "number", "is_deleted"
_VERSION_TYPES = (*INTEGER_TYPES, "DECIMAL", "DOUBLE", "DATE", "TIMESTAMP")


@dataclass(slots=True)
class Presence:
    """A `Presence` has the positions of the columns that any record has `given`, or has `omitted`."""

    given: set[int] = field(default_factory=set)
    omitted: set[int] = field(default_factory=set)


class Target:
    """A `Target` describes a table in one catalog. `positions` are by folded name, and `key` is the primary key."""

    def __init__(self, context: Context, table: Table) -> None:
        described = current_columns(context.gateway, table)
        self.table = table
        self.columns = [known.column for known in described.insertable]
        self.defaults = {at: known.default for at, known in enumerate(described.insertable) if known.default}
        self.positions = {fold(column.name): at for at, column in enumerate(self.columns)}
        self.key = [self.positions[fold(name)] for name in table.primary_key]
        with context.gateway.internal_connection() as connection:
            nullable, constraints = nullable_columns(connection, table), constraints_of(connection, table)
            is_collated = " COLLATE " in (table_ddl(connection, table) or "")
        self.required = [at for name, at in self.positions.items() if name not in nullable or at in self.key]
        self.checks = [
            constraint.text.removeprefix("CHECK")
            for constraint in constraints
            if constraint.kind == "CHECK"
            and not any(uses_column(constraint.text, fold(name)) for name in described.generated)
        ]
        listed = ", ".join(quote_identifier(column.name) for column in self.columns)
        self._collations = (
            collations_of(context, f"SELECT {listed} FROM {user_table(table)}", None) if is_collated else {}
        )

    def check_names(self, names: Collection[str]) -> None:
        """Raise ProgrammingError unless each folded name is that of a column."""
        for name in names:
            if name not in self.positions:
                raise unknown_column_error(name)

    def check_has_key(self, purpose: str) -> None:
        """Raise ProgrammingError unless the table has a primary key."""
        if not self.key:
            raise ProgrammingError(
                f'{purpose} requires a primary key on table "{self.table.name}"', sqlstate="42P10"
            )

    def version_position(self, options: LoadOptions) -> int | None:
        """Return the position of the version column, if one is named. Raises ProgrammingError."""
        if not options.version_column:
            return None
        self.check_names([options.version_column])
        column = self.columns[at := self.positions[options.version_column]]
        if at in self.key or not column.type.startswith(_VERSION_TYPES) or column.type.endswith("]"):
            raise ProgrammingError(
                f'column "{column.name}" cannot be the version_column',
                sqlstate="42804",
                hint="It must be a number, date or timestamp, and not part of the key.",
            )
        return at

    def identified_by(self, names: Sequence[str]) -> Target:
        """Return a description in which other columns than the primary key's identify a row."""
        other = copy(self)
        other.key = [self.positions[name] for name in names]
        return other

    def stage(
        self,
        context: Context,
        fields: Fields,
        options: LoadOptions,
        presence: Presence,
        faults: Faults,
        *,
        deleted: Collection[int] = (),
    ) -> pa.RecordBatch:
        """Return staged rows, including those with faults, and add their columns to `presence`.

        The records with the numbers `deleted` name a row to delete. Raises ProgrammingError.
        """
        numbers, count = pa.array(fields.numbers, pa.int64()), len(fields.numbers)
        is_deleted = compute.is_in(numbers, pa.array(deleted, pa.int64()))
        staged, inputs = {NUMBER: numbers, IS_DELETED: is_deleted}, options_of(context)
        for name, at in self.positions.items():
            column, is_given, is_json = self.columns[at], name in fields.columns, name in fields.json
            values = fields.columns[name] if is_given else pa.nulls(count, pa.string())
            if deleted and at not in self.key:
                values = values.filter(
                    compute.if_else(is_deleted, None, True), null_selection_behavior="emit_null"
                )
            if at in self.defaults or (options.is_partial and at not in self.key):
                staged[f"m{at}"] = (
                    compute.equal(values, "").fill_null(False) if is_json else pa.repeat(not is_given, count)
                )
                presence.omitted.update([at] if staged[f"m{at}"].true_count else ())
            report = partial(_report, faults, fields.numbers, column)
            staged[f"c{at}"] = staged_values(values, column, options, inputs, report, is_json=is_json)
            presence.given.update([at] if is_given else ())
        if (version := self.version_position(options)) is not None:
            message = f'the record has no value for the version column "{self.columns[version].name}"'
            for number in numbers.filter(
                compute.and_not(staged[f"c{version}"].is_null(), is_deleted)
            ).to_pylist():
                faults.setdefault(number, IntegrityError(message, sqlstate="23502"))
        return pa.RecordBatch.from_pydict(staged)

    def value_sql(self, schema: pa.Schema, at: int, name: str = "") -> str:
        """Return SQL that casts a column of staged rows to its type. `name` is how the SQL refers to it."""
        column, name = self.columns[at], name or f"c{at}"
        if schema.field(f"c{at}").type == pa.string():
            return cast_sql(name, column)
        bound = bound_of(column)
        return f"CAST({name if bound is None else bound.guarded(name)} AS {column.type})"

    def with_default(self, value: str, at: int, qualifier: str = "") -> str:
        """Return SQL for the value of a column, or for its default where a staged row lacks it."""
        if at not in self.defaults:
            return value
        default = f"CAST(({self.defaults[at]}) AS {self.columns[at].type})"
        return f"CASE WHEN {qualifier}m{at} THEN {default} ELSE {value} END"

    def collated(self, sql: str, at: int) -> str:
        """Return an expression with the collation of a column."""
        collation = self._collations.get(self.columns[at].name)
        return f"({sql}) COLLATE {collation}" if collation else sql

    def grouping_sql(self, schema: pa.Schema) -> str:
        """Return expressions that are equal for the staged rows of one key. A row without one is alone."""
        key = ", ".join(self.collated(self.value_sql(schema, at), at) for at in self.key)
        return f"{key}, CASE WHEN {' OR '.join(f'c{at} IS NULL' for at in self.key)} THEN {NUMBER} END"

    def latest_rows_sql(self, schema: pa.Schema) -> str:
        """Return a relation with the last staged row of each key, and the rows that leave their key to a default."""
        is_last = f"row_number() OVER (PARTITION BY {self.grouping_sql(schema)} ORDER BY {NUMBER} DESC) = 1"
        return f"(SELECT * FROM {quote_identifier(INPUT_ROWS)} QUALIFY {is_last})"

    def write(self, schema: pa.Schema, presence: Presence, action: BatchAction) -> BatchWrite:
        """Return the write of staged rows. REPLACE sets all columns, and UPSERT only those that are given."""
        values, key = {}, {self.columns[at].name: self.value_sql(schema, at) for at in self.key}
        for at in range(len(self.columns)) if action is BatchAction.REPLACE else sorted(presence.given):
            value = self.value_sql(schema, at)
            values[self.columns[at].name] = self.with_default(value, at) if at in presence.omitted else value
        action = BatchAction.UPSERT if action is BatchAction.REPLACE else action
        return BatchWrite(user_table(self.table), values, action, key)


def target_of(context: Context, key: tuple[str, str]) -> Target:
    """Return the description of a table in the current catalog. Raises errors.Error."""
    known, table = _targets(context.gateway), context.gateway.placed.table(*key)
    if table is None:
        raise ProgrammingError(f'table "{key[1]}" does not exist', sqlstate="42P01")
    if key not in known or known[key].table is not table:
        known[key] = Target(context, table)
    return known[key]


def writable_target(context: Context, name: str) -> Target:
    """Return the description of a table with a name in SQL syntax, if the client may write it. Raises errors.Error."""
    table = resolve_table(context, name)
    if not context.gateway.access.may_write(context.client, table.key):
        raise ProgrammingError(f"permission denied for table {table.name}", sqlstate="42501")
    return target_of(context, table.key)


def without_records(rows: pa.RecordBatch, numbers: Collection[int]) -> pa.RecordBatch:
    """Return staged rows without those of some records."""
    if not numbers:
        return rows
    return rows.filter(
        compute.invert(compute.is_in(rows.column(NUMBER), pa.array(list(numbers), pa.int64())))
    )


@per_catalog_version
def _targets(_gateway: Gateway) -> dict[tuple[str, str], Target]:
    """Return the tables that have been described in the current catalog."""
    return {}


def _report(faults: Faults, numbers: Sequence[int], column: Column, error: DataError, row: int) -> None:
    """Record the error of a value as that of its record."""
    located = DataError(f'column "{column.name}": {error.message}', sqlstate=error.sqlstate, hint=error.hint)
    faults.setdefault(numbers[row], located)
