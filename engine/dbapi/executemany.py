"""`executemany`: many sets of parameters for one statement, as one statement where that means the same.

`INSERT INTO t VALUES (?, ?)` takes its rows as Arrow, or as a list of many rows where the database is on a server.
Measured on two shards, 2,000 rows of two columns: 620 µs a row one by one, 230 µs as lists of 500, 12 µs as Arrow.
Promises: all sets or none, unless the transaction is the caller's. What cannot be put together without changing what a
value means, such as a column of numbers and texts, is run set by set.
"""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from ..errors import ProgrammingError
from ..executor.dml.insert_batches import as_lists, counts_statements, from_arrow
from ..lazy import dataclass
from ..parser.edits import without_comments
from ..parser.value_rows import rows_in
from ..session import Session
from ..types import Parameters

if TYPE_CHECKING:
    import pyarrow as pa

    from ..gateway.results.result import Result

_LISTED_ROWS = 500
_FEW_ROWS = 64
_FEW_CHARACTERS = 6_000
"""Up to here a list of parameters is committed faster than Arrow."""

_PLAIN = frozenset(
    {int, float, str, bool, bytes, decimal.Decimal, datetime.date, datetime.time, datetime.datetime}
)
"""Types whose values Arrow and a parameter bring to DuckDB as the same type."""


@dataclass(frozen=True, slots=True)
class _Statement:
    """What is run. rows: those that are handed in with it."""

    sql: str
    parameters: Parameters
    rows: pa.RecordBatchReader | None = None


def run_many(session: Any, sql: str, sets: Sequence[Parameters], *, is_atomic: bool = True) -> int:
    """Run a statement for each set of parameters. Returns how many rows were changed.

    session: a `Session`, or what has its surface. is_atomic: whether a transaction is open for all of them; without one
    this begins and ends its own, unless it takes one statement only. Raises errors.Error.
    """
    statements = _statements(session, sql, sets)
    if is_atomic or (
        len(statements) == 1 and "RETURNING" not in sql.upper()
    ):  # Its rows would come too late.
        return sum(_changed(_run(session, one)) for one in statements)
    session.execute("BEGIN")
    try:
        count = sum(_changed(_run(session, one)) for one in statements)
    except BaseException:
        if session.in_transaction:
            session.execute("ROLLBACK")
        raise
    session.execute("COMMIT")
    return count


def _run(session: Any, one: _Statement) -> Result:
    result: Result = (
        session.execute(one.sql, one.parameters)
        if one.rows is None
        else session.execute(one.sql, one.parameters, one.rows)
    )
    return result


def _statements(session: Any, sql: str, sets: Sequence[Parameters]) -> list[_Statement]:
    """As few statements as do the same."""
    insert = rows_in(without_comments(sql)) if len(sets) > 1 else None
    width = len(insert.values) if insert and insert.are_parameters and not any(insert.casts) else 0
    rows = _uniform(sets, width)
    # Only a database in this process can be asked about its triggers without a round trip.
    if (
        not insert
        or not rows
        or (isinstance(session, Session) and counts_statements(session.context, insert.parts))
    ):
        return [_Statement(sql, parameters) for parameters in sets]
    is_short = len(rows) <= _FEW_ROWS and len(rows) * 3 * width < _FEW_CHARACTERS
    reader = _as_arrow(rows) if isinstance(session, Session) and not is_short else None
    if reader is not None:
        return [_Statement(from_arrow(insert.into), None, reader)]
    return [_Statement(*one) for one in as_lists(insert.into, rows, _LISTED_ROWS)]


def _changed(result: Result) -> int:
    if result.columns:
        result.close()
        raise ProgrammingError(
            "executemany cannot be used with statements that return rows", sqlstate="42601"
        )
    return max(result.rowcount, 0)


def _uniform(sets: Sequence[Parameters], width: int) -> list[Sequence[Any]]:
    """The sets as rows, if each has so many values and those of a column are of one plain type; else none."""
    if not width:
        return []
    kinds: list[set[type]] = [set() for _ in range(width)]
    rows: list[Sequence[Any]] = []
    for values in sets:
        if not isinstance(values, (list, tuple)) or len(values) != width:
            return []
        for kind, value in zip(kinds, values, strict=True):
            if value is not None:
                kind.add(type(value))
                if getattr(value, "tzinfo", None) is not None:
                    return []
        rows.append(values)
    return rows if all(len(kind) <= 1 and kind <= _PLAIN for kind in kinds) else []


def _as_arrow(rows: Sequence[Sequence[Any]]) -> pa.RecordBatchReader | None:
    """Rows as Arrow; None where Arrow has no type for the values."""
    import pyarrow as pa

    try:
        columns = [pa.array(column) for column in zip(*rows, strict=True)]
    except (pa.ArrowException, ValueError, OverflowError):
        return None
    return pa.table(columns, names=[f"c{at}" for at in range(len(columns))]).to_reader()
