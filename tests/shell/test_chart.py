"""Results are drawn as charts."""

from __future__ import annotations

from datetime import date, datetime

import pytest

from duckraft.engine.types import Column, Row
from duckraft.shell.chart import chart_of, draw
from duckraft.shell.formats.cells import display_width


def _drawn(names: str, rows: list[Row], columns: int = 40, lines: int = 12, colour: bool = False) -> str:
    chart = chart_of([Column(name, "") for name in names.split()], rows)
    assert chart is not None
    return draw(chart, columns, lines, colour)


def test_bars_are_proportional_to_their_values() -> None:
    bars = _drawn("carrier flights", [("UA", 40), ("漢字", 20), (None, None)]).splitlines()
    assert [(bar[:4].split()[0], bar.count("█"), bar.split()[-1]) for bar in bars] == [
        ("UA", 32, "40"),
        ("漢字", 16, "20"),
        ("NULL", 0, "-"),
    ]
    assert {display_width(bar) for bar in bars} == {40}


def test_bars_below_zero_go_to_the_left() -> None:
    low, high = _drawn("name value", [("a", -5), ("b", 5)]).splitlines()
    assert low.rindex("█") < high.index("█")


def test_several_columns_have_a_legend_and_a_bar_each() -> None:
    legend, first, second = _drawn("name x y", [("a", 1, 2.5)]).splitlines()
    assert legend == "█ x  █ y"
    assert first.split()[0] == "a"
    assert second.endswith("2.50")


def test_omitted_rows_are_counted() -> None:
    assert _drawn("name x", [(str(i), i) for i in range(13)]).endswith("… and 1 more row\n")


def test_a_time_series_is_a_line_with_a_date_axis() -> None:
    chart = _drawn("day flights", [(date(2013, 1, 1 + day), day) for day in range(30)])
    assert "2013-01-01" in chart.splitlines()[-1]
    assert "\x1b" not in chart
    assert "\x1b[" in _drawn("i x", [(1, 2), (2, 3)], colour=True)


@pytest.mark.parametrize("columns", [1, 10, 200])
def test_a_chart_is_drawn_at_any_window_size(columns: int) -> None:
    assert _drawn("i x", [(1, 2.0), (3, float("nan")), (2, 3.0)], columns)
    assert _drawn("name x", [("a", 2)], columns)


def test_an_infinite_timestamp_can_be_plotted() -> None:
    chart = _drawn("at x", [(datetime(2020, 1, 1), 1), (datetime.max, 2)])
    assert "9999-12-31" in chart.splitlines()[-1]


def test_a_value_cannot_inject_terminal_escapes() -> None:
    assert "\x1b" not in _drawn("name x\x1b[2J y", [("\x1b[2J", 2, 3)])


def test_a_single_column_is_drawn_in_the_order_of_its_rows() -> None:
    assert len(_drawn("x", [(1,), (5,), (3,)]).splitlines()) == 8


def test_a_chart_requires_numbers() -> None:
    assert chart_of([Column("a", ""), Column("b", "")], [("x", True), ("y", None)]) is None
    assert chart_of([Column("a", "")], []) is None


def test_columns_of_one_name_are_all_drawn() -> None:
    assert "x_2" in _drawn("name x x x", [("a", 1, 2, 3)])
