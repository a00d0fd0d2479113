"""Estimates are corrected by observed row counts."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.estimates import CardinalitySource, Estimate, Estimates


def estimate_of(estimates: Estimates, value: object, guess: float) -> Estimate:
    return estimates.of(f"FROM t WHERE v > {value}", "rows", CardinalitySource.RESULT, guess)


@pytest.mark.parametrize(("guess", "rows"), [(10_000, 30_000), (10_000, 3000), (1, 2000), (2000, 0)])
def test_a_close_estimate_is_not_corrected(guess: int, rows: int) -> None:
    estimates = Estimates()
    assert not estimates.learn(estimate_of(estimates, 1, guess), rows)
    assert (estimate_of(estimates, 1, guess).rows, len(estimates)) == (guess, 0)


def test_feedback_scales_with_the_table_and_is_the_default_for_other_literals() -> None:
    estimates = Estimates()
    assert estimates.learn(estimate_of(estimates, 1, 10_000), 100)
    assert [estimate_of(estimates, 1, 20_000).rows, estimate_of(estimates, 2, 10_000).rows] == [200, 100]
    assert estimate_of(estimates, "w", 10_000).rows == 10_000
    assert estimates.learn(estimate_of(estimates, 2, 10_000), 9000)
    assert [estimate_of(estimates, value, 10_000).rows for value in (1, 2)] == [100, 10_000]


def test_repeated_misestimates_are_replanned_with_backoff() -> None:
    estimates = Estimates()
    anew = [estimates.learn(estimate_of(estimates, "$1", 10_000), rows) for rows in [1, 1_000_000] * 50]
    assert [run for run, is_anew in enumerate(anew, 1) if is_anew] == [1, 2, 4, 8, 16, 32, 64]


def test_stored_feedback_is_bounded() -> None:
    estimates = Estimates(capacity=10)
    for value in range(100):
        estimates.learn(estimate_of(estimates, f"c{value}", 10_000), 0)
    assert len(estimates) == 10
    assert [estimate_of(estimates, column, 10_000).rows for column in ("c0", "c99")] == [10_000, 0]
