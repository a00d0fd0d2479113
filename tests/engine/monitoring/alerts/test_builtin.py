"""Every built-in rule can be evaluated, and none fires on a healthy database."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from duckraft.engine.admin.system_tables.registry import LOCAL_TABLES
from duckraft.engine.catalog.alert_rules import AlertRule
from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN, CLUSTER_RULES
from duckraft.engine.monitoring.alerts.conditions import Conditions, check
from duckraft.engine.session import Session
from duckraft.engine.types import Row
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups

pytestmark = pytest.mark.slow


@pytest.mark.slow_except(13)
@pytest.mark.not_slow
@pytest.mark.parametrize("rule", BUILT_IN.values(), ids=BUILT_IN)
@pytest.mark.parametrize("has_cluster", [False, True], ids=["alone", "cluster"])
def test_a_healthy_database_has_no_alert(database: Database, rule: AlertRule, has_cluster: bool) -> None:
    check(rule.condition, database.queries.run)
    if has_cluster:
        database.gateway.cluster = FakeCluster()
    look = Conditions(lambda _: database.session()).evaluate(rule)
    assert (look.is_true, look.error) == (False, "")


def _firing(database: Database) -> set[str]:
    """Return the node rules whose conditions are currently true."""
    conditions = Conditions(lambda _: database.session())
    return {rule.name for rule in CLUSTER_RULES if conditions.evaluate(rule).is_true}


def test_lost_nodes_raise_an_alert_and_joining_nodes_do_not(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    cluster.members |= {
        name: replace(cluster.members[name], is_present=False, health=0, is_joining=True)
        for name in ("n2", "n3")
    }
    assert _firing(database) == set()
    cluster.has_quorum = False
    cluster.members |= {name: replace(cluster.members[name], is_joining=False) for name in ("n2", "n3")}
    assert _firing(database) == {"no_quorum", "node_down", "no_replica_in_sync"}


@pytest.mark.not_slow
def test_nodes_with_different_versions_are_found(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    cluster.members["n2"] = replace(cluster.members["n2"], duckdb="2.0.2")
    look = Conditions(lambda _: database.session()).evaluate(BUILT_IN["versions_differ"])
    assert look.value == "duckraft 0.1.0 with DuckDB 2.0.1 and duckraft 0.1.0 with DuckDB 2.0.2"


def test_a_drained_node_may_be_down(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    cluster.members["n3"] = replace(cluster.members["n3"], is_present=False, health=0, state="draining")
    assert _firing(database) == set()


def test_live_nodes_that_elect_no_primary_have_no_quorum(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    cluster.without_primary_s = 7.0
    assert _firing(database) == {"no_quorum", "no_primary"}


def test_a_group_without_a_primary_is_named(database: Database) -> None:
    cluster = database.gateway.cluster = FakeCluster()
    database.gateway.groups = groups = FakeGroups(cluster)
    records = GroupRecords(cluster.store)
    for name in ("west", "east"):
        records.create(name, ["n1"])
    assert _firing(database) == set()
    groups.lost = {"west"}
    look = Conditions(lambda _: database.session()).evaluate(BUILT_IN["group_without_primary"])
    assert (look.is_true, look.value) == (True, "west")


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("name", "limit"), [("lock_wait", "20"), ("old_transaction", "3600"), ("long_statement", "900")]
)
def test_long_running_work_is_detected(database: Database, session: Session, name: str, limit: str) -> None:
    rule = BUILT_IN[name]
    assert limit in rule.condition
    hurried = replace(rule, condition=rule.condition.replace(limit, "0"))
    session.execute("BEGIN")
    session.execute("LOCK RESOURCE 'import'")
    with database.session() as other:
        waiting = threading.Thread(target=lambda: other.execute("LOCK RESOURCE 'import'"))
        waiting.start()
        while other.name not in {lock.session for lock in database.monitoring.locks() if not lock.granted}:
            time.sleep(0.001)
        look = Conditions(lambda _: database.session()).evaluate(hurried)
        session.execute("UNLOCK RESOURCE 'import'")
        waiting.join()
    assert (look.is_true, look.error) == (True, "")


@pytest.mark.parametrize("name", ["old_transaction", "long_statement"])
def test_long_running_work_on_another_node_is_detected(
    database: Database, session: Session, name: str
) -> None:
    session.execute("BEGIN")
    cluster = FakeCluster()
    table = "transactions" if name == "old_transaction" else "sessions"
    cluster.elsewhere = {"n2": [_backdated(row) for row in LOCAL_TABLES[table].contents(database.gateway)]}
    assert not Conditions(lambda _: database.session()).evaluate(BUILT_IN[name]).is_true
    database.gateway.cluster = cluster
    assert Conditions(lambda _: database.session()).evaluate(BUILT_IN[name]).is_true


@pytest.mark.not_slow
def test_a_subscription_is_not_a_long_statement(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session._lifecycle.statement = "subscribe to t"
    database.gateway.cluster = cluster = FakeCluster()
    cluster.elsewhere = {
        "n2": [_backdated(row) for row in LOCAL_TABLES["sessions"].contents(database.gateway)]
    }
    look = Conditions(lambda _: database.session()).evaluate(BUILT_IN["long_statement"])
    assert (look.is_true, look.error) == (False, "")


def _backdated(row: Row) -> Row:
    """Return a copy for a statement that has been running since yesterday."""
    yesterday = datetime.now(UTC) - timedelta(days=1)
    changed = (yesterday if isinstance(value, datetime) else value for value in row)
    return tuple("active" if value == "idle in transaction" else value for value in changed)


def test_many_errors_are_found(session: Session, database: Database) -> None:
    for _ in range(100):
        with suppress(Error):
            session.execute("FROM nowhere")
    look = Conditions(lambda _: database.session()).evaluate(BUILT_IN["errors"])
    assert (look.is_true, look.error) == (True, "")


def test_shard_size_skew_is_detected(session: Session, database: Database) -> None:
    session.execute(
        "CREATE TABLE t (k INTEGER) SHARD BY DIRECTORY (k) (SHARD 0 VALUES (1), SHARD 1 VALUES (2))"
    )
    session.execute("INSERT INTO t SELECT 1 FROM range(150000)")
    look = Conditions(lambda _: database.session()).evaluate(BUILT_IN["shard_skew"])
    assert (look.is_true, look.value) == (True, "t")
