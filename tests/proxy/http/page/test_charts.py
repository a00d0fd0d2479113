"""Charts draw lines on linear or logarithmic scales."""

from __future__ import annotations

import pytest

from duckraft.proxy.http.page.charts import linear, logarithmic, path


def test_a_line_ends_at_the_right_and_has_a_gap_where_there_is_no_value() -> None:
    drawn = path([0, 10, None, 5], 5, lambda value: value / 10)
    assert drawn == "M90.0 89.0h0L180.0 1.0M360.0 45.0h0"
    assert path([None, None], 5, lambda value: value) == ""


@pytest.mark.parametrize(
    ("value", "most"), [(0, 1), (0.03, 0.05), (1, 1), (1.1, 2), (20, 20), (21, 50), (99, 100), (100, 100)]
)
def test_a_scale_ends_at_a_round_number(value: float, most: float) -> None:
    _, end, scale = linear([0, value])
    assert end == pytest.approx(most)
    assert scale(end) == pytest.approx(1)


def test_a_logarithmic_scale_lies_between_powers_of_ten() -> None:
    least, most, scale = logarithmic([0, 3, 2000])
    assert (least, most) == (1, 10_000)
    assert [scale(value) for value in (0, 1, 100, 10_000)] == pytest.approx([0, 0, 0.5, 1])
    assert logarithmic([])[:2] == (1, 10)
