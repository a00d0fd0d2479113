"""Divides a large sorted table by time, so that queries of recent rows skip the others whatever else they filter on.

With a sort key such as `(tenant, created)`, one run has each tenant's latest rows in another row group, and a query of
the last day for all tenants reads two thirds of the table. A shard is therefore sorted as three *periods*: the older
half of its rows, the next quarter, and the newest quarter. A lookup without a time range reads a row group of each.

Loads and OPTIMIZE TABLE choose the periods. Nothing records them: compaction recognizes them by their size and age
(`compaction/sorted_runs.py`). They affect only the order of rows.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Mapping
from itertools import accumulate, pairwise

from ..adapter import duck
from ..lazy import dataclass
from .shard import ROW_GROUP_ROWS

MIN_ROWS = 32 * ROW_GROUP_ROWS
"""A shard with fewer rows of a table keeps them as one run."""
_ENDS = (0.5, 0.75)
"""The periods but the last end after these shares of the rows."""
COUNT = len(_ENDS) + 1

_HOUR_US = 3_600_000_000
_BEFORE_ALL_HOURS = -(1 << 40)


@dataclass(frozen=True, slots=True)
class Period:
    """A `Period` is a range of hours since 1970 without its `end`."""

    start: float
    end: float

    def condition(self, hour: str) -> str:
        """Return the condition that a row is in the period, given the SQL of its hour."""
        bounds = ((">=", self.start), ("<", self.end))
        return " AND ".join(f"{hour} {op} {at}" for op, at in bounds if math.isfinite(at)) or "true"

    def overlaps(self, first_hour: int, last_hour: int) -> bool:
        """Return whether the period has any hour of an inclusive range."""
        return first_hour < self.end and last_hour >= self.start


def hour_sql(position: int) -> str:
    """Return SQL for the hour of the date or timestamp in a column. NULL and infinity precede all others."""
    time_us = f"TRY(system.main.epoch_us(#{position + 1}))"
    return f"coalesce(system.main.divide({time_us}, {_HOUR_US}), {_BEFORE_ALL_HOURS})"


def rows_by_hour(connection: duck.Connection, source: str, hour: str) -> dict[int, int]:
    """Return how many rows of a FROM clause each hour has. Raises errors.Error."""
    return dict(duck.rows(connection, f"SELECT {hour}, system.main.count(*) FROM {source} GROUP BY 1"))


def choose_periods(counts: Mapping[int, int]) -> list[Period]:
    """Return the periods for some `rows_by_hour`, the oldest first. Few rows or few hours get fewer periods."""
    counted = sorted(counts.items())
    before = [*accumulate((count for _, count in counted), initial=0)]
    ends = _ENDS if before[-1] >= MIN_ROWS else ()
    cuts = sorted({bisect_left(before, share * before[-1]) for share in ends} - {len(counted)})
    return [Period(*bounds) for bounds in pairwise([-math.inf, *(counted[at][0] for at in cuts), math.inf])]
