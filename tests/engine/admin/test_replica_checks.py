"""CHECK REPLICAS and REPAIR REPLICA cover replication groups."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter.checksum import Checksum, TablePart
from duckraft.engine.admin.replica_checks import Difference
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.services.cluster import ReplicaChecksums
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.engine.admin.support import sqlstate_of

DAMAGE = Difference(TablePart("main", "t", 1), Checksum(9, 255), Checksum(10, 8))


@pytest.fixture
def groups(database: Database, session: Session, cluster: FakeCluster) -> FakeGroups:
    database.gateway.groups = groups = FakeGroups(cluster)
    session.execute("CREATE REPLICATION GROUP east ON NODES (n1, n2, n3)")
    session.execute("CREATE REPLICATION GROUP west ON NODES (n3, n2)")
    cluster.sums = [ReplicaChecksums(node, 42, {}) for node in cluster.members]
    return groups


def test_a_difference_is_reported_with_its_group_node_and_table(
    database: Database, session: Session, groups: FakeGroups
) -> None:
    groups.answers["east"] = {
        "CHECK": [
            ("n2.2", "different", 7, 1, 9, [str(DAMAGE)], None),
            ("n3.5", "absent", 7, 0, 0, None, None),
        ]
    }
    groups.answers["west"] = {"CHECK": [("n2.2", "same", 3, 1, 4, [])]}  # As the previous version answers.
    assert session.execute("CHECK REPLICAS").fetchall() == [
        ("n2", "same", 42, 0, 0, [], None),
        ("n3", "same", 42, 0, 0, [], None),
        ("n2", "different", 7, 1, 9, [str(DAMAGE)], "east"),
        ("n3", "absent", 7, 0, 0, None, "east"),
        ("n2", "same", 3, 1, 4, [], "west"),
    ]
    assert database.replication.check()[2].differences == [DAMAGE]


def test_a_group_without_a_primary_does_not_block_checking_the_others(
    database: Database, groups: FakeGroups
) -> None:
    groups.answers["east"] = {"CHECK": [("n2.2", "same", 7, 1, 9, [], None)]}
    groups.lost.add("west")
    found = [(one.group, one.node, one.result) for one in database.replication.check()[2:]]
    assert found == [("east", "n2", "same"), ("west", "n2", "absent"), ("west", "n3", "absent")]


def test_the_decisions_of_a_group_are_compared_and_not_counted(
    database: Database, cluster: FakeCluster
) -> None:
    decisions, table = TablePart("main", "group_decisions", 0), TablePart("main", "t", 0)
    cluster.sums = [
        ReplicaChecksums(node, 42, {decisions: Checksum(5, int(node == "n3")), table: Checksum(2, 7)})
        for node in cluster.members
    ]
    found = [(one.result, one.tables, one.rows) for one in database.replication.check()]
    assert found == [("same", 1, 2), ("different", 1, 2)]
    database.gateway.groups = FakeGroups(cluster)  # Here a table of that name is the user's.
    assert [(one.tables, one.rows) for one in database.replication.check()] == [(2, 7), (2, 7)]


def test_a_check_that_fails_names_the_group(session: Session, groups: FakeGroups) -> None:
    groups.answers["west"] = {"CHECK": OperationalError("a file cannot be read", sqlstate="58030")}
    with pytest.raises(Error) as caught:
        session.execute("CHECK REPLICAS")
    assert (caught.value.sqlstate, '"west"' in (caught.value.detail or "")) == ("58030", True)


def test_a_replica_of_a_group_is_repaired(session: Session, cluster: FakeCluster, groups: FakeGroups) -> None:
    groups.answers["west"] = {"SELECT node": [("n2.2",), ("n3.3",)]}
    session.execute("REPAIR REPLICA n2 IN GROUP West")
    assert (groups.asked[-1], cluster.told) == (("west", 'REPAIR REPLICA "n2.2"'), [])
    assert sqlstate_of(lambda: session.execute("REPAIR REPLICA n3 IN GROUP west")) == "55000"
    assert sqlstate_of(lambda: session.execute("REPAIR REPLICA n1 IN GROUP west")) == "42704"
    assert sqlstate_of(lambda: session.execute("REPAIR REPLICA n2 IN GROUP north")) == "42704"


@pytest.mark.parametrize(
    "difference",
    [
        DAMAGE,
        Difference(TablePart("a.b", "c.d on shard 3:\n", -1), None, Checksum(0, 0)),
        Difference(TablePart('"', '"', 0), Checksum(1, (1 << 64) - 1), None),
    ],
)
def test_a_reported_difference_round_trips(difference: Difference) -> None:
    assert Difference.read(str(difference)) == difference
