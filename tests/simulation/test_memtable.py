"""The rules by which DuckDB gets commits later than the log hold in simulations, and each fault in them is found."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .memtable import Bug, Simulation

pytestmark = pytest.mark.slow


def test_readers_see_what_is_acknowledged_whatever_comes_between() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 7):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    # A simulation in which nothing goes wrong, or nothing is ever committed, would show nothing.
    wanted = ("commit", "commit batch", "lookup", "flush", "bulk write", "failed call", "scan")
    assert min(counts[what] for what in wanted) > 20
    assert counts["overlay"]


@pytest.mark.parametrize("bug", Bug)
def test_a_planted_fault_is_found(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 41):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
