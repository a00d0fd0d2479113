"""SQL commands administer a cluster."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from duckraft.engine.adapter.checksum import Checksum, TablePart
from duckraft.engine.admin import console, registry
from duckraft.engine.admin.command import Command
from duckraft.engine.admin.commands.cluster import COMMANDS
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.cluster import ReplicaChecksums
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.engine.admin.support import sqlstate_of


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command.grammar.name)
def test_the_admin_database_accepts_cluster_commands(command: Command) -> None:
    assert console.translated(command.example) == command.example


def test_settings_apply_to_the_whole_cluster(session: Session, cluster: FakeCluster) -> None:
    for statement, value in (
        ("SET CLUSTER replication_mode = async", "async"),
        ("set cluster Replication_Mode = 'semi sync (2)';", "semi sync (2)"),
        ("SET CLUSTER replication_mode = DEFAULT", "semi sync (1)"),
        ("SET CLUSTER replication_mode = sync", "sync"),
        ("RESET CLUSTER replication_mode", "semi sync (1)"),
    ):
        assert session.execute(statement).tag == statement.split()[0].upper()
        assert cluster.configuration()["replication_mode"] == value
    session.execute("SET CLUSTER failure_timeout = 2000")
    assert cluster.configuration()["failure_timeout"] == "2s"


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("statement", "sqlstate", "hint"),
    [
        ("SET CLUSTER nosuch = 1", "42704", "replication_mode"),
        ("SET CLUSTER absence_timeout = '1ms'", "22023", "from 1s to 10min"),
        ("SET CLUSTER absence_timeout 5", "42601", "SET CLUSTER name = value"),
        ("SET CLUSTER absence_timeout = 5 s", "42601", "SET CLUSTER name = value"),
        ("FAILOVER TO nosuch", "42704", ""),
        ("FAILOVER n2", "42601", "FAILOVER [TO node]"),
        ("REMOVE NODE n3", "55006", ""),
        ("ALTER NODE n3 SET RECOVERY LATER", "42601", "MANUAL"),
        ("ALTER NODE n3 SET RECOVERY DELAYED 'a while'", "22023", "units"),
        ("REPAIR REPLICA", "42601", "REPAIR REPLICA node"),
        ("CHECK", "42601", "CHECK REPLICAS"),
    ],
)
def test_invalid_commands_are_rejected(
    session: Session, cluster: FakeCluster, statement: str, sqlstate: str, hint: str
) -> None:
    with pytest.raises(Error) as caught:
        session.execute(statement)
    assert caught.value.sqlstate == sqlstate
    assert hint in (caught.value.hint or "")


def test_a_failover_reports_the_new_primary(session: Session, cluster: FakeCluster) -> None:
    assert session.execute("FAILOVER").fetchall() == [("n2",)]
    result = session.execute("FAILOVER TO n3")
    assert result.columns == registry.columns_of("FAILOVER")
    assert result.fetchall() == [("n3",)]
    assert cluster.members["n3"].is_primary


def test_a_node_is_drained_resumed_and_removed(session: Session, cluster: FakeCluster) -> None:
    for statement, state in (
        ("DRAIN NODE n3", "draining"),
        ("RESUME NODE n3", "active"),
        ('DRAIN NODE "n3"', "draining"),
    ):
        assert session.execute(statement).tag == statement.split()[0]
        assert cluster.members["n3"].state == state
    session.execute("REMOVE NODE n3")
    assert list(cluster.members) == ["n1", "n2"]


@pytest.mark.shared_database
def test_bare_resume_still_applies_to_the_server(session: Session, cluster: FakeCluster) -> None:
    assert sqlstate_of(lambda: session.execute("RESUME")) == "0A000"


@pytest.mark.shared_database
def test_host_names_are_valid_node_names(session: Session, cluster: FakeCluster) -> None:
    node = cluster.members["n3"]
    cluster.members |= {"db-3.east": node, "db3.east": node}
    for name in ("db3.east", '"db-3.east"'):
        session.execute(f"ALTER NODE {name} SET RECOVERY MANUAL")
        assert cluster.members[name.strip('"')].recovery == "manual"


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("given", "kept"),
    [
        ("IMMEDIATE", "immediate"),
        ("MANUAL", "manual"),
        ("DELAYED '30s'", "delayed 30s"),
        ("DELAYED '1.5 min'", "delayed 90s"),
        ("DELAYED '0'", "immediate"),
    ],
)
def test_a_nodes_recovery_strategy_can_be_set(
    session: Session, cluster: FakeCluster, given: str, kept: str
) -> None:
    session.execute(f"ALTER NODE n2 SET RECOVERY {given}")
    assert cluster.members["n2"].recovery == kept


def test_replicas_are_compared_with_the_primary(session: Session, cluster: FakeCluster) -> None:
    whole = {TablePart("main", "t", number): Checksum(10, 7 + number) for number in range(2)}
    damaged = {TablePart("main", "t", 1): Checksum(9, 255)}
    cluster.sums = [ReplicaChecksums("n1", 42, whole), ReplicaChecksums("n2", 42, damaged)]
    result = session.execute("CHECK REPLICAS")
    assert result.columns == registry.columns_of("CHECK REPLICAS")
    assert result.fetchall() == [
        (
            "n2",
            "different",
            42,
            1,
            9,
            [
                "main.t on shard 0: no table, where the primary has 10 rows, 0000000000000007",
                "main.t on shard 1: 9 rows, 00000000000000ff, where the primary has 10 rows, 0000000000000008",
            ],
            None,
        ),
        ("n3", "absent", 42, 0, 0, None, None),
    ]
    session.execute("REPAIR REPLICA n2")
    assert cluster.told == [("repair", "n2")]
    cluster.sums[1] = ReplicaChecksums("n2", 43, whole)
    assert session.execute("CHECK REPLICAS").fetchall()[0] == ("n2", "same", 43, 1, 20, [], None)


def test_a_setting_or_variable_may_be_named_like_a_command(database: Database, session: Session) -> None:
    for statement in ("SET cluster = 5", "RESET cluster", "SET CLUSTER TO 5"):
        assert sqlstate_of(partial(session.execute, statement)) not in ("55000", "42601")
    session.execute("SET VARIABLE cluster = 5")
    session.execute("CREATE TABLE node (cluster INTEGER)")
    session.execute("ALTER TABLE node RENAME TO nodes")
    assert session.execute("SELECT getvariable('cluster')").fetchall() == [(5,)]


@pytest.mark.parametrize("node", ["n1", "n3"])
def test_a_cluster_without_a_quorum_can_be_inspected_and_administered(
    session: Session, cluster: FakeCluster, node: str
) -> None:
    cluster.node, cluster.has_quorum = node, False
    session.execute("SET failover_timeout = '10ms'")
    for statement in (
        "SHOW NODES",
        "SHOW MEMBERS",
        "SHOW REPLICAS WHERE NOT in_sync",
        "SHOW CLUSTER",
        "SHOW SESSIONS",
    ):
        session.execute(statement)
    assert session.execute("FAILOVER TO n2").fetchall() == [("n2",)]
    assert sqlstate_of(lambda: session.execute("SHOW TABLES")) == "57P03"


def test_groups_are_created_moved_and_dropped(
    database: Database, session: Session, cluster: FakeCluster
) -> None:
    database.gateway.groups = groups = FakeGroups(cluster)
    session.execute('CREATE REPLICATION GROUP g1 ON NODES (n1, "n2")')
    session.execute("ALTER REPLICATION GROUP G1 ON NODES (n3, n2)")
    assert groups.released == [("G1", ("n1",))]
    assert session.execute("SHOW GROUPS").fetchall() == [("g1", ["n3", "n2"], "n3", ["n3", "n2"])]
    assert database.replication.groups() == groups.states()
    session.execute("ALTER REPLICATION GROUP g1 ON NODES (n2)")
    assert sqlstate_of(lambda: session.execute("REMOVE NODE n2")) == "55006"
    session.execute("DROP REPLICATION GROUP g1")
    assert session.execute("SHOW GROUPS").fetchall() == []


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("CREATE REPLICATION GROUP G1 ON NODES (n2)", "42710"),
        ("CREATE REPLICATION GROUP g2 ON NODES (n9)", "42704"),
        ("CREATE REPLICATION GROUP g2 ON NODES (n2, n2)", "22023"),
        ("CREATE REPLICATION GROUP g2 ON NODES (n3)", "55000"),
        ("CREATE REPLICATION GROUP g2 ON NODES (n1 + 1)", "42601"),
        ("CREATE REPLICATION GROUP g2 ON NODES ()", "42601"),
        ("CREATE REPLICATION GROUP s.g2 ON NODES (n1)", "42601"),
        (f"CREATE REPLICATION GROUP {'g' * 64} ON NODES (n1)", "42602"),
        ("ALTER REPLICATION GROUP g2 ON NODES (n1)", "42704"),
        ("ALTER REPLICATION GROUP g1 ON NODES (n1, n3)", "55000"),
        ("DROP REPLICATION GROUP g2", "42704"),
    ],
)
def test_an_invalid_group_is_rejected(
    database: Database, session: Session, cluster: FakeCluster, statement: str, sqlstate: str
) -> None:
    database.gateway.groups = FakeGroups(cluster)
    cluster.members["n3"] = replace(cluster.members["n3"], is_present=False)
    session.execute("CREATE REPLICATION GROUP g1 ON NODES (n1)")
    assert sqlstate_of(lambda: session.execute(statement)) == sqlstate
    assert [one.name for one in database.replication.groups()] == ["g1"]
