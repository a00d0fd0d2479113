"""The Arrow types that DuckDB reads as its own without a cast, and the parsing of texts into them without DuckDB."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import pyarrow as pa
import pyarrow.compute

from ..types import Column

_DAY = r"[1-9]\d{3}-\d\d-\d\d"
_MOMENT = rf"{_DAY}[ T]\d\d:\d\d:\d\d(\.\d{{1,6}})?"
_CERTAIN = {
    **dict.fromkeys(("SMALLINT", "INTEGER", "BIGINT"), r"-?\d+"),
    "DOUBLE": r"-?\d{1,20}(\.\d{1,20})?",
    "DATE": _DAY,
    "TIMESTAMP": _MOMENT,
    "TIMESTAMP WITH TIME ZONE": rf"{_MOMENT}(Z|[-+](0\d|1[0-4])(:[0-5]\d)?)",
    "UUID": r"[[:xdigit:]]{32}|[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}",
    "BOOLEAN": "t|f|true|false",
}
"""The texts of each type that mean the same to Arrow and to DuckDB, in any session."""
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
compute: Any = pyarrow.compute  # Its functions are made when it is imported, which no type checker sees.


def has_types(schema: pa.Schema, columns: Sequence[Column]) -> bool:
    """Return whether rows are known to have exactly the types of these columns."""
    return bool(schema.types == [_TYPES.get(column.type) for column in columns])


def parsed(texts: Sequence[pa.Array], columns: Sequence[Column]) -> pa.RecordBatch | None:
    """Return texts as the values of these columns, or None if DuckDB has to judge any of them."""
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
    if kind == "VARCHAR":
        return texts
    if compute.match_substring_regex(texts, f"^({_CERTAIN[kind]})$").false_count:
        raise ValueError(kind)
    if kind == "BOOLEAN":
        return compute.starts_with(texts, "t")
    return _uuids(texts) if kind == "UUID" else texts.cast(_TYPES[kind])


def _uuids(texts: pa.Array) -> pa.Array:
    validity = texts.is_valid().buffers()[1] if texts.null_count and not texts.offset else None
    filled = texts if validity is None else texts.fill_null("0" * 32)
    if filled.null_count:
        raise ValueError("UUID")
    _, offsets, data = filled.buffers()
    ends = memoryview(offsets).cast("B")[4 * filled.offset :][: 4 * len(filled) + 4].cast("i")
    digits = data[ends[0] : ends[-1]].to_pybytes().replace(b"-", b"")
    storage = pa.Array.from_buffers(
        pa.binary(16), len(texts), [validity, pa.py_buffer(bytes.fromhex(digits.decode()))]
    )
    return pa.ExtensionArray.from_storage(_TYPES["UUID"], storage)
