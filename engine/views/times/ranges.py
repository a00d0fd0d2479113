"""Divides the time axis between a view's buckets and its table. Times are microseconds since 1970."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import date
from itertools import pairwise

from ...lazy import dataclass

ZONED = "TIMESTAMP WITH TIME ZONE"
SECOND_US = 1_000_000
DAY_US = 86_400 * SECOND_US
NEVER = 1 << 63
"""A range that starts at `-NEVER` or ends at `NEVER` is unbounded, and includes the infinite time on that side."""
Range = tuple[int, int]
"""A range includes its start, and excludes its end."""

_EPOCH_DAY = date(1970, 1, 1).toordinal()
_MAX_EDGES = 8


@dataclass(frozen=True, slots=True)
class Grid:
    """A `Grid` has buckets of `width_us` from `origin_us`, or else buckets of so many `months` from January 2000."""

    width_us: int = 0
    origin_us: int = 0
    months: int = 0

    def divides(self, coarse: Grid) -> bool:
        """Return whether each bucket of another grid consists of whole buckets of this one."""
        if coarse.months:
            return coarse.months % self.months == 0 if self.months else self.divides(Grid(DAY_US))
        return self.survives(coarse.width_us) and self.survives(coarse.origin_us - self.origin_us)

    def survives(self, shift_us: int) -> bool:
        """Return whether a shift moves each bucket onto a bucket."""
        return not shift_us or (not self.months and shift_us % self.width_us == 0)

    def around(self, start: int, end: int) -> Range:
        """Return the smallest range of whole buckets that contains a range. Raises ValueError far from the present."""
        return start if start <= -NEVER else self._start(start, 0), end if end >= NEVER else self._start(
            end - 1, 1
        )

    def _start(self, time_us: int, later: int) -> int:
        """Return the start of the bucket that is so many after that of a time."""
        if not self.months:
            return time_us - (time_us - self.origin_us) % self.width_us + later * self.width_us
        day = date.fromordinal(_EPOCH_DAY + time_us // DAY_US)
        years, month = divmod(
            (((day.year - 2000) * 12 + day.month - 1) // self.months + later) * self.months, 12
        )
        return (date(2000 + years, month + 1, 1).toordinal() - _EPOCH_DAY) * DAY_US


@dataclass(frozen=True, slots=True)
class Split:
    """A `Split` has the disjoint, ordered ranges that a query reads from the state, and those from the table.

    `needs_nulls` says that rows without a time may count. They come from the state.
    """

    stored: Sequence[Range] = ((-NEVER, NEVER),)
    edges: Sequence[Range] = ()
    needs_nulls: bool = True


def split_range(wanted: Range, inexact: Iterable[Range]) -> Split:
    """Split a range of whole buckets, some of which cannot stand for their rows."""
    edges: list[Range] = []
    for start, end in sorted((max(start, wanted[0]), min(end, wanted[1])) for start, end in inexact):
        if start < end and edges and start <= edges[-1][1]:
            edges[-1] = edges[-1][0], max(end, edges[-1][1])
        elif start < end:
            edges.append((start, end))
    if len(edges) > _MAX_EDGES:
        edges[: 1 - _MAX_EDGES] = [(edges[0][0], edges[-_MAX_EDGES][1])]
    borders = [wanted[0], *(border for edge in edges for border in edge), wanted[1]]
    stored = [(start, end) for start, end in zip(borders[::2], borders[1::2], strict=True) if start < end]
    return Split(stored, edges, wanted == (-NEVER, NEVER))


def range_condition(time: str, kind: str, ranges: Sequence[Range]) -> str:
    """Return SQL that a time of some type is in one of these ordered ranges, in the form that zone maps can use."""
    if not ranges:
        return "false"
    at = f"make_timestamp{'tz' * (kind == ZONED)}({{}})".format
    conditions = [
        f"({time} < {at(end)} OR {time} >= {at(start)})" for (_, end), (start, _) in pairwise(ranges)
    ]
    conditions += [f"{time} >= {at(ranges[0][0])}"] if ranges[0][0] > -NEVER else []
    conditions += [f"{time} < {at(ranges[-1][1])}"] if ranges[-1][1] < NEVER else []
    return " AND ".join(conditions) or f"{time} IS NOT NULL"


def share_of(ranges: Iterable[Range], whole: Range) -> float:
    """Return which share of a range some disjoint ranges cover."""
    return sum(max(min(end, whole[1]) - max(start, whole[0]), 0) for start, end in ranges) / (
        whole[1] - whole[0]
    )
