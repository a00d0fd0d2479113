"""SVG charts cover the last 15 minutes. `static/page.js` shows the values under the pointer."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from duckraft.engine.lazy import dataclass

from ..history import STEP_S, Point
from ..html import Html, element, join
from ..snapshot import Snapshot
from .formats import compact_number, time_element

_WIDTH, _HEIGHT = 360, 90
_MIN_POINTS = 24
"""The time axis spans at least this many points."""

Scale = Callable[[float], float]
"""A scale maps a value to its height, from 0 to 1."""


@dataclass(frozen=True, slots=True)
class Line:
    """A `Line` is a data series, with None for missing values. `colour` is its class in `page.css`."""

    name: str
    colour: str
    values: Sequence[float | None]


def charts(snapshot: Snapshot) -> Html:
    """Render the throughput, latency and concurrency charts."""
    points = snapshot.points
    if not points:
        return element("p", f"The first data points will appear within {2 * STEP_S:g} s.", class_="none")
    return join(
        (
            _chart(
                "Statements",
                "per second",
                points,
                Line("all", "first", [point.statements_per_s for point in points]),
                Line("failed", "bad", [point.errors_per_s for point in points]),
            ),
            _chart(
                "Latency",
                "ms",
                points,
                Line("p95", "first", [_ms(point.p95_s) for point in points]),
                Line("median", "second", [_ms(point.median_s) for point in points]),
                is_logarithmic=True,
            ),
            _chart(
                "Concurrent statements",
                "",
                points,
                Line("running", "first", [point.running for point in points]),
                Line("queued", "second", [point.queued for point in points]),
            ),
        )
    )


def _ms(seconds: float | None) -> float | None:
    """Convert seconds to milliseconds, keeping None."""
    return None if seconds is None else seconds * 1000


def _chart(
    title: str, unit: str, points: Sequence[Point], *lines: Line, is_logarithmic: bool = False
) -> Html:
    """Render data series as an SVG line chart, with a title, the latest values and axis labels."""
    known = [value for line in lines for value in line.values if value is not None]
    low, high, scale = logarithmic(known) if is_logarithmic else linear(known)
    slots = max(len(points), _MIN_POINTS)
    latest = [
        element("span", element("b", _format_value(line.values[-1]), class_=line.colour), f" {line.name} ")
        for line in lines
    ]
    paths = [
        element("path", d=path(line.values, slots, scale), class_=line.colour) for line in reversed(lines)
    ]
    drawing = element(
        "svg", *paths, viewBox=f"0 0 {_WIDTH} {_HEIGHT}", preserveAspectRatio="none", aria_hidden="true"
    )
    data = {
        "unit": unit,
        "slots": slots,
        "ends": round(points[-1].at * 1000),
        "step": STEP_S * 1000,
        "lines": {line.name: list(map(_format_value, line.values)) for line in lines},
    }
    begins = datetime.fromtimestamp(points[-1].at - (slots - 1) * STEP_S, UTC)
    return element(
        "figure",
        element("figcaption", element("h3", title, element("small", f" {unit}")), element("p", *latest)),
        element(
            "div",
            drawing,
            element("span", compact_number(high)),
            class_="drawing",
            data_chart=json.dumps(data),
        ),
        element(
            "p",
            element("span", compact_number(low)),
            time_element(begins),
            element("span", "now"),
            class_="axis",
        ),
        data_key=title,
    )


def _format_value(value: float | None) -> str:
    """Format a chart value compactly, or as a dash if it is missing."""
    return "–" if value is None else compact_number(value)


def path(values: Sequence[float | None], slots: int, scale: Scale) -> str:
    """Return an SVG path through the values that ends at the right edge, with gaps for None."""
    steps: list[str] = []
    pen = "M"
    for index, value in enumerate(values, start=slots - len(values)):
        if value is None:
            pen = "M"
            continue
        x, y = index * _WIDTH / (slots - 1), _HEIGHT - 1 - scale(value) * (_HEIGHT - 2)
        steps.append(f"{pen}{x:.1f} {y:.1f}")
        if pen == "M":
            steps.append("h0")  # A single value is a dot.
        pen = "L"
    return "".join(steps)


def linear(values: Sequence[float]) -> tuple[float, float, Scale]:
    """Return the bounds and scale of a linear axis from 0 to the next of 1, 2, 5, 10, 20, …"""
    greatest = max(values, default=0)
    if greatest <= 0:
        return 0.0, 1.0, lambda value: value
    unit = 10.0 ** math.floor(math.log10(greatest))
    high = next(unit * step for step in (1, 2, 5, 10) if greatest <= unit * step * 1.0001)
    return 0.0, high, lambda value: value / high


def logarithmic(values: Sequence[float]) -> tuple[float, float, Scale]:
    """Return the bounds and scale of an axis between powers of ten, on which an outlier does not flatten the rest."""
    found = [value for value in values if value > 0] or [1.0]
    low = math.floor(math.log10(min(found)))
    high = max(low + 1, math.ceil(math.log10(max(found))))
    return (
        10.0**low,
        10.0**high,
        lambda value: (math.log10(max(value, 10.0**low)) - low) / (high - low),
    )
