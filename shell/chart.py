"""A result is drawn as a text chart: bars for categories, and lines for numbers or times.

The numeric columns are plotted against the first column. Missing and non-finite values are left out, and control
characters in values never reach the terminal. `commands/plot.py` supplies the rows, and `output.py` the size.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column, Row

from .formats.cells import display_width, pad, show_controls, truncate

_COLOURS = ("cyan", "orange", "green", "magenta", "red", "blue")
_CODES = {"blue": 34, "orange": 33, "green": 32, "red": 31, "magenta": 35, "cyan": 36}
_EIGHTHS = " ▏▎▍▌▋▊▉"
_TICKS_APART_CHARS = 18
"""Each x-axis label of a line chart gets this many characters."""
_COLUMNS_PER_LINE = 5
"""This ratio makes a line chart about twice as wide as it is high."""
_MIN_PLOT_SIZE = (16, 8)
"""plotext needs at least this many columns and lines."""
_MAX_TIMESTAMP_S = datetime(9999, 12, 31, tzinfo=UTC).timestamp()
"""Labels are capped here, because infinity arrives as `datetime.max`, whose timestamp rounds out of range."""


@dataclass(frozen=True, slots=True)
class Chart:
    """A `Chart` holds the x values (`places`) and named series, each with a number or None per x value."""

    places: Sequence[object]
    series: dict[str, list[float | None]]


def chart_of(columns: Sequence[Column], rows: Sequence[Row]) -> Chart | None:
    """Return a result's plot data: the first column as x values, and each other numeric column as a series.

    A single column is plotted against the row numbers. Return None if there are no numbers to plot.
    """
    width = len(columns)
    numeric = [index for index in range(width) if _is_numeric([row[index] for row in rows])]
    drawn = [index for index in numeric if index > 0]
    if width == 1 and numeric:
        return Chart(range(1, len(rows) + 1), {columns[0].name: [_number(row[0]) for row in rows]})
    if not drawn:
        return None
    names = _distinct([columns[index].name for index in drawn])
    return Chart(
        [row[0] for row in rows],
        {name: [_number(row[index]) for row in rows] for name, index in zip(names, drawn, strict=True)},
    )


def draw(chart: Chart, columns: int, lines: int, colour: bool) -> str:
    """Return a text chart: lines if the x values are numbers or times, and bars otherwise.

    It is at most `columns` wide. `lines` limits the height of a line chart or the number of bars.
    """
    points = [_position(x_value) for x_value in chart.places]
    known = [point for point in points if point is not None]
    if len(known) > 1 and len(known) >= sum(x_value is not None for x_value in chart.places):
        return _line_chart(chart, points, columns, lines, colour)
    return _bar_chart(chart, columns, lines, colour)


def _is_numeric(values: Sequence[object]) -> bool:
    """Return whether a column has at least one number and otherwise only NULLs. Booleans are not numbers."""
    known = [value for value in values if value is not None]
    return bool(known) and all(
        isinstance(value, int | float | Decimal) and not isinstance(value, bool) for value in known
    )


def _number(value: object) -> float | None:
    """Return a value as a float, or None if it is not a finite number."""
    if not isinstance(value, int | float | Decimal):
        return None
    number = float(value)
    return number if math.isfinite(number) else None


def _position(x_value: object) -> float | None:
    """Return a value's coordinate on a numeric or time axis, or None if it has none."""
    match x_value:
        case bool():
            return None
        case int() | float() | Decimal():
            return _number(x_value)
        case datetime():
            return (x_value if x_value.tzinfo else x_value.replace(tzinfo=UTC)).timestamp()
        case date():
            return datetime.combine(x_value, time(), UTC).timestamp()
        case _:
            return None


def _distinct(names: Sequence[str]) -> list[str]:
    """Return the column names with a numeric suffix on repeated names."""
    counts = (names[:at].count(name) for at, name in enumerate(names))
    return [f"{name}_{count}" if count else name for name, count in zip(names, counts, strict=True)]


def _bar_chart(chart: Chart, columns: int, lines: int, colour: bool) -> str:
    """Render a bar chart, with the bars of each category on consecutive lines."""
    shown = max(lines // len(chart.series), 1)
    places = ["NULL" if x_value is None else show_controls(str(x_value)) for x_value in chart.places[:shown]]
    numbers = [value for values in chart.series.values() for value in values if value is not None]
    low, high = min(0.0, *numbers, 0.0), max(0.0, *numbers, 0.0)
    texts = {
        name: ["-" if value is None else _format_number(value) for value in values[:shown]]
        for name, values in chart.series.items()
    }
    value_width = max(len(text) for values in texts.values() for text in values)
    place_width = min(max(map(display_width, places)), max(columns // 3, 1))
    bar_width = max(columns - place_width - value_width - 2, 1)
    drawn = _legend(chart, colour)
    for row, x_value in enumerate(places):
        for number, (name, values) in enumerate(chart.series.items()):
            label = pad(truncate(x_value, place_width) if number == 0 else "", place_width)
            bar = _bar(values[row], low, high, bar_width)
            drawn.append(f"{label} {_colorize(bar, number, colour)} {texts[name][row]:>{value_width}}")
    left_out = len(chart.places) - len(places)
    if left_out:
        drawn.append(f"… and {left_out:,} more {'row' if left_out == 1 else 'rows'}")
    return "\n".join(drawn) + "\n"


def _legend(chart: Chart, colour: bool) -> list[str]:
    """Return the legend line, or no lines if there is only one series."""
    if len(chart.series) == 1:
        return []
    names = (
        _colorize("█ ", number, colour) + show_controls(name) for number, name in enumerate(chart.series)
    )
    return ["  ".join(names)]


def _bar(value: float | None, low: float, high: float, width: int) -> str:
    """Render a bar from zero to `value` on a scale from `low` to `high`."""
    if value is None or low == high:
        return " " * width
    cells = width / (high - low)
    zero = round(-low * cells)
    if value < 0:
        length = round(-value * cells)
        return (" " * (zero - length) + "█" * length).ljust(width)
    whole, eighths = divmod(round(value * cells * 8), 8)
    bar = "█" * whole + (_EIGHTHS[eighths] if eighths else "")
    return (" " * zero + bar)[:width].ljust(width)


def _format_number(value: float) -> str:
    """Format a bar's value: whole or with two decimals, or to three digits if it is very small or large."""
    if value == int(value) and abs(value) < 1e15:
        return f"{int(value):,}"
    return f"{value:,.2f}" if 0.1 <= abs(value) < 1e9 else f"{value:.3g}"


def _colorize(text: str, number: int, colour: bool) -> str:
    """Wrap text in the ANSI color of series `number`, or return it unchanged if color is off."""
    return f"\x1b[{_CODES[_COLOURS[number % len(_COLOURS)]]}m{text}\x1b[0m" if colour else text


def _line_chart(chart: Chart, points: Sequence[float | None], columns: int, lines: int, colour: bool) -> str:
    """Render a line chart with one line per series, sorted by x value."""
    import plotext

    legend, figure = _legend(chart, colour), plotext.figure
    plotext.terminal.limit(False, False)
    figure.clear()
    height = min(lines - len(legend), columns // _COLUMNS_PER_LINE)
    figure.plot_size(max(columns, _MIN_PLOT_SIZE[0]), max(height, _MIN_PLOT_SIZE[1]))
    figure.theme("colorless")
    for number, values in enumerate(chart.series.values()):
        known = sorted(
            (point, value)
            for point, value in zip(points, values, strict=True)
            if point is not None and value is not None
        )
        if known:
            xs, ys = zip(*known, strict=True)
            marker = plotext.marker("braille", plotext.pixel(_COLOURS[number % len(_COLOURS)]))
            figure.draw(figure.signal(list(xs), list(ys), marker=marker).lines())
    first = next(x_value for x_value in chart.places if x_value is not None)
    if isinstance(first, date):
        marks = _ticks(
            [point for point in points if point is not None], max(columns // _TICKS_APART_CHARS, 2)
        )
        figure.ruler("x").ticks(marks, _time_labels(marks))
    drawn: str = figure.build().string(colorless=not colour)
    return "\n".join([*legend, drawn.rstrip("\n"), ""])


def _ticks(points: Sequence[float], count: int) -> list[float]:
    """Return `count` evenly spaced axis positions over the range of `points`, or one if they are all equal."""
    low, high = min(points), max(points)
    if low == high:
        return [low]
    return [low + (high - low) * number / (count - 1) for number in range(count)]


def _time_labels(marks: Sequence[float]) -> list[str]:
    """Format timestamps as short axis labels, with a precision that suits their range."""
    moments = [datetime.fromtimestamp(min(mark, _MAX_TIMESTAMP_S), UTC) for mark in marks]
    spread_s = marks[-1] - marks[0]
    form = "%Y-%m-%d" if spread_s > 3 * 86_400 else "%m-%d %H:%M" if spread_s > 43_200 else "%H:%M:%S"
    return [moment.strftime(form) for moment in moments]
