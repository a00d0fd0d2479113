"""A node's overview shows the state of its peers."""

from __future__ import annotations

import time
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

from duckraft.proxy.node.overview import Overview
from duckraft.proxy.node.reports import ReceivedReport

from .fake_node import COMMITTED, FakeNode, report


def overview(node: FakeNode) -> Overview:
    node.state.texts = {"recovery.n2": "manual"}
    node.reports.lag_s = lambda _: 0.5
    duties: Any = SimpleNamespace(
        reports=node.reports,
        state=node.state,
        detector=node.detector,
        primary_monitor=node.primary_monitor,
        coordinator=lambda: 2,
    )
    return Overview(node.replica, duties)


def test_a_down_node_keeps_its_static_attributes() -> None:
    node = FakeNode()
    node.heard[2] = ReceivedReport(report("n2"), time.monotonic() - 60)
    _, gone, drained = overview(node).nodes()
    assert (gone.is_present, gone.health, gone.version, gone.recovery) == (False, 0, "0.1.0", "manual")
    assert (drained.is_present, drained.health, drained.state) == (True, 100, "draining")
    assert gone.is_leader


def test_a_member_without_a_report_counts_as_joining_for_a_grace_period() -> None:
    """Otherwise an alert could report it as down."""
    node = FakeNode()
    del node.heard[3]

    def joining() -> list[bool]:
        return [one.is_joining for one in overview(node).nodes()]

    node.detector.expect({1, 2})
    assert joining() == [False, False, True]
    node.detector.expect({1, 2, 3})  # It has the database now.
    assert joining() == [False, False, True]
    node.state.settings = replace(node.state.settings, absence_timeout_s=0.0)
    assert joining() == [False, False, False]


def test_replicas_are_compared_with_the_primary() -> None:
    node = FakeNode()
    primary = replace(report("n1"), is_primary=True, behind_bytes={"2": 700})
    node.heard |= {
        1: ReceivedReport(primary, time.monotonic()),
        2: ReceivedReport(report("n2", COMMITTED - 7, is_full=True), time.monotonic()),
    }
    first, second, third = overview(node).replicas()
    assert (first.role, first.lag_bytes, first.lag_s, first.in_sync) == ("primary", 0, 0.0, True)
    assert (second.role, second.lag_entries, second.lag_bytes, second.lag_s) == ("replica", 7, 700, 0.5)
    assert not second.in_sync
    assert third.in_sync
