"""`executemany` combines its parameter sets into one statement where that is equivalent.

`INSERT INTO t VALUES (?, ?)` gets its rows as Arrow, or as multi-row VALUES lists if the database is remote. For 2,000
rows of two columns on two shards, a row took 620 µs singly, 230 µs in lists of 500, and 12 µs as Arrow.

The sets are applied atomically, unless the caller owns the transaction. They run one by one if combining them could
change a value, as in a column that mixes numbers and strings.
"""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from ..dml.insert_batches import from_arrow, has_statement_trigger, multirow_inserts
from ..dml.repeated_writes import MAX_SETS, MIN_SETS, run_repeated
from ..errors import DataError, ProgrammingError
from ..lazy import dataclass
from ..parser.dialect import Dialect
from ..parser.edits import without_comments
from ..parser.value_rows import parse_value_rows
from ..session import Session
from ..types import Parameters

if TYPE_CHECKING:
    import pyarrow as pa

    from ..gateway.results.result import Result

_ROWS_PER_VALUES_LIST = 500
_SMALL_BATCH_ROWS = 64
_SMALL_BATCH_CHARS = 6_000
"""Up to this size, a parameter list commits faster than Arrow."""

_ARROW_SAFE_TYPES = frozenset(
    {int, float, str, bool, bytes, decimal.Decimal, datetime.date, datetime.time, datetime.datetime}
)
"""Values of these types get the same DuckDB type through Arrow as through a parameter."""


@dataclass(frozen=True, slots=True)
class _Statement:
    """A `_Statement` is SQL to run, with its parameters or Arrow `rows`."""

    sql: str
    parameters: Parameters
    rows: pa.RecordBatchReader | None = None


def run_many(session: Any, sql: str, sets: Sequence[Parameters], *, is_atomic: bool = True) -> int:
    """Run a statement for each set of parameters, and return the number of changed rows.

    `session` has the interface of `Session`. `is_atomic` says that a transaction is already open. Otherwise this
    function uses its own, unless a single statement suffices. Raises errors.Error.
    """
    statements = _statements(session, sql, sets)
    if is_atomic or (
        len(statements) == 1 and "RETURNING" not in sql.upper()
    ):  # Rows from RETURNING would be rejected only after the commit.
        return _run_all(session, statements)
    session.execute("BEGIN")
    try:
        count = _run_all(session, statements)
    except BaseException:
        if session.in_transaction:
            session.execute("ROLLBACK")
        raise
    session.execute("COMMIT")
    return count


def _run_all(session: Any, statements: Sequence[_Statement]) -> int:
    """Run statements in order, and return the number of changed rows. Repetitions of one become change batches."""
    count, done, singles = 0, 0, 0
    may_batch = (
        isinstance(session, Session)
        and session.dialect is Dialect.DUCKDB
        and all(
            statement.sql is statements[0].sql and isinstance(statement.parameters, (list, tuple))
            for statement in statements
        )
    )
    while done < len(statements):
        counts: list[int | None] = []
        if may_batch and not singles:
            sets = [
                cast("Sequence[Any]", statement.parameters)
                for statement in statements[done : done + MAX_SETS]
            ]
            session.set_aside()
            counts = run_repeated(
                session.context, statements[0].sql, sets, partial(session.execute, written=statements[0].sql)
            )
            singles = len(sets) if not counts else _SMALL_BATCH_ROWS if len(counts) < MIN_SETS else 0
        for affected in counts or [None]:
            count += _affected_rows(_run(session, statements[done])) if affected is None else affected
            done, singles = done + 1, max(singles - 1, 0)
    return count


def _run(session: Any, statement: _Statement) -> Result:
    """Execute one statement with its parameters and any Arrow input rows, and return the result."""
    result: Result = (
        session.execute(statement.sql, statement.parameters)
        if statement.rows is None
        else session.execute(statement.sql, statement.parameters, statement.rows)
    )
    return result


def _statements(session: Any, sql: str, sets: Sequence[Parameters]) -> list[_Statement]:
    """Combine the parameter sets of a plain INSERT into bulk inserts, or else return one statement per set."""
    insert = parse_value_rows(without_comments(sql)) if len(sets) > 1 else None
    width = len(insert.values) if insert and insert.are_parameters and not any(insert.casts) else 0
    rows = _uniform_rows(sets, width)
    # Only a database in this process can be asked about its triggers without a round trip.
    if (
        not insert
        or not rows
        or (isinstance(session, Session) and has_statement_trigger(session.context, insert.parts))
    ):
        return [_Statement(sql, parameters) for parameters in sets]
    is_short = len(rows) <= _SMALL_BATCH_ROWS and len(rows) * 3 * width < _SMALL_BATCH_CHARS
    reader = _as_arrow(rows) if isinstance(session, Session) and not is_short else None
    if reader is not None and session.dialect is Dialect.POSTGRESQL:
        reader = _normalized(session, sql, reader.read_all())
    if reader is not None:
        return [_Statement(from_arrow(insert.into), None, reader)]
    return [_Statement(*batch) for batch in multirow_inserts(insert.into, rows, _ROWS_PER_VALUES_LIST)]


def _affected_rows(result: Result) -> int:
    """Return how many rows a statement changed, at least 0. Raises ProgrammingError if it returns rows."""
    if result.columns:
        result.close()
        raise ProgrammingError(
            "executemany cannot be used with statements that return rows", sqlstate="42601"
        )
    return max(result.rowcount, 0)


def _uniform_rows(sets: Sequence[Parameters], width: int) -> list[Sequence[Any]]:
    """Return parameter sets as rows if each has `width` values and each column one scalar type, else []."""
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
    return rows if all(len(kind) <= 1 and kind <= _ARROW_SAFE_TYPES for kind in kinds) else []


def _as_arrow(rows: Sequence[Sequence[Any]]) -> pa.RecordBatchReader | None:
    """Convert rows to Arrow, or return None if Arrow cannot represent the values."""
    import pyarrow as pa

    try:
        columns = [pa.array(column) for column in zip(*rows, strict=True)]
    except pa.ArrowException, ValueError, OverflowError:
        return None
    return pa.table(columns, names=[f"c{at}" for at in range(len(columns))]).to_reader()


def _normalized(session: Session, sql: str, rows: pa.Table) -> pa.RecordBatchReader | None:
    """Return an INSERT's rows with their strings normalized as in PostgreSQL, or None if they must be parameters."""
    from ..postgres.dialect.additions.literals import is_binary_or_nested
    from ..postgres.dialect.additions.target_types import inserted_types
    from ..postgres.values.columns import normalized_column
    from ..postgres.values.options import options_of

    _, kinds = inserted_types(session.context, without_comments(sql))
    if len(kinds) != rows.num_columns:
        return None
    for at, kind in enumerate(kinds):
        if rows[at].type != "string":
            continue
        if is_binary_or_nested(kind):
            return None
        try:
            texts = normalized_column(rows[at].combine_chunks(), kind, options_of(session.context))
        except DataError:
            return None  # The statement reports the error, and aborts its transaction.
        rows = rows.set_column(at, rows.field(at), texts)
    return rows.to_reader()
