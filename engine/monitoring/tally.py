"""This module aggregates statement statistics by shape, for all time and for the last minute, hour and day.

Memory is bounded. With too many shapes, those with the least total time are merged by statement kind, so totals stay
correct.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection

from .execution import Execution
from .figures import Figures
from .shapes import Shape

MOST_SHAPES = 5000
"""The all-time statistics track at most this many shapes."""
MOST_OF_A_WINDOW = 500
"""Each slice of a window tracks at most this many shapes."""

WINDOWS_S = {"minute": 60, "hour": 3600, "day": 86_400}
"""This maps each window's name to its length."""
_PARTS = 12
_STEP_S = WINDOWS_S["minute"] / _PARTS


class Tally:
    """A `Tally` holds statistics for up to `most` shapes. It is not thread-safe."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._figures: dict[str, Figures] = {}

    def add(self, shape: Shape, one: Execution) -> None:
        """Count an execution."""
        (self._figures.get(shape.fingerprint) or self._new(shape)).add(one)

    def merge(self, other: Tally) -> None:
        """Add all statistics of another tally."""
        for figures in other.figures():
            self.merge_one(figures)

    def merge_one(self, figures: Figures, shape: Shape | None = None) -> None:
        """Add statistics under `shape`, which defaults to their own."""
        shape = shape or figures.shape
        (self._figures.get(shape.fingerprint) or self._new(shape)).merge(figures)

    def figures(self) -> Collection[Figures]:
        """Return the statistics of each shape, including the overflow shapes."""
        return self._figures.values()

    def copied(self) -> list[Figures]:
        """Return a private copy of the statistics."""
        copies = Tally(self._most)
        copies.merge(self)
        return list(copies.figures())

    def _new(self, shape: Shape) -> Figures:
        if len(self._figures) >= self._most:
            self._drop_half()
        figures = self._figures[shape.fingerprint] = Figures(shape)
        return figures

    def _drop_half(self) -> None:
        """Merge the half of the shapes with the least total time into overflow shapes."""
        known = sorted(self._figures.values(), key=lambda one: one.total_s, reverse=True)
        self._figures = {one.shape.fingerprint: one for one in known[: self._most // 2]}
        for figures in known[self._most // 2 :]:
            self.merge_one(figures, others_of(figures.shape.kind))


def others_of(kind: str) -> Shape:
    """Return the overflow shape for statements of a kind that are not tracked individually."""
    return Shape(f"other {kind}", f"(other statements: {kind})", kind)


class _Window:
    """A `_Window` is a sliding window of `length_s` seconds, divided into slices."""

    def __init__(self, length_s: float) -> None:
        self._length_s = length_s
        self._parts: deque[tuple[float, Tally]] = deque()
        """Each slice has a start time and a tally."""

    def add(self, begun_at: float, tally: Tally) -> None:
        """Add a tally that began at `begun_at` and spans less than one slice."""
        if not self._parts or begun_at >= self._parts[-1][0] + self._length_s / _PARTS:
            self._parts.append((begun_at, Tally(MOST_OF_A_WINDOW)))
        self._parts[-1][1].merge(tally)
        self._forget(begun_at)

    def merge_into(self, tally: Tally, now: float) -> None:
        """Add the window's current statistics to `tally`."""
        self._forget(now)
        for _, part in self._parts:
            tally.merge(part)

    def _forget(self, now: float) -> None:
        while self._parts and self._parts[0][0] <= now - self._length_s:
            self._parts.popleft()


class Tallies:
    """`Tallies` holds all statement statistics of a database. It is not thread-safe.

    Each execution is counted once, in a buffer that is merged into the totals every few seconds. Callers get private
    copies. `now` is in Unix seconds.
    """

    def __init__(self) -> None:
        self._latest, self._begun_at = Tally(MOST_OF_A_WINDOW), 0.0
        """This buffer has the executions since `_begun_at`, which are not in the totals yet."""
        self._kinds = Tally(MOST_SHAPES)
        self._clear()

    def _clear(self) -> None:
        self._all = Tally(MOST_SHAPES)
        self._windows = {name: _Window(length_s) for name, length_s in WINDOWS_S.items()}

    def add(self, shape: Shape, one: Execution) -> None:
        """Count an execution."""
        if not 0 <= one.finished_at - self._begun_at < _STEP_S:
            self._settle(one.finished_at)
        self._latest.add(shape, one)

    def reset(self, now: float) -> None:
        """Reset the statistics, except those by kind, which are Prometheus counters."""
        self._settle(now)
        self._clear()

    def figures(self, now: float, window: str = "") -> list[Figures]:
        """Return statistics per shape for one of `WINDOWS_S`, or since the last `reset`."""
        self._settle(now)
        if not window:
            return self._all.copied()
        found = Tally(MOST_SHAPES)
        self._windows[window].merge_into(found, now)
        return list(found.figures())

    def kinds(self, now: float) -> list[Figures]:
        """Return statistics per statement kind since startup."""
        self._settle(now)
        return self._kinds.copied()

    def _settle(self, now: float) -> None:
        """Merge the buffer into the totals, and start a new one."""
        latest, begun_at = self._latest, self._begun_at
        self._begun_at = now
        if not latest.figures():
            return
        self._latest = Tally(MOST_OF_A_WINDOW)
        self._all.merge(latest)
        for window in self._windows.values():
            window.add(begun_at, latest)
        for figures in latest.figures():
            self._kinds.merge_one(figures, others_of(figures.shape.kind))
