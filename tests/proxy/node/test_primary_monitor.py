"""The monitor tracks whether there is a primary, and for how long there has been none."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest

from duckraft.proxy.node import primary_monitor
from duckraft.proxy.node.reports import ReceivedReport, Report

from .fake_node import FakeNode, report


def hear(node: FakeNode, *reports: Report, age_s: float = 0.0) -> None:
    """Set the latest reports of nodes 1, 2 and so on."""
    node.heard |= {
        number: ReceivedReport(one, time.monotonic() - age_s) for number, one in enumerate(reports, 1)
    }


def test_a_node_counts_as_primary_while_a_majority_follows_it() -> None:
    node, primary = FakeNode(), replace(report("n2"), is_primary=True)
    lost = report("n3", has_leader=False)
    hear(node, report("n1"), primary, lost)
    assert node.primary_monitor.primary() == 2
    hear(node, replace(lost, name="n1"))
    assert node.primary_monitor.primary() is None


def test_a_dead_node_is_not_the_primary() -> None:
    node = FakeNode()
    hear(node, report("n1"), replace(report("n2"), is_primary=True), report("n3"))
    node.heard[2] = ReceivedReport(node.heard[2].report, time.monotonic() - 60)
    assert node.primary_monitor.primary() is None


def test_an_election_gets_a_grace_period(monkeypatch: pytest.MonkeyPatch) -> None:
    node = FakeNode()
    hear(node, report("n1"), replace(report("n2"), is_primary=True), report("n3"))
    node.primary_monitor.tick()
    assert (node.primary_monitor.no_primary_s(), node.primary_monitor.overdue_s()) == (0.0, None)
    hear(node, report("n1"), report("n2"), report("n3"))
    node.primary_monitor.tick()
    assert node.primary_monitor.overdue_s() is None
    monkeypatch.setattr(primary_monitor, "_SETTLING_S", 0.0)
    monkeypatch.setattr(primary_monitor, "_ROUNDS", 0)
    assert node.primary_monitor.overdue_s() is not None
