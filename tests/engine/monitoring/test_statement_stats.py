"""Statement statistics give percentiles, can be merged, and tolerate invalid durations."""

from __future__ import annotations

import random

import pytest

from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.shapes import shape_of
from duckraft.engine.monitoring.statement_stats import StatementStats


def stats_of(*durations_s: float) -> StatementStats:
    figures = StatementStats(shape_of("SELECT 1"))
    for duration_s in durations_s:
        figures.add(Execution("SELECT 1", "s1", 0.0, finished_at=1.0, duration_s=duration_s, rows=2))
    return figures


def test_a_percentile_is_wrong_by_five_percent_at_most() -> None:
    chance = random.Random(7)
    durations = [chance.lognormvariate(-7, 2) for _ in range(5000)]
    figures = stats_of(*durations)
    for percent in (50, 95, 99):
        exact = sorted(durations)[len(durations) * percent // 100]
        assert figures.percentile_s(percent) == pytest.approx(exact, rel=0.05)
    assert figures.percentile_s(100) <= figures.max_s == max(durations)


def test_merged_statistics_equal_those_collected_together() -> None:
    merged = stats_of(0.001, 0.2)
    merged.merge(stats_of(0.03))
    together = stats_of(0.001, 0.2, 0.03)
    for name in StatementStats.__slots__:
        assert getattr(merged, name) == getattr(together, name)


def test_invalid_durations_are_still_counted() -> None:
    figures = stats_of(-1.0, 0.0, 1e300)
    assert figures.calls == sum(figures.buckets.values()) == 3
    assert StatementStats(shape_of("SELECT 1")).percentile_s(50) == 0
