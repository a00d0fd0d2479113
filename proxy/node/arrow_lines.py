"""Rows as Arrow in the lines that nodes send each other: a line with one text for each batch.

A text is an Arrow stream in base64, so that all that moves lines can move these.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pyarrow as pa

from duckraft.engine.storage.rows import packed, unpacked

if TYPE_CHECKING:
    from ..client.session import LineRows


def told_schema(schema: pa.Schema) -> str:
    """A schema as the header tells it."""
    return b64encode(schema.serialize()).decode()


def read_schema(told: str) -> pa.Schema:
    """What `told_schema` was called on."""
    return pa.ipc.read_schema(pa.py_buffer(b64decode(told)))


def line(batch: pa.RecordBatch) -> bytes:
    """A batch as a line."""
    return b'[["' + b64encode(packed(batch)) + b'"]]\n'


def batches(lines: LineRows) -> Iterator[pa.RecordBatch]:
    """The batches in these lines. Raises errors.Error."""
    while found := lines.fetchmany(1):
        yield from unpacked(b64decode(found[0][0]))
