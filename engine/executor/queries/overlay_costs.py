"""Decides whether a query waits for a flush instead of using an overlay, by the time that each would take.

An anti join doubles the time of a large scan, which matters if many are queued, since they can all share one flush
(`storage/flush_cut.py`). It ruins some plans altogether: DuckDB answers `count(*)` from its metadata, but not below a
join, which also hides statistics from its join order. Such a query flushes once its overlays have cost as much as a
flush, which takes at most twice the time of the better choice. Either choice is correct. This module has no clock.
"""

from __future__ import annotations

from ...lazy import dataclass

MIN_SLOW_S = 0.02
"""A query that is faster than this, with and without its overlay, never flushes."""
_RUINOUS_SLOWDOWN, _USUAL_SLOWDOWN = 3, 2
_LEAST_EXTRA = 0.25
"""An overlay adds at least this share to a queued scan. Under such load, the estimates vary by more."""
_MAX_GROWTH = 1.5
"""Load only ever adds time, so an estimate falls at once, but rises by at most this factor in each run."""
_MIN_RUNS = 2
_DECAY = 0.99
"""Each flush lowers the estimate for the overlay, so that it is eventually tried again."""


@dataclass(slots=True)
class OverlayCosts:
    """`OverlayCosts` has the durations of one shape's queries, or 0 where unknown. Sessions share it without a lock."""

    plain_s: float = 0
    overlaid_s: float = 0
    overlaid_runs: int = 0
    runs_since_flush: int = 0

    def prefers_flush(self, flush_s: float, queued: int) -> bool:
        """Return whether the next query should wait for a flush that takes `flush_s`, with so many scans behind it."""
        if self.overlaid_runs < _MIN_RUNS or max(self.overlaid_s, self.plain_s) < MIN_SLOW_S:
            return False
        plain_s = self.plain_s or self.overlaid_s / _USUAL_SLOWDOWN
        wasted_runs = self.runs_since_flush if self.overlaid_s >= _RUINOUS_SLOWDOWN * plain_s else 0
        extra_s = max(self.overlaid_s - plain_s, 0)
        return (1 + wasted_runs) * extra_s + queued * max(extra_s, _LEAST_EXTRA * plain_s) > flush_s

    def note_run(self, duration_s: float, *, is_overlaid: bool) -> None:
        """Record the time that DuckDB took for a query's first rows."""
        if is_overlaid:
            self.overlaid_s = _updated(self.overlaid_s, duration_s)
            self.overlaid_runs += 1
            self.runs_since_flush += 1
        else:
            self.plain_s = _updated(self.plain_s, duration_s)

    def note_flush(self) -> None:
        """Record that a query has chosen to wait for a flush."""
        self.runs_since_flush = 0
        self.overlaid_s *= _DECAY


def overlay_share_s(overlaid_s: float) -> float:
    """Return how much of a query's time is usually due to its overlay, for a small scan as for a large one."""
    return overlaid_s - overlaid_s / _USUAL_SLOWDOWN


def _updated(estimate_s: float, measured_s: float) -> float:
    """Return an estimate after another measurement."""
    return min(measured_s, _MAX_GROWTH * estimate_s) if estimate_s else measured_s
