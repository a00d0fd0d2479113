"""Leadership moves to a suitable node in a fake cluster."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.leadership import Leadership
from duckraft.proxy.node.reports import ReceivedReport, Report
from tests.support.waiting import until

from .fake_node import COMMITTED, FakeNode, report


@contextmanager
def leadership(node: FakeNode) -> Iterator[Leadership]:
    leadership = Leadership(node.links, node.replica, node.state, node.reports, node.detector)
    try:
        yield leadership
    finally:
        leadership.close()


def test_a_leader_with_a_replay_backlog_transfers_to_a_ready_node() -> None:
    """The third node is drained, so it is not a candidate."""
    node = FakeNode()
    node.heard[2] = ReceivedReport(report("n2", COMMITTED - 1), time.monotonic())
    with leadership(node) as mine:
        mine.tick(report("n1", 0))
    assert node.successors == [2]


@pytest.mark.parametrize(
    ("applied", "other"),
    [
        (COMMITTED - 100, report("n2")),
        (0, report("n2", applied=0)),
        (0, report("n2", health=30)),
    ],
)
def test_a_leader_stays_if_no_other_node_would_be_ready_sooner(applied: int, other: Report) -> None:
    node = FakeNode()
    node.heard[2] = ReceivedReport(other, time.monotonic())
    with leadership(node) as mine:
        mine.tick(report("n1", applied))
    assert node.successors == []


def _steps_down(node: FakeNode) -> None:
    """Make the next leadership transfer succeed."""

    def transfer(number: int) -> None:
        node.successors.append(number)
        node.status, node.replica.is_primary = replace(node.status, leader=number), False

    node.transfer, node.replica.is_primary = transfer, True


def test_an_unhealthy_primary_steps_down() -> None:
    node = FakeNode()
    _steps_down(node)
    with leadership(node) as mine:
        mine.tick(replace(report("n1", health=20), is_primary=True))
        until(lambda: node.successors == [2])


def test_a_non_voter_cannot_be_the_successor() -> None:
    node = FakeNode()
    node.status = replace(
        node.status,
        membership=Membership(frozenset({1, 2}), frozenset({4})),
        matches={2: COMMITTED - 1, 4: COMMITTED},
    )
    node.state.members.append(replace(node.state.members[0], name="n4", number=4))
    node.heard[4] = ReceivedReport(report("n4"), time.monotonic())
    _steps_down(node)
    with leadership(node) as mine:
        mine.hand_over(None, 10.0)
    assert node.successors == [2]


def test_a_node_that_has_just_joined_is_awaited_as_the_successor() -> None:
    node = FakeNode()
    first_report, looks = node.heard.pop(2), itertools.count()
    node.reports.heard = lambda: node.heard | ({2: first_report} if next(looks) > 3 else {})
    _steps_down(node)
    with leadership(node) as mine:
        mine.hand_over(None, 10.0)
    assert node.successors == [2]


def test_the_successor_catches_up_before_any_transaction_waits():
    node, paused = FakeNode(), []
    _steps_down(node)

    def ask(*_):
        paused.append(bool(node.transactions.quiescer))
        return [b"true" if len(paused) > 2 else b"false"]

    node.links.ask = ask
    with leadership(node) as mine:
        mine.hand_over(2, 600.0)
    assert (paused, node.successors) == ([False, False, False, True], [2])
    assert not node.transactions.quiescer


@pytest.mark.slow
def test_an_open_transaction_ends_first_and_new_ones_go_on_between_the_attempts():
    node = FakeNode()
    _steps_down(node)
    writing = node.transactions.begin("s1")
    writing.defines = True
    with leadership(node) as mine, ThreadPoolExecutor(1) as pool:
        handing_over = pool.submit(mine.hand_over, 2, 600.0)
        until(lambda: bool(node.transactions.quiescer))
        node.transactions.roll_back(node.transactions.begin("s2"))
        assert node.successors == []
        node.transactions.roll_back(writing)
        handing_over.result()
    assert node.successors == [2]


@pytest.mark.parametrize(("has_written", "timeout_s"), [(False, 600.0), (True, 0.2)])
def test_an_idle_transaction_does_not_prevent_a_failover(monkeypatch, has_written, timeout_s):
    monkeypatch.setattr("duckraft.proxy.node.leadership._IDLE_S", 0.05)
    node = FakeNode()
    _steps_down(node)
    node.transactions.begin("s1").defines = has_written
    with leadership(node) as mine:
        mine.hand_over(2, timeout_s)
    assert node.successors == [2]


@pytest.mark.parametrize("trouble", ["stopping", "lost"])
def test_no_transfer_begins_to_a_node_that_cannot_take_over(trouble):
    """Commits would be refused until it had failed."""
    node = FakeNode()
    _steps_down(node)
    node.heard[2] = ReceivedReport(report("n2", is_serving=trouble != "stopping"), time.monotonic())
    node.links.is_lost = lambda _: trouble == "lost"
    node.links.ask = lambda *_: [b"false"]
    with leadership(node) as mine, pytest.raises(OperationalError, match="did not take over"):
        mine.hand_over(2, 0.1)
    assert node.successors == []


def test_a_node_that_has_just_handed_over_has_nothing_left_to_do():
    """DRAIN NODE asks for what a drained primary also does by itself."""
    node = FakeNode(leader=2)
    with leadership(node) as mine:
        mine.hand_over(None, 600.0)
    assert node.successors == []


@pytest.mark.slow
def test_a_node_that_stops_does_not_wait_for_a_successor_that_does_not_take_over() -> None:
    node, ended = FakeNode(), list[str]()
    with leadership(node) as mine:

        def hand_over() -> None:
            with pytest.raises(OperationalError, match="did not take over"):
                mine.hand_over(None, 600.0)
            ended.append("in time")

        handing_over = threading.Thread(target=hand_over)
        handing_over.start()
        until(lambda: bool(node.successors))
    handing_over.join(10)
    assert ended == ["in time"]


@pytest.mark.slow
def test_the_wait_for_a_silent_successor_is_short(monkeypatch: pytest.MonkeyPatch) -> None:
    node = FakeNode()
    monkeypatch.setattr(node.detector, "answers", lambda _: not node.successors)
    with leadership(node) as mine, pytest.raises(OperationalError, match="did not take over"):
        mine.hand_over(2, 600.0)
    assert node.successors == [2]
