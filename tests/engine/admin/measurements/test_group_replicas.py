"""The replicas of groups appear in a system table, in metrics and in the built-in alerts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from duckraft.engine.admin.measurements import group_replicas
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.group_queries import query_available_groups
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts.builtin import CLUSTER_RULES
from duckraft.engine.monitoring.alerts.conditions import Conditions
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups


class Groups(FakeGroups):
    """`east` has a database in this process, with the cluster `within`; `west` does not answer."""

    def __init__(self, cluster: FakeCluster, east: Database) -> None:
        super().__init__(cluster)
        self._east = east
        self.within = east.gateway.cluster = FakeCluster()
        self.within.node = "n1.1"
        self.within.members = {
            f"{name}.{name[1]}": replace(node, name=f"{name}.{name[1]}")
            for name, node in cluster.members.items()
        }

    def open_session(self, group: str, client: Client, timeout_s: float) -> Any:
        return (
            self._east.session(client) if group == "east" else super().open_session(group, client, timeout_s)
        )


@pytest.fixture
def groups(database: Database, monkeypatch: pytest.MonkeyPatch) -> Iterator[Groups]:
    monkeypatch.setattr(
        group_replicas, "query_available_groups", partial(query_available_groups, timeout_s=60)
    )  # The machine may be busy.
    with Database.open(None, shards=1) as east:
        cluster = database.gateway.cluster = FakeCluster()
        groups = database.gateway.groups = Groups(cluster, east)
        database.replication.create_group("east", ["n1", "n2", "n3"])
        yield groups


def firing(database: Database) -> dict[str, object]:
    """Return the values of the group alert rules that are firing."""
    conditions = Conditions(lambda _: database.session())
    looks = {
        rule.name: conditions.evaluate(rule, patiently=True) for rule in CLUSTER_RULES if "group" in rule.name
    }
    assert not any(look.error for look in looks.values())
    return {name: look.value for name, look in looks.items() if look.is_true}


@pytest.mark.slow
def test_each_responding_group_reports_its_replicas(database: Database, groups: Groups) -> None:
    database.replication.create_group("west", ["n3"])
    groups.lost.add("west")
    replaced = replace(groups.within.members["n2.2"], name="n2.0", is_present=False)
    groups.within.members["n2.0"] = replaced
    assert database.session().execute("SHOW GROUP_REPLICAS").fetchall() == [
        ("east", "n1", "primary", True, True, 0, 0.0, 100, None, None),
        ("east", "n2", "replica", True, True, 512, 0.25, 100, None, None),
        ("east", "n3", "replica", True, True, 512, 0.25, 100, None, None),
    ]


def test_metrics_report_missing_lagging_and_unhealthy_replicas(database: Database, groups: Groups) -> None:
    groups.absent.add("n3")
    groups.within.members["n2.2"] = replace(groups.within.members["n2.2"], health=80)
    told = database.gateway.monitor.exposition().decode().splitlines()
    assert 'duckraft_group_missing_replicas{group="east"} 1.0' in told
    assert 'duckraft_group_replica_lag_seconds{group="east",node="n2"} 0.25' in told
    assert 'duckraft_group_replica_health_ratio{group="east",node="n2"} 0.8' in told


@pytest.mark.slow
def test_alerts_name_group_and_node(database: Database, groups: Groups) -> None:
    assert firing(database) == {}
    groups.absent.add("n3")
    groups.within.lag_s = 11.0
    members = groups.within.members
    members["n3.3"] = replace(members["n3.3"], is_present=False)
    members["n1.1"] = replace(members["n1.1"], ailments=("the disk is nearly full",))
    assert firing(database) == {
        "group_replica_missing": "east on n3",
        "group_replication_lag": "east on n2",
        "group_disk_full": "east on n1",
    }


@pytest.mark.slow
def test_a_removed_node_counts_as_missing_but_a_drained_one_does_not(
    database: Database, groups: Groups
) -> None:
    groups.absent.add("n3")
    database.failover.drain("n3")
    assert firing(database) == {}
    database.failover.remove("n3")
    assert firing(database) == {"group_replica_missing": "east on n3"}
