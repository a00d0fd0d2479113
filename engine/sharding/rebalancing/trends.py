"""How figures have changed over the last day, and whether that is a trend.

Promises: bounded memory for each figure, and none for one that is measured no more. A trend is told only of what was
measured for ten minutes, and lies near a line: a step, or an up and down, is none.
Leaves to others: when to measure, and what follows from a trend (`forecasts.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import correlation, linear_regression

Point = tuple[float, float]
"""A moment in seconds, and the figure then."""

SPAN_LEAST_S = 600.0
_SPAN_MOST_S = 86_400.0
_APART_S = 60.0
_POINTS_LEAST, _POINTS_MOST = 3, 48
_NEAR_A_LINE = 0.9
"""Of the correlation. That of one step in the middle is 0.87."""


class History:
    """Figures by their names. One thread at a time."""

    def __init__(self) -> None:
        self._points: dict[str, list[Point]] = {}

    def note(self, at_s: float, figures: Mapping[str, float | None]) -> None:
        """All figures that there are at a moment; None for one that could not be measured."""
        self._points = {name: self._points.get(name, []) for name in figures}
        for name, figure in figures.items():
            points = self._points[name]
            if figure is not None and (not points or at_s - points[-1][0] >= _APART_S):
                points[:] = [point for point in points if at_s - point[0] <= _SPAN_MOST_S]
                points.append((at_s, figure))
                if len(points) > _POINTS_MOST:
                    # The one whose neighbours are closest, so that those which stay are evenly apart.
                    del points[
                        min(range(1, _POINTS_MOST), key=lambda at: points[at + 1][0] - points[at - 1][0])
                    ]

    def trends(self) -> dict[str, float]:
        """By how much they grow in a second, for those that have a trend."""
        found = {name: trend(points) for name, points in self._points.items()}
        return {name: slope for name, slope in found.items() if slope is not None}


def trend(points: Sequence[Point]) -> float | None:
    """The slope of the line that the points lie near; None if they are too few, or there is none."""
    if len(points) < _POINTS_LEAST or points[-1][0] - points[0][0] < SPAN_LEAST_S:
        return None
    moments, figures = [at_s for at_s, _ in points], [figure for _, figure in points]
    if min(figures) == max(figures):
        return 0.0
    if abs(correlation(moments, figures)) < _NEAR_A_LINE:
        return None
    return linear_regression(moments, figures).slope
