"""Resharding preserves all rows in simulations, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .resharding import Simulation
from .resharding_faults import Bug
from .resharding_mover import FAULTS

MUST_HAPPEN = (
    *FAULTS,
    *(f"switched from {old} to {new}" for old in ("home", "groups") for new in ("home", "groups")),
    *("trimmed", "followed backwards", "reversed", "confirmed", "cancelled", "paused", "resumed"),
    *("keys in parts", "keys with many rows", "compared by rows", "compared behind fences"),
    *("fence timed out", "surprised behind fences", "decision in doubt", "asked by a deposed coordinator"),
    *("committed in several sites", "waited at a fence", "planned anew", "read", "read at a replica"),
)

AIMS = {
    Bug.FENCE_NOT_DURABLE: ("Decide", "site lost"),
    Bug.SHADOW_NOT_DURABLE: ("Swap", "site lost"),
    Bug.NO_EPOCH_CHECK: ("Write", "request late"),
    Bug.CLAIM_INHERITED: ("Take", "site lost"),
    Bug.SWAPPED_TWICE: ("Swap", "answer lost"),
    Bug.OLD_SWAP_UNFENCES: ("Swap", "request late"),
    Bug.DROP_UNNOTED: ("Claim", "request late"),
    Bug.TAKEN_AGAIN: ("Take", "answer lost"),
    Bug.DECIDED_WITHOUT_LOCK: ("Decide", "deposed"),
    Bug.UNFENCED_IN_DOUBT: ("Decide", "request late"),
}
"""These show when one fault meets one kind of request, which one seed in fifty is about."""


@pytest.mark.slow
def test_invariants_hold_under_all_kinds_of_faults() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 101):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    assert [what for what in MUST_HAPPEN if counts[what] < 3] == []


def test_a_seed_determines_the_simulation() -> None:
    first: list[str] = []
    second: list[str] = []
    Simulation(7, trace=first.append).run()
    Simulation(7, trace=second.append).run()
    assert first == second != []


@pytest.mark.slow_except(8)
@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 301):
            Simulation(seed, bug, aim=AIMS.get(bug)).run()

    with pytest.raises(Violation):
        live_through_all()
