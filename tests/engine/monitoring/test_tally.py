"""Tallies support time windows and resets, and keep a bounded number of shapes."""

from __future__ import annotations

import pytest

from duckraft.engine.monitoring import tally
from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.shapes import Shape, shape_of
from duckraft.engine.monitoring.statement_stats import StatementStats
from duckraft.engine.monitoring.tally import Tallies, Tally

ONE = shape_of("SELECT 1")


def ran(at: float, duration_s: float = 0.001) -> Execution:
    return Execution("SELECT 1", "s1", at - duration_s, finished_at=at, duration_s=duration_s)


def calls(figures: list[StatementStats]) -> int:
    return sum(one.calls for one in figures)


def test_a_window_counts_the_statements_that_ended_in_it() -> None:
    tallies = Tallies()
    start = 1_700_000_000.0
    for minute in range(30 * 60):
        tallies.add(ONE, ran(start + minute * 60))
    now = start + 30 * 3600 - 30
    assert calls(tallies.stats(now)) == 1800
    assert calls(tallies.stats(now, "minute")) == 1
    assert calls(tallies.stats(now, "hour")) == pytest.approx(60, abs=6)
    assert calls(tallies.stats(now, "day")) == pytest.approx(1440, abs=125)
    assert calls(tallies.stats(now + 3600, "hour")) == 0


def test_a_reset_forgets_the_statements_and_keeps_the_counters() -> None:
    tallies = Tallies()
    tallies.add(ONE, ran(100.0))
    tallies.reset(101.0)
    tallies.add(ONE, ran(102.0))
    assert [calls(tallies.stats(103.0, window)) for window in ("", "minute")] == [1, 1]
    assert calls(tallies.kinds(103.0)) == 2


def test_a_clock_that_is_set_back_loses_nothing() -> None:
    tallies = Tallies()
    for at in (5000.0, 100.0, 101.0, 4000.0):
        tallies.add(ONE, ran(at))
    assert calls(tallies.stats(4001.0)) == 4


def test_eviction_keeps_costly_shapes_and_correct_totals() -> None:
    small = Tally(10)
    for number in range(1000):
        shape = Shape(str(number), f"SELECT a{number}", "query")
        small.add(shape, ran(number, duration_s=1.0 if number % 250 == 3 else 0.001))
        assert len(small.stats()) <= 11
    names = {one.shape.fingerprint for one in small.stats()}
    assert {"3", "253", "503", "753", "other query"} <= names
    assert calls(list(small.stats())) == 1000


@pytest.mark.slow
def test_a_hundred_thousand_shapes_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tally, "MAX_SHAPES", 200)
    tallies = Tallies()
    for number in range(100_000):
        tallies.add(Shape(str(number), "", "query"), ran(number / 100))
    figures = tallies.stats(1000.0)
    assert len(figures) <= 201
    assert calls(figures) == 100_000
