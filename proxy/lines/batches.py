"""Rows as Arrow in lines: each line has one Arrow stream in base64, so that all that moves lines can move these.

Leaves to others: whether what a client sends can be trusted (`checking.py`).
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterator

import pyarrow as pa

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.storage.rows import packed, unpacked, without_views

from .requests import rows_line

_PIECE_BYTES = 2 << 20
"""About so many bytes of rows go into a line of a client."""


def told_schema(schema: pa.Schema) -> str:
    """A schema as the header tells it."""
    return b64encode(schema.serialize()).decode()


def read_schema(told: str) -> pa.Schema:
    """What `told_schema` was called on."""
    return pa.ipc.read_schema(pa.py_buffer(b64decode(told)))


def reply_line(batch: pa.RecordBatch) -> bytes:
    """A batch of a result as a line."""
    return b'[["' + b64encode(packed(batch)) + b'"]]\n'


def read_batches(text: str) -> Iterator[pa.RecordBatch]:
    """The rows in the one value of a `reply_line`."""
    return unpacked(b64decode(text))


def request_lines(rows: pa.RecordBatchReader, max_line_bytes: int) -> Iterator[bytes]:
    """All rows as lines that go ahead of a statement. Raises ProgrammingError (54000) if one fits into none."""
    is_empty = True
    for batch in rows:
        if not batch.num_rows:
            continue
        is_empty = False
        whole = without_views(batch)
        step = max(whole.num_rows * _PIECE_BYTES // max(whole.nbytes, 1), 1)
        for start in range(0, whole.num_rows, step):
            yield from _fitting(whole.slice(start, step), max_line_bytes)
    if is_empty:
        yield rows_line(rows.schema.serialize().to_pybytes())


def _fitting(batch: pa.RecordBatch, max_line_bytes: int) -> Iterator[bytes]:
    line = rows_line(packed(batch))
    if len(line) <= max_line_bytes:
        yield line
    elif batch.num_rows > 1:
        half = batch.num_rows // 2
        yield from _fitting(batch.slice(0, half), max_line_bytes)
        yield from _fitting(batch.slice(half), max_line_bytes)
    else:
        raise ProgrammingError(
            f"one row takes {len(line):,} bytes on its way, and the server takes {max_line_bytes:,}",
            sqlstate="54000",
            hint="Write the rows to a Parquet file that the server can read.",
        )
