"""Arrow rows in memory, which DuckDB scans in place, as often as a query needs.

Copying a few rows into a table takes longer than the query that reads them, and of a stream DuckDB does not know how
many rows it has, so it orders joins badly. Unlike a table, these rows have no distinct counts.
That relies on `duckdb._sources`, which DuckDB does not promise. Without it a source cannot report its size and still
leave all filters to DuckDB, and Arrow compares NaN otherwise.
"""

from __future__ import annotations

from itertools import chain
from math import ceil

import pyarrow as pa
from duckdb._sources import ArrowScanSource

from .. import interruption

_MOST_BYTES = 64 << 20
_SHARE = 32
"""Of the memory limit, so that some queries at a time stay well within it."""


class BufferedRows(ArrowScanSource):
    """A relation to `duck.register`."""

    schema_is_stable = True
    obj: pa.Table
    reported_share = 1.0
    """Of its rows, what DuckDB is to expect."""

    def rows(self) -> int:
        """DuckDB's estimate of the scan."""
        return ceil(float(self.obj.num_rows) * self.reported_share)

    def __arrow_c_schema__(self) -> object:
        return self.obj.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.obj.__arrow_c_stream__(requested_schema)


class RowBuffer:
    """The memory that one query may use for such rows. It is outside of DuckDB's `memory_limit`."""

    def __init__(self, limit_bytes: int | None) -> None:
        self._free_bytes = _MOST_BYTES if limit_bytes is None else min(_MOST_BYTES, limit_bytes // _SHARE)

    def read(self, rows: pa.RecordBatchReader) -> BufferedRows | pa.RecordBatchReader:
        """All rows: buffered if they fit into what is left, or else as a stream. Raises errors.Error."""
        batches, size = [], 0
        for batch in rows:
            interruption.check()
            batches.append(batch)
            if (size := size + batch.get_total_buffer_size()) > self._free_bytes:
                return pa.RecordBatchReader.from_batches(rows.schema, chain(iter(batches), rows))
        self._free_bytes -= size
        return BufferedRows(pa.Table.from_batches(batches, rows.schema))
