"""`SHOW` reports the state of a cluster, or of a standalone database."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.admin.measurements import machine
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.engine.version import __version__
from tests.engine.admin.fake_cluster import FakeCluster


def joined(database: Database) -> FakeCluster:
    cluster = FakeCluster()
    database.gateway.cluster = cluster
    return cluster


def test_a_database_without_a_cluster_is_one_node(session: Session) -> None:
    itself = (__version__, 100, None, None, duck.VERSION, False, None, None)
    row = ("local", "primary", "up", False, None, None, *itself)
    assert session.execute("SHOW NODES").fetchall() == [row]
    assert session.execute("SHOW PRIMARY").fetchall() == [row]
    for word in ("LEADER", "REPLICAS", "REPLICATION", "EVENTS", "CLUSTER"):
        assert session.execute(f"SHOW {word}").fetchall() == []


def test_a_nearly_full_disk_is_reported_as_a_health_problem(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "_DISK_LOW", 1.1)
    with Database.open(tmp_path) as database, database.session() as session:
        asked = "SELECT health <= 80, health_problems LIKE '%the disk is%' FROM duckraft.nodes"
        assert session.execute(asked).fetchall() == [(True, True)]


def test_nodes_are_listed_with_their_health(database: Database, session: Session) -> None:
    cluster = joined(database)
    ailing = replace(
        cluster.members["n2"], state="draining", health=70, ailments=("the disk is full", "slow")
    )
    cluster.members["n2"] = replace(ailing, clock_ahead_s=-0.0115063)
    cluster.members["n3"] = replace(cluster.members["n3"], state="draining", is_present=False, health=0)
    asked = "SELECT node, role, status, address, zone, health, ailments, clock_ahead_s FROM duckraft.nodes"
    assert session.execute(asked).fetchall() == [
        ("n1", "primary", "up", "10.0.0.1:7400", "east", 100, None, None),
        ("n2", "replica", "draining", "10.0.0.2:7400", "east", 70, "the disk is full, slow", -0.012),
        ("n3", "replica", "down", "10.0.0.3:7400", None, 0, None, None),
    ]
    members = session.execute("SHOW MEMBERS").fetchall()
    assert [row[0] for row in members] == ["n1", "n2", "n3"]
    assert session.execute("SHOW PRIMARY").fetchall() == members[:1]
    assert session.execute("SHOW LEADER").fetchall() == members[1:2]
    assert session.execute("SHOW LISTS WHERE list = 'nodes'").fetchall() == [("nodes", 3)]


def test_a_node_that_joins_is_neither_up_nor_down(database: Database, session: Session) -> None:
    cluster = joined(database)
    cluster.members["n3"] = replace(cluster.members["n3"], is_present=False, health=0, is_joining=True)
    asked = "SELECT status, health FROM duckraft.nodes WHERE node = 'n3'"
    assert session.execute(asked).fetchall() == [("joining", None)]


def test_a_transaction_sees_the_nodes_as_they_are_now(database: Database, session: Session) -> None:
    cluster = joined(database)
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    asked = "SHOW NODES WHERE status = 'draining'"
    assert session.execute(asked).fetchall() == []
    cluster.drain("n3", 1.0)
    assert [row[0] for row in session.execute(asked).fetchall()] == ["n3"]


def test_replicas_report_their_lag(database: Database, session: Session) -> None:
    cluster = joined(database)
    assert session.execute("SHOW REPLICAS WHERE lag_entries > 0").fetchall() == [
        (name, "replica", True, True, 40, None, 2, 512, 0.25) for name in ("n2", "n3")
    ]
    assert session.execute("SHOW REPLICATION").fetchall() == [
        ("semi sync (1)", "n1", 42, 2, 2, 2, 0.25, True, None)
    ]
    cluster.lag_s = None
    assert session.execute("SELECT most_lag_s FROM duckraft.replication").fetchall() == [(None,)]


def test_replication_status_is_reported_without_a_primary(database: Database, session: Session) -> None:
    cluster = joined(database)
    cluster.members = {name: replace(node, is_primary=False) for name, node in cluster.members.items()}
    assert session.execute("SHOW PRIMARY").fetchall() == []
    assert session.execute("SHOW REPLICATION").fetchall() == [
        ("semi sync (1)", None, None, 3, 3, 2, 0.25, True, None)
    ]


def test_events_and_settings_are_listed(database: Database, session: Session) -> None:
    joined(database).configure("absence_timeout", "10 s")
    found = session.execute("SELECT epoch(happened_at), event, node, message FROM duckraft.events").fetchall()
    assert found == [(1_700_000_000.0, "primary", "n1", "n1 is the primary in term 4")]
    assert session.execute("SHOW CLUSTER WHERE value <> default_value").fetchall()[0][:3] == (
        *("absence_timeout", "10s", "5s"),
    )


def test_shards_are_read_on_the_queried_node(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    joined(database)
    assert session.execute("SELECT DISTINCT node FROM duckraft.shards").fetchall() == [("n1",)]
    assert database.sharding.shard_for("t", 1).node == "n1"


def test_webhook_secrets_are_hidden_from_all_users(database: Database, session: Session) -> None:
    joined(database)
    url = "https://ada:secret@pond.example:8443/services/secret?token=secret"
    session.execute(f"SET CLUSTER alert_webhook = '{url}'")
    asked = "SELECT value FROM duckraft.cluster_settings WHERE name = 'alert_webhook'"
    assert session.execute(asked).fetchall() == [("https://pond.example:8443/***",)]
    session.execute("SET CLUSTER alert_webhook = DEFAULT")
    assert session.execute(asked).fetchall() == [("none",)]
