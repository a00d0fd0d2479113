"""Supports columns that hold aggregate states, such as `sum(x) EXPORT_STATE`.

DuckDB cannot name these types. The catalog therefore stores a state's underlying value type, which DuckDB casts to and
from, and SQL refers to the state type through an expression of that type.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from ...adapter import duck
from ...adapter.state_types import STATE, value_type
from ...catalog.objects import Table
from ...errors import NotSupportedError
from ...parser.lexer import Kind, significant
from ...types import Column, Parameters, quote_identifier


def has_states(columns: Sequence[Column]) -> bool:
    """Return whether any column contains aggregate states, at any nesting depth."""
    return any(map(_is_state, columns))


def check_has_no_states(connection: duck.Connection, table: Table, stored: str) -> None:
    """Raise NotSupportedError if a table has aggregate state columns, which DuckDB's DDL cannot recreate.

    `stored` is the table's name in DuckDB.
    """
    if has_states(_describe_columns(connection, stored)):
        raise NotSupportedError(
            f'"{table.name}" contains aggregate states, whose types DuckDB cannot write',
            hint="Copy the values to another table with finalize(…), then drop this table.",
        )


def _describe_columns(connection: duck.Connection, table: str) -> list[Column]:
    """Return a table's column names and types as DESCRIBE reports them."""
    return [Column(*row[:2]) for row in duck.rows(connection, f"DESCRIBE {table}")]


def _is_state(column: Column) -> bool:
    """Return whether a column's type contains an aggregate state, ignoring enum values and fields of that name."""
    if STATE not in column.type:
        return False
    lexemes = significant(f"{column.type})")
    return any(
        lexeme.text == STATE and following.kind is Kind.SYMBOL for lexeme, following in pairwise(lexemes)
    )


def with_value_types(
    connection: duck.Connection, table: str, columns: Sequence[Column], parameters: Parameters = None
) -> tuple[Column, ...]:
    """Return a table's columns with aggregate state types replaced by their underlying types. Raises errors.Error."""
    types = [
        column[1]
        for column in duck.execute(connection, f"SELECT * FROM {table} LIMIT 0", parameters).description
    ]
    duck.guarded(connection.fetchall)
    return tuple(
        replace(column, type=value_type(kind)) if _is_state(column) else column
        for column, kind in zip(columns, types, strict=True)
    )


def cast_list(columns: Sequence[Column]) -> str:
    """Return a select list with `CAST(name AS type) AS name` for each of the given columns."""
    names = [quote_identifier(column.name) for column in columns]
    return ", ".join(
        f"CAST({name} AS {column.type}) AS {name}" for name, column in zip(names, columns, strict=True)
    )


def empty_query_like(connection: duck.Connection, query: str, parameters: Parameters = None) -> str:
    """Return an empty query with exactly the columns of `query` that reads no table. Raises errors.Error."""
    ((was_enabled,),) = duck.rows(connection, "SELECT system.main.current_setting('enable_optimizer')")
    # The optimizer is what eliminates the inner query.
    duck.execute(connection, "SET SESSION enable_optimizer = true")
    try:
        return str(duck.rows(connection, f"EXPLAIN (SQL) FROM ({query}\n) WHERE false", parameters)[0][1])
    finally:
        duck.clean_up(connection, f"SET SESSION enable_optimizer = {was_enabled}")


def typed_nulls(
    connection: duck.Connection, query: str, columns: Sequence[Column], parameters: Parameters = None
) -> dict[str, str]:
    """Map the name of each aggregate state column of a query to a NULL expression of its type. Raises errors.Error."""
    found = {}
    for column in filter(_is_state, columns):
        state_query = f"SELECT {quote_identifier(column.name)} AS the_state FROM ({query}\n)"
        pattern = empty_query_like(connection, state_query, parameters)
        found[column.name] = pattern[len("SELECT") : pattern.rindex("AS the_state")].strip()
    return found


def typed_nulls_of(connection: duck.Connection, table: str) -> dict[str, str]:
    """Map the name of each aggregate state column of a table to a NULL expression of its type."""
    return typed_nulls(connection, f"FROM {table}", _describe_columns(connection, table))


def create_statements(create_sql: str, table: str, nulls: Mapping[str, str]) -> list[str]:
    """Return the statements that recreate a table with aggregate state columns, whose types DDL cannot name.

    CREATE TABLE declares the states as INTEGER, and one ALTER per column gives it the type of its expression in
    `nulls`.
    """
    for before, lexeme in reversed(list(pairwise(significant(create_sql)))):
        # After these symbols it is an identifier.
        if lexeme.text == STATE and before.text not in ("(", ",", "."):
            create_sql = f"{create_sql[: lexeme.start]}INTEGER{create_sql[lexeme.end :]}"
    return [
        create_sql,
        *(
            f"ALTER TABLE {table} ALTER {quote_identifier(name)} TYPE USING {null}"
            for name, null in nulls.items()
        ),
    ]
