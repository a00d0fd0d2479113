"""Raft's invariants hold in simulations, and each injected bug is detected within a stated number of seeds."""

from __future__ import annotations

from collections import Counter

import pytest
from click.testing import CliRunner

from .__main__ import main
from .cluster import Rates
from .events import Violation
from .raft import Simulation
from .raft_bugs import Bug

SEEDS = range(1, 201)

FOUND_WITHIN = {
    Bug.TERM_NOT_PERSISTED: 20,
    Bug.REPLY_BEFORE_SYNC: 20,
    Bug.LOG_NOT_COMPARED: 20,
    Bug.APPEND_TRUNCATES: 20,
    Bug.READ_WITHOUT_ROUND: 100,
    Bug.READ_BEFORE_COMMIT: 100,
    Bug.PRE_VOTE_COUNTED: 100,
    Bug.COMMIT_NOT_BOUNDED: 100,
    Bug.CHANGES_TOGETHER: 200,
    Bug.CHANGE_IGNORED: 200,
    Bug.VOTE_NOT_PERSISTED: 300,
    Bug.COMMIT_AHEAD_OF_DISK: 500,
    Bug.NO_FLOW_CONTROL: 20,
    Bug.QUIESCES_EARLY: 100,
    Bug.DETECTOR_IGNORED: 100,
}
"""So many seeds, from 1, are enough to find a fault."""

TRIED_FIRST = {
    Bug.CHANGES_TOGETHER: 92,
    Bug.CHANGE_IGNORED: 176,
    Bug.VOTE_NOT_PERSISTED: 61,
    Bug.COMMIT_AHEAD_OF_DISK: 452,
    Bug.QUIESCES_EARLY: 93,
    Bug.DETECTOR_IGNORED: 13,
}
"""The seeds among them that found it last. They only save time: after a change of the simulation, the others follow."""

RARE = {
    Bug.OLDER_TERM_COUNTED: 1000,
    Bug.CHANGE_BEFORE_COMMIT: 2500,
}
"""The same for those that would take a test too long: `python -m tests.faults.simulation raft --bug NAME --seeds N`."""


@pytest.mark.slow
def test_invariants_hold_under_all_kinds_of_faults() -> None:
    counts: Counter[str] = Counter()
    for seed in SEEDS:
        simulation = Simulation(seed)
        simulation.run()
        counts += simulation.counts
    # A simulation in which nothing goes wrong, or nothing is ever committed, would show nothing.
    wanted = (
        "committed",
        "reads",
        "leaders",
        "crashes",
        "pauses",
        "partitions",
        "asked while busy",
        "quiescent",
    )
    assert min(counts[what] for what in wanted) > len(SEEDS)


@pytest.mark.slow
@pytest.mark.parametrize("bug", FOUND_WITHIN)
def test_an_injected_bug_is_detected(bug: Bug) -> None:
    def live_through_all() -> None:
        for seed in sorted(range(1, FOUND_WITHIN[bug] + 1), key=lambda seed: seed != TRIED_FIRST.get(bug)):
            Simulation(seed, bug).run()

    with pytest.raises(Violation):
        live_through_all()


def test_every_bug_has_a_seed_budget_or_is_listed_as_rare() -> None:
    assert {*FOUND_WITHIN, *RARE} == set(Bug)


def test_without_faults_the_first_leader_stays_until_it_is_asked_to_hand_over() -> None:
    lines: list[str] = []
    simulation = Simulation(1, rates=Rates(), trace=lines.append)
    simulation.run()
    handed_over = sum("step TimeoutNow" in line for line in lines)
    assert 1 <= simulation.counts["leaders"] <= 1 + handed_over


@pytest.mark.slow
def test_a_seed_determines_the_simulation() -> None:
    def trace(seed: int) -> list[str]:
        lines: list[str] = []
        Simulation(seed, trace=lines.append).run()
        return lines

    assert trace(5) == trace(5)
    assert trace(5) != trace(6)


@pytest.mark.slow
def test_the_command_says_which_seed_failed_and_how_to_replay_it() -> None:
    good = CliRunner().invoke(main, ["raft", "--seeds", "3"])
    assert good.exit_code == 0
    assert "3 simulations" in good.output
    bad = CliRunner().invoke(main, ["raft", "--bug", Bug.REPLY_BEFORE_SYNC.name, "--seeds", "100"])
    assert bad.exit_code == 1
    replay = bad.output.splitlines()[-1].removeprefix("python -m tests.faults.simulation ").split()[:-2]
    again = CliRunner().invoke(main, replay)
    assert again.exit_code == 1
    assert bad.output.splitlines()[0] in again.output
