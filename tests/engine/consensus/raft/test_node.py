"""Nodes with real threads and disks handle commands, reads, restarts, leader loss and membership changes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from duckraft.engine.consensus.raft.membership import Change, ChangeKind, Malformed
from duckraft.engine.consensus.raft.node import Node
from duckraft.engine.errors import OperationalError, ProgrammingError, StoreUnavailableError
from tests.support.waiting import until

from .in_process import Nodes, Sum

TIMEOUT_S = 20.0


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    """Provide three Raft nodes."""
    with Nodes(tmp_path, 3) as nodes:
        yield nodes


def add(node: Node, number: int) -> bytes:
    """Propose a command until it commits. On a busy machine, the leader may be deposed and its response lost."""
    command = f"{number} {uuid4()}".encode()
    while True:
        try:
            return node.propose(command, TIMEOUT_S).result(TIMEOUT_S)
        except StoreUnavailableError:
            until(lambda: node.status().leader)


def read(nodes: Nodes, number: int) -> int:
    """Return the sum that a read on this node sees."""
    node = nodes.network.nodes[number]
    while True:
        try:
            node.read_barrier(TIMEOUT_S).result(TIMEOUT_S)
        except StoreUnavailableError:
            until(lambda: node.status().leader)
        else:
            machine = nodes.machines[number]
            assert isinstance(machine, Sum)
            return machine.total


def test_a_command_proposed_on_any_node_is_answered_there_and_read_everywhere(nodes: Nodes) -> None:
    nodes.leader()
    assert [add(nodes.network.nodes[number], 10**number) for number in (1, 2, 3)] == [b"10", b"110", b"1110"]
    assert [read(nodes, number) for number in (1, 2, 3)] == [1110, 1110, 1110]


@pytest.mark.slow
def test_commits_survive_a_restart_of_all_nodes(tmp_path: Path) -> None:
    for expected in (b"1", b"2", b"3"):
        with Nodes(tmp_path, 3, compact_entries=2) as nodes:
            assert add(nodes.leader(), 1) == expected


def test_a_lost_leader_is_replaced_and_catches_up_when_it_is_back(nodes: Nodes) -> None:
    old = nodes.leader()
    assert add(old, 1) == b"1"
    nodes.network.cut.add(old.id)
    new = nodes.leader()
    assert new.id != old.id
    assert add(new, 2) == b"3"
    nodes.network.cut.clear()
    assert read(nodes, old.id) == 3
    assert nodes.leader().status().term == new.status().term


@pytest.mark.slow
def test_a_leader_without_a_quorum_refuses(nodes: Nodes) -> None:
    add(nodes.leader(), 1)
    nodes.bear_silence(60.0)
    leader = nodes.leader()
    nodes.network.cut.add(leader.id)
    with pytest.raises(StoreUnavailableError) as unanswered:
        leader.propose(b"1", 0.3).result(TIMEOUT_S)
    assert not unanswered.value.outcome_known
    with pytest.raises(StoreUnavailableError) as unread:
        leader.read_barrier(0.3).result(TIMEOUT_S)
    assert unread.value.outcome_known
    nodes.bear_silence(0.2)
    until(lambda: leader.status().role != "leader")
    with pytest.raises(StoreUnavailableError) as refused:
        leader.propose(b"1", TIMEOUT_S).result(TIMEOUT_S)
    assert refused.value.outcome_known


@pytest.mark.slow
def test_a_fourth_node_joins_by_a_snapshot_and_the_leader_leaves(tmp_path: Path) -> None:
    with Nodes(tmp_path, 3, compact_entries=2) as nodes:
        leader = nodes.leader()
        for number in range(20):
            add(leader, number)
        nodes.start(4)
        leader.change_membership(Change(ChangeKind.ADD_LEARNER, 4), TIMEOUT_S)
        nodes.network.nodes[3].change_membership(Change(ChangeKind.PROMOTE, 4), TIMEOUT_S)
        assert read(nodes, 4) == sum(range(20))
        leader = nodes.leader()
        other = nodes.network.nodes[leader.id % 4 + 1]
        other.change_membership(Change(ChangeKind.REMOVE, leader.id), TIMEOUT_S)
        nodes.stop(leader.id)
        until(lambda: leader.id not in nodes.leader().status().membership.members)
        assert add(nodes.leader(), 1) == b"191"


def test_a_node_does_not_remove_itself(nodes: Nodes) -> None:
    leader = nodes.leader()
    with pytest.raises(ProgrammingError):
        leader.change_membership(Change(ChangeKind.REMOVE, leader.id), TIMEOUT_S)


def test_leadership_is_transferred_on_request(nodes: Nodes) -> None:
    leader = nodes.leader()
    add(leader, 1)
    successor = next(number for number in nodes.network.nodes if number != leader.id)

    def moved() -> bool:
        nodes.leader().transfer_leadership(successor)
        return nodes.leader().id == successor

    until(moved)


def test_calls_to_a_closed_node_fail(nodes: Nodes) -> None:
    nodes.leader()
    nodes.bear_silence(60.0)
    leader = nodes.leader()
    nodes.network.cut.add(leader.id)
    waiting = leader.propose(b"1", TIMEOUT_S)
    leader.close()
    for future, outcome_known in ((waiting, False), (leader.propose(b"1", TIMEOUT_S), True)):
        with pytest.raises(StoreUnavailableError) as error:
            future.result(TIMEOUT_S)
        assert error.value.outcome_known is outcome_known


@pytest.mark.slow
def test_a_leader_with_a_full_disk_steps_down_and_follows_once_there_is_space(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = nodes.leader()
    add(old, 1)
    disk: Any = old._driver._storage
    log, room = disk._log, iter(range(3))
    append = log.append

    def append_some(*arguments: object) -> int:
        if next(room, None) is None:
            raise OperationalError("no space left on device", sqlstate="53100")
        return int(append(*arguments))

    with monkeypatch.context() as full:
        full.setattr(log, "append", append_some)
        waiting = [old.propose(b"10", TIMEOUT_S) for _ in range(5)]
        other = nodes.network.nodes[old.id % 3 + 1]
        until(lambda: other.status().leader not in (None, old.id))
        add(other, 100)
        until(lambda: old.status().is_full)
        assert (old.status().leads, old.status().failure) == (False, None)
    total = read(nodes, old.id)
    assert total % 100 <= 51  # The others may have got what it was asked for, or not.
    assert total == read(nodes, other.id)
    for future in waiting:
        with suppress(StoreUnavailableError):
            future.result(TIMEOUT_S)


def test_a_node_whose_disk_fails_stops(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    leader = nodes.leader()

    def fail(*_: object, **__: object) -> None:
        raise OperationalError("the disk is broken", sqlstate="58030")

    monkeypatch.setattr(leader._driver._storage, "save", fail)
    with pytest.raises(StoreUnavailableError, match="the disk is broken") as error:
        leader.propose(b"1", TIMEOUT_S).result(TIMEOUT_S)
    # Its followers may have got the command, since they are sent it while the leader's own disk is at work.
    assert not error.value.outcome_known
    assert leader.status().failure == "the disk is broken"
    nodes.network.cut.add(leader.id)
    assert add(nodes.leader(), 1) in (b"1", b"2")


def test_malformed_messages_are_rejected(nodes: Nodes) -> None:
    leader = nodes.leader()
    with pytest.raises(Malformed):
        leader.receive(b"GET / HTTP/1.1\r\n\r\n")
    assert add(leader, 1) == b"1"
