"""Cluster-wide system tables combine the rows of all nodes, with a marker row for an unresponsive node."""

from __future__ import annotations

import pytest

from duckraft.engine.admin.system_tables.cluster_wide import PER_NODE_TABLES
from duckraft.engine.admin.system_tables.registry import LOCAL_TABLES
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.session import Session
from duckraft.engine.wal.value_codec import read_value, write_value
from tests.engine.admin.fake_cluster import FakeCluster


def test_a_database_without_a_cluster_is_one_node(session: Session) -> None:
    found = session.execute("SELECT node, node_error, session FROM duckraft.all_sessions").fetchall()
    assert found == [("local", None, session.name)]


def test_an_unresponsive_node_is_marked_and_the_others_are_listed(
    database: Database, session: Session
) -> None:
    cluster = FakeCluster()
    cluster.elsewhere = {
        "n3": OperationalError('node "n3" is unreachable'),
        "n2": LOCAL_TABLES["version"].contents(database.gateway),
    }
    database.gateway.cluster = cluster
    found = session.execute("SELECT node, node_error, duckraft IS NULL FROM duckraft.all_version").fetchall()
    assert found == [("n1", None, False), ("n2", None, False), ("n3", 'node "n3" is unreachable', True)]


@pytest.mark.slow
@pytest.mark.parametrize("table", PER_NODE_TABLES)
def test_every_table_can_be_sent(database: Database, session: Session, table: str) -> None:
    session.execute("SET slow_query_threshold = 0")
    session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES (1), (2)")
    session.execute("SELECT a + 1 FROM t").fetchall()
    rows = list(LOCAL_TABLES[table].contents(database.gateway))
    parts: list[bytes] = []
    write_value(parts, rows)
    assert read_value(b"".join(parts), 0)[0] == rows
    assert len(session.execute(f"FROM duckraft.all_{table}").fetchall()) >= len(rows)
