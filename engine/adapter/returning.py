"""The rows of RETURNING are fetched as Python values or, where these would be lossy, as Arrow.

Python lacks interval months, nanoseconds and infinite timestamps. DuckDB materializes the returned rows, so they can be
exported like a query's.

The statement runs only once, and Arrow is imported only if needed. `dml/returning_order.py` merges the rows of
several shards.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from itertools import repeat
from typing import TYPE_CHECKING, Any

from ..lazy import regex
from ..types import Column, Parameters, Row
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa

WantsExact = Callable[[Sequence[Column]], bool | Sequence[str]]
"""This callback decides whether to fetch as Arrow, and in which types. See `gateway/results/query_start.py`."""

_BATCH_ROWS = 16_384
_QUOTED = r"""("(?:[^"]|"")*"|'(?:[^']|'')*')"""
_TEMPORAL_TYPE = regex(
    rf"{_QUOTED}|\b(?:INTERVAL|DATE|TIME_NS|TIMESTAMPTZ_NS|TIMESTAMP(?:_S|_MS|_NS| WITH TIME ZONE)?)(?=[\[,)]|$)"
)
INEXACT = re.compile(r"\b(?:INTERVAL|DATE|TIME|TIMESTAMP|UNION|VARIANT)")
"""Python cannot represent all values of these types."""


class Texts:
    """This policy requests Python values, but dates, timestamps and intervals as DuckDB's text."""

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:
        """Return each column's type with dates, timestamps and intervals as VARCHAR, or "" if it has none of them.

        Return False if no column needs such a cast.
        """
        changed = [_TEMPORAL_TYPE.sub(lambda part: part[1] or "VARCHAR", column.type) for column in columns]
        types = ["" if kind == column.type else kind for kind, column in zip(changed, columns, strict=True)]
        return types if any(types) else False


texts = Texts()


def as_arrow(_: Sequence[Column]) -> bool:
    """Return True for any columns, so that RETURNING rows are fetched as Arrow to go back into DuckDB losslessly."""
    return True


class ReturnedArrow:
    """This holds returned rows as Arrow. Each is passed on as a triple: this object, its index and its last value.

    The last column may be a marker that gives the row's position.
    """

    def __init__(self, table: pa.Table) -> None:
        self.table = table

    def rows(self, has_mark: bool) -> list[Row]:
        """Return (this object, row index, position marker) for each row. The marker is None without `has_mark`."""
        marks: Iterable[Any] = self.table.column(-1).to_pylist() if has_mark else repeat(None)
        return [(self, at, mark) for at, mark in zip(range(self.table.num_rows), marks, strict=False)]


def run_returning(
    connection: duck.Connection,
    sql: str,
    parameters: Parameters,
    wants: WantsExact | None,
    parsed: duck.Statement | None = None,
) -> tuple[tuple[Column, ...], list[Row]]:
    """Run DML with RETURNING, and return its columns and rows. Raises errors.Error.

    The rows are Python values unless the callback `wants` asks for Arrow; each is then a (`ReturnedArrow`, index,
    marker) triple. `parsed` saves parsing `sql`.
    """
    if wants is None:
        duck.execute(connection, sql, parameters, parsed)
        return _columns(connection), duck.guarded(connection.fetchall, sql)
    relation = duck.relation(connection, sql, parameters, parsed)
    columns = _columns(relation)
    types = (wants is as_arrow or any(INEXACT.search(column.type) for column in columns)) and wants(columns)
    if not types:
        return columns, duck.guarded(relation.fetchall, sql)
    if types is not True:
        relation = duck.cast_columns(relation, types, sql)
    if isinstance(wants, Texts):
        return columns, duck.guarded(relation.fetchall, sql)
    is_exact = wants is as_arrow or getattr(wants, "is_exact", False)  # `AlwaysArrow` has this attribute.
    reader = duck.open_export(connection, relation, _BATCH_ROWS, sql, is_exact=is_exact)
    table = duck.guarded(reader.read_all, sql)
    return columns, ReturnedArrow(table).rows(has_mark=columns[-1].type == "UBIGINT")


def _columns(source: duck.Connection | duck.Relation) -> tuple[Column, ...]:
    """Return the column names and types of a relation, or of a connection's pending result."""
    return tuple(Column(str(item[0]), str(item[1])) for item in source.description or ())
