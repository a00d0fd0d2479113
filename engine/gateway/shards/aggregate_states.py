"""Columns that hold states of aggregates, as `sum(x) EXPORT_STATE` gives them.

DuckDB has no names for their types. So the catalog has the type of the values that a state consists of, to and from
which DuckDB casts it, and a state's own type is written as an expression that has it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from ...catalog.model import Table
from ...errors import NotSupportedError
from ...parser.lexer import Kind, significant
from ...storage import duck
from ...storage.state_types import STATE, value_type
from ...types import Column, Parameters, quote_identifier


def has_states(columns: Sequence[Column]) -> bool:
    """Whether any of these columns has some, at whatever depth."""
    return any(map(_is_state, columns))


def check_has_no_states(connection: duck.Connection, table: Table, stored: str) -> None:
    """Raise NotSupportedError unless DuckDB's text of a table can create it again. stored: its name in DuckDB."""
    if has_states(_described(connection, stored)):
        raise NotSupportedError(
            f'"{table.name}" contains aggregate states, whose types DuckDB cannot write',
            hint="Copy the values to another table with finalize(…), then drop this table.",
        )


def _described(connection: duck.Connection, table: str) -> list[Column]:
    return [Column(*row[:2]) for row in duck.rows(connection, f"DESCRIBE {table}")]


def _is_state(column: Column) -> bool:
    """A value of an enum, or a field of a struct, may be called so too."""
    if STATE not in column.type:
        return False
    lexemes = significant(f"{column.type})")
    return any(one.text == STATE and behind.kind is Kind.SYMBOL for one, behind in pairwise(lexemes))


def as_values(
    connection: duck.Connection, table: str, columns: Sequence[Column], parameters: Parameters = None
) -> tuple[Column, ...]:
    """The columns of a table, with the types of the values in place of states. Raises errors.Error."""
    types = [
        one[1] for one in duck.execute(connection, f"SELECT * FROM {table} LIMIT 0", parameters).description
    ]
    duck.guarded(connection.fetchall)
    return tuple(
        replace(column, type=value_type(kind)) if _is_state(column) else column
        for column, kind in zip(columns, types, strict=True)
    )


def cast_list(columns: Sequence[Column]) -> str:
    """A select list that casts each column to its type, as `as_values` has given it."""
    names = [quote_identifier(column.name) for column in columns]
    return ", ".join(
        f"CAST({name} AS {one.type}) AS {name}" for name, one in zip(names, columns, strict=True)
    )


def pattern_of(connection: duck.Connection, query: str, parameters: Parameters = None) -> str:
    """A query that reads nothing, and has no rows but the very columns of another. Raises errors.Error."""
    ((was_enabled,),) = duck.rows(connection, "SELECT system.main.current_setting('enable_optimizer')")
    duck.execute(connection, "SET SESSION enable_optimizer = true")  # It is what removes the other query.
    try:
        return str(duck.rows(connection, f"EXPLAIN (SQL) FROM ({query}\n) WHERE false", parameters)[0][1])
    finally:
        duck.clean_up(connection, f"SET SESSION enable_optimizer = {was_enabled}")


def typed_nulls(
    connection: duck.Connection, query: str, columns: Sequence[Column], parameters: Parameters = None
) -> dict[str, str]:
    """By name, for each of a query's columns that has states: an expression of its type. Raises errors.Error."""
    found = {}
    for column in filter(_is_state, columns):
        one = f"SELECT {quote_identifier(column.name)} AS the_state FROM ({query}\n)"
        pattern = pattern_of(connection, one, parameters)
        found[column.name] = pattern[len("SELECT") : pattern.rindex("AS the_state")].strip()
    return found


def typed_nulls_of(connection: duck.Connection, table: str) -> dict[str, str]:
    """`typed_nulls` of a table."""
    return typed_nulls(connection, f"FROM {table}", _described(connection, table))


def creating(create_sql: str, table: str, nulls: Mapping[str, str]) -> list[str]:
    """Statements in the place of DuckDB's own text of a table, which it cannot run. nulls: its `typed_nulls`."""
    for before, one in reversed(list(pairwise(significant(create_sql)))):
        if one.text == STATE and before.text not in ("(", ",", "."):  # There it is a name.
            create_sql = f"{create_sql[: one.start]}INTEGER{create_sql[one.end :]}"
    return [
        create_sql,
        *(
            f"ALTER TABLE {table} ALTER {quote_identifier(name)} TYPE USING {null}"
            for name, null in nulls.items()
        ),
    ]
