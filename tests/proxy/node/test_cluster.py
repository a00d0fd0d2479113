"""A node handles admin operations while its peers are down, and reads while it is overloaded."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import MagicMock

import pytest

from duckraft.engine.consensus.coordination.membership import Member
from duckraft.engine.errors import OperationalError
from duckraft.engine.executor.remote.failover_wait import ATTEMPT_WAIT_S
from duckraft.engine.parser.consistency import Consistency
from duckraft.proxy.node.cluster import NodeCluster
from duckraft.proxy.node.reports import ReceivedReport

from .fake_node import FakeNode, report
from .members import TIMEOUT_S, Nodes


def _primary_of(
    voters: set[int], hand_over: Callable[..., None] = lambda *_: None
) -> tuple[NodeCluster, Any]:
    """Return node 1, the only live member of three, and the status of its log."""
    status = SimpleNamespace(leader=1, is_full=False, membership=SimpleNamespace(voters=voters))
    links = SimpleNamespace(
        me=SimpleNamespace(name="n1", number=1), serve=lambda *_: None, on_message=lambda *_: None
    )
    members = [Member(f"n{number}", "", "", number=number) for number in (1, 2, 3)]
    duties = SimpleNamespace(
        reports=SimpleNamespace(heard=dict),
        state=SimpleNamespace(members=members, texts={}, settings=SimpleNamespace(absence_timeout_s=5.0)),
        detector=SimpleNamespace(answers=lambda number: number == 1, is_full=lambda _: False),
        leadership=SimpleNamespace(hand_over=hand_over),
        coordinator=lambda: 1,
    )
    journal = SimpleNamespace(driver=SimpleNamespace(status=lambda: status))
    played = cast("Any", SimpleNamespace(journal=journal, gateway=None))
    return NodeCluster(
        cast("Any", links), played, played, played, cast("Any", duties), played, played, played
    ), status


def test_a_node_has_its_quorum_while_others_join() -> None:
    assert _primary_of({1})[0].has_quorum
    assert not _primary_of({1, 2})[0].has_quorum


def test_a_failover_that_finds_no_successor_ends_as_soon_as_that_is_known() -> None:
    """The others were killed a moment ago, so that the primary could still hope to hand over to one."""

    def hand_over(*_: object) -> None:
        status.leader = None

    cluster, status = _primary_of({1, 2, 3}, hand_over)
    started_at = time.monotonic()
    with pytest.raises(OperationalError, match="no other node could take over"):
        cluster.fail_over(None, 10.0)
    assert time.monotonic() - started_at < 5


def test_a_repair_completes_only_after_the_node_restarts() -> None:
    node = FakeNode()
    node.links.serve = node.links.on_message = lambda *_: None
    node.links.ask = lambda *_: [b""]
    node.reports.lag_s = lambda _: 0.0
    primary = replace(report("n1"), is_primary=True, behind_bytes={"2": 0})
    node.heard[1] = ReceivedReport(primary, time.monotonic())
    duties: Any = SimpleNamespace(
        reports=node.reports, state=node.state, detector=node.detector, primary_monitor=node.primary_monitor
    )
    played: Any = None
    cluster = NodeCluster(node.links, node.replica, played, played, duties, played, played, played)
    with pytest.raises(OperationalError, match="has not resumed replication"):
        cluster.repair("n2", 0.0)  # It has not even noticed yet.

    def begin_anew(*_: object) -> list[bytes]:
        node.heard[2] = ReceivedReport(report("n2", started_at=1.0), time.monotonic())
        return [b""]

    node.links.ask = begin_anew
    cluster.repair("n2", 0.0)


@pytest.mark.slow
def test_a_primary_without_its_lease_reads_beside_a_slow_commit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An overloaded primary has both. A transaction that has written could not repeat a read that is refused."""
    is_committed, may_finish = threading.Event(), threading.Event()
    with closing(Nodes(tmp_path)) as nodes, ThreadPoolExecutor(1) as pool:
        node, duties, played = nodes.start("n1"), MagicMock(), cast("Any", None)
        cluster = NodeCluster(node.links, node.data.replica, played, played, duties, played, played, played)
        journal, applied = node.data.journal, node.data.journal.applied

        def finish_late(index: int) -> None:
            is_committed.set()
            may_finish.wait(TIMEOUT_S)
            applied(index)

        nodes.ask("CREATE TABLE t (n INT)")
        journal.barriers.give_up_lease()
        monkeypatch.setattr(journal, "applied", finish_late)
        commit = pool.submit(nodes.ask, "INSERT INTO t VALUES (1)")
        try:
            assert is_committed.wait(TIMEOUT_S)
            cluster.wait_readable(Consistency.STRONG, ATTEMPT_WAIT_S)
            assert not commit.done()
        finally:
            may_finish.set()
