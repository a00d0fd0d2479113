"""Uploaded values are held in Arrow types, and SQL restores their DuckDB types.

Most types use DuckDB's lossless Arrow representation. The exceptions are those that Arrow would alter:

- An ENUM is text. So is an INTERVAL, whose microseconds may overflow as nanoseconds.
- A UNION is a STRUCT of its tag and all members, since a NULL member still has its tag.
- A TUPLE gets field names.

`vector_reader.py` decodes the values.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pyarrow as pa

from duckraft.engine.types import quote_identifier

from .types import Id, LogicalType, element_names

_TAG_NAME = "duckraft: tag"
_EXTENSIONS = {Id.GEOMETRY: "geoarrow.wkb", Id.VARIANT: "arrow.parquet.variant"}
"""pyarrow has no classes for these extension types, so field metadata identifies them."""

_PLAIN = {
    Id.NULL: pa.null(),
    Id.BOOLEAN: pa.bool_(),
    Id.TINYINT: pa.int8(),
    Id.SMALLINT: pa.int16(),
    Id.INTEGER: pa.int32(),
    Id.BIGINT: pa.int64(),
    Id.UTINYINT: pa.uint8(),
    Id.USMALLINT: pa.uint16(),
    Id.UINTEGER: pa.uint32(),
    Id.UBIGINT: pa.uint64(),
    Id.HUGEINT: pa.opaque(pa.binary(16), "hugeint", "DuckDB"),
    Id.UHUGEINT: pa.opaque(pa.binary(16), "uhugeint", "DuckDB"),
    Id.FLOAT: pa.float32(),
    Id.DOUBLE: pa.float64(),
    Id.DATE: pa.date32(),
    Id.TIME: pa.time64("us"),
    Id.TIME_NS: pa.time64("ns"),
    Id.TIMETZ: pa.opaque(pa.binary(8), "time_tz", "DuckDB"),
    Id.TIMESTAMP_S: pa.timestamp("s"),
    Id.TIMESTAMP_MS: pa.timestamp("ms"),
    Id.TIMESTAMP: pa.timestamp("us"),
    Id.TIMESTAMP_NS: pa.timestamp("ns"),
    Id.TIMESTAMPTZ: pa.timestamp("us", "UTC"),
    Id.TIMESTAMPTZ_NS: pa.timestamp("ns", "UTC"),
    Id.INTERVAL: pa.string(),
    Id.UUID: pa.uuid(),
    Id.ENUM: pa.string(),
    Id.VARCHAR: pa.string(),
    Id.BLOB: pa.binary(),
    Id.GEOMETRY: pa.binary(),
    Id.BIT: pa.opaque(pa.binary(), "bit", "DuckDB"),
    Id.BIGNUM: pa.opaque(pa.binary(), "bignum", "DuckDB"),
    Id.VARIANT: pa.struct([("metadata", pa.binary()), ("value", pa.binary())]),
}


def arrow_type(kind: LogicalType) -> pa.DataType:
    """Return the Arrow type in which uploaded values of a type arrive."""
    match kind.id:
        case Id.DECIMAL:
            return pa.decimal128(kind.size, kind.scale)
        case Id.LIST:
            return pa.list_(_field("item", kind.child))
        case Id.ARRAY:
            return pa.list_(_field("item", kind.child), kind.size)
        case Id.MAP:
            key, value = kind.child.children
            return pa.map_(_field("key", key).with_nullable(False), _field("value", value))
        case Id.STRUCT | Id.TUPLE | Id.UNION:
            return pa.struct([_field(name, part) for name, part in _as_struct(kind).members])
    return _PLAIN[kind.id]


def _field(name: str, kind: LogicalType) -> pa.Field:
    """Return the Arrow field for uploaded values of a type, with extension metadata for GEOMETRY and VARIANT."""
    extension = _EXTENSIONS.get(kind.id)
    metadata = (
        None if extension is None else {"ARROW:extension:name": extension, "ARROW:extension:metadata": ""}
    )
    return pa.field(name, arrow_type(kind), metadata=metadata)


def _as_struct(kind: LogicalType) -> LogicalType:
    """Return a UNION (with its tag) or a TUPLE as a STRUCT of named members, and any other type unchanged."""
    if kind.id is Id.UNION:
        return replace(kind, id=Id.STRUCT, names=(_TAG_NAME, *kind.names[1:]))
    return replace(kind, id=Id.STRUCT, names=element_names(kind)) if kind.is_tuple else kind


def arrow_schema(types: Sequence[LogicalType]) -> pa.Schema:
    """Return the Arrow schema of chunks with these types. The columns are c0, c1 and so on."""
    return pa.schema([_field(f"c{at}", kind) for at, kind in enumerate(types)])


def select_list(types: Sequence[LogicalType], names: Sequence[str]) -> str:
    """Return a SQL select list that casts the uploaded columns c0, c1, … to `types` and names them `names`."""
    columns = enumerate(zip(types, names, strict=True))
    return ", ".join(
        f"{_restore_type(f'c{at}', kind)} AS {quote_identifier(name)}" for at, (kind, name) in columns
    )


def _restore_type(value: str, kind: LogicalType) -> str:
    """Return SQL that casts an uploaded column to its DuckDB type, with one more cast per level of UNIONs."""
    # DuckDB casts a STRUCT to a UNION only if the member types match exactly, so cast the innermost first.
    for height in range(_union_depth(kind) + 1):
        value = f"CAST({value} AS {_limit_union_depth(kind, height).sql})"
    return value


def _union_depth(kind: LogicalType) -> int:
    """Return the nesting depth of UNIONs in a type."""
    return (kind.id is Id.UNION) + max(map(_union_depth, kind.children), default=0)


def _limit_union_depth(kind: LogicalType, height: int) -> LogicalType:
    """Return the type with every UNION whose nesting depth exceeds `height` replaced by a STRUCT."""
    if _union_depth(kind) <= height:
        return kind
    outer = _as_struct(kind) if kind.id is Id.UNION else kind
    return replace(outer, children=tuple(_limit_union_depth(part, height) for part in kind.children))
