"""An appender buffers rows that a program appends singly or as Arrow, and inserts them in bulk."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from itertools import groupby
from typing import TYPE_CHECKING, Any

from ..errors import Error
from ..types import quote_identifier
from .exceptions import InvalidInputException
from .relations import snippets

if TYPE_CHECKING:
    import pyarrow as pa

    from .owner import Owner

_MIN_CHUNK_ROWS = 2048
"""Batches below DuckDB's vector size are combined first, which makes ten-row batches four times faster to read."""


class Appender:
    """An `Appender` buffers rows until `flush` or the successful end of a `with` block. Raises errors.Error."""

    def __init__(self, connection: Owner, table: str, columns: Sequence[str] | None) -> None:
        self._connection = connection
        listed = ", ".join(map(quote_identifier, columns or connection.table(table).columns))
        self._width = len(snippets.split_list(listed))
        self._insert = f"INSERT INTO {snippets.quoted(table)} ({listed})"
        self._buffer: list[tuple[Any, ...] | pa.Table] = []

    def append_row(self, *values: Any) -> None:
        """Append one row, given as one value per column."""
        if len(values) != self._width:
            raise InvalidInputException(f"expected {self._width} values per row, got {len(values)}")
        self._buffer.append(values)

    def append_rows(self, rows: Iterable[Sequence[Any]]) -> None:
        """Buffer several rows, each a sequence of one value per column, until `flush`."""
        for row in rows:
            self.append_row(*row)

    def append_arrow(self, rows: object) -> None:
        """Append an Arrow table, batch or stream, or an object that exports one. Columns match by position.

        A stream is read to its end. The data is not copied, so do not modify it before `flush`.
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
            self._buffer.append(table)

    def flush(self) -> None:
        """Insert the buffered rows atomically. After an error they stay buffered until `clear`."""
        runs = [list(run) for _, run in groupby(self._buffer, _schema)]
        if not runs:
            return
        connection = self._connection
        with connection._between_statements(), _atomic(connection) if len(runs) > 1 else nullcontext():
            for run in runs:
                if isinstance(run[0], tuple):
                    connection.executemany(f"{self._insert} VALUES ({', '.join('?' * self._width)})", run)
                else:
                    connection._runner.fill(self._insert, _concatenate(run))
        self.clear()

    def clear(self) -> None:
        """Discard the buffered rows."""
        self._buffer = []

    def __enter__(self) -> Appender:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.flush()


def _schema(waiting: tuple[Any, ...] | pa.Table) -> pa.Schema | None:
    """Return a buffered Arrow table's schema, or None for a tuple, as the key for batching the inserts."""
    return None if isinstance(waiting, tuple) else waiting.schema


def _concatenate(tables: Sequence[pa.Table]) -> pa.Table:
    """Concatenate tables of the same schema, combining small chunks."""
    import pyarrow as pa

    table = pa.concat_tables(tables)
    if table.num_rows < _MIN_CHUNK_ROWS * table.column(0).num_chunks:
        with suppress(pa.ArrowException):  # Not all dictionaries can be unified.
            return table.combine_chunks()
    return table


@contextmanager
def _atomic(connection: Owner) -> Iterator[None]:
    """Run the block in a transaction of its own, unless it is part of the caller's."""
    if connection.in_transaction or not connection.autocommit:
        yield
        return
    connection.begin()
    try:
        yield
    except BaseException:
        with suppress(Error):  # The original error is the one to report.
            connection.rollback()
        raise
    connection.commit()
