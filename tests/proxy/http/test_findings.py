"""The dashboard reports cluster problems as findings."""

from __future__ import annotations

import threading
import time
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.proxy.http.findings import Level, find
from duckraft.proxy.http.snapshot import Snapshot

NOW = datetime(2026, 12, 20, 12, tzinfo=UTC)
EARLIER = datetime(2026, 12, 20, 11, 50, tzinfo=UTC)


def node(name: str, **changed: Any) -> dict[str, Any]:
    return {"node": name, "role": "replica", "status": "up", "health": 100, "is_drained": False, **changed}


def snapshot(*nodes: dict[str, Any], **changed: Any) -> Snapshot:
    replicas = [{"node": one["node"], "is_present": one["status"] != "down", "lag_s": 0.0} for one in nodes]
    rows: dict[str, Any] = {"replicas": replicas, "events": [], "state": {"state": "running"}, **changed}
    return Snapshot(taken_at=NOW.timestamp(), node="n1", shards=2, nodes=nodes, **rows)


PRIMARY = node("n1", role="primary")


def test_healthy_nodes_have_no_findings() -> None:
    assert find(snapshot(PRIMARY, node("n2"), node("n3", status="draining"))) == []


def test_an_absent_drained_node_has_no_findings() -> None:
    assert find(snapshot(PRIMARY, node("n2"), node("n3", status="down", health=0, is_drained=True))) == []


def test_joining_nodes_have_no_findings() -> None:
    assert (
        find(snapshot(PRIMARY, *(node(name, status="joining", health=None) for name in ("n2", "n3")))) == []
    )


@pytest.mark.parametrize(
    ("given", "level", "told"),
    [
        (
            snapshot(PRIMARY, node("n2", health=70, ailments="it aches")),
            Level.WARNING,
            "Node n2 is unhealthy: it aches",
        ),
        (snapshot(node("n1"), node("n2")), Level.CRITICAL, "There is no primary: writes are waiting"),
        (
            snapshot(PRIMARY, state={"state": "paused"}),
            Level.WARNING,
            "This server is paused: statements are waiting",
        ),
    ],
)
def test_problems_are_reported(given: Snapshot, level: Level, told: str) -> None:
    assert [(found.level, found.what) for found in find(given)] == [(level, told)]


def test_a_lost_node_is_reported_with_the_time_of_its_latest_loss() -> None:
    events = [
        {"event": "lost", "node": "n2", "happened_at": datetime(2026, 12, 19, tzinfo=UTC)},
        {"event": "lost", "node": "n2", "happened_at": EARLIER},
        {"event": "lost", "node": "n3", "happened_at": NOW},
    ]
    (found,) = find(snapshot(PRIMARY, node("n2", status="down", health=0), node("n3"), events=events))
    assert (found.what, found.since, found.level) == ("Node n2 is down", EARLIER, Level.CRITICAL)


def test_the_loss_of_most_nodes_comes_first() -> None:
    lost = [node(name, status="down") for name in ("n2", "n3")]
    found = find(snapshot(PRIMARY, *lost))
    assert found[0].what == "Only 1 of 3 nodes are reachable: writes are unavailable"
    assert len(found) == 3


def test_a_lagging_replica_is_reported_with_the_start_of_its_lag() -> None:
    replicas = [{"node": "n2", "is_present": True, "lag_s": 600.0}]
    (found,) = find(snapshot(PRIMARY, node("n2"), replicas=replicas))
    assert (found.what, found.since) == ("Node n2 is lagging", EARLIER)


def test_a_long_lock_wait_is_reported_with_its_blocker() -> None:
    with Database.open(shards=1) as database:
        holder, waiter = database.session(), database.session()
        holder.execute("LOCK RESOURCE 'a'")
        thread = threading.Thread(target=ask_for_lock, args=(waiter,))
        thread.start()
        while not any(one.waits_for for one in database.monitoring.active()):
            time.sleep(0.01)
        seen = {
            "transactions": {"": database.monitoring.active()},
            "sessions": {"": database.monitoring.sessions()},
        }
        now = time.time()
        assert find(replace(snapshot(PRIMARY, **seen), taken_at=now)) == []
        (found,) = find(replace(snapshot(PRIMARY, **seen), taken_at=now + 60))
        assert found.what.startswith(f"Session {waiter.name} is waiting for ")
        assert found.advice == f"Blocked by {holder.name}."
        holder.close()
        thread.join()


def ask_for_lock(session: Session) -> None:
    session.execute("LOCK RESOURCE 'a'")


def test_a_firing_alert_is_reported_unless_silenced_or_duplicate() -> None:
    alert = {"name": "imports", "state": "firing", "level": "error", "message": "late", "since": EARLIER}
    alerts = [
        {**alert, "silenced_until": None},
        {**alert, "silenced_until": NOW},
        {**alert, "silenced_until": None, "state": "pending"},
        {**alert, "silenced_until": None, "name": "node_down"},
    ]
    (found,) = find(snapshot(PRIMARY, alerts=alerts))
    assert (found.level, found.what, found.since) == (Level.CRITICAL, "Alert imports: late", EARLIER)
