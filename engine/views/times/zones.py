"""Zone analysis finds a time zone's offsets from 1970 to 2100, and when they do not fit a view's buckets.

It asks DuckDB, whose rules may differ from those of the operating system. It relies on one fact: in these years, no
zone has two transitions within a day.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise

from ...adapter import duck
from ...cache import BoundedCache
from .ranges import DAY_US, NEVER, SECOND_US, Grid, Range

KNOWN = (0, 47_482 * DAY_US)
_MARGIN_US = 2 * DAY_US
"""A local time is closer than this to its instant."""
_STEPS_US = (DAY_US, 3600 * SECOND_US, 300 * SECOND_US, 20 * SECOND_US, SECOND_US)
_CHANGES = """
    SELECT us, shift FROM (
        SELECT first, us, epoch_us(timezone($1, make_timestamptz(us))) - us AS shift
        FROM (SELECT first, unnest(range(first, first + $3 + 1, $4)) AS us FROM unnest($2::BIGINT[]) AS _(first))
    ) QUALIFY shift <> lag(shift) OVER (PARTITION BY first ORDER BY us ASC) ORDER BY us ASC
"""

_zones: BoundedCache[str, Zone] = BoundedCache(1024)


class Zone:
    """A `Zone` has periods, each with its start and its offset from UTC."""

    def __init__(self, periods: Sequence[tuple[int, int]]) -> None:
        self._starts, self._offsets_us = zip(*periods, strict=True)
        self._misfits: BoundedCache[tuple[Grid, int], list[Range]] = BoundedCache(16)

    def offsets_near(self, time_us: int, slack_us: int) -> Sequence[int]:
        """Return all offsets that may apply within `slack_us` of an instant or a local time."""
        first, last = time_us - slack_us - _MARGIN_US, time_us + slack_us + _MARGIN_US
        if first < KNOWN[0] or last >= KNOWN[1]:
            return -DAY_US, DAY_US
        return self._offsets_us[bisect_right(self._starts, first) - 1 : bisect_right(self._starts, last)]

    def misfits(self, grid: Grid, slack_us: int) -> list[Range]:
        """Return the buckets that this zone may not move onto a bucket, after a shift by at most `slack_us`."""
        if (known := self._misfits.get((grid, slack_us))) is None:
            periods = zip(pairwise([*self._starts, KNOWN[1]]), self._offsets_us, strict=True)
            found = [period for period, offset_us in periods if not grid.survives(offset_us)]
            found += [(start, start) for start in self._starts if grid.around(start, start) != (start, start)]
            found += [(-NEVER, KNOWN[0]), (KNOWN[1], NEVER)]
            margin_us = _MARGIN_US + slack_us
            known = [grid.around(start - margin_us, end + margin_us) for start, end in found]
            self._misfits[grid, slack_us] = known
        return known


def zone_named(connection: duck.Connection, name: str) -> Zone:
    """Return the cached rules of a zone. The connection must use the Gregorian calendar. Raises errors.Error."""
    if (zone := _zones.get(name)) is None:
        first = duck.rows(connection, "SELECT 0, epoch_us(timezone(?, make_timestamptz(0)))", [name])
        changes: list[tuple[int, int]] = [(KNOWN[1], 0)]
        # Each round narrows down the steps in which the offset changes.
        for span_us, step_us in pairwise((KNOWN[1], *_STEPS_US)):
            starts = [end - span_us for end, _ in changes]
            changes = duck.rows(connection, _CHANGES, [name, starts, span_us, step_us]) if starts else []
        zone = _zones[name] = Zone([*first, *changes])
    return zone
