"""These are minimal regression tests for bugs that the Raft simulation (`tests/faults/simulation/raft.py`) found."""

from __future__ import annotations

import random

import pytest

from duckraft.engine.consensus.raft.candidate import Candidate
from duckraft.engine.consensus.raft.core import Raft
from duckraft.engine.consensus.raft.follower import Follower
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.consensus.raft.messages import (
    Append,
    AppendReply,
    Entry,
    EntryKind,
    HardState,
    Heartbeat,
    InstallSnapshot,
    Message,
    Persisted,
    Snapshot,
    VoteReply,
)
from duckraft.engine.consensus.raft.state import Settings
from duckraft.engine.errors import LogDamagedError

MEMBERS = Membership(frozenset({1, 2, 3}))
OLD = tuple(Entry(index, 1, EntryKind.COMMAND, b"old") for index in (1, 2))
NEW = tuple(Entry(index, 2, EntryKind.COMMAND, b"new") for index in (1, 2))


@pytest.mark.parametrize(
    "message",
    [Append(2, 1, 2, 0, 0, 2, NEW), InstallSnapshot(2, 1, 2, 2, 2, MEMBERS, 0, 3, b"new")],
    ids=["entries", "a snapshot"],
)
def test_a_crash_after_saving_hard_state_commits_no_entries_due_for_replacement(message: Message) -> None:
    def started(hard_state: HardState) -> Raft:
        persisted = Persisted(hard_state, Snapshot(0, 0, MEMBERS, b""), OLD)
        return Raft(1, Settings(), random.Random(1), persisted)

    follower = started(HardState(1))
    follower.step(message)
    ready = follower.ready()
    assert ready is not None
    assert ready.hard_state is not None
    assert started(ready.hard_state).ready() is None


def test_a_server_that_hesitates_lets_others_campaign_first() -> None:
    settings = Settings(election_ticks=5)
    first = Snapshot(0, 0, Membership(frozenset({1, 2})), b"")
    willing, hesitating = (
        Raft(number, settings, random.Random(number), Persisted(HardState(), first)) for number in (1, 2)
    )
    hesitating.set_low_priority(True)
    for _ in range(2 * settings.election_ticks):
        willing.tick()
        hesitating.tick()
    assert isinstance(willing.role, Candidate)
    assert isinstance(hesitating.role, Follower)
    for _ in range(3 * settings.election_ticks):
        hesitating.tick()
    assert isinstance(hesitating.role, Candidate)


def ticks_until_it_campaigns(number: int, *, lost: int, is_heard_again: bool = False) -> int:
    first = Snapshot(0, 0, MEMBERS, b"")
    server = Raft(number, Settings(election_ticks=100), random.Random(0), Persisted(HardState(1), first))
    heartbeat = Heartbeat(2, number, 1, 0, 1)
    server.step(heartbeat)
    server.report_unreachable(lost)
    if is_heard_again:
        server.step(heartbeat)
    ticks = 0
    while isinstance(server.role, Follower):
        server.tick()
        ticks += 1
    return ticks


def test_voters_campaign_in_turn_as_soon_as_they_may_when_the_leader_is_gone() -> None:
    assert [ticks_until_it_campaigns(number, lost=2) for number in (1, 3)] == [101, 105]


def test_losing_a_non_leader_or_a_leader_that_returns_triggers_no_early_election() -> None:
    by_chance = ticks_until_it_campaigns(1, lost=3)
    assert by_chance > 105
    assert ticks_until_it_campaigns(1, lost=2, is_heard_again=True) == by_chance


def test_a_shorter_election_timeout_applies_to_the_running_timer() -> None:
    first = Snapshot(0, 0, Membership(frozenset({1, 2})), b"")
    server = Raft(1, Settings(election_ticks=1000), random.Random(1), Persisted(HardState(), first))
    server.apply_settings(Settings(election_ticks=5))
    for _ in range(10):
        server.tick()
    assert isinstance(server.role, Candidate)


def test_a_partitioned_leader_steps_down_after_the_shortened_timeout() -> None:
    first = Snapshot(0, 0, Membership(frozenset({1, 2})), b"")
    server = Raft(1, Settings(election_ticks=1000), random.Random(1), Persisted(HardState(), first))
    while not isinstance(server.role, Candidate):
        server.tick()
    for pre in (True, False):
        server.step(VoteReply(2, 1, 1, True, pre))
    assert server.is_leader
    server.apply_settings(Settings(election_ticks=5))
    for _ in range(10):
        server.tick()
    assert not server.is_leader


def test_a_silent_follower_gets_at_most_one_window_of_bytes() -> None:
    settings = Settings(append_bytes_max=100, inflight_bytes_max=1000)
    leader = elected(settings)
    for _ in range(50):
        leader.propose(bytes(100))
    sent = appended(leader)
    assert sum(len(entry.data) for message in sent for entry in message.entries) == 1000
    leader.step(AppendReply(2, 1, leader.term, accepted=True, index=sent[5].previous_index))
    assert len(appended(leader)) == 5


def test_log_divergence_is_probed_without_entries() -> None:
    leader = elected(Settings())
    leader.propose(bytes(100))
    last = appended(leader)[-1].entries[-1].index
    leader.step(AppendReply(2, 1, leader.term, accepted=False, index=last, hint_index=1, hint_term=1))
    assert [message.entries for message in appended(leader)] == [()]


def elected(settings: Settings) -> Raft:
    """Return server 1 as the leader, with a follower whose log is up to date."""
    first = Snapshot(0, 0, Membership(frozenset({1, 2})), b"")
    leader = Raft(1, settings, random.Random(1), Persisted(HardState(), first))
    while not isinstance(leader.role, Candidate):
        leader.tick()
    for pre in (True, False):
        appended(leader)
        leader.step(VoteReply(2, 1, leader.term + pre, granted=True, pre=pre))
    appended(leader)
    leader.step(AppendReply(2, 1, leader.term, accepted=True, index=0))
    appended(leader)
    leader.step(AppendReply(2, 1, leader.term, accepted=True, index=leader.log.last_index))
    appended(leader)
    return leader


def appended(leader: Raft) -> list[Append]:
    """Process all ready work, and return the `Append` messages, including probes."""
    found: list[Append] = []
    while (ready := leader.ready()) is not None:
        found += [message for message in ready.messages if isinstance(message, Append)]
        leader.advance()
    return found


def test_a_server_restored_from_an_older_copy_reports_its_missing_entries() -> None:
    persisted = Persisted(HardState(1), Snapshot(0, 0, MEMBERS, b""), OLD)
    follower = Raft(1, Settings(), random.Random(1), persisted)
    follower.step(Heartbeat(2, 1, 1, commit=2, round=1))
    with pytest.raises(LogDamagedError, match="ends at entry 2 but previously reached entry 3"):
        follower.step(Heartbeat(2, 1, 1, commit=3, round=2))


def test_slack_delays_a_campaign_unless_the_connection_is_lost():
    def ticks(*, is_lost):
        follower = Raft(1, Settings(), random.Random(1), Persisted(HardState(), Snapshot(0, 0, MEMBERS, b"")))
        follower.step(Heartbeat(3, 1, 1, 0, 0))
        follower.set_timeout_slack(40)
        if is_lost:
            follower.report_unreachable(3)
        return next(
            count for count in range(1, 100) if follower.tick() or isinstance(follower.role, Candidate)
        )

    assert ticks(is_lost=True) == 11
    assert 50 <= ticks(is_lost=False) <= 60
