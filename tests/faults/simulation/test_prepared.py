"""Prepared transactions survive simulated crashes, and each injected bug is detected."""

from __future__ import annotations

import pytest

from .events import Violation
from .prepared import Bug, Simulation


def test_prepared_transactions_survive_crashes_and_checkpoints() -> None:
    simulation = Simulation(1)
    simulation.run()
    assert all(simulation.counts[what] for what in ("commit prepared", "checkpoint", "crash during a step"))


@pytest.mark.slow
@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 11):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()
