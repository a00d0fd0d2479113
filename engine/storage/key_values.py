"""Converts a key to one Python form, whether it comes from Arrow, from a point statement or from the WAL.

Two keys are equal in this *plain* form exactly if DuckDB stores the same values for them. It is Arrow's storage, so
that no conversion can fail or be slow: a UUID or HUGEINT is its bytes, and a date or time an integer.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any, cast
from uuid import UUID

from ..lazy import regex

if TYPE_CHECKING:
    import pyarrow as pa

Key = tuple[Any, ...]

_KEY_TYPE = regex(
    r"(?s)U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|DECIMAL\(\d+,\d+\)|BOOLEAN|VARCHAR|BLOB|UUID|DATE|TIME"
    r"|TIMESTAMP(?:_S|_MS|_NS)?|TIMESTAMP WITH TIME ZONE|ENUM\(.*\)"
)
_CONVERTED = ("DECIMAL", "UUID", "DATE", "TIMESTAMP", "HUGEINT", "UHUGEINT")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


def has_plain_form(kind: str) -> bool:
    """Return whether values of a DuckDB type can be parts of a plain key."""
    return _KEY_TYPE.fullmatch(kind) is not None


def is_already_plain(kinds: Sequence[str]) -> bool:
    """Return whether the Python values of these DuckDB types are their plain form."""
    return not any(kind.startswith(_CONVERTED) for kind in kinds)


def plain_value(value: Any, kind: str) -> Any:
    """Return the plain form of a Python value of a DuckDB type. The WAL has decimals as strings."""
    if type(value) is int and kind.endswith("HUGEINT"):
        return (value % (1 << 128)).to_bytes(16, "little")
    if type(value) is int or value is None:
        return value
    if isinstance(value, UUID):
        return value.bytes
    if isinstance(value, datetime):
        return ((value if value.tzinfo else value.replace(tzinfo=UTC)) - _EPOCH) // _MICROSECOND
    if isinstance(value, date):
        return value.toordinal() - _EPOCH.toordinal()
    return Decimal(value) if kind.startswith("DECIMAL") else value


def plain_keys(rows: pa.RecordBatch, positions: Sequence[int]) -> list[Key]:
    """Return the plain key of each row, which consists of the columns at these positions."""
    return list(zip(*(plain_column(rows.column(at)) for at in positions), strict=True))


def plain_column(column: pa.Array) -> list[Any]:
    """Return the plain values of an Arrow column."""
    import numpy as np
    import pyarrow as pa

    stored = storage_type(column.type)
    if pa.types.is_integer(stored) and len(column) and not column.null_count:
        code = f"{'i' if pa.types.is_signed_integer(stored) else 'u'}{stored.byte_width}"
        numbers = np.frombuffer(column.buffers()[1], code, len(column), stored.byte_width * column.offset)
        return cast("list[int]", numbers.tolist())  # Arrow's own `to_numpy` imports pandas.
    if pa.types.is_fixed_size_binary(stored) and len(column) and not column.null_count:
        width = stored.byte_width
        values = np.frombuffer(column.buffers()[1], f"V{width}", len(column), width * column.offset)
        return cast("list[bytes]", values.tolist())
    return list((column if stored == column.type else column.view(stored)).to_pylist())


def storage_type(arrow_type: pa.DataType) -> pa.DataType:
    """Return the Arrow type in which the values of a type are stored."""
    import pyarrow as pa

    if isinstance(arrow_type, pa.BaseExtensionType):
        return arrow_type.storage_type
    if pa.types.is_temporal(arrow_type):
        return pa.int32() if arrow_type.byte_width == pa.int32().byte_width else pa.int64()
    return arrow_type
