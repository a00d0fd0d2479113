"""An INSERT of rows of constants and parameters, as programs write it that load many: read without a parser.

    INSERT INTO t (a, b) VALUES ($1::BIGINT, $2), (7, '2026-01-02T03:04:05'::timestamp), …

Promises: a statement is read only if each of its casts is to the type of its column, so that it means the same without.
Leaves to others: running a long one (`long_inserts.py`), and many short ones (`repeated_inserts.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from duckraft.engine.executor.dml.insert_batches import InsertTarget, target_of
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.insert import parse_insert
from duckraft.engine.postgres.column_bounds import bound_of
from duckraft.engine.session import Session

_BLANK = r"[ \t\r\n]*+"
_NAME = r'(?:[^\W\d]\w*+|"[^"]++")'
_HEAD = re.compile(
    rf"{_BLANK}INSERT\s++INTO\s++{_NAME}(?:\.{_NAME}){{0,2}}+{_BLANK}"
    rf"(?>\({_BLANK}{_NAME}(?>{_BLANK},{_BLANK}{_NAME})*+{_BLANK}\){_BLANK})?+VALUES{_BLANK}\(",
    re.IGNORECASE,
)
_CELL = re.compile(
    rf"{_BLANK}('[^']*+(?>''[^']*+)*+'|E'(?>[^'\\]++|''|\\\\)*+'|\$[1-9][0-9]{{0,4}}+|-?[0-9][0-9.]*+(?>e[-+]?[0-9]++)?+"
    rf"|null|true|false|now\(\)|current_timestamp)"
    rf"(?>::([a-z0-9 ]++))?+{_BLANK}(,|\){_BLANK}(?:,{_BLANK}\(|;?{_BLANK}\Z))",
    re.IGNORECASE,
)
"""A value, the type to which it is cast, and what parts it from the next one."""

_CLOCKS = ("now()", "current_timestamp")
_DAY = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_TIME = r"[0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]{1,6})?"
_NUMBER = r"-?[0-9]+(?:\.[0-9]+)?"


@dataclass(frozen=True, slots=True)
class Takes:
    """What a type of column takes just as it would take its text.

    casts: the names of the type. kinds: of parameters. texts: the pattern of values, as they are written. is_quoted:
    whether their literals are.
    """

    casts: tuple[str, ...]
    kinds: tuple[type, ...]
    texts: str
    is_quoted: bool = True


_TAKES = {
    "SMALLINT": Takes(("smallint", "int2"), (int,), "-?[0-2]?[0-9]{1,4}", is_quoted=False),
    "INTEGER": Takes(("integer", "int", "int4"), (int,), "-?[01]?[0-9]{1,9}", is_quoted=False),
    "BIGINT": Takes(("bigint", "int8"), (int,), "-?[0-8]?[0-9]{1,18}", is_quoted=False),
    "DOUBLE": Takes(
        ("double precision", "float8"), (float, int), rf"{_NUMBER}(?:e[-+]?[0-9]{{1,2}})?", is_quoted=False
    ),
    "DECIMAL": Takes((), (Decimal, int), _NUMBER, is_quoted=False),
    "BOOLEAN": Takes(("boolean", "bool"), (bool,), "(?i:true|false)", is_quoted=False),
    "VARCHAR": Takes(("varchar", "text"), (str,), "(?s:.*)"),
    "UUID": Takes(("uuid",), (UUID,), "[-0-9a-f]{36}"),
    "DATE": Takes(("date",), (date,), _DAY),
    "TIME": Takes(("time", "time without time zone"), (time,), _TIME),
    "TIMESTAMP": Takes(("timestamp", "timestamp without time zone"), (datetime,), f"{_DAY}[ T]{_TIME}"),
    "TIMESTAMP WITH TIME ZONE": Takes(
        ("timestamptz", "timestamp with time zone"),
        (datetime,),
        f"{_DAY}[ T]{_TIME}[-+][0-9]{{2}}:[0-9]{{2}}",
    ),
}


@dataclass(frozen=True, slots=True)
class Rows:
    """head: the statement up to its rows. values, casts: by column, as they are written; a cast in small letters.

    clocks: the columns that have `now()` in every row. Their values are given as NULL.
    """

    head: str
    values: list[list[str]]
    casts: list[frozenset[str]]
    clocks: frozenset[int]


@dataclass(frozen=True, slots=True)
class Destination(InsertTarget):
    """Where rows go: a table of the catalog, the columns that are given, and what each takes."""

    takes: tuple[Takes, ...]

    def fits(self, values: Sequence[Sequence[Any]]) -> bool:
        """Returns whether these values, by column, can be stored unchanged. Raises DataError as `Bound.fits` does."""
        return all(
            value is None or bound.fits(value)
            for column, given in zip(self.columns, values, strict=True)
            if (bound := bound_of(column)) is not None
            for value in given
        )


def rows_in(sql: str) -> Rows | None:
    """Those of such an INSERT; None for any other text."""
    head = _HEAD.match(sql)
    if head is None:
        return None
    cells: list[tuple[str, str | None, str]] = []
    position = head.end()
    while (cell := _CELL.match(sql, position)) is not None:
        cells.append((cell[1], cell[2], cell[3]))
        position = cell.end()
    ends = [index for index, (_, _, behind) in enumerate(cells, 1) if behind != ","]
    if position < len(sql) or not ends or cells[-1][2][-1] == "(":
        return None
    width = ends[0]
    if ends != list(range(width, len(cells) + 1, width)):
        return None
    columns = [cells[at::width] for at in range(width)]
    clocks = frozenset(
        at for at, column in enumerate(columns) if any(one[0].lower() in _CLOCKS for one in column)
    )
    if not all(value.lower() in _CLOCKS for at in clocks for value, _, _ in columns[at]):
        return None
    return Rows(
        sql[: head.end() - 1],
        [["NULL" if at in clocks else value for value, _, _ in column] for at, column in enumerate(columns)],
        [frozenset(cast.strip().lower() for _, cast, _ in column if cast) for column in columns],
        clocks,
    )


def destination_of(session: Session, rows: Rows, in_duckdb: Callable[[str], str]) -> Destination | None:
    """Where they go; None if a cast may change a value, or that is not certain. Raises errors.Error.

    in_duckdb: gives the text that is run for a statement of the client.
    """
    parts = parse_insert(in_duckdb(f"{rows.head}({', '.join(['NULL'] * len(rows.values))})"))
    target = None if parts is None else target_of(session.context, parts)
    if target is None or target.table.is_distributed or len(target.columns) != len(rows.values):
        return None
    columns = target.columns
    if not all(columns[at].type.startswith("TIMESTAMP") for at in rows.clocks):
        return None
    takes: list[Takes] = []
    for column, casts in zip(columns, rows.casts, strict=True):
        found = _TAKES.get(column.type.partition("(")[0]) if column.type[-1] != "]" else None
        if found is None or not casts.issubset(found.casts):
            return None
        takes.append(found)
    return Destination(target.table, columns, tuple(takes))
