"""Statement statistics are aggregated by shape, for all time and for the last minute, hour and day.

Memory is bounded. With too many shapes, those with the least total time are merged by statement kind, so totals stay
correct.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection

from .execution import Execution
from .shapes import Shape
from .statement_stats import StatementStats

MAX_SHAPES = 5000
"""The all-time statistics track at most this many shapes."""
MAX_SHAPES_PER_SLICE = 500
"""Each slice of a window tracks at most this many shapes."""

WINDOWS_S = {"minute": 60, "hour": 3600, "day": 86_400}
"""This maps each window's name to its length."""
_SLICES_PER_WINDOW = 12
_STEP_S = WINDOWS_S["minute"] / _SLICES_PER_WINDOW


class Tally:
    """A `Tally` holds statistics for up to `max_shapes` shapes. It is not thread-safe."""

    def __init__(self, max_shapes: int) -> None:
        self._max_shapes = max_shapes
        self._stats: dict[str, StatementStats] = {}

    def add(self, shape: Shape, execution: Execution) -> None:
        """Add an execution to the statistics of its statement shape."""
        (self._stats.get(shape.fingerprint) or self._new(shape)).add(execution)

    def merge(self, other: Tally) -> None:
        """Add all statistics of another tally."""
        for stats in other.stats():
            self.merge_one(stats)

    def merge_one(self, stats: StatementStats, shape: Shape | None = None) -> None:
        """Merge statistics into the entry for a normalized statement: the argument `shape`, or else their own."""
        shape = shape or stats.shape
        (self._stats.get(shape.fingerprint) or self._new(shape)).merge(stats)

    def stats(self) -> Collection[StatementStats]:
        """Return the statistics of each normalized statement, including the catch-all entries per statement kind."""
        return self._stats.values()

    def copied(self) -> list[StatementStats]:
        """Return a private copy of the statistics."""
        copies = Tally(self._max_shapes)
        copies.merge(self)
        return list(copies.stats())

    def _new(self, shape: Shape) -> StatementStats:
        """Add and return empty statistics for a normalized statement.

        A full tally first merges its cheapest entries.
        """
        if len(self._stats) >= self._max_shapes:
            self._merge_cheapest_half()
        stats = self._stats[shape.fingerprint] = StatementStats(shape)
        return stats

    def _merge_cheapest_half(self) -> None:
        """Merge the half of the entries with the least total time into one catch-all entry per statement kind."""
        known = sorted(self._stats.values(), key=lambda stats: stats.total_s, reverse=True)
        self._stats = {stats.shape.fingerprint: stats for stats in known[: self._max_shapes // 2]}
        for stats in known[self._max_shapes // 2 :]:
            self.merge_one(stats, overflow_shape(stats.shape.kind))


def overflow_shape(kind: str) -> Shape:
    """Return the catch-all key, "(other statements: kind)", for statements that get no statistics of their own."""
    return Shape(f"other {kind}", f"(other statements: {kind})", kind)


class _Window:
    """A `_Window` is a sliding window of `length_s` seconds, divided into slices."""

    def __init__(self, length_s: float) -> None:
        self._length_s = length_s
        self._slices: deque[tuple[float, Tally]] = deque()
        """Each slice has a start time and a tally."""

    def add(self, begun_at: float, tally: Tally) -> None:
        """Merge statement statistics into the newest time slice, starting one if it is due, and drop expired slices.

        The `tally` began at `begun_at`, and spans less than one slice.
        """
        if not self._slices or begun_at >= self._slices[-1][0] + self._length_s / _SLICES_PER_WINDOW:
            self._slices.append((begun_at, Tally(MAX_SHAPES_PER_SLICE)))
        self._slices[-1][1].merge(tally)
        self._drop_expired(begun_at)

    def merge_into(self, tally: Tally, now: float) -> None:
        """Add the window's current statistics to `tally`."""
        self._drop_expired(now)
        for _, part in self._slices:
            tally.merge(part)

    def _drop_expired(self, now: float) -> None:
        """Drop the slices that began before the start of the sliding window."""
        while self._slices and self._slices[0][0] <= now - self._length_s:
            self._slices.popleft()


class Tallies:
    """`Tallies` holds all statement statistics of a database. It is not thread-safe.

    Each execution is counted once, in a buffer that is merged into the totals every few seconds. Callers get private
    copies. `now` is in Unix seconds.
    """

    def __init__(self) -> None:
        self._latest, self._begun_at = Tally(MAX_SHAPES_PER_SLICE), 0.0
        """This buffer has the executions since `_begun_at`, which are not in the totals yet."""
        self._kinds = Tally(MAX_SHAPES)
        self._clear()

    def _clear(self) -> None:
        """Empty the all-time and windowed statistics per shape, but not those per statement kind."""
        self._all = Tally(MAX_SHAPES)
        self._windows = {name: _Window(length_s) for name, length_s in WINDOWS_S.items()}

    def add(self, shape: Shape, execution: Execution) -> None:
        """Count an execution in the buffer, which is first merged into the totals if it is five seconds old."""
        if not 0 <= execution.finished_at - self._begun_at < _STEP_S:
            self._flush(execution.finished_at)
        self._latest.add(shape, execution)

    def reset(self, now: float) -> None:
        """Reset the statistics, except those by kind, which are Prometheus counters."""
        self._flush(now)
        self._clear()

    def stats(self, now: float, window: str = "") -> list[StatementStats]:
        """Return statistics per normalized statement for the last minute, hour or day, or since the last reset."""
        self._flush(now)
        if not window:
            return self._all.copied()
        found = Tally(MAX_SHAPES)
        self._windows[window].merge_into(found, now)
        return list(found.stats())

    def kinds(self, now: float) -> list[StatementStats]:
        """Return statistics per statement kind since startup."""
        self._flush(now)
        return self._kinds.copied()

    def _flush(self, now: float) -> None:
        """Merge the buffer into the totals, and start a new one."""
        latest, begun_at = self._latest, self._begun_at
        self._begun_at = now
        if not latest.stats():
            return
        self._latest = Tally(MAX_SHAPES_PER_SLICE)
        self._all.merge(latest)
        for window in self._windows.values():
            window.add(begun_at, latest)
        for stats in latest.stats():
            self._kinds.merge_one(stats, overflow_shape(stats.shape.kind))
