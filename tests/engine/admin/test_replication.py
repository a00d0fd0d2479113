"""`db.replication` sets replication modes, compares replicas and changes group membership."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from duckraft.engine.admin.measurements.checksums import ChecksumSnapshot
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.cluster import ReplicaChecksums
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.engine.admin.support import sqlstate_of


def test_the_mode_is_a_setting_of_the_cluster(database: Database, cluster: FakeCluster) -> None:
    assert database.replication.mode() == "semi sync (1)"
    database.replication.set_mode("SYNC")
    assert database.replication.mode() == "sync" == database.coordination.cluster_setting("replication_mode")
    assert sqlstate_of(lambda: database.replication.set_mode("maybe")) == "22023"
    assert [one.lag_entries for one in database.replication.replicas()] == [0, 2, 2]


def test_a_table_can_have_a_mode_of_its_own(
    database: Database, session: Session, cluster: FakeCluster
) -> None:
    session.execute('CREATE TABLE "t 1" (k INTEGER PRIMARY KEY) REPLICATION SYNC')
    name = ("main", "t 1")
    assert database.sharding.table(name).replication == "sync"
    for mode, kept in (("Semi Sync (2)", "semi sync (2)"), ("default", "")):
        database.replication.set_mode(mode, name)
        assert database.sharding.table(name).replication == kept
    assert sqlstate_of(lambda: database.replication.set_mode("semi sync (100)", name)) == "22023"
    assert sqlstate_of(lambda: session.execute('ALTER TABLE "t 1" SET REPLICATION SEMI SYNC (0)')) == "22023"


@pytest.mark.slow
def test_a_row_that_differs_is_found(database: Database, session: Session, cluster: FakeCluster) -> None:
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)")
    session.execute("INSERT INTO t SELECT i, 'v' FROM range(10) AS r(i)")
    with ChecksumSnapshot(database.gateway) as moment:
        good = moment.checksums()
    session.execute("UPDATE t SET v = 'w' WHERE k = 3")
    with ChecksumSnapshot(database.gateway) as moment:
        bad = moment.checksums()
    cluster.sums = [ReplicaChecksums("n1", 7, good), ReplicaChecksums("n2", 7, bad)]
    different, absent = database.replication.check()
    assert (different.node, different.result, different.tables, different.rows) == ("n2", "different", 1, 10)
    assert different.differences is not None
    assert [one.part.table for one in different.differences] == ["t"]
    assert (absent.node, absent.result) == ("n3", "absent")


def test_without_a_primary_there_is_nothing_to_compare_with(database: Database, cluster: FakeCluster) -> None:
    cluster.sums = [ReplicaChecksums("n2", 7, {})]
    assert sqlstate_of(database.replication.check) == "57P03"
    cluster.members = {name: replace(node, is_primary=False) for name, node in cluster.members.items()}
    assert sqlstate_of(database.replication.check) == "57P03"


def test_nodes_join_and_leave_a_group(database: Database, cluster: FakeCluster) -> None:
    database.gateway.groups = groups = FakeGroups(cluster)
    replication = database.replication
    replication.create_group("east", ["n1"])
    assert (
        replication.join_group("east", "n2").nodes
        == replication.join_group("East", "n2").nodes
        == ("n1", "n2")
    )
    assert replication.leave_group("east", "n1").nodes == ("n2",)
    assert groups.released[-1] == ("east", ("n1",))
    assert sqlstate_of(lambda: replication.leave_group("east", "n1")) == "42704"
    assert sqlstate_of(lambda: replication.leave_group("east", "n2")) == "22023"
    assert sqlstate_of(lambda: replication.join_group("west", "n2")) == "42704"
    replication.join_group("east", "n3")
    del cluster.members["n3"]
    assert replication.join_group("east", "n1").nodes == ("n2", "n1")  # In place of the one that was removed.


def test_a_node_leaves_a_group_only_when_the_remaining_nodes_can_serve_it() -> None:
    with Database.open(None) as database:
        cluster = database.gateway.cluster = FakeCluster()
        groups = database.gateway.groups = FakeGroups(cluster)
        place = partial(database.replication.place_group, "east", timeout_s=0)
        database.replication.create_group("east", ["n1", "n2"])
        groups.absent.add("n3")
        for _attempt in range(2):  # The second finds it noted, and still without a copy.
            assert sqlstate_of(lambda: place(["n1", "n3"])) == "57P03"
        groups.absent.clear()
        cluster.members["n1"] = replace(cluster.members["n1"], is_present=False)
        assert sqlstate_of(lambda: place(["n1", "n3"])) == "55000"
        assert groups.released == []
        assert place(["n2", "n3"]).nodes == ("n2", "n3")
