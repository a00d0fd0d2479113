"""What is learned of a count, and what is not."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.estimates import CardinalitySource, Estimate, Estimates


def of(estimates: Estimates, value: object, guess: float) -> Estimate:
    return estimates.of(f"FROM t WHERE v > {value}", "rows", CardinalitySource.RESULT, guess)


@pytest.mark.parametrize(("guess", "rows"), [(10_000, 30_000), (10_000, 3000), (1, 2000), (2000, 0)])
def test_a_guess_that_is_near_enough_stays(guess: int, rows: int) -> None:
    estimates = Estimates()
    assert not estimates.learn(of(estimates, 1, guess), rows)
    assert (of(estimates, 1, guess).rows, len(estimates)) == (guess, 0)


def test_a_lesson_grows_with_the_table_and_holds_for_other_literals_until_they_have_their_own() -> None:
    estimates = Estimates()
    assert estimates.learn(of(estimates, 1, 10_000), 100)
    assert [of(estimates, 1, 20_000).rows, of(estimates, 2, 10_000).rows] == [200, 100]
    assert of(estimates, "w", 10_000).rows == 10_000
    assert estimates.learn(of(estimates, 2, 10_000), 9000)
    assert [of(estimates, value, 10_000).rows for value in (1, 2)] == [100, 10_000]


def test_what_is_off_every_time_is_planned_ever_more_seldom() -> None:
    estimates = Estimates()
    anew = [estimates.learn(of(estimates, "$1", 10_000), rows) for rows in [1, 1_000_000] * 50]
    assert [run for run, is_anew in enumerate(anew, 1) if is_anew] == [1, 2, 4, 8, 16, 32, 64]


def test_it_is_bounded() -> None:
    estimates = Estimates(capacity=10)
    for value in range(100):
        estimates.learn(of(estimates, f"c{value}", 10_000), 0)
    assert len(estimates) == 10
    assert [of(estimates, column, 10_000).rows for column in ("c0", "c99")] == [10_000, 0]
