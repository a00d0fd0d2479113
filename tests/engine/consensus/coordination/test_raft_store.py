"""These Raft-specific tests cover the loss of proposals, leaders and quorums."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack
from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination import raft_store, sessions
from duckraft.engine.consensus.coordination.raft_store import RaftStore
from duckraft.engine.consensus.coordination.watchable_keyspace import WatchableKeySpace
from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.errors import InterfaceError, LeaseExpiredError, StoreUnavailableError
from tests.engine.consensus.coordination.subjects import next_change, store_at
from tests.engine.consensus.raft.in_process import Nodes
from tests.support.waiting import TIMEOUT_S, until


class OneNode:
    """This fake node applies proposals immediately, unless the test injects a fault.

    `faults` has the outcomes of the next proposals, in order. `late` has the proposals still in flight.
    """

    def __init__(self) -> None:
        self.key_space = WatchableKeySpace()
        self.leader: int | None = 1
        self.faults: list[str] = []
        self.late: list[bytes] = []

    def propose(self, command: bytes, timeout_s: float) -> Future[bytes]:
        fault = self.faults.pop(0) if self.faults else ""
        if fault == "late":
            self.late.append(command)
        if self.leader is None or fault == "refused":
            return failed(outcome_known=True)
        if fault in {"late", "lost"}:
            return failed(outcome_known=False)
        result = self.key_space.apply(command)
        if fault == "doubled":
            assert self.key_space.apply(command) == result
        return failed(outcome_known=False) if fault == "no answer" else done(result)

    def read_barrier(self, timeout_s: float) -> Future[bytes]:
        return failed(outcome_known=True) if self.leader is None else done(b"")

    def status(self) -> Status:
        return Status(1, 1, self.leader, "", 0, 0, Membership(), {})


def done(result: bytes) -> Future[bytes]:
    """Return a completed future."""
    future: Future[bytes] = Future()
    future.set_result(result)
    return future


def failed(*, outcome_known: bool) -> Future[bytes]:
    """Return a failed future."""
    future: Future[bytes] = Future()
    future.set_exception(StoreUnavailableError("nothing", outcome_known=outcome_known))
    return future


@pytest.fixture
def node() -> OneNode:
    """Provide a node whose faults the test controls."""
    return OneNode()


@pytest.fixture
def store(node: OneNode) -> Iterator[RaftStore]:
    """Provide the store on the fake node."""
    with RaftStore(node, node.key_space) as store:
        assert isinstance(store, RaftStore)
        store.put(b"first", b"")
        yield store


@pytest.mark.parametrize(
    "faults", [["no answer"], ["refused", "no answer", "lost", "no answer"], ["doubled"], ["late"]]
)
def test_a_change_is_made_once_however_often_it_is_proposed(
    store: RaftStore, node: OneNode, faults: list[str]
) -> None:
    node.faults = faults
    revision = store.put(b"k", b"")
    for command in node.late:
        node.key_space.apply(command)
    entry = store.get(b"k")
    assert entry is not None
    assert (entry.version, entry.mod_revision) == (1, revision)
    assert store.list(b"").revision == revision


def test_an_abandoned_write_is_not_applied_after_the_next_one(store: RaftStore, node: OneNode) -> None:
    node.faults = ["late"] * 10_000
    with pytest.raises(StoreUnavailableError) as caught:
        store.put(b"k", b"old", timeout_s=0.05)
    assert not caught.value.outcome_known
    assert caught.value.sqlstate == "40003"
    node.faults = []
    store.put(b"k", b"new")
    for command in node.late:
        node.key_space.apply(command)
    entry = store.get(b"k")
    assert entry is not None
    assert entry.value == b"new"


def test_a_write_that_was_never_proposed_has_a_known_outcome(store: RaftStore, node: OneNode) -> None:
    node.leader = None
    for attempt in (lambda: store.put(b"k", b"", timeout_s=0.05), lambda: store.get(b"k", timeout_s=0.05)):
        with pytest.raises(StoreUnavailableError) as caught:
            attempt()
        assert caught.value.outcome_known
        assert caught.value.retryable
        assert caught.value.sqlstate == "57P03"
    assert store.get(b"first", serializable=True) is not None


def test_calls_fail_fast_after_a_long_time_without_a_leader(
    store: RaftStore, node: OneNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(raft_store, "NO_LEADER_S", 0.0)
    node.leader = None
    with pytest.raises(StoreUnavailableError):
        store.put(b"k", b"", timeout_s=1e9)
    node.leader = 1
    assert store.put(b"k", b"", timeout_s=1e9)


def test_a_stalled_node_retries_if_it_has_a_leader(
    store: RaftStore, node: OneNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its disk may have hung for so long that it could not learn of the leader."""
    monkeypatch.setattr(raft_store, "NO_LEADER_S", 0.0)
    node.faults = ["no answer", "lost"]
    assert store.put(b"k", b"")


def test_a_session_that_was_forgotten_is_replaced(
    store: RaftStore, node: OneNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sessions, "SESSIONS_MAX", 1)
    with RaftStore(node, node.key_space) as other:
        other.put(b"k", b"")
    with pytest.raises(StoreUnavailableError) as caught:
        store.put(b"k", b"")
    assert not caught.value.outcome_known
    assert store.put(b"k", b"")


def test_a_closed_store_raises_an_error(store: RaftStore) -> None:
    watch = store.watch(b"", 1)
    store.close()
    with pytest.raises(InterfaceError):
        store.put(b"k", b"")
    with pytest.raises(InterfaceError):
        store.get(b"k")
    assert watch.poll(TIMEOUT_S) is None


@pytest.mark.slow
def test_the_lease_clock_does_not_advance_without_ticks(
    store: RaftStore, node: OneNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.leader = 2  # Another node leads, and has not told any time.
    lease = store.grant(0.5)
    store.put(b"k", b"", lease.id)
    seen = node.key_space.clock_ms
    assert store.get(b"k") is not None
    store.keep_alive(lease.id)
    node.leader = 1
    until(lambda: store.get(b"k") is None)
    assert node.key_space.clock_ms >= seen + 500
    with pytest.raises(LeaseExpiredError):
        store.keep_alive(lease.id)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    """Provide three Raft nodes."""
    with Nodes(tmp_path, 3, machine=WatchableKeySpace, compact_entries=20) as nodes:
        yield nodes


@pytest.fixture
def at(nodes: Nodes) -> Iterator[Callable[[int], RaftStore]]:
    """Yield a function that opens the store on a node, until the end of the test."""
    with ExitStack() as stores:

        def at(number: int) -> RaftStore:
            store = store_at(nodes, number)
            stores.callback(store.close)
            return store

        yield at


At = Callable[[int], RaftStore]


@pytest.mark.slow
def test_leader_loss_neither_loses_nor_duplicates_writes(nodes: Nodes, at: At) -> None:
    leader = nodes.leader().id
    store = at(leader % 3 + 1)
    with store.watch(b"k", 1) as watch:
        for number in range(10):
            if number == 5:
                nodes.network.cut = {leader}
            store.put(b"k", b"%d" % number, timeout_s=TIMEOUT_S)
        told = [next_change(watch).events[0].entry for _ in range(10)]
    assert [entry.value for entry in told] == [b"%d" % number for number in range(10)]
    assert [entry.version for entry in told] == list(range(1, 11))


@pytest.mark.slow
def test_only_stale_reads_work_without_a_quorum(nodes: Nodes, at: At) -> None:
    leader = nodes.leader().id
    store = at(leader)
    store.put(b"k", b"1", timeout_s=TIMEOUT_S)
    nodes.network.cut = {number for number in nodes.network.nodes if number != leader}
    for attempt in (lambda: store.put(b"k", b"2", timeout_s=0.3), lambda: store.get(b"k", timeout_s=0.3)):
        with pytest.raises(StoreUnavailableError):
            attempt()
    stale = store.get(b"k", serializable=True)
    assert stale is not None
    assert stale.value == b"1"
    nodes.network.cut = set()
    until(lambda: nodes.network.nodes[leader].status().leader is not None)
    store.put(b"k", b"3", timeout_s=TIMEOUT_S)


@pytest.mark.slow
def test_a_node_that_was_away_catches_up_by_a_snapshot(nodes: Nodes, at: At) -> None:
    leader = nodes.leader().id
    away = leader % 3 + 1
    nodes.stop(away)
    store = at(leader)
    for number in range(50):
        store.put(b"k%d" % (number % 7), b"%d" % number, timeout_s=TIMEOUT_S)
    nodes.start(away)
    again = at(away)
    assert again.list(b"", timeout_s=TIMEOUT_S) == store.list(b"", timeout_s=TIMEOUT_S)
    with again.watch(b"", 1) as watch:
        assert [next_change(watch).revision for _ in range(50)] == list(range(1, 51))
