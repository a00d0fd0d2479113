"""The Raft log reports commit outcomes to sessions, and supplies the entries to replay."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.cluster.replication import journal, records, replica
from duckraft.engine.cluster.replication.failures import NotPrimaryError
from duckraft.engine.cluster.replication.records import Kind, Record
from duckraft.engine.cluster.resharding.tasks import next_epoch
from duckraft.engine.consensus.raft.membership import Change, ChangeKind
from duckraft.engine.consensus.raft.state import Reason, Refused
from duckraft.engine.errors import Error
from tests.support.waiting import until

from .in_process import ELECTION_S, Members

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) SHARDS 1"


@pytest.fixture
def members(tmp_path: Path) -> Iterator[Members]:
    with Members(tmp_path, shards=1) as members:
        yield members


def test_all_queued_sessions_learn_that_their_commits_are_lost(members: Members) -> None:
    primary = members.primary()
    members.cut.add(primary.number)
    old = primary.replica.journal
    indexes = [old.append(Record(Kind.COMMIT, name, {})) for name in ("a", "b")]
    members.primary()
    members.cut.clear()
    for index in indexes:
        with pytest.raises(NotPrimaryError):
            old.wait(index)


def test_no_commit_overtakes_one_that_timed_out(members: Members, monkeypatch: pytest.MonkeyPatch) -> None:
    primary = members.primary()
    primary.run(TABLE)
    primary.run("INSERT INTO t VALUES (1, '')")
    members.cut.add(primary.number)
    monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 0.03)
    with pytest.raises(Error) as error:
        primary.run("UPDATE t SET v = v || 'a' WHERE id = 1")
    assert not error.value.outcome_known
    monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 10.0)

    def insert() -> None:
        with suppress(Error):
            primary.run("UPDATE t SET v = v || 'b' WHERE id = 1")

    later = threading.Thread(target=insert)
    later.start()
    later.join(0.1)
    members.cut.clear()
    later.join()
    until(lambda: primary.replica.journal.is_open(primary.replica.journal.driver.status().term))
    found = []
    for one in members.running.values():
        one.caught_up()
        found.append(one.run("SELECT v FROM t"))
    assert found[1:] == found[:-1]


def test_a_mark_is_applied_in_log_order_between_commits(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        log = members.primary().replica.journal
        before, reached = log.append(Record(Kind.COMMIT, "a", {})), []
        members.running[1].replica.marked.reached = lambda name, _: reached.append(name)  # type: ignore[assignment, method-assign]
        first = log.append(Record(Kind.MARK, "first", data=b"x"))
        between = log.append(Record(Kind.COMMIT, "b", {}))
        last = log.append(Record(Kind.MARK, "last", data=b"x"))
        until(lambda: log.driver.status().committed >= last)
        log.wait(before)
        log.applied(before)
        log.wait(between)
        assert log.wait_applied(first, 10)
        assert reached == ["first"]
        log.applied(between)
        assert log.wait_applied(last, 10)
        assert reached == ["first", "last"]


def test_a_commit_after_a_mark_is_not_visible_early(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary = members.primary()
        primary.run(TABLE)
        log = primary.replica.journal
        log.ack_policy.mode = "async"
        members.cut.add(primary.number)
        primary.run("INSERT INTO t VALUES (1, 'before')")
        reached: list[object] = []
        primary.replica.marked.reached = lambda *_: reached.append(primary.run("FROM t"))  # type: ignore[method-assign]
        log.append(Record(Kind.MARK, "mark", data=b"x"))
        later = threading.Thread(target=primary.run, args=["INSERT INTO t VALUES (2, 'behind')"])
        later.start()
        later.join(0.1)
        assert primary.run("FROM t") == [(1, "before")]
        members.cut.clear()
        later.join()
        assert reached == [[(1, "before")]]
        assert len(primary.run("FROM t")) == 2


@pytest.mark.not_slow
def test_no_commit_overtakes_a_slow_mark(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Members(tmp_path, count=1, shards=1) as members:
        primary = members.primary()
        primary.run(TABLE)
        primary.run("INSERT INTO t VALUES (1, '')")
        turn, reached = threading.Event(), []

        def look(*_: object) -> None:
            turn.wait(30)
            reached.extend(primary.run("FROM t"))

        primary.replica.marked.reached = look  # type: ignore[assignment, method-assign]
        log = primary.replica.journal
        log.append(Record(Kind.MARK, "mark", data=b"x"))
        monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 0.05)
        with pytest.raises(Error, match="commit") as error:
            primary.run("UPDATE t SET v = v || 'a' WHERE id = 1")
        assert error.value.sqlstate == "40003"
        monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 10.0)
        turn.set()
        until(lambda: primary.run("FROM t") == [(1, "a")])
        assert reached == [(1, "")]


def test_a_commit_with_an_unknown_outcome_is_abandoned_when_no_leader_is_found(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 3600.0)
    primary = members.primary()
    primary.run(TABLE)
    primary.run("INSERT INTO t VALUES (1, '')")
    members.cut.update(members.running)
    driver = primary.replica.journal.driver
    before = driver.status().last_index

    def step_down() -> None:
        until(lambda: driver.status().last_index > before)
        primary.bear_silence(ELECTION_S)

    stepping_down = threading.Thread(target=step_down)
    stepping_down.start()
    with pytest.raises(Error) as error:
        primary.run("INSERT INTO t VALUES (2, '')")
    stepping_down.join()
    assert not error.value.outcome_known
    members.cut.clear()


def test_a_paused_replica_takes_leadership_and_stops_without_delay(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replica, "_REST_S", 3600.0)
    with Members(tmp_path, shards=1) as members:
        first = members.primary()
        members.cut.add(first.number)
        assert members.primary() is not first
        members.cut.clear()
        until(lambda: not first.replica.is_primary)


def test_commits_that_are_acknowledged_early_are_forgotten_when_they_are_committed(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        log = members.primary().replica.journal
        indexes = [log.append(Record(Kind.COMMIT, "a", {})) for _ in range(20)]
        until(lambda: log.driver.status().committed >= indexes[-1])
        for index in indexes:
            log.mark_asynchronous(index)
            log.wait(index)
            log.applied(index)
        log.wait_for_async_commits(indexes[-1])
        assert log.wait_applied(indexes[-1], 10)
        assert not log._tickets


@pytest.mark.not_slow
def test_a_membership_change_is_not_part_of_a_transaction(tmp_path: Path) -> None:
    with Members(tmp_path, count=5, shards=1) as members:
        log = members.primary().replica.journal
        log.driver.change_membership(Change(ChangeKind.ADD_LEARNER, 6), 20)
        did = Record(Kind.OPERATIONS, "a", {0: b"what it did"})
        assert log.read(log.append(did), "a") == did


def test_every_node_reads_back_the_writes_of_a_transaction_but_never_those_of_another(
    members: Members,
) -> None:
    index = members.primary().replica.journal.append(did := Record(Kind.OPERATIONS, "a", {0: b"what it did"}))
    members.primary().run("CREATE TABLE later (id INT)")
    for member in members.running.values():
        member.caught_up()
        assert member.replica.journal.read(index, "a") == did
        for elsewhere in ((index, "b"), (index - 1, "a"), (index + 1000, "a")):
            with pytest.raises(NotPrimaryError, match="replaced the writes"):
                member.replica.journal.read(*elsewhere)


def test_a_checkpoint_contains_no_unreplicated_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary = members.primary()
        primary.run(TABLE)
        primary.replica.journal.ack_policy.mode = "async"
        members.cut.add(primary.number)
        primary.run("INSERT INTO t VALUES (1, 'early')")
        monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 0.1)
        with pytest.raises(Error, match="too few nodes"):
            primary.replica.gateway.transactions.stores[0].checkpoint()
        members.cut.clear()


def test_a_commit_is_not_visible_on_a_replica_before_the_primary(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a local read on the primary could return older data than an earlier read on a replica."""
    with Members(tmp_path, count=2, shards=1) as members:
        log, other = members.primary().replica.journal, members.running[2].replica.journal
        index = log.append(Record(Kind.COMMIT, "a", {}))
        log.wait(index)
        for _ in range(3):
            assert other.barriers.index(10) == index  # With the question comes what the primary tells.
        assert not other.wait_applied(index, 0)
        log.applied(index)
        assert other.wait_applied(index, 10)


@pytest.mark.not_slow
def test_ddl_is_applied_before_later_rows(tmp_path: Path) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary, other = members.primary(), members.running[2]
        primary.run(TABLE)
        log = other.replica.journal
        other.caught_up()
        with other.replica.gateway.transactions.stores[0].mutex:  # Its replay waits for it.
            primary.run("INSERT INTO t VALUES (1, 'a')")
            inserted = primary.replica.journal.position
            assert log.wait_catalog(inserted, 10)
            assert not log.wait_applied(inserted, 0)
            primary.run("CREATE VIEW later AS FROM t")
            defined = primary.replica.journal.position
            assert not log.wait_catalog(defined, 0.1)
        assert log.wait_catalog(defined, 10)
        assert other.run("FROM later") == [(1, "a")]


def test_task_progress_does_not_count_as_ddl(tmp_path: Path) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary, other = members.primary(), members.running[2]
        primary.run(TABLE)
        other.caught_up()
        with other.replica.gateway.transactions.stores[0].mutex:
            primary.run("INSERT INTO t VALUES (1, 'a')")
            next_epoch(primary.replica.gateway)
            assert other.replica.journal.wait_catalog(primary.replica.journal.position, 10)
            assert other.replica.gateway.catalog.resharding.epoch == 0


@pytest.mark.not_slow
def test_a_partially_rejected_record_does_not_leak_into_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary, other = members.primary(), members.running[2]
        primary.run(TABLE)
        log = primary.replica.journal
        add, refused = log.driver.append, iter([False, True])

        def append(*arguments: Any) -> None:
            if next(refused, False):
                raise Refused(Reason.TRANSFER)  # Of which nothing comes.
            add(*arguments)

        monkeypatch.setattr(log.driver, "append", append)
        monkeypatch.setattr(records, "PART_BYTES", 100)
        with pytest.raises(NotPrimaryError):
            log.append(Record(Kind.OPERATIONS, "a", {0: bytes(250)}))
        primary.run("INSERT INTO t VALUES (1, 'whole')")
        other.caught_up()
        assert other.run("FROM t") == [(1, "whole")]


@pytest.mark.not_slow
def test_a_commit_waits_for_only_a_small_part_of_a_load(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A load's uncommitted appends are bounded, and other sessions do not queue behind it."""
    monkeypatch.setattr(journal, "_IN_FLIGHT_BYTES", 1000)
    primary = members.primary()
    members.cut.add(primary.number)
    log = primary.replica.journal
    monkeypatch.setattr(log.driver, "uncommitted_bytes", lambda: 1001)
    load = threading.Thread(target=lambda: log.append(Record(Kind.OPERATIONS, "load", {0: bytes(2000)})))
    load.start()
    before = log.driver.status().last_index
    log.append(Record(Kind.COMMIT, "small", {}))
    assert load.is_alive()
    monkeypatch.setattr(log.driver, "uncommitted_bytes", lambda: 1000)
    load.join()
    members.cut.clear()
    until(lambda: log.driver.status().last_index == before + 2)
