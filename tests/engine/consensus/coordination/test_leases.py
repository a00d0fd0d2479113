"""The lease clock never runs ahead of real time, whichever node advances it."""

from __future__ import annotations

import random
from dataclasses import dataclass

import pytest

from duckraft.engine.consensus.coordination.leases import Leases


def test_a_lease_runs_from_the_tick_after_its_grant() -> None:
    leases = Leases()
    leases.tick(1, 0, 0)
    lease = leases.grant(100)
    # Of these 90 ms the lease may have lived none: they were measured before it was granted, for all the clock knows.
    assert leases.tick(1, 1, 90) == []
    assert leases.tick(1, 2, 99) == []
    assert leases.next_end_ms() == 190
    assert leases.tick(1, 3, 1) == [lease]


def test_a_lease_that_is_renewed_runs_from_the_next_tick() -> None:
    leases = Leases()
    lease = leases.grant(100)
    leases.tick(1, 0, 0)
    leases.tick(1, 1, 60)
    assert leases.renew(lease)
    assert leases.tick(1, 2, 60) == []
    assert leases.next_end_ms() == 220
    assert leases.tick(1, 3, 100) == [lease]


def test_leases_expire_in_deadline_order() -> None:
    leases = Leases()
    long, short, equal = leases.grant(50), leases.grant(30), leases.grant(30)
    leases.tick(1, 0, 0)
    assert leases.tick(1, 1, 100) == [short, equal, long]


def test_a_tick_is_due_after_a_fifth_of_the_shortest_lease_or_when_one_ends() -> None:
    leases = Leases()
    assert leases.tick_due_ms() is None
    leases.grant(5000)
    assert leases.tick_due_ms() == 1000
    leases.grant(1000)
    assert leases.tick_due_ms() == 200
    leases.tick(1, 0, 0)
    leases.tick(1, 1, 950)
    assert leases.tick_due_ms() == 50


def test_the_first_tick_of_a_keeper_only_takes_over() -> None:
    leases = Leases()
    leases.tick(1, 0, 500)
    assert leases.clock_ms == 0
    leases.tick(1, 1, 500)
    assert leases.clock_ms == 500
    leases.tick(2, 0, 500)
    assert leases.clock_ms == 500


def test_time_from_old_and_new_keepers_is_not_counted_twice() -> None:
    leases = Leases()
    leases.tick(1, 0, 0)
    leases.tick(2, 0, 0)
    leases.tick(1, 1, 300)  # It was under way when the second keeper took over, and measured the same time.
    assert leases.clock_ms == 0
    leases.tick(2, 1, 300)
    assert leases.clock_ms == 300


def test_a_duplicate_tick_neither_counts_nor_starts_a_lease() -> None:
    leases = Leases()
    leases.tick(1, 0, 0)
    leases.tick(1, 1, 300)
    leases.grant(100)
    leases.tick(1, 1, 300)
    leases.tick(1, 0, 0)
    assert leases.clock_ms == 300
    assert leases.next_end_ms() is None


def test_time_does_not_run_backwards() -> None:
    leases = Leases()
    leases.tick(1, 0, 0)
    leases.tick(1, 1, -5)
    assert leases.clock_ms == 0


def test_a_lease_tracks_its_keys_until_they_are_detached() -> None:
    leases = Leases()
    first, second = leases.grant(10), leases.grant(10)
    for key in (b"b", b"a", b"c"):
        leases.move(key, 0, first)
    leases.move(b"c", first, second)
    leases.move(b"b", first, 0)
    leases.move(b"b", 0, first)
    assert leases.end(first) == [b"a", b"b"]
    assert leases.end(first) is None
    assert not leases.renew(first)
    assert leases.grant(10) not in {first, second}


TTL_MS = 50


@dataclass(eq=False)
class Proposal:
    """This is a proposal in flight since `at_ms`: a tick, or a lease renewal if it has no keeper."""

    at_ms: int
    keeper: int = 0
    number: int = 0
    elapsed_ms: int = 0


@dataclass
class Keeper:
    """A `Keeper` measures time since `from_ms`, as `raft_store.py` does. `waiting` is its tick that is not yet
    applied.
    """

    id: int
    number: int = 0
    from_ms: int | None = None
    waiting: Proposal | None = None

    def say(self, now_ms: int) -> Proposal:
        """Propose the next tick."""
        elapsed_ms = 0
        if self.from_ms is None:
            self.id, self.number = self.id + 1, 0
        else:
            elapsed_ms, self.number = now_ms - self.from_ms, self.number + 1
        self.waiting = Proposal(now_ms, self.id, self.number, elapsed_ms)
        return self.waiting

    def applied(self, said: Proposal, now_ms: int) -> None:
        """Handle an applied tick."""
        if self.waiting is said:
            self.waiting, self.from_ms = None, now_ms


@pytest.mark.parametrize("seed", range(100))
def test_no_lease_expires_early_despite_delays(seed: int) -> None:
    """Two keepers both believe that they lead. Proposals are delayed, duplicated, or both."""
    rng = random.Random(seed)
    leases, keepers = Leases(), [Keeper(0), Keeper(1000)]
    lease, renewed_ms, ended = leases.grant(TTL_MS), 0, 0
    on_its_way: list[Proposal] = []
    for now_ms in range(0, 4000, 5):
        if rng.random() < 0.01:
            keepers = [keepers[1], Keeper(keepers[1].id + 1000)]
        for keeper in keepers:
            if keeper.waiting and rng.random() < 0.1:  # It gives up; the tick may still come.
                keeper.waiting, keeper.from_ms = None, None
            if not keeper.waiting and rng.random() < 0.5:
                on_its_way.append(keeper.say(now_ms))
        if rng.random() < 0.02:
            on_its_way.append(Proposal(now_ms))
        for said in [each for each in on_its_way if rng.random() < 0.2]:
            if rng.random() < 0.9:
                on_its_way.remove(said)
            if not said.keeper:
                leases.renew(lease)
                renewed_ms = max(renewed_ms, said.at_ms)
                continue
            over = leases.tick(said.keeper, said.number, said.elapsed_ms)
            for keeper in keepers:
                keeper.applied(said, now_ms)
            if over:
                assert now_ms >= renewed_ms + TTL_MS
                ended += 1
                leases.end(lease)
                lease, renewed_ms = leases.grant(TTL_MS), now_ms
    assert ended
