"""A fake Raft log, replica and peers allow a node's reactions to them to be unit-tested."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any, cast

from duckraft.engine.consensus.coordination.cluster_settings import ClusterSettings
from duckraft.engine.consensus.coordination.membership import Member, MemberState
from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.transactions.transactions import Transactions
from duckraft.proxy.node.failure_detector import FailureDetector
from duckraft.proxy.node.primary_monitor import PrimaryMonitor
from duckraft.proxy.node.reports import ReceivedReport, Report

COMMITTED = 10_000
"""The fake Raft log has this many entries."""


def report(name: str, applied: int = COMMITTED, health: int = 100, **others: Any) -> Report:
    """Build the status report of a node that is not the primary."""
    return Report(name, "0.1.0", False, 5, COMMITTED, applied, health, **others)


class FakeNode:
    """This class fakes node 1 of three voters, of which n3 is drained.

    `leader` is the Raft leader's number, and `successors` records the targets of node 1's leadership transfers. Tests
    may change `status`, and `heard`, which has the latest reports by node number.
    """

    def __init__(self, leader: int = 1) -> None:
        self.successors: list[int] = []
        self.heard = {
            2: ReceivedReport(report("n2"), time.monotonic()),
            3: ReceivedReport(report("n3"), time.monotonic()),
        }
        self.status = Status(
            id=1,
            term=5,
            leader=leader,
            role="",
            last_index=COMMITTED,
            committed=COMMITTED,
            membership=Membership(frozenset({1, 2, 3})),
            matches={2: COMMITTED, 3: COMMITTED},
        )
        self.transfer: Callable[[int], object] = self.successors.append
        driver = SimpleNamespace(
            status=lambda: self.status,
            transfer_leadership=lambda number: self.transfer(number),
            advise=lambda **_: None,
        )
        self.journal = SimpleNamespace(driver=driver, led_s=math.inf, position=COMMITTED)
        self.transactions = transactions = Transactions(lambda _: nullcontext())
        self.replica: Any = SimpleNamespace(
            journal=self.journal,
            gateway=SimpleNamespace(server=None, transactions=transactions),
            is_unfit=False,
            is_primary=False,
        )
        members = [Member(f"n{number}", "", "", number=number) for number in (1, 2)]
        drained = Member("n3", "", "", state=MemberState.DRAINING, number=3)
        state = SimpleNamespace(members=[*members, drained], settings=ClusterSettings.of({}))
        links = SimpleNamespace(
            me=SimpleNamespace(name="n1", number=1),
            last_heard_s=lambda _: time.monotonic(),
            is_lost=lambda _: False,
            shown=str,
            serve=lambda *_: None,
            ask=lambda *_: [b"true"],
        )
        reports = SimpleNamespace(heard=lambda: self.heard)
        self.state, self.links, self.reports = cast("tuple[Any, Any, Any]", (state, links, reports))
        self.detector = FailureDetector(self.links, self.reports, self.state)
        self.primary_monitor = PrimaryMonitor(self.replica, self.state, self.reports, self.detector)
