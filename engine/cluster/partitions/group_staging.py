"""A sink's rows are staged in the replication group that will store them, by the group's own process.

To insert them, the coordinator uploads their file names in place of rows. The statement is thus an ordinary load, with
the usual locks and schema checks. `direct_sinks.py` is the coordinator's side.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import TYPE_CHECKING

import pyarrow as pa

from ...errors import ProgrammingError
from ...gateway.participants.markers import is_coordinator
from ...gateway.results.arrow import ArrowRows
from ...gateway.results.query_start import QueryStart, exact_arrow
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...storage.row_files import RowFiles
from ...types import Column, Row, quote_identifier
from ...wal.rows import INPUT_ROWS
from . import registry

if TYPE_CHECKING:
    from ...executor.context import Context

WRITTEN = (Column("receipt", "VARCHAR"), Column("rows", "BIGINT"))
_LISTED = (*WRITTEN, Column("schema", "BLOB"))
_SINK = "duckraft staged sink"
"""An upload of file names has the sink's name under this key of its metadata."""


@dataclass(frozen=True, slots=True)
class _Staged:
    """These are a group's files for one sink. `listed` has the name, row count and schema of each complete one."""

    files: RowFiles
    listed: list[Row]


def save_upload(context: Context, files: RowFiles) -> tuple[str, int]:
    """Save the statement's uploaded rows in a new file, and return its name and their count. Raises errors.Error."""
    opening = QueryStart(
        context.connections.gateway, f"FROM {quote_identifier(INPUT_ROWS)}", None, None, exact_arrow
    )
    opening.run()
    result = opening.result()
    try:
        return files.add(result.fetch_record_batch().schema, result.batches())
    finally:
        result.close()


def open_staging(context: Context, name: str) -> None:
    """Accept rows under a name for as long as the coordinator's session lasts. Raises errors.Error."""
    if not is_coordinator(context.gateway, context.client):
        raise ProgrammingError(
            "only another node can stage rows in a replication group",
            sqlstate="42501",
            hint="Use `connection.sink()`.",
        )
    with registry.opening(context, name) as stack:
        registry.publish(context, stack, name, _Staged(registry.new_files(context, stack), []))


def add_file(context: Context, name: str) -> Result:
    """Stage the uploaded rows, and return their file's name and their count. Raises errors.Error."""
    staged = registry.find(context, name, _Staged)
    file, count = save_upload(context, staged.files)
    staged.listed.append((file, count, staged.files.schema(file).serialize().to_pybytes()))
    return Result(WRITTEN, "SELECT", rows=[(file, count)], rowcount=1)


def list_files(context: Context, name: str) -> Result:
    """Return a row for each staged file. Raises errors.Error."""
    return Result(_LISTED, "SELECT", rows=list(registry.find(context, name, _Staged).listed))


def read_file(context: Context, name: str, file: str) -> Result:
    """Stream a staged file as Arrow, whose schema alone has the types. Raises errors.Error."""
    files = registry.find(context, name, _Staged).files
    schema = files.schema(file)
    columns = [Column(name, "VARCHAR") for name in schema.names]
    return Result(columns, "SELECT", arrow=ArrowRows(schema, files.batches(file)))


def file_references(name: str, files: Sequence[str]) -> pa.RecordBatch:
    """Return the upload that stands for the rows of staged files, which must have one schema."""
    # Building an array from Python values would import pandas.
    names = pa.Array.from_buffers(
        pa.binary(len(files[0])), len(files), [None, pa.py_buffer("".join(files).encode())]
    )
    return pa.RecordBatch.from_arrays([names], schema=pa.schema([("file", names.type)], {_SINK: name}))


def referenced_rows(context: Context, upload: pa.RecordBatchReader) -> pa.RecordBatchReader:
    """Return the rows that an upload of `file_references` stands for, or any other as it is. Raises errors.Error."""
    name = (upload.schema.metadata or {}).get(_SINK.encode())
    if name is None:
        return upload
    files = registry.find(context, name.decode(errors="replace"), _Staged).files
    listed = [file.decode() for batch in upload for file in batch.column(0).to_pylist()]
    return pa.RecordBatchReader.from_batches(
        files.schema(listed[0]), chain.from_iterable(map(files.batches, listed))
    )
