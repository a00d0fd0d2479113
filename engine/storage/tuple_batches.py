"""Converts the rows of point writes to Arrow, in the types that change batches have.

The arrays are built from their buffers, because `pa.array` imports pandas, which takes half a second.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Context
from itertools import accumulate
from typing import Any

import numpy as np
import pyarrow as pa

from ..types import Row
from .key_values import is_already_plain, plain_value, storage_type
from .row_writes import Field

_TYPES = {
    "BOOLEAN": pa.bool8(),
    "TINYINT": pa.int8(),
    "SMALLINT": pa.int16(),
    "INTEGER": pa.int32(),
    "BIGINT": pa.int64(),
    "UTINYINT": pa.uint8(),
    "USMALLINT": pa.uint16(),
    "UINTEGER": pa.uint32(),
    "UBIGINT": pa.uint64(),
    "DOUBLE": pa.float64(),
    "VARCHAR": pa.string(),
    "JSON": pa.json_(),
    "BLOB": pa.binary(),
    "UUID": pa.uuid(),
    "DATE": pa.date32(),
    "TIMESTAMP": pa.timestamp("us"),
    "TIMESTAMPTZ": pa.timestamp("us", "UTC"),
}
_VIEWS = {pa.string_view().id: pa.string(), pa.binary_view().id: pa.binary()}
_EXACT = Context(prec=38)


def tuples_as_arrow(
    fields: Sequence[Field], rows: Sequence[Row], schema: pa.Schema | None = None
) -> pa.RecordBatch:
    """Return one or more rows as Arrow. Given a `schema`, they get its columns, with NULL in those that they lack."""
    kinds = {name[1:-1].replace('""', '"'): kind for name, kind in fields}
    columns = dict(zip(kinds, zip(*rows, strict=True), strict=True))
    if schema is None:
        schema = pa.schema((name, _arrow_type(kind)) for name, kind in kinds.items())
    arrays = [
        _array(columns[name], kinds[name], arrow_type) if name in kinds else pa.nulls(len(rows), arrow_type)
        for name, arrow_type in zip(schema.names, schema.types, strict=True)
    ]
    return pa.RecordBatch.from_arrays(arrays, schema=schema)


def _arrow_type(kind: str) -> pa.DataType:
    """Return an Arrow type that DuckDB reads as this type of a point write."""
    if kind.startswith("DECIMAL"):
        return pa.decimal128(*map(int, kind.removeprefix("DECIMAL").strip("()").split(",")))
    return _TYPES[kind]


def _array(values: Sequence[Any], kind: str, arrow_type: pa.DataType) -> pa.Array:
    """Return Python values of a DuckDB type as an array."""
    if (with_offsets := _VIEWS.get(arrow_type.id)) is not None:
        return _array(values, kind, with_offsets).cast(arrow_type)
    if not is_already_plain([kind]):
        values = [plain_value(value, kind) for value in values]
    stored, validity = storage_type(arrow_type), None
    if None in values:
        validity = pa.py_buffer(np.packbits([value is not None for value in values], bitorder="little"))
    array = pa.Array.from_buffers(
        stored, len(values), [validity, *map(pa.py_buffer, _buffers(values, stored))]
    )
    return array if stored == arrow_type else array.view(arrow_type)


def _buffers(values: Sequence[Any], stored: pa.DataType) -> list[Any]:
    """Return the contents of the buffers of an array of plain values, except for its validity bitmap."""
    if pa.types.is_integer(stored) or pa.types.is_floating(stored):
        return [np.array([0 if value is None else value for value in values], str(stored))]
    if pa.types.is_decimal(stored):
        scale, width = stored.scale, stored.byte_width
        numbers = (int(_EXACT.scaleb(value or 0, scale)) for value in values)
        return [b"".join(number.to_bytes(width, "little", signed=True) for number in numbers)]
    if pa.types.is_fixed_size_binary(stored):
        return [b"".join(value or bytes(stored.byte_width) for value in values)]
    texts = [value.encode() if isinstance(value, str) else value or b"" for value in values]
    offset_type = np.int32 if stored in (pa.string(), pa.binary()) else np.int64
    return [np.fromiter(accumulate(map(len, texts), initial=0), offset_type), b"".join(texts)]
