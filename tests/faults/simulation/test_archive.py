"""The invariants of WAL archiving hold in simulations, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .archive import Bug, Simulation
from .events import Violation


def test_the_archive_is_a_prefix_of_one_history_and_eventually_complete() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 81):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    assert min(counts[what] for what in ("commit", "failover", "restart", "failed send", "fork")) > 5


@pytest.mark.slow
@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 301):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
