"""This module decides whether the values of an INSERT mean the same in a batch, by PostgreSQL's rules.

    INSERT INTO t (a, b) VALUES ($1::BIGINT, $2), (7, '2026-01-02T03:04:05'::timestamp), …

They do only if each cast is to the type of its column.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from ..executor.dml.insert_batches import InsertTarget, target_of
from ..lazy import dataclass
from ..parser.insert import parse_insert
from ..parser.value_rows import Rows
from .client import ClientSession
from .column_bounds import bound_of
from .values.inputs import PLAIN_DATE, PLAIN_OFFSET, PLAIN_TIME, PLAIN_UUID

_NUMBER = r"-?[0-9]+(?:\.[0-9]+)?"


@dataclass(frozen=True, slots=True)
class AcceptedValues:
    """This describes the values that a column type converts exactly as it would convert their text.

    `casts` are the type's names, and `kinds` the Python types of parameters. `texts` is a pattern for the values' text,
    and `is_quoted` says whether their literals are quoted.
    """

    casts: tuple[str, ...]
    kinds: tuple[type, ...]
    texts: str
    is_quoted: bool = True


_ACCEPTED_VALUES = {
    "SMALLINT": AcceptedValues(("smallint", "int2"), (int,), "-?[0-2]?[0-9]{1,4}", is_quoted=False),
    "INTEGER": AcceptedValues(("integer", "int", "int4"), (int,), "-?[01]?[0-9]{1,9}", is_quoted=False),
    "BIGINT": AcceptedValues(("bigint", "int8"), (int,), "-?[0-8]?[0-9]{1,18}", is_quoted=False),
    "DOUBLE": AcceptedValues(
        ("double precision", "float8"), (float, int), rf"{_NUMBER}(?:e[-+]?[0-9]{{1,2}})?", is_quoted=False
    ),
    "DECIMAL": AcceptedValues((), (Decimal, int), _NUMBER, is_quoted=False),
    "BOOLEAN": AcceptedValues(("boolean", "bool"), (bool,), "(?i:true|false)", is_quoted=False),
    "VARCHAR": AcceptedValues(("varchar", "text"), (str,), "(?s:.*)"),
    "UUID": AcceptedValues(("uuid",), (UUID,), PLAIN_UUID),
    "DATE": AcceptedValues(("date",), (date,), PLAIN_DATE),
    "TIME": AcceptedValues(("time", "time without time zone"), (time,), PLAIN_TIME),
    "TIMESTAMP": AcceptedValues(
        ("timestamp", "timestamp without time zone"), (datetime,), f"{PLAIN_DATE}[ T]{PLAIN_TIME}"
    ),
    "TIMESTAMP WITH TIME ZONE": AcceptedValues(
        ("timestamptz", "timestamp with time zone"),
        (datetime,),
        f"{PLAIN_DATE}[ T]{PLAIN_TIME}{PLAIN_OFFSET}",
    ),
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
    if not all(columns[at].type.startswith("TIMESTAMP") for at in rows.clocks):
        return None
    takes: list[AcceptedValues] = []
    for column, casts in zip(columns, rows.casts, strict=True):
        found = _ACCEPTED_VALUES.get(column.type.partition("(")[0]) if column.type[-1] != "]" else None
        if found is None or not casts.issubset(found.casts):
            return None
        takes.append(found)
    return Destination(target.table, columns, tuple(takes))
