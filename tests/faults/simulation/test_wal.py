"""Commits survive simulated power failures, and each injected bug is detected."""

from __future__ import annotations

import pytest

from .events import Violation
from .wal import Bug, Simulation


@pytest.mark.slow_except(1)
def test_no_crash_loses_reorders_or_splits_a_commit() -> None:
    events = set()
    for seed in range(1, 4):
        simulation = Simulation(seed)
        simulation.run()
        events |= simulation.counts.keys()
    assert events >= {
        "concurrent commit",
        "commit on the loop",
        "commit moved to a thread",
        "checkpoint",
        "crash",
    }


@pytest.mark.slow
@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 21):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
