"""These checks tell, without importing Arrow, whether Python values are as exact as DuckDB's Arrow results."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Sequence
from typing import Any

from ...types import Column, Row

_EXACT = re.compile(
    r"U?(?:TINYINT|SMALLINT|INTEGER|BIGINT)|HUGEINT|FLOAT|DOUBLE|DECIMAL\(\d+,\d+\)|BOOLEAN|VARCHAR|BLOB|UUID"
    r"|DATE|TIMESTAMP"
)
_UNCHANGED = re.compile(rf"(?s){_EXACT.pattern}|JSON|ENUM\(.*\)|TIMESTAMP WITH TIME ZONE")
_ZONED_YEARS = range(1973, 2037)


def are_exact(columns: Sequence[Column], rows: Sequence[Row] | None) -> bool:
    """Return whether rows of Python values convert to Arrow without loss.

    If `rows` is None, return whether all possible rows of these column types do.
    """
    return _are_in_range(_EXACT, columns, rows)


def are_unchanged(columns: Sequence[Column], rows: Sequence[Row] | None) -> bool:
    """Return whether rows of Python values are as good as Arrow for a reader that encodes them. See `are_exact`."""
    return _are_in_range(_UNCHANGED, columns, rows)


def _are_in_range(types: re.Pattern[str], columns: Sequence[Column], rows: Sequence[Row] | None) -> bool:
    """Return whether all columns have one of some types, and no value is at an extreme of its type."""
    for at, column in enumerate(columns):
        if types.fullmatch(column.type) is None:
            return False
        fits = _RANGE_CHECKS.get(column.type)
        if fits is not None and (rows is None or not all(row[at] is None or fits(row[at]) for row in rows)):
            return False
    return True


def _has_known_offset(value: datetime.datetime | str) -> bool:
    """Return whether an instant is in the years for which Python's time zones list every offset."""
    return not isinstance(value, str) and value.year in _ZONED_YEARS


def _is_finite(value: datetime.date | str) -> bool:
    """Return whether a date is in range. DuckDB's client clamps infinity, and returns text for out-of-range dates."""
    return not isinstance(value, str) and datetime.MINYEAR < value.year < datetime.MAXYEAR


_RANGE_CHECKS: dict[str, Callable[[Any], bool]] = {
    "DATE": _is_finite,
    "TIMESTAMP": _is_finite,
    "TIMESTAMP WITH TIME ZONE": _has_known_offset,
    "HUGEINT": lambda value: abs(value) < 10**38,
}
"""These types are exact except at their extremes. Each function tests whether a value is in the exact range."""
