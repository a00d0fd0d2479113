"""A query that an overlay slows down severalfold learns to wait for a flush instead.

DuckDB answers `count(*)` from its metadata and skips most rows for a top ten, but not below an anti join, which also
hides statistics from its join order. Such a query flushes once its overlays have cost as much as its last flush did.
That takes at most twice the time of the better choice. Either choice gives the same rows. This module has no clock.
"""

from __future__ import annotations

from ...lazy import dataclass

MIN_SLOW_S = 0.02
"""A query that is faster than this with its overlay never flushes."""
_SLOWDOWN = 3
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
    flush_s: float = 0
    overlaid_runs: int = 0
    runs_since_flush: int = 0

    @property
    def prefers_flush(self) -> bool:
        """Return whether the next query that has pending rows should wait for their flush."""
        if self.overlaid_runs < _MIN_RUNS or self.overlaid_s < max(MIN_SLOW_S, _SLOWDOWN * self.plain_s):
            return False
        return (self.runs_since_flush + 1) * (self.overlaid_s - self.plain_s) >= self.flush_s

    def note_run(self, duration_s: float, *, is_overlaid: bool) -> None:
        """Record the time that DuckDB took for a query's first rows."""
        if is_overlaid:
            self.overlaid_s = _updated(self.overlaid_s, duration_s)
            self.overlaid_runs += 1
            self.runs_since_flush += 1
        else:
            self.plain_s = _updated(self.plain_s, duration_s)

    def note_flush(self, wait_s: float) -> None:
        """Record that a query has chosen to wait for a flush."""
        self.flush_s, self.runs_since_flush = _updated(self.flush_s, wait_s), 0
        self.overlaid_s *= _DECAY


def _updated(estimate_s: float, measured_s: float) -> float:
    """Return an estimate after another measurement."""
    return min(measured_s, _MAX_GROWTH * estimate_s) if estimate_s else measured_s
