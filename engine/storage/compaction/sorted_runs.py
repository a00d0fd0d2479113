"""Decides which row groups of a sorted table compaction merges, without touching any storage.

A *run* is a list of row groups whose key ranges do not overlap, so a lookup reads about one row group of each run. An
unsorted row group is a run by itself. Smaller runs are merged into a larger one once they have a fixed share of its
rows, which keeps both the number of runs and the number of times that a row is rewritten logarithmic.

If a table has periods (`storage/periods.py`), that rule applies within each. New rows form a period of their own once
they are many, and the oldest periods are then merged, so the table keeps about the shape that a load gives it.
"""

from __future__ import annotations

import math
from bisect import bisect_right, insort
from collections.abc import Iterable, Sequence
from itertools import pairwise

from ...lazy import dataclass
from .. import periods

_CLOSING_SHARE, _KEPT_SHARE = 0.2, 0.1
"""The newest run becomes a period at the first share of a shard's rows, and any stays one down to the second."""


@dataclass(frozen=True, slots=True)
class Zone:
    """A `Zone` is a range of rowids, with its live row count, its key bounds as comparable bytes, and its last hour."""

    rowids: range
    rows: int
    low: bytes
    high: bytes
    last_hour: int = 0


def rows_in(zones: Iterable[Zone]) -> int:
    """Return the total number of live rows in these rowid ranges."""
    return sum(zone.rows for zone in zones)


def combine_zones(zones: Sequence[Zone]) -> Zone:
    """Combine rowid ranges into one that spans their rowids and key bounds, and sums their row counts."""
    rowids = range(min(zone.rowids.start for zone in zones), max(zone.rowids.stop for zone in zones))
    low, high = min(zone.low for zone in zones), max(zone.high for zone in zones)
    return Zone(rowids, rows_in(zones), low, high, _last_hour(zones))


def runs_of(groups: Iterable[Zone]) -> list[list[Zone]]:
    """Divide row groups into the fewest sorted runs of non-overlapping key ranges, smallest run first."""
    runs: list[list[Zone]] = []
    for group in sorted(groups, key=lambda group: (group.low, group.high)):
        # The run that ends closest is most likely the one that this row group was written with.
        at = bisect_right(runs, group.low, key=_end)
        run = runs.pop(at - 1) if at else []
        run.append(group)
        insort(runs, run, key=_end)
    return sorted(runs, key=rows_in)


def divide_by_period(groups: Sequence[Zone]) -> tuple[list[list[Zone]], list[Zone]]:
    """Return the row groups of each period, the oldest first, and those that are in none yet."""
    runs, total = runs_of(groups), rows_in(groups)
    large = [run for run in runs if total >= periods.MIN_ROWS and rows_in(run) >= _KEPT_SHARE * total]
    large.sort(key=_last_hour)
    if large and rows_in(large[-1]) < _CLOSING_SHARE * total:
        large.pop()
    while len(large) > periods.COUNT:
        large[:2] = [large[0] + large[1]]
    closed = {group for period in large for group in period}
    return large, [group for group in groups if group not in closed]


def to_merge(groups: Iterable[Zone], ratio: float, min_rows: int, max_rows: float = math.inf) -> list[Zone]:
    """Return the row groups that should become one run, if any.

    The part of a run that smaller runs overlap is merged with them if they have at least `min_rows` rows, and it has
    at most `ratio` times as many. The result has at most `max_rows` rows.
    """
    smaller, *others = runs_of(groups) or [[]]
    due = 0
    for run in others:
        hull = combine_zones(smaller)
        overlapped = [group for group in run if group.low < hull.high and hull.low < group.high]
        smaller += overlapped
        if hull.rows + rows_in(overlapped) > max_rows:
            break
        if overlapped and hull.rows >= min_rows and rows_in(overlapped) <= ratio * hull.rows:
            due = len(smaller)
    return smaller[:due]


def partition_merges(groups: Iterable[Zone], fan_in: int) -> list[list[Zone]]:
    """Divide row groups among the merges of one pass, each of at most `fan_in` runs.

    If that takes several merges, another pass has to follow, and a run that has most of the rows is left for it. Each
    merge then gets runs that were written one after the other, so that it covers a short time.
    """
    runs = runs_of(groups)
    count = math.ceil(len(runs) / fan_in)
    if count > 1 and rows_in(runs[-1]) > sum(map(rows_in, runs[:-1])):
        runs.pop()
    runs.sort(key=lambda run: run[0].rowids.start)
    bounds = [len(runs) * at // count for at in range(count)]
    return [
        [group for run in runs[start:end] for group in run] for start, end in pairwise([*bounds, len(runs)])
    ]


def _last_hour(zones: Iterable[Zone]) -> int:
    """Return the hour of the newest row in some rowid ranges."""
    return max(zone.last_hour for zone in zones)


def _end(run: Sequence[Zone]) -> bytes:
    """Return the highest key of a sorted run."""
    return run[-1].high
