"""Which Python values have all that DuckDB had, so that its Arrow can be made of them. Arrow is not imported."""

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


def are_exact(columns: Sequence[Column], rows: Sequence[Row] | None) -> bool:
    """Whether `arrow.rows_of_values` makes the very Arrow that DuckDB would give: of these rows, or of any (None)."""
    for at, column in enumerate(columns):
        if _EXACT.fullmatch(column.type) is None:
            return False
        fits = _ENDS.get(column.type)
        if fits is not None and (rows is None or not all(row[at] is None or fits(row[at]) for row in rows)):
            return False
    return True


def _is_finite(value: datetime.date | str) -> bool:
    """DuckDB's client gives the first or last day for infinity, and a text for what is beyond these."""
    return not isinstance(value, str) and datetime.MINYEAR < value.year < datetime.MAXYEAR


_ENDS: dict[str, Callable[[Any], bool]] = {
    "DATE": _is_finite,
    "TIMESTAMP": _is_finite,
    "HUGEINT": lambda value: abs(value) < 10**38,
}
"""Types that are exact but at their ends: whether a value is between these."""
