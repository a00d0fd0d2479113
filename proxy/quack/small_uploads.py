"""An upload of a few rows is converted to INSERT parameters, which is ten times faster than loading Arrow.

Only values that Python represents exactly take this path.
"""

from __future__ import annotations

import datetime
import math
from typing import Any

from duckraft.engine.types import INTEGER_TYPES

from .wire import ReadChunk

_MAX_ROWS = 100
_PLAIN = (INTEGER_TYPES - {"HUGEINT", "UHUGEINT"}) | {
    "BOOLEAN",
    "VARCHAR",
    "DOUBLE",
    "DECIMAL",
    "DATE",
    "TIMESTAMP",
}


def values_of(chunk: ReadChunk) -> list[list[Any]] | None:
    """Convert a small uploaded chunk to one list of Python values per column, for use as INSERT parameters.

    Return None if it has too many rows, or a type or value that Python cannot represent exactly.
    """
    if chunk.rows > _MAX_ROWS or any(
        kind.sql.partition("(")[0] not in _PLAIN or kind.children for kind in chunk.types
    ):
        return None
    try:
        columns = [column.to_pylist() for column in chunk.batch.columns]
    except OverflowError, ValueError:  # A year is outside Python's range.
        return None
    return columns if all(_round_trips(value) for column in columns for value in column) else None


def _round_trips(value: object) -> bool:
    """Return whether a value binds unchanged. NaN would become NULL, and Python's extreme dates infinite."""
    if isinstance(value, datetime.date):
        return datetime.MINYEAR < value.year < datetime.MAXYEAR
    return not isinstance(value, float) or math.isfinite(value)
