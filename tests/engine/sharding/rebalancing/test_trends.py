"""Trends are detected in the history of a metric."""

from __future__ import annotations

import pytest

from duckraft.engine.sharding.rebalancing.trends import History, trend


def test_linear_growth_is_a_trend_after_ten_minutes() -> None:
    history = History()
    for at_s in range(0, 601, 30):
        assert history.trends() == {}
        history.note(at_s, {"rising": 5 + 2 * at_s, "flat": 7})
    assert history.trends() == {"rising": pytest.approx(2), "flat": 0}


def test_steps_and_oscillations_are_not_trends() -> None:
    assert trend([(at * 100, at >= 10) for at in range(20)]) is None
    assert trend([(at * 100, at % 2) for at in range(20)]) is None


def test_a_trend_covers_exactly_the_last_day() -> None:
    history = History()
    for at_s in range(0, 3 * 86_400, 300):
        history.note(at_s, {"turned": -abs(at_s - 86_400), "spike": at_s + (at_s % 7200) * 2})
    assert history.trends() == {"turned": pytest.approx(-1), "spike": pytest.approx(1, abs=0.2)}


def test_history_survives_a_gap_but_not_removal_of_the_metric() -> None:
    history = History()
    for at_s in range(0, 1000, 100):
        history.note(at_s, {"a": at_s, "b": at_s})
    history.note(1000, {"a": None})
    history.note(1100, {"a": 1100, "b": 1100})
    assert history.trends() == {"a": pytest.approx(1)}
