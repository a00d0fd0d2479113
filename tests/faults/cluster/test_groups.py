"""Replication groups survive failures of their processes, and of the nodes that host them."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from duckraft.engine.consensus.coordination.groups import Group, node_of_member
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.proxy.client import connect_remote
from duckraft.proxy.node.groups.group_client import GroupClient
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from tests.support.waiting import until

from .processes import WAIT_TIMEOUT_S, Cluster, Node

_STEP_S = 0.05


class Visitor:
    """A `Visitor` connects to a node's group as the cluster's nodes do, skipping the group of `but`."""

    def __init__(self, node: Node, *, but: Visitor | None = None) -> None:
        folders = [one for one in group_folders(node) if but is None or one.name != but.guest.group.id]
        told = json.loads((folders[0] / "node.json").read_text())
        group = Group("g1", told["cluster"], (), True, told["addresses"])
        credentials = Credentials(node.place.secret.read_bytes().strip())
        self.guest = GroupClient(NodeIdentity("", 99, "visitor", "visitor"), credentials, group)

    def ask(self, sql: str) -> list[tuple[object, ...]]:
        """Run a statement in a new session, and return its rows."""
        ends_at = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            session = self.guest.open_session(Client(), 1.0)
            if session is not None:
                with session:
                    return session.execute(sql).fetchall()
            assert time.monotonic() < ends_at, "the group has no primary"
            time.sleep(_STEP_S)

    def primary(self) -> str:
        """Return the node that hosts the group's primary."""
        self.ask("SELECT 1")
        return next(node_of_member(one.name) for one in self.guest.fetch_status() if one.is_primary)


def group_folders(node: Node) -> list[Path]:
    """Return the directories of a node's groups."""
    return list((node.place.folder / "groups").iterdir())


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield three nodes that host one replication group."""
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster["n1"].ask("CREATE REPLICATION GROUP g1 ON NODES (n1, n2, n3)")
        yield cluster
        assert cluster.bugs() == []


@pytest.fixture
def visitor(cluster: Cluster) -> Iterator[Visitor]:
    """Yield a client of the replication group, which has an empty table."""
    visitor = Visitor(cluster["n1"])
    visitor.ask("CREATE OR REPLACE TABLE t (a INTEGER PRIMARY KEY)")
    yield visitor
    visitor.guest.close()


def process_of_group(node: Node) -> int:
    """Return the process that a node runs for its group."""
    (found,) = node.group_processes()
    return found


def has_ended(process: int) -> bool:
    try:
        return psutil.Process(process).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def live_members(node: Node) -> list[str]:
    """Return the group's live nodes, as a node of the cluster reports them."""
    try:
        return sorted(node.ask("SELECT present_nodes FROM duckraft.groups WHERE group_name = 'g1'")[0][0])
    except Error:
        return []


def test_a_group_fails_over_and_recovers_after_each_kind_of_failure(
    cluster: Cluster, visitor: Visitor
) -> None:
    first = visitor.primary()
    os.kill(process_of_group(cluster[first]), signal.SIGKILL)
    visitor.ask("INSERT INTO t VALUES (1)")
    until(lambda: live_members(cluster[first]) == ["n1", "n2", "n3"], timeout_s=WAIT_TIMEOUT_S)

    second = visitor.primary()
    orphan = process_of_group(cluster[second])
    cluster[second].kill()
    try:
        # It outlives its node by a moment, and would take a statement with it.
        until(lambda: has_ended(orphan), timeout_s=WAIT_TIMEOUT_S)
        visitor.ask("INSERT INTO t VALUES (2)")
    finally:
        cluster[second].start()  # The other tests need it, and so does a second try of this one.
    until(lambda: live_members(cluster[second]) == ["n1", "n2", "n3"], timeout_s=WAIT_TIMEOUT_S)

    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        node.start()
    assert visitor.ask("FROM t ORDER BY a") == [(1,), (2,)]
    until(lambda: live_members(cluster["n3"]) == ["n1", "n2", "n3"], timeout_s=WAIT_TIMEOUT_S)


def test_a_hung_primary_does_not_block_clients(cluster: Cluster, visitor: Visitor) -> None:
    hanging = process_of_group(cluster[visitor.primary()])
    session = visitor.guest.open_session(Client(), 1.0)
    assert session is not None
    os.kill(hanging, signal.SIGSTOP)
    try:
        with suppress(OperationalError):  # The first statement may be on its way there, and lost with it.
            visitor.ask("CREATE OR REPLACE TABLE other AS SELECT 1 AS a")
        visitor.ask("CREATE OR REPLACE TABLE other AS SELECT 2 AS a")
        until(lambda: visitor.guest.tick() or session.closed, timeout_s=WAIT_TIMEOUT_S)
        with pytest.raises(OperationalError, match='the group "g1" is unavailable') as refused:
            session.execute("COMMIT")
        assert (refused.value.sqlstate, refused.value.outcome_known) == ("57P03", True)
    finally:
        os.kill(hanging, signal.SIGCONT)


def test_any_node_takes_a_savepoint_before_a_distributed_write(cluster: Cluster) -> None:
    cluster["n1"].ask("CREATE TABLE spread (a INTEGER PRIMARY KEY) ON GROUPS (g1)")
    for number, node in enumerate(cluster.nodes.values()):
        with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            session.execute("BEGIN")
            session.execute("SAVEPOINT before")
            session.execute(f"INSERT INTO spread VALUES ({10 + number})")
            session.execute("ROLLBACK TO before")
            session.execute(f"INSERT INTO spread VALUES ({number})")
            session.execute("COMMIT")
    assert cluster["n2"].ask("FROM spread ORDER BY a") == [(0,), (1,), (2,)]
    cluster["n3"].ask("DROP TABLE spread")


def test_a_group_moves_to_another_node_and_is_dropped(cluster: Cluster, visitor: Visitor) -> None:
    cluster["n1"].ask("CREATE REPLICATION GROUP g2 ON NODES (n1)")
    other = Visitor(cluster["n1"], but=visitor)
    other.ask("CREATE TABLE t AS SELECT 7 AS a")
    other.guest.close()
    cluster["n2"].ask("ALTER REPLICATION GROUP g2 ON NODES (n3)")
    until(lambda: len(group_folders(cluster["n1"])) == 1, timeout_s=WAIT_TIMEOUT_S)
    other = Visitor(cluster["n3"], but=visitor)
    assert other.ask("FROM t") == [(7,)]
    other.guest.close()
    cluster["n3"].ask("DROP REPLICATION GROUP g2")
    until(lambda: len(group_folders(cluster["n3"])) == 1, timeout_s=WAIT_TIMEOUT_S)
    assert cluster["n1"].ask("SELECT group_name FROM duckraft.groups") == [("g1",)]
