"""The memtable's invariants hold in simulations, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .memtable import Bug, Simulation

pytestmark = pytest.mark.slow

SYMPTOMS = {
    Bug.SNAPSHOT_NEWER_THAN_VERSION: "a scan of t gave",
    Bug.DELTA_COUNTS_TWICE: "a scan of delta gave",
    Bug.CUT_OLDER_THAN_ARRIVAL: "a scan of",
}


def test_readers_see_acknowledged_commits_in_every_interleaving() -> None:
    counts: Counter[str] = Counter()
    for seed in range(1, 7):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    # A simulation in which nothing goes wrong, or nothing is ever committed, would show nothing.
    wanted = ("commit", "commit batch", "lookup", "flush", "bulk write", "failed call", "scan")
    assert min(counts[what] for what in wanted) > 20
    assert (
        min(
            counts[what]
            for what in ("overlay", "shared flush", "repeated scan", "scan during a flush's commit")
        )
        > 0
    )


@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in range(1, 41):
            Simulation(seed, bug).run()

    with pytest.raises(Violation, match=SYMPTOMS.get(bug)):
        live_through_all()
