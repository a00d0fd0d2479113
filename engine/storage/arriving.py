"""Rows that DuckDB reads from Python while a statement runs."""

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
def arriving(
    connection: duck.Connection, name: str, schema: pa.Schema, batches: Iterable[pa.RecordBatch]
) -> Iterator[None]:
    """While the block runs, `connection` has `batches` as the table `name`, to be read once. Raises errors.Error.

    What they raise ends the statement that reads them, and comes out of the block as it is: DuckDB would pass on its
    traceback, as a text.
    """
    import pyarrow as pa

    failure: list[Exception] = []
    reader = pa.RecordBatchReader.from_batches(schema, _watched(batches, failure))
    duck.register(connection, name, reader)
    try:
        yield
    except BaseException as error:
        with suppress(Error):  # The end of the failed transaction takes it away.
            duck.guarded(lambda: connection.unregister(name))
        raise (failure[0] if failure and isinstance(error, Exception) else error) from None
    duck.guarded(lambda: connection.unregister(name))  # It is a statement: if it fails, the rows are lost.


def _watched(batches: Iterable[pa.RecordBatch], failure: list[Exception]) -> Iterator[pa.RecordBatch]:
    try:
        yield from batches
    except Exception as error:
        failure.append(error)
        raise


def projected(connection: duck.Connection, batch: pa.RecordBatch, select: str) -> list[pa.RecordBatch]:
    """Return a select list over some rows, in any order. Raises errors.Error.

    connection: must be no session's, since it keeps a view of the exhausted stream.
    """
    import pyarrow as pa

    duck.register(connection, _PROJECTED, pa.RecordBatchReader.from_batches(batch.schema, [batch]))
    return list(
        duck.arrow_stream(connection, f"SELECT {select} FROM {_PROJECTED}", None, len(batch), is_plain=True)
    )
