"""A new table's columns, keys and sharding strategy are derived from its CREATE TABLE."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from itertools import pairwise
from typing import Any

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, execute, shown_as
from ..adapter.settings import for_tables
from ..catalog.definition import Shape, strategy_for
from ..dml.volatility import volatile_call
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.shards.aggregate_states import empty_query_like
from ..gateway.shards.shapes import read_columns
from ..parser.clauses import CreateTable
from ..parser.collations import collations_in
from ..parser.constraints import extract_foreign_keys, items_of, unique_keys_in
from ..parser.lexer import matching_parenthesis, significant
from ..sharding import Strategy
from ..sharding.keys import find_key_type
from ..types import Column, Parameters, fold, quote_identifier

_SCRATCH = "__duckraft_scratch"


def shape_of(connections: SessionConnections, create: CreateTable, parameters: Parameters) -> Shape:
    """Return a new table's columns and keys, by creating it as an empty temporary table.

    Raises ProgrammingError or NotSupportedError.
    """
    connection = connections.gateway
    _check_sequence_use(create)
    _check_deterministic(create)
    columns = (extract_foreign_keys(create.columns_sql, blanks=True)[0], create.columns_start)
    pieces: tuple[tuple[str, int | None], ...]
    if create.query is not None:
        query = (create.query, create.query_start)
        pieces = (columns, (" AS SELECT * FROM (", None), query, ("\n) LIMIT 0", None))
    elif create.columns_sql:
        pieces = (columns,)
        _check_binds_anywhere(connections, columns)
    else:
        raise ProgrammingError(
            f'''table "{".".join(create.name)}" requires a column list or an AS query''',
            sqlstate="42601",
            hint="CREATE TABLE t (a INTEGER, …) or CREATE TABLE t AS SELECT …",
        )
    with shown_as(_SCRATCH, create.name[-1]):
        execute(
            connection,
            ComposedSql(((f"CREATE OR REPLACE TEMP TABLE {_SCRATCH} ", None), *pieces)),
            parameters,
        )
    try:
        shape = _with_keys(read_columns(connection, f"temp.main.{_SCRATCH}"), create.columns_sql)
        if shape.has_states:
            shape = replace(shape, pattern=empty_query_like(connection, f"FROM temp.{_SCRATCH}"))
        if create.query is not None and any(column.type == "VARCHAR" for column in shape.columns):
            return replace(shape, collations=_collations(connection))
        return shape
    finally:
        duck.drop_table(connection, f"temp.{_SCRATCH}")


def _with_keys(shape: Shape, columns_sql: str) -> Shape:
    """Return a new table's description with the primary and unique keys parsed from its column list.

    `duckdb_constraints()` would visit every table of every shard.
    """
    names = {fold(column.name): column.name for column in shape.columns}
    for item in items_of(significant(columns_sql)):
        for clause in unique_keys_in(item):
            key = tuple(names[fold(name)] for name in clause.columns)
            primary_key = key if clause.is_primary else shape.primary_key
            shape = replace(shape, primary_key=primary_key, keys=(*shape.keys, key))
    return shape


def _check_binds_anywhere(connections: SessionConnections, columns: tuple[str, int]) -> None:
    """Refuse a constraint or a generated column that only this session's settings let DuckDB bind."""
    settings = connections.nondefault_settings()
    if settings == for_tables(settings):
        return
    with closing(connections.instance.cursor()) as connection:
        try:
            execute(connection, ComposedSql(((f"CREATE TEMP TABLE {_SCRATCH} ", None), columns)))
        except ProgrammingError as error:
            error.hint = "Add an explicit cast. old_implicit_casting does not apply to table definitions."
            raise


def column_list(columns: Sequence[Column], collations: Sequence[tuple[str, str]]) -> str:
    """Return the parenthesized CREATE TABLE column list for these columns."""
    collated = {name: f" COLLATE {collation}" for name, collation in collations}
    listed = (
        f"{quote_identifier(column.name)} {column.type}{collated.get(column.name, '')}" for column in columns
    )
    return f"({', '.join(listed)})"


def _collations(connection: duck.Connection) -> tuple[tuple[str, str], ...]:
    """Return the scratch table's (column, collation) pairs, which DuckDB shows only in its DDL text."""
    ((text,),) = duck.rows(
        connection,
        "SELECT sql FROM system.main.duckdb_tables() WHERE database_name = 'temp' AND table_name = ?",
        [_SCRATCH],
    )
    return collations_in(text)


def strategy_of(gateway: Gateway, connection: duck.Connection, create: CreateTable, shape: Shape) -> Strategy:
    """Return the sharding strategy that a CREATE TABLE specifies. Raises ProgrammingError or NotSupportedError."""
    clause = create.clause
    other = None
    if clause.colocate_with is not None:
        grouped = gateway.find_distributed(clause.colocate_with) if clause.groups else None
        other = gateway.find_table(clause.colocate_with) if grouped is None else grouped.table
        if other is None:
            raise ProgrammingError(
                f'table "{".".join(clause.colocate_with)}" does not exist',
                sqlstate="42P01",
                position=clause.position,
            )

    def evaluate(expression: str, kind: str) -> Any:
        with at_position(clause.position):
            return duck.rows(connection, f"SELECT CAST(({expression}) AS {kind})")[0][0]

    strategy = strategy_for(clause, shape, gateway.catalog.default_shards, other, evaluate)
    _check_stored(shape, strategy, clause.position)
    _check_collations(create, shape, [column.name for column in strategy.key])
    return strategy


def can_shard_by_primary_key(create: CreateTable, shape: Shape) -> bool:
    """Return whether the primary key can be the shard key. If not, the default is a reference table."""
    key = {fold(name) for name in shape.primary_key}
    items = (
        item for item in items_of(significant(create.columns_sql)) if item and fold(item[0].identifier) in key
    )
    has_types = all(find_key_type(column.type) for column in shape.columns if fold(column.name) in key)
    return has_types and not any(lexeme.upper == "COLLATE" for item in items for lexeme in item)


def _check_sequence_use(create: CreateTable) -> None:
    """Refuse a sequence in a generated column or a CHECK, since only defaults are evaluated at the gateway."""
    within = ""
    lexemes = significant(create.columns_sql)
    for lexeme, following in pairwise(lexemes):
        if lexeme.upper in ("DEFAULT", "CHECK") or (lexeme.upper == "AS" and following.text == "("):
            within = lexeme.upper
        elif fold(lexeme.identifier) == "nextval" and within != "DEFAULT":
            raise NotSupportedError(
                "sequences can only be used in the DEFAULT expression of a column",
                hint="Use an ordinary column with DEFAULT nextval(…).",
                position=create.columns_start + lexeme.start + 1,
            )


def _check_deterministic(create: CreateTable) -> None:
    """Refuse a non-deterministic CHECK, since rows that have passed it might fail it during WAL replay."""
    lexemes = significant(create.columns_sql)
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper != "CHECK":
            continue
        closing = matching_parenthesis(lexemes, index + 1)
        call = volatile_call(lexemes[index + 1 : closing])
        if call is not None:
            raise NotSupportedError(
                f"cannot call {call.text} in a CHECK constraint because its result can change",
                hint="Store the value in a column with a DEFAULT, and check that column.",
                position=create.columns_start + call.start + 1,
            )


def _check_stored(shape: Shape, strategy: Strategy, position: int) -> None:
    """Refuse a generated column as a shard key."""
    generated = {fold(name) for name in shape.generated}
    for column in strategy.key:
        if fold(column.name) in generated:
            raise NotSupportedError(
                f'cannot use generated column "{column.name}" as a shard key because its value is not stored',
                hint="Shard by the columns that it is computed from, or use an ordinary column with a DEFAULT.",
                position=position,
            )


def _check_collations(create: CreateTable, shape: Shape, key: list[str]) -> None:
    """Refuse a shard key whose values can be equal without having the same bytes."""
    folded = {fold(name) for name in key}
    for name, _ in shape.collations:
        if fold(name) in folded:
            raise NotSupportedError(
                f'shard key column "{name}" cannot have a collation because shard keys are compared bytewise',
                hint=f"Shard by another column, or select {quote_identifier(name)} COLLATE C in the query.",
                position=create.clause.position,
            )
    for item in items_of(significant(create.columns_sql)):
        if item and fold(item[0].identifier) in folded:
            for lexeme in item:
                if lexeme.upper == "COLLATE":
                    raise NotSupportedError(
                        f'shard key column "{item[0].identifier}" cannot have a collation because shard keys '
                        "are compared bytewise",
                        hint="Shard by another column, or store lower(…) of the value in a separate column.",
                        position=create.columns_start + lexeme.start + 1,
                    )
