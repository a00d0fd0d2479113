"""A real cluster's alerts fire in time and are later resolved, and a failover does not repeat them."""

from __future__ import annotations

from pathlib import Path

from duckraft.engine.types import Row
from tests.engine.monitoring.alerts.receiver import receiver
from tests.support.waiting import polls

from .processes import WAIT_TIMEOUT_S, Cluster, Node

_NAMES = ("lag", "node_down")
_POLL_S = 0.05
_HISTORY = "SELECT event FROM duckraft.alert_history WHERE name = '{}' ORDER BY happened_at"
_FIRING = "SELECT name, value FROM duckraft.alerts WHERE state = 'firing' ORDER BY name"


def wait_for(asked: Node, sql: str, expected: list[Row]) -> None:
    """Wait until a query on a node returns the expected rows."""
    for _ in polls(WAIT_TIMEOUT_S, _POLL_S):
        if (found := asked.ask(sql)) == expected:
            break
    assert found == expected


def resolved_history(asked: Node, name: str) -> list[str]:
    """Wait until a node reports an alert as resolved, and return the alert's history."""
    for _ in polls(WAIT_TIMEOUT_S, _POLL_S):
        if (events := [event for (event,) in asked.ask(_HISTORY.format(name))])[-1:] == ["resolved"]:
            return events
    raise AssertionError(f"{name} is not resolved: {events}")


def has_no_duplicates(events: list[str]) -> bool:
    """Return whether an alert fired again only after it was resolved, as it may when a busy machine stalls a node."""
    return events == ["fired", "resolved"] * (len(events) // 2)


def test_a_stalled_replica_alert_fires_once_across_a_failover(tmp_path: Path) -> None:
    with receiver([200]) as (url, received), Cluster(tmp_path) as cluster:
        primary = cluster.primary()
        stalled, other = (node for node in cluster.nodes.values() if node is not primary)
        # The only failover is to be the one that is asked for.
        primary.ask("SET CLUSTER failure_timeout = '30s'")
        # The webhook first: with so short a timeout, a busy machine may make a node seem down at once.
        primary.ask(f"SET CLUSTER alert_webhook = '{url}'")
        primary.ask("SET CLUSTER absence_timeout = '1s'")
        # On a replica: it goes to the primary, and is there when it has returned. Two seconds are more than a busy
        # machine makes of nothing.
        other.ask("CREATE ALERT lag WHEN (SELECT count(*) FROM duckraft.replicas WHERE lag_s > 2) > 0")
        assert other.ask("SELECT level FROM duckraft.alerts WHERE name = 'lag'") == [("warning",)]
        stalled.pause()
        primary.ask("CREATE TABLE t (k INTEGER)")
        firing = [("lag", "1"), ("node_down", stalled.name)]
        for node in (primary, other):
            wait_for(node, _FIRING, firing)
        answered = "SELECT count(*) - count(node_error), count(node_error) FROM duckraft.all_version"
        wait_for(other, answered, [(2, 1)])
        primary.ask(f"FAILOVER TO {other.name}")
        assert cluster.primary() is other
        stalled.resume()
        for node in cluster.nodes.values():
            told = {name: resolved_history(node, name) for name in _NAMES}
            assert all(has_no_duplicates(events) for events in told.values()), told
        sent: dict[str, list[str]] = {name: [] for name in _NAMES}
        while any(events[-1:] != ["resolved"] for events in sent.values()):
            for one in received.get(timeout=WAIT_TIMEOUT_S)["alerts"]:  # Those that wait come together.
                event = "fired" if one["status"] == "firing" else "resolved"
                sent[one["labels"]["alertname"]].append(event)
        assert all(has_no_duplicates(events) for events in sent.values()), sent
        assert cluster.bugs() == []


def test_the_last_node_alerts_on_no_primary_and_ignores_a_drained_node(tmp_path: Path) -> None:
    with receiver([200]) as (url, received), Cluster(tmp_path) as cluster:
        primary = cluster.primary()
        drained, left = (node for node in cluster.nodes.values() if node is not primary)
        primary.ask(f"SET CLUSTER alert_webhook = '{url}'")
        primary.ask(f"DRAIN NODE {drained.name}")
        drained.stop()
        wait_for(
            left,
            f"SELECT status, is_drained FROM duckraft.nodes WHERE node = '{drained.name}'",
            [("down", True)],
        )
        primary.kill()
        wait_for(left, "SELECT value > '' FROM duckraft.alerts WHERE name = 'no_primary'", [(True,)])
        wait_for(left, "SELECT has_quorum FROM duckraft.replication", [(False,)])
        told = "SELECT node FROM duckraft.events WHERE event = 'no_primary'"
        assert left.ask(told)[-1:] == [(primary.name,)]
        while received.get(timeout=WAIT_TIMEOUT_S)["alerts"][0]["labels"]["alertname"] != "no_primary":
            pass
        downs = "SELECT DISTINCT value FROM duckraft.alert_history WHERE name = 'node_down'"
        wait_for(left, downs, [(primary.name,)])
        primary.start()
        assert resolved_history(left, "no_primary") == ["fired", "resolved"]
        wait_for(
            left,
            f"{told.replace('no_primary', 'primary')} ORDER BY happened_at DESC LIMIT 1",
            [(cluster.primary().name,)],
        )
