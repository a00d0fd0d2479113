"""`db.failover` changes node roles, and drains and removes nodes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.admin import failover as module
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.engine.admin.support import sqlstate_of


def test_node_roles_are_listed_and_changed(database: Database, cluster: FakeCluster) -> None:
    failover = database.failover
    assert failover.primary() == "n1"
    assert failover.fail_over("n2") == "n2" == failover.primary()
    failover.drain("n3")
    failover.set_recovery("n3", " Delayed 5000 ")
    assert [(node.state, node.recovery) for node in failover.nodes()][2] == ("draining", "delayed 5s")
    failover.resume("n3")
    assert sqlstate_of(lambda: failover.remove("n3")) == "55006"
    assert [event.kind for event in failover.events()] == ["primary"]


@pytest.mark.shared_database
@pytest.mark.parametrize("strategy", ["", "soon", "delayed", "manual 5s", "immediate 0"])
def test_there_are_three_recovery_strategies(database: Database, cluster: FakeCluster, strategy: str) -> None:
    assert sqlstate_of(lambda: database.failover.set_recovery("n3", strategy)) == "22023"


def test_without_a_cluster_the_error_explains_how_to_create_one(database: Database) -> None:
    with pytest.raises(OperationalError) as caught:
        database.failover.drain("n1")
    assert caught.value.sqlstate == "55000"
    assert "duckraft cluster up" in (caught.value.hint or "")


@pytest.fixture
def groups(database: Database, cluster: FakeCluster) -> FakeGroups:
    database.gateway.groups = groups = FakeGroups(cluster)
    database.replication.create_group("east", ["n1", "n2"])
    database.replication.create_group("west", ["n3", "n2"])
    return groups


def test_draining_waits_until_another_node_leads_the_groups(
    database: Database, groups: FakeGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(OperationalError, match="still the primary of group west"):
        database.failover.drain("n3", timeout_s=0)
    monkeypatch.setattr(module.interruption, "check", lambda: groups.absent.add("n3"))
    database.failover.drain("n3")
    assert database.replication.groups()[1].primary == "n2"


def test_a_drained_node_keeps_leading_a_group_without_another_candidate(
    database: Database, groups: FakeGroups
) -> None:
    database.failover.drain("n2")
    database.failover.drain("n3", timeout_s=0)
    assert database.replication.groups()[1].primary == "n3"


def test_a_removed_node_leaves_its_groups_unless_it_is_their_last_member(
    database: Database, groups: FakeGroups
) -> None:
    assert sqlstate_of(lambda: database.failover.remove("n2")) == "55006"
    assert groups.released == []
    database.failover.drain("n2")
    database.failover.remove("n2")
    assert groups.released == [("east", ("n2",)), ("west", ("n2",))]
    groups.absent.add("n2")
    database.failover.drain("n3")
    with pytest.raises(OperationalError, match="has the only replica of group west"):
        database.failover.remove("n3")


def test_a_live_node_is_not_removed_while_one_of_its_groups_has_no_primary(
    database: Database, groups: FakeGroups
) -> None:
    groups.lost.add("west")
    database.failover.drain("n2")
    with pytest.raises(OperationalError, match="primary for group west, which has none"):
        database.failover.remove("n2")
    assert groups.released == []


def test_a_node_that_is_down_is_removed_though_a_group_has_no_primary(
    database: Database, cluster: FakeCluster, groups: FakeGroups
) -> None:
    cluster.members["n2"] = replace(cluster.members["n2"], is_present=False)
    groups.lost.add("east")
    database.failover.remove("n2")
    assert (groups.released, list(cluster.members)) == ([("west", ("n2",))], ["n1", "n3"])
