"""Rows that a program gives one by one or as Arrow, and that go into their table together."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from itertools import groupby
from typing import TYPE_CHECKING, Any

from ..errors import Error
from ..types import quote_identifier
from .exceptions import InvalidInputException
from .relations import pieces

if TYPE_CHECKING:
    import pyarrow as pa

    from .connection import Connection

_FEW_ROWS = 2048
"""DuckDB's vector: batches with fewer rows are joined first. With ten rows each it reads them four times as fast."""


class Appender:
    """Keeps rows in memory until `flush`, or the end of a `with` block that has not raised. Raises errors.Error."""

    def __init__(self, connection: Connection, table: str, columns: Sequence[str] | None) -> None:
        self._connection = connection
        listed = ", ".join(map(quote_identifier, columns or connection.table(table).columns))
        self._width = len(pieces.listed(listed))
        self._insert = f"INSERT INTO {pieces.quoted(table)} ({listed})"
        self._waiting: list[tuple[Any, ...] | pa.Table] = []

    def append_row(self, *values: Any) -> None:
        """One more row: a value for each column."""
        if len(values) != self._width:
            raise InvalidInputException(f"expected {self._width} values per row, got {len(values)}")
        self._waiting.append(values)

    def append_rows(self, rows: Iterable[Sequence[Any]]) -> None:
        """Several more."""
        for row in rows:
            self.append_row(*row)

    def append_arrow(self, rows: object) -> None:
        """The rows of a table, batch or stream of Arrow, or of what gives one: its columns in their order.

        A stream is read to its end. Nothing is copied: leave the memory behind it as it is until `flush`.
        """
        import pyarrow as pa

        if not hasattr(rows, "__arrow_c_stream__"):
            raise InvalidInputException(
                f"cannot read Arrow data from an object of type {type(rows).__name__}",
                hint="Pass a Table, RecordBatch or RecordBatchReader, or use append_rows().",
            )
        try:
            table = pa.table(rows)
        except (pa.ArrowInvalid, pa.ArrowTypeError) as error:
            raise InvalidInputException(
                f"could not read rows from an object of type {type(rows).__name__}: {error}"
            ) from None
        if table.num_columns != self._width:
            raise InvalidInputException(f"expected {self._width} values per row, got {table.num_columns}")
        if table.num_rows:
            self._waiting.append(table)

    def flush(self) -> None:
        """Insert the rows that wait, all or none. After an error they still wait, until `clear`."""
        runs = [list(run) for _, run in groupby(self._waiting, _schema)]
        if not runs:
            return
        connection = self._connection
        with connection._between_statements(), _atomic(connection) if len(runs) > 1 else nullcontext():
            for run in runs:
                if isinstance(run[0], tuple):
                    connection.executemany(f"{self._insert} VALUES ({', '.join('?' * self._width)})", run)
                else:
                    connection._runner.fill(self._insert, _joined(run))
        self.clear()

    def clear(self) -> None:
        """Forget the rows that wait."""
        self._waiting = []

    def __enter__(self) -> Appender:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.flush()


def _schema(waiting: tuple[Any, ...] | pa.Table) -> pa.Schema | None:
    """What rows must have in common to go into one statement; None for a row of values."""
    return None if isinstance(waiting, tuple) else waiting.schema


def _joined(tables: Sequence[pa.Table]) -> pa.Table:
    """Tables of one schema as one."""
    import pyarrow as pa

    table = pa.concat_tables(tables)
    if table.num_rows < _FEW_ROWS * table.column(0).num_chunks:
        with suppress(pa.ArrowException):  # Not all dictionaries can be made one.
            return table.combine_chunks()
    return table


@contextmanager
def _atomic(connection: Connection) -> Iterator[None]:
    """A transaction around the block, unless it is part of the program's."""
    if connection.in_transaction or not connection.autocommit:
        yield
        return
    connection.begin()
    try:
        yield
    except BaseException:
        with suppress(Error):  # The first error is the one to tell.
            connection.rollback()
        raise
    connection.commit()
