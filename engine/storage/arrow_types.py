"""This module lists the Arrow types that DuckDB reads without a cast, and parses strings into them without DuckDB."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute

from ..types import Column

_DAY = r"[1-9]\d{3}-\d\d-\d\d"
_TIMESTAMP = rf"{_DAY}[ T]\d\d:\d\d:\d\d(\.\d{{1,6}})?"
_UNAMBIGUOUS_FORMATS = {
    "DOUBLE": r"-?\d{1,20}(\.\d{1,20})?",
    "DATE": _DAY,
    "TIMESTAMP": _TIMESTAMP,
    "TIMESTAMP WITH TIME ZONE": rf"{_TIMESTAMP}(Z|[-+](0\d|1[0-4])(:[0-5]\d)?)",
    "BOOLEAN": "t|f|true|false",
}
"""Strings that match these patterns mean the same to Arrow and to DuckDB, in any session.

Integers and UUIDs are checked without a pattern, since compiling one takes as long as parsing a small batch.
"""
_ONLY_ONES = bytes.maketrans(b"0123456789", b"1" * 10)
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
    """Parse string arrays as the types of these columns, or return None if any value needs DuckDB's parser."""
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
    """Parse an Arrow string array as one DuckDB type. Raises ValueError if DuckDB might read a value differently."""
    if kind == "VARCHAR":
        return texts
    if kind == "UUID":
        return _uuids(texts)
    if kind in _UNAMBIGUOUS_FORMATS:
        is_doubtful = not _are_unambiguous(texts, kind)
    else:  # Arrow would also read hexadecimal numbers.
        is_doubtful = bool(_joined(texts)[0].translate(None, b"-0123456789"))
    if is_doubtful:
        raise ValueError(kind)
    return compute.starts_with(texts, "t") if kind == "BOOLEAN" else texts.cast(_TYPES[kind])


def _are_unambiguous(texts: pa.Array, kind: str) -> bool:
    """Return whether all strings are in a format that Arrow and DuckDB parse to the same value of type `kind`.

    If dates or timestamps differ only in digits, the first one decides.
    """
    if kind in ("DATE", "TIMESTAMP") and len(texts) and not texts.null_count:
        data, lengths = _joined(texts)
        width, shapes = int(lengths[0]), data.translate(_ONLY_ONES)
        if width and (lengths == width).all() and shapes == shapes[:width] * len(texts):
            return b"0" not in data[::width] and bool(
                re.fullmatch(_UNAMBIGUOUS_FORMATS[kind].encode(), data[:width])
            )
    return not compute.match_substring_regex(texts, f"^({_UNAMBIGUOUS_FORMATS[kind]})$").false_count


def _uuids(texts: pa.Array) -> pa.Array:
    """Parse strings of 32 hexadecimal digits, all or none with hyphens, into Arrow UUIDs. Raises ValueError."""
    present = texts.drop_null() if texts.null_count else texts
    (data, lengths), count = _joined(present), len(present)
    has_hyphens = (lengths == 36).all() and all(data[at::36] == b"-" * count for at in _HYPHENS)
    values = bytes.fromhex((data.replace(b"-", b"") if has_hyphens else data).decode())
    if len(values) != 16 * count or not (has_hyphens or (lengths == 32).all()):
        raise ValueError("UUID")
    storage = pa.Array.from_buffers(pa.binary(16), count, [None, pa.py_buffer(values)])
    if texts.null_count:
        storage = compute.replace_with_mask(pa.nulls(len(texts), storage.type), texts.is_valid(), storage)
    return pa.ExtensionArray.from_storage(_TYPES["UUID"], storage)


def _joined(texts: pa.Array) -> tuple[bytes, Any]:
    """Return the concatenated bytes of an Arrow string array, and the length of each string."""
    if not len(texts):
        return b"", np.empty(0)
    _, offsets, data = texts.buffers()
    ends = np.frombuffer(offsets, np.int32, len(texts) + 1, 4 * texts.offset)
    return data.to_pybytes()[ends[0] : ends[-1]], np.diff(ends)
