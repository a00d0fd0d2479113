"""Transactions use both distributed and local tables from a node that is not the primary."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from duckraft.proxy.client.session import RemoteSession

from .processes import WAIT_TIMEOUT_S, Cluster, Node

BOTH = "SELECT cash, balance FROM till JOIN accounts USING (id)"
PAY, GET = "UPDATE till SET cash = cash - 1", "UPDATE accounts SET balance = balance + 1"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield three nodes, one of which hosts a replication group."""
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster["n1"].ask("CREATE TABLE till (id INTEGER PRIMARY KEY, cash HUGEINT) SHARDS 2")
        cluster["n1"].ask("INSERT INTO till VALUES (1, 0)")
        cluster["n1"].ask("CREATE REPLICATION GROUP g1 ON NODES (n3)")
        cluster["n1"].ask("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER) ON GROUPS (g1)")
        cluster["n1"].ask("INSERT INTO accounts VALUES (1, 0)")
        yield cluster
        assert cluster.bugs() == []


@pytest.fixture
def cluster(nodes: Cluster) -> Cluster:
    """Return the cluster with the balances in both tables reset to 0."""
    nodes["n1"].ask("UPDATE till SET cash = 0")
    nodes["n1"].ask("UPDATE accounts SET balance = 0")
    return nodes


def roles(cluster: Cluster) -> tuple[Node, Node]:
    """Return the primary and another node."""
    ((primary,),) = cluster["n1"].ask("SELECT node FROM duckraft.nodes WHERE role = 'primary'")
    return cluster[primary], next(node for name, node in cluster.nodes.items() if name != primary)


@contextmanager
def open_transaction(node: Node, level: str = "READ COMMITTED") -> Iterator[RemoteSession]:
    with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        session.execute(f"BEGIN ISOLATION LEVEL {level}")
        yield session


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_any_node_writes_local_and_distributed_tables_atomically(cluster: Cluster, level: str) -> None:
    for count, node in enumerate(roles(cluster)):
        for end in ("ROLLBACK", "COMMIT"):
            with open_transaction(node, level) as session:
                assert session.execute(BOTH).fetchall() == [(-count, count)]
                session.execute(GET)
                session.execute(PAY)
                assert session.execute(BOTH).fetchall() == [(-count - 1, count + 1)]
                assert node.ask(BOTH) == [(-count, count)]
                assert session.execute(end).tag == end
    assert cluster["n3"].ask(BOTH) == [(-2, 2)]


def test_savepoints_and_snapshots_hold_at_the_primary(cluster: Cluster) -> None:
    _, node = roles(cluster)
    with open_transaction(node) as session, open_transaction(node, "REPEATABLE READ") as before:
        before.execute("FROM accounts").fetchall()
        session.execute(GET)
        session.execute("SAVEPOINT s")
        session.execute(PAY)
        session.execute(GET)
        with pytest.raises(Error, match="no way"):
            session.execute("SELECT error('no way') FROM till, accounts").fetchall()
        session.execute("ROLLBACK TO s")
        session.execute(PAY)
        assert session.execute(BOTH).fetchall() == [(-1, 1)]
        session.execute("COMMIT")
        assert before.execute("SELECT cash FROM till").fetchall() == [(0,)]
        assert before.execute(BOTH).fetchall() == [(0, 0)]
    assert node.ask(BOTH) == [(-1, 1)]


def test_a_prepared_transaction_survives_a_failover_and_ends_on_any_node(cluster: Cluster) -> None:
    for count, first in enumerate(
        ["SELECT 1", "UPDATE till SET cash = cash WHERE id IN (SELECT id FROM accounts)"]
    ):
        primary, node = roles(cluster)
        with open_transaction(node) as session:
            for sql in (first, GET, PAY, "PREPARE TRANSACTION 'pay.1'"):
                session.execute(sql)
        primary.ask(f"FAILOVER TO {node.name}")
        assert primary.ask(BOTH) == [(-count, count)]
        url = f"postgresql://duckraft@{primary.place.postgres}/duckraft"
        with psycopg.connect(url, autocommit=True) as connection:
            assert connection.execute("SELECT gid FROM pg_prepared_xacts").fetchall() == [("pay.1",)]
            connection.execute("COMMIT PREPARED 'pay.1'")
        assert node.ask(BOTH) == [(-count - 1, count + 1)]


def test_a_replica_honors_its_snapshot(cluster: Cluster) -> None:
    primary, node = roles(cluster)
    with open_transaction(node) as held, open_transaction(node, "REPEATABLE READ") as repeatable:
        held.execute("HOLD SNAPSHOT")
        repeatable.execute("SAVEPOINT s")
        with pytest.raises(Error, match="no way"):
            repeatable.execute("SELECT error('no way') FROM till").fetchall()
        primary.ask(PAY)
        primary.ask(GET)
        assert node.ask(BOTH) == [(-1, 1)]
        assert held.execute(BOTH).fetchall() == [(0, 0)]
        repeatable.execute("ROLLBACK TO s")
        with pytest.raises(Error, match="could not serialize"):
            repeatable.execute(BOTH).fetchall()
        held.execute(PAY)
        assert held.execute(BOTH).fetchall() == [(-2, 1)]


def test_a_deadlock_through_the_primary_is_broken(cluster: Cluster) -> None:
    primary, node = roles(cluster)
    with open_transaction(primary) as older, open_transaction(node) as younger, ThreadPoolExecutor() as pool:
        older.execute(GET)
        younger.execute(PAY)
        waiting = pool.submit(older.execute, PAY)
        with pytest.raises(Error) as caught:
            younger.execute(GET)
        assert caught.value.sqlstate == "40P01"
        waiting.result(WAIT_TIMEOUT_S)
        older.execute("COMMIT")
    assert node.ask(BOTH) == [(-1, 1)]


def test_nothing_is_committed_when_the_primary_has_changed(cluster: Cluster) -> None:
    primary, node = roles(cluster)
    with open_transaction(node) as session:
        session.execute(PAY)
        session.execute(GET)
        primary.ask(f"FAILOVER TO {node.name}")
        with pytest.raises(Error) as caught:
            session.execute("COMMIT")
        assert caught.value.sqlstate == "40001"
    assert node.ask(BOTH) == [(0, 0)]


def test_all_nodes_draw_from_one_sequence(cluster: Cluster) -> None:
    primary, node = roles(cluster)
    primary.ask("CREATE SEQUENCE s")
    primary.ask("CREATE TABLE numbered (id BIGINT DEFAULT nextval('s'), v INTEGER) ON GROUPS (g1)")
    for one in (node, primary):
        one.ask("SELECT count(*) FROM numbered")
        one.ask("INSERT INTO numbered VALUES (nextval('s'), 0)")
        with open_transaction(one) as session:
            session.execute("INSERT INTO numbered (v) VALUES (1)")
            session.execute("INSERT INTO numbered (v) SELECT 2 FROM range(2)")
            session.execute("COMMIT")
    assert node.ask("SELECT id FROM numbered ORDER BY id") == [(number,) for number in range(1, 9)]
    assert sorted(node.ask("SELECT nextval('s') FROM numbered")) == [(number,) for number in range(9, 17)]


def test_ddl_from_a_postgresql_client_does_not_commit_earlier_distributed_writes(cluster: Cluster) -> None:
    for node in roles(cluster):
        with psycopg.connect(f"postgresql://duckraft@{node.place.postgres}/duckraft") as connection:
            connection.execute(GET)
            connection.execute("CREATE TABLE meanwhile (a INTEGER)")
            connection.rollback()
        assert node.ask(BOTH) == [(0, 0)]
        assert node.ask("FROM duckdb_tables() WHERE table_name = 'meanwhile'") == []


def test_any_node_runs_ddl_on_local_and_distributed_tables_atomically(cluster: Cluster) -> None:
    listed = "SELECT count(*) FROM duckdb_columns() WHERE column_name = 'made'"
    for node in roles(cluster):
        for end, count in (("ROLLBACK", 0), ("COMMIT", 3)):
            with open_transaction(node) as session:
                for sql in (
                    "ALTER TABLE till ADD COLUMN made INTEGER DEFAULT 1",
                    "CREATE TABLE loans (id INTEGER PRIMARY KEY, made INTEGER) ON GROUPS (g1)",
                    "INSERT INTO loans SELECT id, 2 FROM accounts",
                    "ALTER TABLE accounts ADD COLUMN made INTEGER DEFAULT 4",
                    GET,
                ):
                    session.execute(sql)
                total = "SELECT t.made + l.made + a.made FROM till t, loans l, accounts a"
                assert session.execute(total).fetchall() == [(7,)]
                assert session.execute(end).tag == end
            assert [one.ask(listed) for one in cluster.nodes.values()] == [[(count,)]] * 3
        assert cluster["n3"].ask(total) == [(7,)]
        for sql in ("DROP TABLE loans", "ALTER TABLE till DROP made", "ALTER TABLE accounts DROP made"):
            node.ask(sql)
    assert cluster["n2"].ask(BOTH) == [(0, 2)]
    with open_transaction(roles(cluster)[1]) as session:
        session.execute(GET)
        session.execute("ALTER TABLE accounts ADD COLUMN made INTEGER DEFAULT 5")
        assert session.execute("SELECT balance, made FROM accounts").fetchall() == [(3, 5)]
        session.execute("ROLLBACK")
    assert cluster["n2"].ask("FROM accounts") == [(1, 2)]
