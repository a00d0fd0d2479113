"""Parquet files are written through DuckDB."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from .binary import WriteFile

if TYPE_CHECKING:
    import pyarrow as pa


def write(schema: pa.Schema, batches: Iterator[pa.RecordBatch], path: str) -> None:
    """Write the batches to `path` as a Parquet file."""
    from duckraft.engine.data_api import write_file

    write_file(schema, batches, path, "(FORMAT parquet)")


FORMAT: WriteFile = write
