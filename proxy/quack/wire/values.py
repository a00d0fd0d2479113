"""A converter turns Python values, as DuckDB's client and the engine return them, into encodable Arrow arrays.

It serves the few rows that are already Python values: counts, results of admin commands, and locking reads. A type
whose Python values are ambiguous is rejected rather than guessed. `engine/gateway/results/arrow.py` converts the values
that the engine already maps to Arrow losslessly.
"""

from __future__ import annotations

import datetime
import uuid
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from duckraft.engine.api import array_of as engine_array
from duckraft.engine.errors import NotSupportedError
from duckraft.engine.types import Column

from .arrays import build_array, offsets_of
from .types import LISTS, Id, LogicalType
from .upload_types import arrow_type

_ZONE_S_MAX = 57_599


def _time_with_zone(value: datetime.time) -> bytes:
    """Pack a time and its UTC offset into the 8 bytes of DuckDB's TIMETZ."""
    micros = ((value.hour * 60 + value.minute) * 60 + value.second) * 1_000_000 + value.microsecond
    zone_s = int((value.utcoffset() or datetime.timedelta()).total_seconds())
    return (micros << 24 | _ZONE_S_MAX - zone_s).to_bytes(8, "little")


_AS_BYTES: dict[Id, Callable[[Any], bytes]] = {
    Id.HUGEINT: lambda value: int(value).to_bytes(16, "little", signed=True),
    Id.UHUGEINT: lambda value: int(value).to_bytes(16, "little"),
    Id.UUID: lambda value: uuid.UUID(str(value)).bytes,
    Id.TIMETZ: _time_with_zone,
}
_AS_EXPORTED = {Id.INTERVAL: pa.month_day_nano_interval(), Id.BIT: pa.binary()}


def array_of(values: Sequence[Any], kind: LogicalType) -> pa.Array:
    """Convert Python values of the DuckDB type `kind` to an Arrow array. Raises NotSupportedError."""
    if all(value is None for value in values):
        return pa.nulls(len(values), arrow_type(kind))
    if kind.id in (Id.UNION, Id.VARIANT):
        raise NotSupportedError(
            f"this statement cannot return values of type {kind.id.name} over Quack",
            hint="Cast them to another type, or read them with a plain SELECT.",
        )
    if kind.children or kind.id in (Id.STRUCT, Id.TUPLE):
        return _nested(values, kind)
    if (convert := _AS_BYTES.get(kind.id)) is not None:
        return pa.array(
            [None if value is None else convert(value) for value in values], arrow_type(kind).storage_type
        )
    return engine_array(
        list(values), _AS_EXPORTED.get(kind.id, arrow_type(kind)), Column("of a result", kind.sql)
    )


def _nested(values: Sequence[Any], kind: LogicalType) -> pa.Array:
    """Convert Python values of a list, map, array or struct type to an Arrow array, recursively."""
    valid = np.array([value is not None for value in values])
    if kind.id in LISTS:
        lists = [() if value is None else _entries(value, kind) for value in values]
        child = array_of([element for items in lists for element in items], kind.child)
        offsets = offsets_of(np.array([len(items) for items in lists]))
        return build_array(pa.large_list(child.type), len(values), valid, [offsets], [child])
    nulls = (None,) * (kind.size or len(kind.children))
    rows = [
        nulls if value is None else tuple(value.values() if isinstance(value, dict) else value)
        for value in values
    ]
    if kind.id is Id.ARRAY:
        child = array_of([element for row in rows for element in row], kind.child)
        return build_array(pa.list_(child.type, kind.size), len(values), valid, children=[child])
    members = [array_of([row[at] for row in rows], part) for at, part in enumerate(kind.children)]
    struct_type = pa.struct([(str(at), member.type) for at, member in enumerate(members)])
    return build_array(struct_type, len(values), valid, children=members)


def _entries(value: Any, kind: LogicalType) -> Sequence[Any]:
    """Return the elements of a list, or the key-value pairs of a map."""
    if kind.id is Id.LIST:
        return list(value)
    if kind.child.child.children:  # Nested keys cannot be dict keys, so DuckDB's client returns two lists.
        return list(zip(value.get("key", ()), value.get("value", ()), strict=True))
    return list(value.items())
