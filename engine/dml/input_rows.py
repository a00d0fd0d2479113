"""Gives an INSERT's input rows the names, types and defaults of their target columns.

DuckDB validates the statement, and fills in the defaults of a VALUES list, using a temporary table like the target.
`insert.py` routes the rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence, Set
from contextlib import contextmanager
from dataclasses import replace

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, shown_as
from ..catalog.objects import Table
from ..gateway.gateway import Gateway
from ..gateway.results.result import columns_of
from ..gateway.schema.columns import Insertable, column_of, insertable_columns
from ..parser.insert import InsertParts
from ..parser.parameters import parameters_in
from ..parser.reader import Reader
from ..types import Column, Parameters, fold, quote_identifier

STAGING = "__duckraft_staging"


@contextmanager
def staging(
    connection: duck.Connection, table: Table, columns: Sequence[Insertable], parts: InsertParts
) -> Iterator[ComposedSql]:
    """Create a temporary table like `table` for the block, and yield the INSERT's SQL redirected to it.

    Error messages still name `table`.
    """
    defined = ", ".join(
        f"{quote_identifier(entry.column.name)} {entry.column.type}"
        + (f" DEFAULT ({entry.default})" if entry.default else "")
        for entry in columns
    )
    duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {STAGING} ({defined})")
    alias = f" AS {quote_identifier(parts.alias)}" if parts.alias else ""
    into = (f"INSERT INTO temp.{STAGING}{alias} ", None)
    try:
        with shown_as(STAGING, table.name):
            yield ComposedSql(((parts.prefix, 0), into, (parts.body, parts.body_start)))
    finally:
        duck.drop_table(connection, f"temp.{STAGING}")


def with_names(connection: duck.Connection, parts: InsertParts, parameters: Parameters) -> InsertParts:
    """Replace BY NAME with an explicit list of the query's columns."""
    if not parts.by_name:
        return parts
    probe = f"SELECT * FROM ({parts.query}\n) LIMIT 0"
    with at_position(None):
        duck.execute(connection, probe, parameters_in(probe, parameters))
    return replace(parts, columns=tuple(column.name for column in columns_of(connection)), by_name=False)


def given_columns(
    table: Table, columns: Sequence[Insertable], parts: InsertParts, volatile: Set[str]
) -> list[Column]:
    """Return the columns that are sent to the shards, starting with those that the statement names, in its order.

    A shard must not evaluate shard key defaults, or the volatile ones in `volatile`, such as `now()`. On a conflict,
    INSERT OR REPLACE overwrites only the named columns.
    """
    if parts.columns is None:
        return [entry.column for entry in columns]
    named = [column_of(table, name) for name in parts.columns]
    folded = {fold(column.name) for column in named}
    key = {fold(name) for name in table.shard_key}
    resolves = parts.verb != "INSERT INTO" or parts.tail[:2].upper() == "ON"
    return named + [
        entry.column
        for entry in columns
        if fold(entry.column.name) not in folded
        and (
            fold(entry.column.name) in key
            or entry.column.name in volatile
            or (entry.default is not None and not resolves)
        )
    ]


def cast_query(given: Sequence[Column], columns: Sequence[Insertable], parts: InsertParts) -> str:
    """Return the user's query with the target's column names and types, and defaults for omitted columns."""
    count = len(given if parts.columns is None else parts.columns)
    names = ", ".join(quote_identifier(column.name) for column in given[:count])
    return with_defaults(given, count, columns, f"SELECT * FROM ({parts.query}\n) AS source({names})")


def with_defaults(given: Sequence[Column], count: int, columns: Sequence[Insertable], query: str) -> str:
    """Cast a query of the first `count` columns of `given` to their types, and add defaults for the rest."""
    defaults = {entry.column.name: entry.default or "NULL" for entry in columns}
    casts = ", ".join(
        f"CAST({quote_identifier(column.name) if at < count else f'({defaults[column.name]})'} AS {column.type})"
        f" AS {quote_identifier(column.name)}"
        for at, column in enumerate(given)
    )
    return f"SELECT {casts} FROM ({query}\n)"


def typed_rows(gateway: Gateway, parts: InsertParts) -> list[str] | None:
    """Return each VALUES row as a select list cast to the column types, or None if the rows do not fit the columns."""
    table = gateway.find_placed(parts.name)
    known = {fold(entry.column.name): entry for entry in insertable_columns(gateway, table)} if table else {}
    names, reader = [fold(name) for name in parts.columns or known], Reader(parts.body)
    rows = reader.rows((reader.find(0, "VALUES") or 0) + 1)
    if rows is None or not known.keys() >= set(names) or any(len(row) != len(names) for row in rows):
        return None

    def typed(name: str, value: str | None) -> str:
        return f"CAST(({value or known[name].default or 'NULL'}\n) AS {known[name].column.type})"

    return [", ".join(map(typed, names, row, strict=False)) for row in rows]
