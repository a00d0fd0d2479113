"""An input stream feeds Arrow batches from Python into a running DuckDB statement."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ..errors import Error
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa

_PROJECTED = "__duckraft_projected"


@contextmanager
def registered_stream(
    connection: duck.Connection,
    name: str,
    schema: pa.Schema,
    batches: Iterable[pa.RecordBatch] | pa.RecordBatch,
) -> Iterator[None]:
    """Register `batches` as the table `name` for a single scan inside the block. Raises errors.Error.

    An exception from `batches` aborts the statement and is re-raised unchanged, since DuckDB would pass on only its
    traceback as text. A batch that is given by itself can be scanned repeatedly.
    """
    import pyarrow as pa

    failure: list[Exception] = []
    if isinstance(batches, pa.RecordBatch):
        register_batch(connection, name, batches)
    else:
        duck.register(
            connection, name, pa.RecordBatchReader.from_batches(schema, _capture_failure(batches, failure))
        )
    try:
        yield
    except BaseException as error:
        with suppress(Error):  # Rolling back the failed transaction removes the view anyway.
            duck.unregister(connection, name)
        raise (failure[0] if failure and isinstance(error, Exception) else error) from None
    duck.unregister(connection, name)  # If this statement fails, the rows are lost.


class _Rereadable:
    """Each scan reads this batch from its start. DuckDB would scan an Arrow table through a slow Arrow dataset."""

    def __init__(self, rows: pa.RecordBatch) -> None:
        self._rows = rows

    def __arrow_c_schema__(self) -> object:
        return self._rows.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._rows.__arrow_c_stream__(requested_schema)


def register_batch(connection: duck.Connection, name: str, rows: pa.RecordBatch) -> None:
    """Register a batch as the table `name`, for any number of scans. Raises errors.Error."""
    duck.register(connection, name, _Rereadable(rows))


@contextmanager
def registered_batch(connection: duck.Connection, name: str, rows: pa.RecordBatch) -> Iterator[None]:
    """Register a batch as the table `name` inside the block. Raises errors.Error."""
    register_batch(connection, name, rows)
    try:
        yield
    finally:
        # Rolling back a failed transaction removes the view anyway.
        with suppress(Error):
            duck.unregister(connection, name)


def _capture_failure(batches: Iterable[pa.RecordBatch], failure: list[Exception]) -> Iterator[pa.RecordBatch]:
    """Yield the batches, and save any exception in `failure` before DuckDB reduces it to text."""
    try:
        yield from batches
    except Exception as error:
        failure.append(error)
        raise


def projected(connection: duck.Connection, batch: pa.RecordBatch, select: str) -> list[pa.RecordBatch]:
    """Evaluate a select list over a batch, and return the rows in any order. Raises errors.Error.

    `connection` must not belong to a session, since it keeps a view of the exhausted stream.
    """
    import pyarrow as pa

    duck.register(connection, _PROJECTED, pa.RecordBatchReader.from_batches(batch.schema, [batch]))
    return list(
        duck.arrow_stream(connection, f"SELECT {select} FROM {_PROJECTED}", None, len(batch), is_plain=True)
    )
