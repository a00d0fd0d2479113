"""This module lists the Arrow types that DuckDB reads without a cast, and parses strings into them without DuckDB."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute

from ..types import Column

_HYPHENS = (8, 13, 18, 23)
_TYPES: Mapping[str, pa.DataType] = {
    "SMALLINT": pa.int16(),
    "INTEGER": pa.int32(),
    "BIGINT": pa.int64(),
    "DOUBLE": pa.float64(),
    "DATE": pa.date32(),
    "TIMESTAMP": pa.timestamp("us"),
    "TIMESTAMP WITH TIME ZONE": pa.timestamp("us", "UTC"),
    "UUID": pa.uuid(),
    "BOOLEAN": pa.bool_(),
    "VARCHAR": pa.string(),
}
compute: Any = pyarrow.compute  # Its functions are generated on import, so type checkers cannot see them.


def has_types(schema: pa.Schema, columns: Sequence[Column]) -> bool:
    """Return whether an Arrow schema has exactly the types of these DuckDB columns, so that no cast is needed."""
    return bool(schema.types == [_TYPES.get(column.type) for column in columns])


def parse_string_columns(texts: Sequence[pa.Array], columns: Sequence[Column]) -> pa.RecordBatch | None:
    """Parse string arrays as the types of these columns, or return None if any value needs DuckDB's parser.

    The strings must be normalized (`engine/postgres/values/columns.py`), since Arrow accepts other spellings too.
    """
    if not all(
        column.type in _TYPES and one.type == pa.string() for column, one in zip(columns, texts, strict=True)
    ):
        return None
    try:
        values = [_parsed(one, column.type) for column, one in zip(columns, texts, strict=True)]
    except ValueError:
        return None
    return pa.RecordBatch.from_arrays(values, [column.name for column in columns])


def _parsed(texts: pa.Array, kind: str) -> pa.Array:
    """Parse an Arrow string array as one DuckDB type. Raises ValueError for a value that Arrow cannot read."""
    if kind == "VARCHAR":
        return texts
    if kind == "UUID":
        return parse_uuids(texts)
    return compute.starts_with(texts, "t") if kind == "BOOLEAN" else texts.cast(_TYPES[kind])


def parse_uuids(texts: pa.Array) -> pa.Array:
    """Parse strings of 32 hexadecimal digits, all or none with hyphens, into Arrow UUIDs. Raises ValueError."""
    present = texts.drop_null() if texts.null_count else texts
    (data, lengths), count = joined(present), len(present)
    has_hyphens = (lengths == 36).all() and all(data[at::36] == b"-" * count for at in _HYPHENS)
    values = bytes.fromhex((data.replace(b"-", b"") if has_hyphens else data).decode())
    if len(values) != 16 * count or not (has_hyphens or (lengths == 32).all()):
        raise ValueError("UUID")
    storage = pa.Array.from_buffers(pa.binary(16), count, [None, pa.py_buffer(values)])
    if texts.null_count:
        storage = compute.replace_with_mask(pa.nulls(len(texts), storage.type), texts.is_valid(), storage)
    return pa.ExtensionArray.from_storage(_TYPES["UUID"], storage)


def joined(texts: pa.Array) -> tuple[bytes, Any]:
    """Return the concatenated bytes of an Arrow string array, and the length of each string."""
    if not len(texts):
        return b"", np.empty(0)
    _, offsets, data = texts.buffers()
    ends = np.frombuffer(offsets, np.int32, len(texts) + 1, 4 * texts.offset)
    return data.to_pybytes()[ends[0] : ends[-1]], np.diff(ends)
