"""The column defaults and generated columns that a write needs are read from DuckDB.

The catalog's copy of the columns has neither. They are read from the shards again whenever a table has changed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from ...adapter import duck
from ...adapter.table_info import generated_columns, unstable_columns
from ...catalog.objects import Table
from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.constraints import uses_column
from ...parser.sequences import may_use_sequence, unmask_nextval
from ...retry import Retry
from ...types import Column, fold, quote_identifier
from ..catalog_cache import while_unchanged
from ..default_database import HOME
from ..gateway import Gateway
from ..shards.aggregate_states import has_states
from ..shards.stub_tables import defining_table

_EQUAL_IS_SAME = re.compile(
    r"U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|DECIMAL\(\d+,\d+\)|BOOLEAN|BLOB|BIGNUM|BIT|UUID|DATE|TIME"
    r"|TIMESTAMP(?:_S|_MS|_NS)?|TIMESTAMP WITH TIME ZONE|ENUM\(.*\)",
    re.DOTALL,
)

_DDL_WAIT_S = 10.0


@dataclass(frozen=True, slots=True)
class Insertable:
    """This is a column that can be inserted into. `default` is the SQL of its default, or None."""

    column: Column
    default: str | None


@dataclass(frozen=True, slots=True)
class TableColumns:
    """This has the insertable columns of a table, and the expressions of its generated columns by name."""

    insertable: tuple[Insertable, ...]
    generated: Mapping[str, str]
    like: str = ""
    """If a column is an aggregate state, whose type SQL cannot spell, this names a table with the same columns."""


def equal_is_same(kind: str, *, is_collated: bool) -> bool:
    """Return whether equal values of a type are identical, unlike 0.0 and -0.0, or 30 days and one month."""
    return not is_collated if kind == "VARCHAR" else bool(_EQUAL_IS_SAME.fullmatch(kind))


def without_generated_columns(gateway: Gateway, table: Table) -> Table:
    """Return a table without its generated columns, whose values settings and macros can change without a commit."""
    return replace(table, columns=tuple(entry.column for entry in insertable_columns(gateway, table)))


def insertable_columns(gateway: Gateway, table: Table) -> list[Insertable]:
    """Return the columns of a table in order, except for the generated ones."""
    return list(described_columns(gateway, table).insertable)


def current_columns(gateway: Gateway, table: Table) -> TableColumns:
    """Return the latest columns of a table that the caller has not locked. Raises errors.Error.

    DDL changes DuckDB's definition and the catalog one after the other, so this waits until they agree.
    """
    retry = Retry(_DDL_WAIT_S)
    while True:
        try:
            return described_columns(gateway, table)
        except ProgrammingError as error:
            if error.sqlstate != "42703" or retry.is_over:
                raise
        retry.pause()
        table = gateway.placed.table(*table.key) or table


def described_columns(gateway: Gateway, table: Table) -> TableColumns:
    """Return a table's insertable columns with their defaults, and its generated columns, cached per catalog."""
    catalog = gateway.placed
    if (
        catalog.pending is not None
        or gateway.views.is_behind(table.key)
        or catalog.tables.get(table.key) is not table
    ):
        return _read_columns(gateway, table)
    tables, known = _known_columns(gateway)
    found = known.get(table.key) if tables is catalog.tables else None
    if found is None:
        found = _read_columns(gateway, table)
        if tables is catalog.tables:
            known[table.key] = found
    return found


@while_unchanged(lambda gateway: gateway.placed.tables)
def _known_columns(gateway: Gateway) -> tuple[object, dict[tuple[str, str], TableColumns]]:
    """Return the definitions, and their cached columns. An INSERT asks four times, at a millisecond each."""
    return gateway.placed.tables, {}


def _read_columns(gateway: Gateway, table: Table) -> TableColumns:
    """Read a table's column defaults and generated columns from DuckDB, bypassing the cache."""
    defined = defining_table(table)
    with gateway.internal_connection() as connection:
        described = duck.rows(connection, f"DESCRIBE {defined}")
        generated = generated_columns(connection, defined, described)
    defaults = {row[0]: row[4] for row in described}
    if missing := next((column.name for column in table.columns if column.name not in defaults), None):
        raise ProgrammingError(
            f'column "{missing}" of table "{table.name}" was dropped or renamed concurrently',
            sqlstate="42703",
            hint="Retry the statement.",
        )
    insertable = tuple(
        Insertable(column, _at_gateway(defaults[column.name]))
        for column in table.columns
        if column.name not in generated
    )
    return TableColumns(
        insertable, generated, defined if has_states([Column(*row[:2]) for row in described]) else ""
    )


def unstable_column_in(gateway: Gateway, table: Table, sql: str) -> str | None:
    """Return a generated column that these key expressions use and whose value depends on the session, or None."""
    with gateway.internal_connection() as connection:
        unstable = unstable_columns(connection, defining_table(table))
    return next((name for name in sorted(unstable) if uses_column(sql, name)), None)


def sequence_defaults(gateway: Gateway, table: Table, given: Sequence[str]) -> list[Insertable]:
    """Return the columns not in `given` whose defaults use a sequence, which a shard cannot evaluate."""
    folded = {fold(name) for name in given}
    return [
        entry
        for entry in insertable_columns(gateway, table)
        if entry.default is not None
        and may_use_sequence(entry.default)
        and fold(entry.column.name) not in folded
    ]


def _at_gateway(default: str | None) -> str | None:
    """Restore the `nextval` calls in a column default that comes from a shard. None stays None."""
    return None if default is None else unmask_nextval(default)


def column_of(table: Table, name: str) -> Column:
    """Return the column with this name. Raises ProgrammingError."""
    for column in table.columns:
        if fold(column.name) == fold(name):
            return column
    raise ProgrammingError(
        f'column "{name}" of table "{table.name}" does not exist',
        sqlstate="42703",
        hint=f"The columns are: {', '.join(column.name for column in table.columns)}.",
    )


@contextmanager
def stand_in(
    connection: duck.Connection,
    table: Table,
    described: TableColumns,
    name: str,
    modifiers: Mapping[str, str] | None = None,
    checks: Sequence[str] = (),
) -> Iterator[None]:
    """Provide `temp.name` during the block, as an empty table with the ordinary and generated columns of `table`.

    Binding a statement needs no constraints. To have rows checked, pass the SQL of `checks`, and `modifiers` such as
    NOT NULL by folded column name.
    """
    generated, modifiers = described.generated, modifiers or {}
    defined = (
        f"{quote_identifier(column.name)} {column.type} "
        + (
            f"GENERATED ALWAYS AS ({generated[column.name]})"
            if column.name in generated
            else modifiers.get(fold(column.name), "")
        )
        for column in table.columns
    )
    columns = ", ".join([*defined, *checks])
    definition = f"AS FROM {described.like} LIMIT 0" if described.like else f"({columns})"
    duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {name} {definition}")
    try:
        yield
    finally:
        duck.drop_table(connection, f"temp.{name}")


def user_defined_names(gateway: Gateway) -> frozenset[str]:
    """Return the folded names of user-defined macros and types, whose meaning may differ at replay."""
    kinds = ("MACRO", "TYPE")
    return frozenset(fold(known.name) for known in gateway.catalog.definitions if known.kind in kinds)


def relation_columns(gateway: Gateway, schema: str, name: str) -> set[str] | None:
    """Return the folded names of a table's or view's columns, or None for other objects. Raises errors.Error."""
    if (table := gateway.catalog.listed_table(schema, name)) is not None:
        return {fold(column.name) for column in table.columns}
    if all(definition.key != ("VIEW", schema, name) for definition in gateway.catalog.definitions):
        return None
    with gateway.internal_connection() as connection:
        view = ".".join(map(quote_identifier, (HOME, schema, name)))
        return {fold(row[0]) for row in duck.rows(connection, f"DESCRIBE FROM {view}")}
