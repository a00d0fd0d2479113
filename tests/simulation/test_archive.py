"""The rules by which a log comes into its archive hold in simulations, and each fault in them is found."""

from __future__ import annotations

from collections import Counter

import pytest

from .archive import Bug, Simulation
from .events import Violation


def test_the_archive_has_the_beginning_of_one_history_and_in_the_end_all() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 81):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    assert min(counts[what] for what in ("commit", "failover", "restart", "failed send", "fork")) > 5


@pytest.mark.slow
@pytest.mark.parametrize("bug", Bug)
def test_a_planted_fault_is_found(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 301):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
