"""Groups are restored to a consistent snapshot despite clock skew, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .restoring import Bug, Simulation


def run_seeds(bug: Bug | None) -> Counter[str]:
    counts = Counter[str]()
    for seed in range(1, 61):
        simulation = Simulation(seed, bug)
        simulation.run()
        counts += simulation.counts
    return counts


def test_each_transaction_is_in_all_groups_or_none_at_every_time() -> None:
    counts = run_seeds(None)
    assert min(counts[what] for what in ("restored", "settled", "failed", "answer lost", "clock jumped")) > 30


@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    with pytest.raises(Violation):
        run_seeds(bug)
