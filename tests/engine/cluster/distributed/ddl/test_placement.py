"""CREATE TABLE chooses a placement when it names nodes, or no placement at all."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from duckraft import Hash
from duckraft.engine.cluster.distributed.ddl import placement
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups
from tests.engine.cluster.distributed.in_process import InProcess


class Groups(FakeGroups):
    """Each group has an in-process database, created on first use."""

    def __init__(self, cluster: FakeCluster) -> None:
        super().__init__(cluster)
        self.databases: dict[str, Database] = {}

    def open_session(self, group: str, client: Client, timeout_s: float) -> Any:
        if group not in self.databases:
            self.databases[group] = Database.open(None, shards=2)
        return InProcess(self.databases).open_session(group, client, timeout_s)


@pytest.fixture
def home() -> Iterator[Database]:
    with Database.open(None, shards=2) as database:
        cluster = FakeCluster()
        cluster.members = {f"n{at}": replace(cluster.members["n1"], name=f"n{at}") for at in range(1, 7)}
        groups = Groups(cluster)
        database.gateway.cluster, database.gateway.groups = cluster, groups
        yield database
        for one in groups.databases.values():
            one.close()


@pytest.fixture
def session(home: Database) -> Session:
    return home.session()


def placed(session: Session, clause: str) -> tuple[str, ...]:
    """Return the groups of a new table, or none if it is stored in the metadata group."""
    session.execute(f"CREATE TABLE t (id BIGINT PRIMARY KEY) {clause}")
    one = session.database.gateway.catalog.grouped.get(("main", "t"))
    session.execute("DROP TABLE t")
    return () if one is None else tuple(dict.fromkeys(one.groups))


@pytest.mark.slow
def test_a_table_is_placed_in_the_groups_of_the_named_nodes(session: Session) -> None:
    session.execute("CREATE REPLICATION GROUP east ON NODES (n1, n2, n3)")
    session.execute("CREATE REPLICATION GROUP west ON NODES (n3, n4)")
    assert placed(session, "SHARD BY HASH (id) ON NODES (n1, n2)") == ("east",)
    assert placed(session, "SHARD BY HASH (id) SHARDS 4 ON NODES (n4, n1)") == ("west", "east")
    assert placed(session, "SHARD BY HASH (id) ON NODES (n3)") == ("west",)  # It begins with n3.
    assert placed(session, "SHARD BY HASH (id)") == ()


@pytest.mark.slow
def test_nodes_without_a_group_get_one(session: Session) -> None:
    assert placed(session, "SHARD BY HASH (id) ON NODES (n2)") == ("g1",)
    assert placed(session, "SHARD BY HASH (id) ON NODES (n4, n5, n6)") == ("g2",)
    found = session.execute("SELECT nodes FROM duckraft.groups").fetchall()
    assert found == [(["n2", "n1", "n3"],), (["n4", "n5", "n6"],)]


@pytest.mark.slow
@pytest.mark.timed  # A group that a slow machine keeps busy is avoided.
def test_tables_are_distributed_when_shards_are_replicated_to_only_some_nodes(
    home: Database, session: Session
) -> None:
    session.execute("SET CLUSTER replicas = 2")
    assert placed(session, "SHARD BY HASH (id)") == ()
    session.execute("CREATE REPLICATION GROUP g1 ON NODES (n1, n2)")
    session.execute("CREATE REPLICATION GROUP g2 ON NODES (n3, n4)")
    assert placed(session, "SHARD BY HASH (id)") == ("g1", "g2")
    assert placed(session, "REFERENCE") == ("g1", "g2")
    assert placed(session, "SHARD BY HASH (id) SHARDS 1") == ("g1",)
    assert placed(session, "SHARD BY RANGE (id) ((10), (20), MAXVALUE)") == ("g1", "g2")
    assert placed(session, "SHARD BY RANGE (id) ((10))") == ("g1",)
    assert placed(session, "SHARD BY DIRECTORY (id) (SHARD 0 VALUES (1), DEFAULT SHARD 1)") == ("g1", "g2")
    assert placed(session, "") == placed(session, "SHARD BY HASH (id) ON ALL NODES") == ()


@pytest.fixture
def three(session: Session) -> Session:
    """Add three groups that receive tables automatically."""
    session.execute("SET CLUSTER replicas = 2")
    for number in (1, 2, 3):
        session.execute(f"CREATE REPLICATION GROUP g{number} ON NODES (n{2 * number - 1}, n{2 * number})")
    return session


@pytest.mark.slow
def test_few_shards_go_to_the_emptiest_groups(three: Session) -> None:
    three.execute("CREATE TABLE large (id BIGINT) SHARD BY HASH (id) SHARDS 1")
    assert placed(three, "SHARD BY HASH (id) SHARDS 1") == ("g2",)  # It has fewer tables.
    three.execute("INSERT INTO large FROM range(200000)")
    for name in ("small", "smaller"):
        three.execute(f"CREATE TABLE {name} (id BIGINT) SHARD BY HASH (id) ON GROUPS (g2)")
    assert placed(three, "SHARD BY HASH (id) SHARDS 1") == ("g3",)
    assert placed(three, "SHARD BY HASH (id) SHARDS 2") == ("g2", "g3")


@pytest.mark.slow
def test_few_shards_avoid_busy_or_unresponsive_groups(
    three: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        placement, "query_available_groups", lambda *_: {"g2": [(0, 50_000)], "g3": [(0, 20)]}
    )
    assert placed(three, "SHARD BY HASH (id) SHARDS 1") == ("g3",)
    assert placed(three, "SHARD BY HASH (id) SHARDS 2") == ("g2", "g3")


def test_a_table_is_placed_with_its_colocated_table(home: Database, three: Session) -> None:
    three.execute("CREATE TABLE here (id BIGINT PRIMARY KEY)")
    three.execute("CREATE TABLE away (id BIGINT PRIMARY KEY) SHARD BY HASH (id) ON GROUPS (g3, g1)")
    assert placed(three, "SHARD BY HASH (id) COLOCATE WITH here") == ()
    assert placed(three, "COLOCATE WITH away ON GROUPS (g1, g3)") == ("g3", "g1")
    three.execute("CREATE TABLE beside (k BIGINT) SHARD BY HASH (k) COLOCATE WITH away")
    assert home.sharding.table("beside").colocated_with == ("away",)
    for clause, sqlstate in (
        ("away ON GROUPS (g2)", "42P17"),
        ("away ON ALL NODES", "42P17"),
        ("here ON NODES (n1)", "42P17"),
        ("nosuch", "42P01"),
    ):
        with pytest.raises(Error) as caught:
            placed(three, f"COLOCATE WITH {clause}")
        assert caught.value.sqlstate == sqlstate


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("other", "over_groups"),
    [
        ("(id BIGINT PRIMARY KEY, m mood, ms mood[])", {"plain", "other"}),
        ("(id BIGINT PRIMARY KEY DEFAULT nextval('ids'))", {"plain", "other"}),
        ("(id BIGINT PRIMARY KEY REFERENCES plain (id))", {"plain", "other"}),
        ("(id BIGINT PRIMARY KEY) ON GROUPS (g2)", {"other"}),
    ],
)
def test_an_import_spreads_the_tables_of_a_database_without_groups(
    three: Session, tmp_path: Path, other: str, over_groups: set[str]
) -> None:
    three.execute("CREATE SEQUENCE ids")
    three.execute("CREATE TYPE mood AS ENUM ('calm')")
    three.execute("CREATE TABLE plain (id BIGINT PRIMARY KEY)")
    three.execute(f"CREATE TABLE other {other}")
    for table in ("plain", "other"):
        three.execute(f"INSERT INTO {table} (id) VALUES (1)")
    three.execute(f"EXPORT DATABASE '{tmp_path}/out'")
    for made in ("TABLE other", "TABLE plain", "SEQUENCE ids", "TYPE mood"):
        three.execute(f"DROP {made}")
    three.execute(f"IMPORT DATABASE '{tmp_path}/out'")
    assert {name for _, name in three.database.gateway.catalog.grouped} == over_groups
    assert three.execute("SELECT id FROM plain JOIN other USING (id)").fetchall() == [(1,)]


def test_a_small_cluster_stores_the_table_on_all_nodes(home: Database, session: Session) -> None:
    cluster = home.gateway.cluster
    assert isinstance(cluster, FakeCluster)
    for name in ("n4", "n5", "n6"):
        del cluster.members[name]
    assert placed(session, "SHARD BY HASH (id) SHARDS 3 ON NODES (n1, n2, n3)") == ()
    strategy = Hash("id", shards=3, nodes=["n1", "n2"])
    assert home.sharding.create_table("t", {"id": "BIGINT"}, strategy).shards == 3


@pytest.mark.parametrize(
    ("clause", "sqlstate"),
    [
        ("ON NODES (n1, n7)", "42704"),
        ("ON NODES (n1) ON GROUPS (g1)", "42601"),
        ("ON ALL NODES ON GROUPS (g1)", "42601"),
        ("ON NODES ()", "42601"),
    ],
)
def test_an_impossible_placement_reports_the_reason(session: Session, clause: str, sqlstate: str) -> None:
    with pytest.raises(Error) as caught:
        session.execute(f"CREATE TABLE t (id BIGINT) {clause}")
    assert caught.value.sqlstate == sqlstate


def test_placement_without_a_cluster_reports_an_error() -> None:
    with Database.open(None) as database, pytest.raises(Error, match="is not part of a cluster"):
        database.sharding.create_table("t", {"id": "BIGINT"}, Hash("id", nodes=["n1"]))


@pytest.mark.slow
def test_generated_ddl_preserves_placement_on_all_nodes(home: Database, session: Session) -> None:
    definitions = "SELECT sql FROM duckraft.definitions WHERE kind = 'table' ORDER BY position"
    session.execute("CREATE TABLE a (id BIGINT PRIMARY KEY)")
    session.execute("CREATE TABLE b (id BIGINT) REFERENCE")
    session.execute("CREATE TABLE c (id BIGINT PRIMARY KEY) SHARD BY RANGE (id) (VALUES LESS THAN (10))")
    assert "ALL NODES" not in str(session.execute(definitions).fetchall())
    session.execute("SET CLUSTER replicas = 2")
    session.execute("CREATE REPLICATION GROUP g1 ON NODES (n1, n2)")
    found = session.execute(definitions).fetchall()
    session.execute("DROP TABLE a, b, c")
    for (sql,) in found:
        session.execute(sql)
    assert (len(home.catalog.tables), home.catalog.grouped) == (3, {})
    session.execute("CREATE TABLE d SHARD BY HASH (id) AS SELECT 1 AS id")
    assert list(home.catalog.grouped) == [("main", "d")]
