"""A few rows of a client as the parameters of an INSERT, which takes a tenth of the time that loading Arrow does.

Promises: only values that are the same in Python as in DuckDB go this way.
"""

from __future__ import annotations

import datetime
import math
from typing import Any

from duckraft.engine.types import INTEGER_TYPES

from .wire import ReadChunk

_MOST_ROWS = 100
_PLAIN = (INTEGER_TYPES - {"HUGEINT", "UHUGEINT"}) | {
    "BOOLEAN",
    "VARCHAR",
    "DOUBLE",
    "DECIMAL",
    "DATE",
    "TIMESTAMP",
}


def values_of(chunk: ReadChunk) -> list[list[Any]] | None:
    """The values of each column; None if they are many, or one of them would change."""
    if chunk.rows > _MOST_ROWS or any(
        kind.sql.partition("(")[0] not in _PLAIN or kind.children for kind in chunk.types
    ):
        return None
    try:
        columns = [column.to_pylist() for column in chunk.batch.columns]
    except (OverflowError, ValueError):  # A year that Python does not have.
        return None
    return columns if all(_stays(value) for column in columns for value in column) else None


def _stays(value: object) -> bool:
    """Whether DuckDB takes it for what it is: not NaN for NULL, nor Python's first and last day for infinities."""
    if isinstance(value, datetime.date):
        return datetime.MINYEAR < value.year < datetime.MAXYEAR
    return not isinstance(value, float) or math.isfinite(value)
