"""What a change gives back by RETURNING: as Python's values or, where those are not exact, as Arrow.

Python has no months of intervals, no nanoseconds and no infinite moments. DuckDB keeps what a change has returned, so
it can leave as the rows of a query do.
Promises: the change runs once. Nothing of Arrow is imported until somebody wants it.
Leaves to others: the rows of several shards in one result (`executor/dml/returning_order.py`).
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
"""Whether rows of these columns shall come as Arrow, and as which types: `gateway/results/query_start.py` has it."""

_BATCH_ROWS = 16_384
_QUOTED = r"""("(?:[^"]|"")*"|'(?:[^']|'')*')"""
_MOMENT = regex(
    rf"{_QUOTED}|\b(?:INTERVAL|DATE|TIME_NS|TIMESTAMPTZ_NS|TIMESTAMP(?:_S|_MS|_NS| WITH TIME ZONE)?)(?=[\[,)]|$)"
)
INEXACT = re.compile(r"\b(?:INTERVAL|DATE|TIME|TIMESTAMP|UNION|VARIANT)")
"""Types of which Python has not all values."""


class Texts:
    """Wants Python's values, but for moments and intervals: these come as the texts that DuckDB prints."""

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:
        """As which types columns come, `""` for their own; False if all do."""
        changed = [_MOMENT.sub(lambda part: part[1] or "VARCHAR", column.type) for column in columns]
        types = ["" if kind == column.type else kind for kind, column in zip(changed, columns, strict=True)]
        return types if any(types) else False


texts = Texts()


def as_arrow(_: Sequence[Column]) -> bool:
    """Wants rows as Arrow, whatever their types: they are to go back into DuckDB."""
    return True


class Kept:
    """Rows as Arrow. One of them is passed on as a row of three: this, its number, and the value of its last column.

    The last column may be a mark that tells where the row belongs.
    """

    def __init__(self, table: pa.Table) -> None:
        self.table = table

    def rows(self, has_mark: bool) -> list[Row]:
        """All of them, in order. has_mark: whether the value of the last column may be needed."""
        marks: Iterable[Any] = self.table.column(-1).to_pylist() if has_mark else repeat(None)
        return [(self, at, mark) for at, mark in zip(range(self.table.num_rows), marks, strict=False)]


def run_returning(
    connection: duck.Connection,
    sql: str,
    parameters: Parameters,
    wants: WantsExact | None,
    parsed: duck.Statement | None = None,
) -> tuple[tuple[Column, ...], list[Row]]:
    """Run a change with RETURNING: its columns and rows, those of a `Kept` where they are wanted exactly.

    wants: None for Python's values. parsed: as in `duck.execute`. Raises errors.Error.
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
    is_exact = wants is as_arrow or getattr(wants, "is_exact", False)  # An `Always` says so.
    reader = duck.open_export(connection, relation, _BATCH_ROWS, sql, is_exact=is_exact)
    table = duck.guarded(reader.read_all, sql)
    return columns, Kept(table).rows(has_mark=columns[-1].type == "UBIGINT")


def _columns(source: duck.Connection | duck.Relation) -> tuple[Column, ...]:
    return tuple(Column(str(item[0]), str(item[1])) for item in source.description or ())
