"""PostgreSQL's rules decide whether the parameters of an INSERT mean the same in a batch.

    INSERT INTO t (a, b) VALUES ($1::BIGINT, $2)

They do only if each cast is to the type of its column.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from ..dml.insert_batches import InsertTarget, target_of
from ..lazy import dataclass
from ..parser.insert import parse_insert
from ..parser.value_rows import Rows
from .client import ClientSession
from .column_bounds import bound_of


@dataclass(frozen=True, slots=True)
class AcceptedValues:
    """`casts` are the names of a column type, and `kinds` the Python types of the parameters that it takes."""

    casts: tuple[str, ...]
    kinds: tuple[type, ...]


_ACCEPTED_VALUES = {
    "SMALLINT": AcceptedValues(("smallint", "int2"), (int,)),
    "INTEGER": AcceptedValues(("integer", "int", "int4"), (int,)),
    "BIGINT": AcceptedValues(("bigint", "int8"), (int,)),
    "DOUBLE": AcceptedValues(("double precision", "float8"), (float, int)),
    "DECIMAL": AcceptedValues((), (Decimal, int)),
    "BOOLEAN": AcceptedValues(("boolean", "bool"), (bool,)),
    "VARCHAR": AcceptedValues(("varchar", "text"), (str,)),
    "UUID": AcceptedValues(("uuid",), (UUID,)),
    "DATE": AcceptedValues(("date",), (date,)),
    "TIME": AcceptedValues(("time", "time without time zone"), (time,)),
    "TIMESTAMP": AcceptedValues(("timestamp", "timestamp without time zone"), (datetime,)),
    "TIMESTAMP WITH TIME ZONE": AcceptedValues(("timestamptz", "timestamp with time zone"), (datetime,)),
}


@dataclass(frozen=True, slots=True)
class Destination(InsertTarget):
    """A destination is an INSERT's table and columns, with the values that each column accepts."""

    takes: tuple[AcceptedValues, ...]

    def fits(self, values: Sequence[Sequence[Any]]) -> bool:
        """Return whether the values, given by column, fit their VARCHAR and NUMERIC limits unchanged.

        Raises DataError for a value that would lose more than excess blanks.
        """
        return all(
            value is None or bound.fits(value)
            for column, given in zip(self.columns, values, strict=True)
            if (bound := bound_of(column)) is not None
            for value in given
        )


def destination_of(session: ClientSession, rows: Rows, in_duckdb: Callable[[str], str]) -> Destination | None:
    """Return the table and columns of an INSERT … VALUES, with the values that each column accepts in a bulk load.

    Return None if the table is uncertain or distributed, a type is unsupported, or a cast may change a value.
    `in_duckdb` translates a client's statement into DuckDB's SQL. Raises errors.Error.
    """
    parts = parse_insert(in_duckdb(f"{rows.head}({', '.join(['NULL'] * len(rows.values))})"))
    target = None if parts is None else target_of(session.context, parts)
    if target is None or target.table.is_distributed or len(target.columns) != len(rows.values):
        return None
    columns = target.columns
    takes: list[AcceptedValues] = []
    for column, casts in zip(columns, rows.casts, strict=True):
        found = _ACCEPTED_VALUES.get(column.type.partition("(")[0]) if column.type[-1] != "]" else None
        if found is None or not casts.issubset(found.casts):
            return None
        takes.append(found)
    return Destination(target.table, columns, tuple(takes))
