"""A row buffer holds Arrow rows in memory, where DuckDB can scan them in place any number of times.

Copying a few rows into a table takes longer than the query that reads them. A stream has no row count, so DuckDB would
order joins badly. Unlike a table, buffered rows have no distinct counts.

This relies on the private module `duckdb._sources`. Without it a source cannot report its size and still leave all
filters to DuckDB, and Arrow's filters compare NaN differently.
"""

from __future__ import annotations

from itertools import chain
from math import ceil

import pyarrow as pa
from duckdb._sources import ArrowScanSource

from .. import interruption

_MAX_BYTES = 64 << 20
_MEMORY_DIVISOR = 32
"""The memory limit is divided by this, so that several concurrent queries stay well within it."""


class BufferedRows(ArrowScanSource):
    """This is an Arrow table that can be passed to `duck.register`."""

    schema_is_stable = True
    obj: pa.Table
    reported_share = 1.0
    """DuckDB is told to expect this fraction of the rows."""

    def rows(self) -> int:
        """Return the cardinality estimate for DuckDB."""
        return ceil(float(self.obj.num_rows) * self.reported_share)

    def __arrow_c_schema__(self) -> object:
        return self.obj.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.obj.__arrow_c_stream__(requested_schema)


class RowBuffer:
    """This is one query's budget for buffered rows, which DuckDB's `memory_limit` does not cover."""

    def __init__(self, limit_bytes: int | None) -> None:
        self._free_bytes = (
            _MAX_BYTES if limit_bytes is None else min(_MAX_BYTES, limit_bytes // _MEMORY_DIVISOR)
        )

    def read(self, rows: pa.RecordBatchReader) -> BufferedRows | pa.RecordBatchReader:
        """Return the rows buffered if they fit the remaining budget, or else as a stream. Raises errors.Error."""
        batches, size = [], 0
        for batch in rows:
            interruption.check()
            batches.append(batch)
            if (size := size + batch.get_total_buffer_size()) > self._free_bytes:
                return pa.RecordBatchReader.from_batches(rows.schema, chain(iter(batches), rows))
        self._free_bytes -= size
        return BufferedRows(pa.Table.from_batches(batches, rows.schema))
