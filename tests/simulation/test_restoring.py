"""Groups are restored to one moment whatever their clocks say, and each fault in the rule would be found."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .restoring import Bug, Simulation


def live_through_all(bug: Bug | None) -> Counter[str]:
    counts = Counter[str]()
    for seed in range(1, 61):
        simulation = Simulation(seed, bug)
        simulation.run()
        counts += simulation.counts
    return counts


def test_each_transaction_is_in_all_groups_or_none_at_every_time() -> None:
    counts = live_through_all(None)
    assert min(counts[what] for what in ("restored", "settled", "failed", "answer lost", "clock jumped")) > 30


@pytest.mark.parametrize("bug", Bug)
def test_a_planted_fault_is_found(bug: Bug) -> None:
    with pytest.raises(Violation):
        live_through_all(bug)
