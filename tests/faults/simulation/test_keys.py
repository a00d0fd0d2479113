"""Key maps and compaction lose nothing in simulations, and each injected bug is detected."""

from __future__ import annotations

from collections import Counter

import pytest

from .events import Violation
from .keys import Bug, Simulation

pytestmark = pytest.mark.slow

TRIED_FIRST = {Bug.DUCKDB_VACUUMS: 2, Bug.FLUSHES_DURING_MOVE: 9}
"""These seeds found a bug last. They only save time: after a change of the simulation, the others follow."""


def test_no_key_is_duplicated_and_no_update_is_lost() -> None:
    counts: Counter[str] = Counter()
    for seed in (1, 2):
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    wanted = (
        "moved rows",
        "refused duplicates",
        "statements during compaction",
        "moves during a lookup",
        "copied extents",
        "pruned segments",
        "yields",
    )
    assert min(counts[what] for what in wanted) > 0


@pytest.mark.parametrize("bug", Bug)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def run_all() -> None:
        for seed in sorted(range(1, 31), key=lambda seed: seed != TRIED_FIRST.get(bug)):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        run_all()
