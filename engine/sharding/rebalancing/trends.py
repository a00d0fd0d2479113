"""Metrics are recorded over the last day, to detect linear trends in them.

Memory is bounded per metric, and is freed when the metric disappears. A trend requires ten minutes of nearly linear
data, so a step or an oscillation does not count. The caller decides when to measure, and `forecasts.py` interprets the
trends.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import correlation, linear_regression

Point = tuple[float, float]
"""A point is a time in seconds and the value at that time."""

MIN_SPAN_S = 600.0
_MAX_SPAN_S = 86_400.0
_SAMPLE_INTERVAL_S = 60.0
_MIN_POINTS, _MAX_POINTS = 3, 48
_MIN_CORRELATION = 0.9
"""A trend needs at least this correlation. A single step in the middle gives 0.87."""


class History:
    """This class stores a time series for each named metric. It is not thread-safe."""

    def __init__(self) -> None:
        self._points: dict[str, list[Point]] = {}

    def note(self, at_s: float, values: Mapping[str, float | None]) -> None:
        """Add each metric's value to its history, at most once a minute, and forget the metrics that are absent.

        A value of None means that the metric could not be measured.
        """
        self._points = {name: self._points.get(name, []) for name in values}
        for name, value in values.items():
            points = self._points[name]
            if value is not None and (not points or at_s - points[-1][0] >= _SAMPLE_INTERVAL_S):
                points[:] = [point for point in points if at_s - point[0] <= _MAX_SPAN_S]
                points.append((at_s, value))
                if len(points) > _MAX_POINTS:
                    # Drop the point whose neighbors are closest, so that the rest stay evenly spaced.
                    del points[
                        min(range(1, _MAX_POINTS), key=lambda at: points[at + 1][0] - points[at - 1][0])
                    ]

    def trends(self) -> dict[str, float]:
        """Return the growth per second of each metric that has a trend."""
        found = {name: trend(points) for name, points in self._points.items()}
        return {name: slope for name, slope in found.items() if slope is not None}


def trend(points: Sequence[Point]) -> float | None:
    """Return the slope of the points, or None if they are too few or not nearly linear."""
    if len(points) < _MIN_POINTS or points[-1][0] - points[0][0] < MIN_SPAN_S:
        return None
    times, values = [at_s for at_s, _ in points], [value for _, value in points]
    if min(values) == max(values):
        return 0.0
    if abs(correlation(times, values)) < _MIN_CORRELATION:
        return None
    return linear_regression(times, values).slope
