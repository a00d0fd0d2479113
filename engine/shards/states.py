"""Columns that hold states of aggregates, as `sum(x) EXPORT_STATE` gives them.

DuckDB has no way to write their types. So the catalog has the type of the values that a state consists of, to and from
which DuckDB casts it, and the table on a shard is made like one that comes as a file.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any
from uuid import uuid4

from ..errors import NotSupportedError
from ..sql.lexer import Kind, significant
from ..storage import duck
from ..storage.operations import Operation
from ..storage.rows import ROWS_NAME, Rows, bound, rows_of
from ..transactions.writer import ShardWriter
from ..types import Column, quote_identifier

STATE = "AGGREGATE_STATE"


def has_states(columns: Sequence[Column]) -> bool:
    """Whether any of these columns has some, at whatever depth."""
    return any(map(_is_state, columns))


def not_distributable() -> NotSupportedError:
    """The error for states that would lose their type between nodes, which exchange only their values."""
    return NotSupportedError(
        "CREATE TABLE AS cannot store aggregate states if it creates or reads a distributed table",
        hint="Store finalize(…) of the states, or create a local table WITH NO DATA and INSERT them into it.",
    )


def _is_state(column: Column) -> bool:
    """A value of an enum, or a field of a struct, may be called so too."""
    if STATE not in column.type:
        return False
    lexemes = significant(f"{column.type})")
    return any(one.text == STATE and behind.kind is Kind.SYMBOL for one, behind in pairwise(lexemes))


def as_values(connection: duck.Connection, table: str, columns: Sequence[Column]) -> tuple[Column, ...]:
    """The columns of a table, with the types of the values in place of states. Raises errors.Error."""
    types = [one[1] for one in duck.execute(connection, f"SELECT * FROM {table} LIMIT 0").description]
    duck.guarded(connection.fetchall)
    return tuple(
        replace(column, type=_of_values(kind)) if _is_state(column) else column
        for column, kind in zip(columns, types, strict=True)
    )


def _of_values(kind: Any) -> str:
    """The text of a type of DuckDB's client, without the name that hides what it is."""
    if STATE not in str(kind):
        return str(kind)
    parts = kind.children if kind.id in ("list", "array", "struct", "map", "decimal") else []
    match kind.id:
        case "list" | "array":
            return f"{_of_values(parts[0][1])}[{''.join(str(size) for _, size in parts[1:])}]"
        case "struct":
            return (
                f"STRUCT({', '.join(f'{quote_identifier(name)} {_of_values(one)}' for name, one in parts)})"
            )
        case "map" | "decimal":
            return f"{kind.id.upper()}({', '.join(_of_values(one) for _, one in parts)})"
        case "enum" | "union" | "tuple":
            raise NotSupportedError(
                f"cannot store an aggregate state of type {kind.id.upper()} in a table",
                hint="Cast the values to VARCHAR before aggregating them.",
            )
    return str(kind.id).upper()


def pattern_of(connection: duck.Connection, table: str) -> Rows:
    """One row of NULLs with the very types of an empty table's columns. Raises errors.Error."""
    copy = f"memory.duckraft.{quote_identifier(f'pattern {uuid4().hex}')}"
    duck.execute(
        connection, f"CREATE TABLE {copy} AS SELECT t.* FROM (SELECT 1) LEFT JOIN {table} AS t ON true"
    )
    try:
        return next(rows_of(connection, f"FROM {copy}", [STATE], whole=True))
    finally:
        duck.drop_table(connection, copy)


def create_like(writer: ShardWriter, table: str, pattern: Rows) -> None:
    """Make an empty table on a shard with the columns of what `pattern_of` gave. Raises errors.Error."""
    sql = f"CREATE TABLE {table} AS FROM {ROWS_NAME} LIMIT 0"
    with bound(writer.connection, pattern):
        duck.execute(writer.connection, sql)
    writer.record(Operation(sql, None, pattern))
