"""Distributed commits and reads are correct in simulations, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .groups import Bug, Simulation


@pytest.mark.slow
def test_invariants_hold_under_all_kinds_of_faults() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 101):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    # A simulation in which nothing goes wrong, or nothing is ever read, would show nothing.
    assert (
        min(
            counts[what] for what in ("committed", "read", "failed", "settled", "answer lost", "clock jumped")
        )
        > 50
    )
    assert min(counts[what] for what in ("prepared by a user", "batch committed", "batch declined")) > 50


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 301):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
