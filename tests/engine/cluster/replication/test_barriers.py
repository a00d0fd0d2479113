"""A leader lease lets the primary serve strong reads without contacting the other nodes."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from duckraft.engine.cluster.replication import barriers
from duckraft.engine.cluster.replication.journal import Journal
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.parser.durations import milliseconds
from duckraft.engine.settings import CLUSTER_SETTINGS
from tests.support.waiting import until

from .in_process import Member, Members


def _primary_with_lease(members: Members) -> Member:
    """Wait until the primary holds the leader lease, and return it."""
    primary = members.primary()
    known = primary.replica.journal.barriers
    until(lambda: known.index(10) and known.has_leader_lease())
    return primary


@pytest.mark.slow
def test_a_leadership_transfer_ends_the_lease(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(barriers, "LEASE_S", 60)
    with Members(tmp_path, count=3, shards=1) as members:
        primary = _primary_with_lease(members)
        driver = primary.replica.journal.driver
        # Else it hands over later.
        until(lambda: driver.status().matches[2] == driver.status().last_index)
        monkeypatch.setattr(driver, "receive", lambda _: None)  # It does not hear who leads now.
        driver.transfer_leadership(2)
        until(lambda: members.running[2].replica.journal.driver.status().leads)
        assert driver.status().leads
        assert not primary.replica.journal.barriers.has_leader_lease()


def test_a_system_suspend_ends_the_lease(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`time.monotonic` does not advance during a suspend."""
    with Members(tmp_path, count=1, shards=1) as members:
        primary, clock = _primary_with_lease(members), time.clock_gettime
        monkeypatch.setattr(time, "clock_gettime", lambda which: clock(which) + 60)
        assert not primary.replica.journal.barriers.has_leader_lease()


@pytest.mark.slow
def test_a_lease_never_outlasts_the_followers_timeouts_even_if_those_are_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=1, shards=1) as members:
        primary = members.primary()
        primary.replica.journal.driver.set_timeouts(
            0.04, 60
        )  # The others may go by the least timeout by now.
        _primary_with_lease(members)
        least_s = milliseconds(CLUSTER_SETTINGS["failure_timeout"].checked("100ms"), "") / 1000
        with pytest.raises(ProgrammingError):
            CLUSTER_SETTINGS["failure_timeout"].checked("99ms")
        clock, asked_s = time.clock_gettime, time.clock_gettime(time.CLOCK_BOOTTIME)
        monkeypatch.setattr(time, "clock_gettime", lambda which: max(clock(which), asked_s + least_s))
        assert not primary.replica.journal.barriers.has_leader_lease()


@pytest.mark.slow
def test_a_new_primary_uses_no_lease_until_it_has_applied_earlier_commits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(barriers, "LEASE_S", 60)
    with Members(tmp_path, count=1, shards=1) as members:
        assert _primary_with_lease(members).replica.journal.has_leader_lease()
        members.stop(1)
        with monkeypatch.context() as patch:
            patch.setattr(Journal, "open", lambda *_: False)  # As if much were left to apply.
            journal = members.start(1).replica.journal
            until(lambda: journal.barriers.index(10) and journal.barriers.has_leader_lease())
            assert not journal.has_leader_lease()
        until(journal.has_leader_lease)
