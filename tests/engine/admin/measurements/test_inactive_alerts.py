"""Inactive alerts skip their queries: all frequent rules on a healthy cluster, but never a rule that would fire."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import replace

import pytest

from duckraft.engine.admin.measurements import machine
from duckraft.engine.admin.measurements.inactive_alerts import inactive_alert_keys
from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.database import Database
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.monitoring.alerts.conditions import Conditions
from duckraft.engine.session import Session
from duckraft.engine.transactions.transaction import State
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.support.waiting import until

Trouble = Callable[[FakeCluster], None]


def replica_fault(**changes: object) -> Trouble:
    def befall(cluster: FakeCluster) -> None:
        cluster.members |= {name: replace(cluster.members[name], **changes) for name in ("n2", "n3")}

    return befall


def cluster_fault(**changes: object) -> Trouble:
    return lambda cluster: vars(cluster).update(changes)


def assert_found(database: Database, *keys: str) -> None:
    """Assert that these rules fire, and are not skipped as inactive."""
    conditions = Conditions(lambda _: database.session())
    assert [key for key in keys if not conditions.evaluate(BUILT_IN[key]).is_true] == []
    assert inactive_alert_keys(database.gateway).isdisjoint(keys)


def test_a_healthy_cluster_needs_no_frequent_query(database: Database) -> None:
    database.gateway.cluster = FakeCluster()
    frequent = {key for key, rule in BUILT_IN.items() if rule.for_ms < 60_000}
    assert frequent <= inactive_alert_keys(database.gateway) <= BUILT_IN.keys()


@pytest.mark.parametrize(
    ("trouble", "keys"),
    [
        (cluster_fault(has_quorum=False), "no_quorum"),
        (cluster_fault(without_primary_s=2.0), "no_quorum no_primary"),
        (cluster_fault(lag_s=10.5), "replication_lag"),
        (replica_fault(is_present=False), "node_down no_replica_in_sync"),
        (replica_fault(health=50, ailments=("it is slow",)), "node_unwell"),
        (replica_fault(ailments=("the disk is full", "available memory is low")), "disk_full memory_low"),
        (replica_fault(clock_ahead_s=-2.5), "clock_skew"),
    ],
)
def test_cluster_problems_activate_their_alerts(database: Database, trouble: Trouble, keys: str) -> None:
    database.gateway.cluster = cluster = FakeCluster()
    trouble(cluster)
    assert_found(database, *keys.split())


def test_low_memory_activates_its_alert(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "free_fraction", lambda: 0.001)
    assert_found(database, "memory_low")


def test_alerts_that_groups_may_trigger_stay_active(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    database.gateway.groups = groups = FakeGroups(cluster)
    GroupRecords(cluster.store).create("west", ["n1"])
    groups.lost = {"west"}
    assert_found(database, "group_without_primary")
    assert inactive_alert_keys(database.gateway).isdisjoint({"lock_wait", "transaction_in_doubt"})


def test_an_in_doubt_transaction_activates_its_alert(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    (transaction,) = database.gateway.transactions.active.values()
    transaction.state = State.IN_DOUBT
    assert_found(database, "transaction_in_doubt")
    transaction.state = State.ACTIVE


@pytest.mark.slow
def test_the_lock_alert_is_inactive_until_a_session_waits(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t AS SELECT 1 AS a")
    session.execute("BEGIN")
    session.execute("UPDATE t SET a = 2")
    assert "lock_wait" in inactive_alert_keys(database.gateway)
    with database.session() as other:
        waiting = threading.Thread(target=lambda: other.execute("UPDATE t SET a = 3"))
        waiting.start()
        until(lambda: not all(lock.granted for lock in database.monitoring.locks()))
        moot = inactive_alert_keys(database.gateway)
        session.execute("COMMIT")
        waiting.join()
    assert "lock_wait" not in moot
