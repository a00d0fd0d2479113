"""The failure detector decides which nodes are alive."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest

from duckraft.proxy.node.reports import PROTOCOL_VERSION, ReceivedReport

from .fake_node import FakeNode, report


def a_minute_later(monkeypatch: pytest.MonkeyPatch, module: str) -> None:
    """Simulate a one-minute pause of this node."""
    later = SimpleNamespace(monotonic=lambda: time.monotonic() + 60)
    monkeypatch.setattr(f"duckraft.proxy.node.{module}.time", later)


def test_a_paused_node_does_not_suspect_its_peers(monkeypatch: pytest.MonkeyPatch) -> None:
    node = FakeNode()
    assert node.detector.answers(2)
    a_minute_later(monkeypatch, "failure_detector")
    assert node.detector.answers(2)
    node.detector.tick()
    assert node.detector.answers(2)
    assert not node.detector.is_awake()


def test_a_long_silent_node_stays_down_after_a_local_pause(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    node, since_s = FakeNode(), time.monotonic() - 30
    node.heard[2] = ReceivedReport(report("n2"), since_s)
    node.links.last_heard_s = lambda _: since_s

    def is_gone() -> bool:
        return node.detector.is_silent(2) and not node.detector.is_present(2)

    assert is_gone()
    a_minute_later(monkeypatch, "failure_detector")
    assert is_gone()
    node.detector.tick()
    assert is_gone()


def test_a_node_that_has_not_reported_yet_is_not_full() -> None:
    assert not FakeNode().detector.is_full(1)


@pytest.mark.parametrize(("delay_s", "slack_s"), [(0.005, 0), (0.06, 1.0), (5.0, 2.0)])
def test_nodes_that_are_short_of_cpu_get_more_time(delay_s, slack_s):
    node = FakeNode()
    node.heard[2] = ReceivedReport(report("n2", delay_s=delay_s), time.monotonic())
    assert node.detector.slack_s() == pytest.approx(slack_s)


@pytest.mark.parametrize(
    ("fields", "is_lost", "vouches"),
    [
        ({"protocol_version": PROTOCOL_VERSION}, False, True),
        ({"protocol_version": PROTOCOL_VERSION}, True, False),
        ({"protocol_version": PROTOCOL_VERSION, "is_full": True}, False, False),
        ({}, False, False),
    ],
)
def test_logs_quiesce_only_among_live_nodes_that_understand_it(fields, is_lost, vouches):
    node = FakeNode()
    node.heard[2] = ReceivedReport(report("n2", **fields), time.monotonic())
    node.links.is_lost = lambda _: is_lost
    assert node.detector.allows_quiescence([2]) == vouches
