"""A small private DuckDB instance writes local files when the database cannot write them.

That applies to a remote database, and to rows already exported as Arrow. DuckDB supports more Parquet types than Arrow.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import duckdb

from ..types import quote_string
from . import duck
from .input_stream import registered_stream

if TYPE_CHECKING:
    import pyarrow as pa


def _instance() -> duck.Connection:
    """Open a new single-threaded, in-memory DuckDB instance for writing a file."""
    return duck.guarded(lambda: duckdb.connect(":memory:", config={"threads": 1}))


def write_file(schema: pa.Schema, batches: Iterator[pa.RecordBatch], path: str, options: str) -> int:
    """Write all rows to `path` in bounded memory, and return their count.

    `options` are those of DuckDB's COPY … TO. Raises errors.Error, and whatever `batches` raises.
    """
    with _instance() as connection, registered_stream(connection, "rows", schema, batches):
        found = duck.rows(connection, f"COPY (FROM rows) TO {quote_string(path)} {options}")
    return int(found[0][0])
