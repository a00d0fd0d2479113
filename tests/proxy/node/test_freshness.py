"""A node bounds the staleness of its data."""

from __future__ import annotations

import time

import pytest

from duckraft.engine.consensus.coordination.cluster_settings import ClusterSettings
from duckraft.proxy.node.freshness import Freshness

from .fake_node import COMMITTED, FakeNode
from .test_failure_detector import a_minute_later


def follower(monkeypatch: pytest.MonkeyPatch) -> tuple[FakeNode, Freshness]:
    """Create a follower that has been running for a while."""
    node = FakeNode(leader=2)
    monkeypatch.setattr(node.detector, "_awake_from_s", time.monotonic() - 60)
    return node, Freshness(node.links, node.replica, node.state, node.detector)


def test_staleness_follows_the_last_contact_with_the_primary(monkeypatch: pytest.MonkeyPatch) -> None:
    node, freshness = follower(monkeypatch)
    assert freshness.staleness_s() > 60  # It has just begun, perhaps after a day.
    freshness.tick(COMMITTED - 1)
    assert freshness.staleness_s() > 60
    freshness.tick(COMMITTED)
    assert freshness.staleness_s() < 30
    for module in ("failure_detector", "freshness"):
        a_minute_later(monkeypatch, module)
    node.detector.tick()
    freshness.tick(COMMITTED)
    assert freshness.staleness_s() > 59


def test_staleness_grows_while_the_log_disk_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    node, freshness = follower(monkeypatch)
    node.journal.led_s = time.monotonic() - 60
    freshness.tick(COMMITTED)
    assert freshness.staleness_s() > 60


def test_a_commit_may_be_learned_as_late_as_the_next_heartbeat(monkeypatch: pytest.MonkeyPatch) -> None:
    node, freshness = follower(monkeypatch)
    node.state.settings = ClusterSettings.of({"heartbeat_interval": "10s", "failure_timeout": "30s"})
    freshness.tick(COMMITTED)
    assert freshness.staleness_s() >= 10
