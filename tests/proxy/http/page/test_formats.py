"""Durations and quantities are formatted for readability."""

from __future__ import annotations

import pytest

from duckraft.proxy.http.page.formats import compact_number, count, duration


@pytest.mark.parametrize(
    ("seconds", "told"),
    [(0, "0 ms"), (0.0259, "26 ms"), (59.9, "59 s"), (200, "3 min 20 s"), (3600, "1 h"), (90061, "1 d 1 h")],
)
def test_a_duration_has_its_two_largest_units(seconds: float, told: str) -> None:
    assert duration(seconds) == told


def test_statistics_show_their_significant_digits() -> None:
    assert [compact_number(value) for value in (0, 0.01234, 1.234, 99.96, 12345.6)] == [
        "0",
        "0.012",
        "1.23",
        "100",
        "12,346",
    ]


def test_one_is_singular() -> None:
    assert (count(1, "table"), count(1200, "table")) == ("1 table", "1,200 tables")
