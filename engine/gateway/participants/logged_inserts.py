"""Inserts a stream of Arrow rows into a local shard, and logs them in chunks of bounded size.

Rows are logged on their way to DuckDB. A load that may be divided into periods is logged first instead, and then read
back as a replica reads it (`storage/sorted_loads.py`). A second copy in DuckDB would have to be spilled.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.input_stream import registered_stream
from ...errors import InternalError
from ...parser.parameters import parameters_in
from ...storage.operations import Operation
from ...storage.sorted_loads import insert_load, load_of, may_have_periods
from ...types import Parameters
from ...wal.rows import ROWS_NAME, Rows, arrow_rows, compact, slice_batch, split_stream

if TYPE_CHECKING:
    import pyarrow as pa

    from ...transactions.writer import ShardWriter


class LoggedInsert:
    """A `LoggedInsert` runs one INSERT, whose `operation`s have at most `max_bytes` of rows each, or all for None."""

    def __init__(
        self, writer: ShardWriter, operation: Callable[[Rows], Operation], max_bytes: int | None
    ) -> None:
        # A writer references its connection, which references its input rows, which reference this object. Python could
        # not free that cycle, because it runs through C++.
        self._writer = weakref.proxy(writer)
        self._operation = operation
        self._max_bytes = max_bytes
        self._batches: list[pa.RecordBatch] = []
        self._size = 0

    def run(
        self,
        sql: str,
        parameters: Parameters,
        schema: pa.Schema,
        batches: Iterator[pa.RecordBatch],
        max_run_bytes: int | None,
    ) -> int:
        """Insert all rows, up to `max_run_bytes` by each statement, and return their count. Raises errors.Error."""
        if max_run_bytes is None and self._writer.store.log is not None and may_have_periods(sql):
            return self._log_and_insert(batches)
        rows, count = map(self._add, batches) if self._writer.recording else batches, 0
        for run in [rows] if max_run_bytes is None else split_stream(rows, max_run_bytes):
            with registered_stream(self._writer.connection, ROWS_NAME, schema, run):
                count += duck.rows(self._writer.connection, sql, parameters_in(sql, parameters))[0][0]
        self._writer.changed = True
        self._end_chunk()
        return count

    def _log_and_insert(self, batches: Iterator[pa.RecordBatch]) -> int:
        """Log all rows, then insert them, and return their count."""
        position = self._writer.position
        for batch in batches:
            self._add(batch)
        self._end_chunk()
        parts = self._writer.readers_since(position)
        # The logged rows have a schema of their own, without view types.
        if (first := next(iter(parts[0]()), None)) is None:
            return 0
        if (load := load_of(first)) is None:
            raise InternalError("a sorted load was logged as another kind of operation")
        return insert_load(self._writer.connection, load, parts)

    def _add(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Buffer a batch for the WAL, and return it."""
        for part in [compact(batch)] if self._max_bytes is None else slice_batch(compact(batch)):
            if self._max_bytes is not None and self._size + part.nbytes > self._max_bytes:
                self._end_chunk()
            self._batches.append(part)
            self._size += part.nbytes
        return batch

    def _end_chunk(self) -> None:
        """Log the buffered rows as one operation."""
        if self._batches:
            operation = self._operation(arrow_rows(self._batches))
            self._batches, self._size = [], 0
            self._writer.record(operation)
