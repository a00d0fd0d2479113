"""Distributed queries shuffle rows between groups, read from replicas, and survive node failures."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import duckdb
import pytest

from duckraft.proxy.client import connect_remote
from tests.clients.programs import program

from .deployments import processes, wait_for_groups
from .processes import WAIT_TIMEOUT_S, Cluster
from .traffic import bytes_between, sent

ROWS = 1_500_000
TABLES = {
    "big": f"SELECT i AS k, (i * 7919) % {ROWS} AS other, i % 10 AS v FROM range({ROWS}) r(i)",
    "odd": "SELECT i AS k, i * 3 AS other, [{'s': repeat('x', i % 20)}] AS l,"
    " CAST('a' AS ENUM('a', 'b')) AS e, union_value(n := nullif(i, 3)) AS u FROM range(500) r(i)",
}
JOIN = "SELECT count(*), sum(a.v * b.v) FROM big a JOIN big b ON a.other = b.k"


@pytest.fixture(scope="module")
def plain() -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect()
    for name, query in TABLES.items():
        connection.execute(f"CREATE TABLE {name} AS {query}")
    return connection


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, plain: duckdb.DuckDBPyConnection) -> Iterator[Cluster]:
    """Yield a cluster in which n1 hosts no group, and g1 survives the loss of a node."""
    with Cluster(tmp_path_factory.mktemp("cluster"), 4) as cluster:
        cluster["n1"].ask("CREATE REPLICATION GROUP g1 ON NODES (n2, n3, n4)")
        cluster["n1"].ask("CREATE REPLICATION GROUP g2 ON NODES (n3)")
        for name, query in TABLES.items():
            columns = ", ".join(f"{row[0]} {row[1]}" for row in plain.execute(f"DESCRIBE {name}").fetchall())
            cluster["n1"].ask(f"CREATE TABLE {name} ({columns}) SHARD BY HASH (k) ON GROUPS (g1, g2)")
            cluster["n1"].ask(f"INSERT INTO {name} {query}")
        yield cluster
        assert cluster.bugs() == []


@pytest.fixture
def session(cluster: Cluster):
    wait_for_groups(cluster)
    with (
        connect_remote(cluster["n1"].place.url_for(WAIT_TIMEOUT_S)) as database,
        database.session() as session,
    ):
        yield session


def test_shuffled_rows_bypass_the_coordinator(cluster, session, plain) -> None:
    program("ss")
    sides = {
        process: "asking" if name == "n1" else "others"
        for name in cluster.nodes
        for process in processes(cluster, name)
    }
    before = sent(sides)
    assert "repartition" in str(session.execute(f"EXPLAIN {JOIN}").fetchall())
    for _ in range(3):  # At each node of g1.
        assert session.execute(JOIN).fetchall() == plain.execute(JOIN).fetchall()
    assert bytes_between(before, sent(sides)) < ROWS  # Not a byte for each.


def test_values_that_arrow_would_alter_are_transferred_intact(session, plain) -> None:
    sql = (
        "SELECT count(o.u), min(o.l), max(o.e), min(union_tag(o.u)), sum(b.v)"
        " FROM odd o JOIN big b ON o.other = b.k"
    )
    assert "repartition of o" in str(session.execute(f"EXPLAIN {sql}").fetchall())
    assert session.execute(sql).fetchall() == plain.execute(sql).fetchall()


@pytest.mark.parametrize("level", ["bounded", "eventual"])
def test_a_session_reads_its_own_writes_on_a_replica(session, level) -> None:
    session.execute("CREATE TABLE IF NOT EXISTS own (k INTEGER) SHARD BY HASH (k) ON GROUPS (g1)")
    session.execute("DELETE FROM own")
    session.execute(f"SET consistency = '{level}'")
    for count in range(1, 7):
        session.execute(f"INSERT INTO own VALUES ({count})")
        assert session.execute("SELECT count(*) FROM own").fetchall() == [(count,)]


def test_queries_continue_while_the_nodes_of_a_group_fail_in_turn(cluster, session, plain) -> None:
    expected = plain.execute(JOIN).fetchall()
    with ThreadPoolExecutor(1) as pool:
        for name in ("n2", "n4"):
            answers = [pool.submit(lambda: session.execute(JOIN).fetchall()) for _ in range(4)]
            assert answers[0].result() == expected  # The next one is under way.
            os.kill(processes(cluster, name)[1], signal.SIGKILL)
            assert [answer.result() for answer in answers] == [expected] * 4
            wait_for_groups(cluster)
