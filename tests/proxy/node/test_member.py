"""Nodes bootstrap, join, leave and rejoin a cluster, and change their addresses."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NoReturn

import pytest

from duckraft.engine.cluster.replication import journal, replica
from duckraft.engine.consensus.raft.membership import Change, ChangeKind
from duckraft.engine.consensus.raft.state import Settings
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.coordination import RaftCoordination
from duckraft.proxy.node.member import ClusterMember, set_files_aside
from duckraft.proxy.node.options import MemberOptions
from duckraft.proxy.node.ports import free_ports
from duckraft.proxy.node.secret import make_secret
from tests.engine.damage import content
from tests.proxy.node.members import TIMEOUT_S, Nodes, connected_members
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path)
    yield nodes
    nodes.close()


def voters(node: ClusterMember) -> set[int]:
    """Return the voters of the coordination store, as one node sees them."""
    assert isinstance(node.coordination, RaftCoordination)
    return set(node.coordination.node.status().membership.voters)


def test_nodes_join_at_the_same_time_and_vote(nodes: Nodes) -> None:
    first = nodes.start("n1")
    with ThreadPoolExecutor() as pool:
        others = list(pool.map(lambda name: nodes.start(name, first.address), ("n2", "n3")))
    assert {node.links.me.number for node in (first, *others)} == {1, 2, 3}
    assert {node.links.me.cluster for node in others} == {first.links.me.cluster}
    assert until(lambda: voters(first) == {1, 2, 3})
    assert until(lambda: connected_members(others[0]) == {"n1", "n2", "n3"})
    nodes.stop("n1")
    assert until(lambda: connected_members(others[1]) == {"n2", "n3"})


def test_a_node_that_joins_waits_for_the_cluster(nodes: Nodes) -> None:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    nodes.start("n1", listen=address)
    nodes.stop("n1")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(nodes.start, "n2", "127.0.0.1:1", address)
        nodes.start("n1", listen=address)
        assert waiting.result(TIMEOUT_S).links.me.number == 2


def test_nodes_find_each_other_when_all_have_moved_if_one_address_is_known(nodes: Nodes) -> None:
    before = nodes.start("n1")
    nodes.start("n2", before.address)
    nodes.stop("n2")
    nodes.stop("n1")
    first = nodes.start("n1")
    second = nodes.start("n2", first.address)
    assert first.address != before.address
    assert until(lambda: connected_members(first) == {"n1", "n2"})
    addresses = {1: first.address, 2: second.address}
    assert until(lambda: first.directory.addresses == second.directory.addresses == addresses)


def test_a_removed_node_is_notified_and_does_not_rejoin_automatically(nodes: Nodes) -> None:
    first = nodes.start("n1")
    nodes.start("n2", first.address)
    first.coordination.change_membership(Change(ChangeKind.REMOVE, 2), TIMEOUT_S)
    first.coordination.members.remove("n2")
    assert until(lambda: "n2" in nodes.failures)
    assert nodes.failures.pop("n2").sqlstate == "42710"
    nodes.stop("n2")
    with pytest.raises(OperationalError, match="removed") as again:
        nodes.start("n2", first.address)
    assert str(nodes.path / "n2") in str(again.value.hint)


def test_a_node_that_is_removed_before_it_has_the_database_ends(nodes: Nodes) -> None:
    first = nodes.start("n1")

    def refuse(*_: object) -> NoReturn:
        raise OperationalError("not now", retryable=True)

    first.links.serve("backup", refuse)
    with ThreadPoolExecutor(1) as pool:
        joining = pool.submit(nodes.start, "n2", first.address)
        assert until(lambda: connected_members(first) == {"n1", "n2"})
        first.coordination.change_membership(Change(ChangeKind.REMOVE, 2), TIMEOUT_S)
        first.coordination.members.remove("n2")
        with pytest.raises(OperationalError) as caught:
            joining.result(TIMEOUT_S)
    assert caught.value.sqlstate == "42710"


@pytest.mark.parametrize(("secret", "sqlstate"), [("secret", "42710"), ("another", "28P01")])
def test_a_rejected_join_fails_immediately(nodes: Nodes, secret: str, sqlstate: str) -> None:
    """One has the name of a member and an empty directory, the other does not know the secret."""
    first = nodes.start("n1")
    nodes.start("n2", first.address)
    nodes.stop("n2")
    shutil.rmtree(nodes.path / "n2")
    make_secret(nodes.path / "another")
    with pytest.raises(OperationalError) as caught:
        nodes.start("n2", first.address, secret=secret)
    assert caught.value.sqlstate == sqlstate


@pytest.mark.parametrize("step", ["NodeDirectory.join", "promote"])
def test_an_interrupted_join_completes_on_the_next_start(
    nodes: Nodes, step: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = nodes.start("n1")

    def interrupt(*_: object, **__: object) -> None:
        raise KeyboardInterrupt

    for name, others in (("n2", [first.address]), ("alone", [])):
        with monkeypatch.context() as patched:
            patched.setattr(f"duckraft.proxy.node.member.{step}", interrupt)
            if others or step != "promote":
                with pytest.raises(KeyboardInterrupt):
                    nodes.start(name, *others)
        assert nodes.start(name, *others).directory.is_member
    assert until(lambda: voters(first) == first.data.journal.driver.status().membership.voters == {1, 2})


def copy_whole(source: Path, target: Path) -> bool:
    """Copy the directory of a running node. Returns False if it wrote to a log meanwhile, which tears the copy."""
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target)
    return content(source) == content(target)


@pytest.mark.not_slow
def test_a_copy_of_a_nodes_directory_is_refused_while_the_node_runs(nodes: Nodes, tmp_path: Path) -> None:
    """The copy's listen address makes no difference."""
    nodes.start("n1")
    assert until(lambda: copy_whole(nodes.path / "n1", tmp_path / "copy"))
    options = MemberOptions("n1", tmp_path / "copy", listen="127.0.0.1:0", secret_file=nodes.path / "secret")
    with ExitStack() as running, pytest.raises(OperationalError, match="with another copy"):
        ClusterMember(options, running, failed=lambda _: None)
    nodes.stop("n1")
    with ExitStack() as running:
        ClusterMember(options, running, failed=lambda _: None)


def test_a_node_with_an_older_copy_of_its_directory_is_refused(nodes: Nodes, tmp_path: Path) -> None:
    """The node would be assumed to have all the entries that it had acknowledged."""
    first = nodes.start("n1")
    for name in ("n2", "n3"):
        nodes.start(name, first.address)
    nodes.stop("n3")
    shutil.copytree(nodes.path / "n3", tmp_path / "older")
    third = nodes.start("n3")
    nodes.ask("CREATE TABLE t AS SELECT 7 AS a")
    assert until(lambda: third.data.journal.position == first.data.journal.position)
    nodes.stop("n3")
    (nodes.path / "n3").rename(tmp_path / "newest")
    (tmp_path / "older").rename(nodes.path / "n3")
    with pytest.raises(OperationalError, match="is an outdated copy") as caught:
        nodes.start("n3")
    assert 'REMOVE NODE "n3"' in str(caught.value.hint)
    shutil.rmtree(nodes.path / "n3")
    (tmp_path / "newest").rename(nodes.path / "n3")
    nodes.start("n3")


def test_a_cluster_that_is_restored_as_a_whole_starts(nodes: Nodes, tmp_path: Path) -> None:
    """The nodes' backups were taken at different times."""
    addresses = {name: f"127.0.0.1:{port}" for name, port in zip(("n1", "n2"), free_ports(2), strict=True)}
    nodes.start("n1", listen=addresses["n1"])
    nodes.start("n2", addresses["n1"], listen=addresses["n2"])
    for name, sql in (("n1", "CREATE TABLE t AS SELECT 7 AS a"), ("n2", "INSERT INTO t VALUES (8)")):
        nodes.stop(name)
        shutil.copytree(nodes.path / name, tmp_path / "backups" / name)
        nodes.start(name, listen=addresses[name])
        nodes.ask(sql)
    for name in addresses:
        nodes.stop(name)
        shutil.rmtree(nodes.path / name)
        shutil.copytree(tmp_path / "backups" / name, nodes.path / name)
    for name, address in addresses.items():
        nodes.start(name, listen=address)
    assert nodes.ask("SELECT a FROM t") == [(7,)]


def test_an_incomplete_database_copy_is_not_treated_as_stale(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A node that is interrupted while copying a peer's files may lack data that it had before."""
    first = nodes.start("n1")
    nodes.start("n2", first.address)  # Only a primary sends files, and n1 alone would be no quorum.
    third = nodes.start("n3", first.address)
    nodes.ask("CREATE TABLE t AS SELECT 7 AS a")
    first.high_water.merge_marks(third.links.me.number, third.high_water.own())
    nodes.stop("n3")
    set_files_aside(nodes.path / "n3")

    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr("duckraft.proxy.node.data_replica.DataReplica.catch_up", interrupt)
        with pytest.raises(KeyboardInterrupt):
            nodes.start("n3")
    assert nodes.start("n3").data.journal.driver.status().membership.voters == {1, 2, 3}


def test_a_member_without_its_database_takes_a_copy_and_votes_again(nodes: Nodes) -> None:
    """The other two are a quorum meanwhile, however long it takes."""
    first = nodes.start("n1")
    for name in ("n2", "n3"):
        nodes.start(name, first.address)
    nodes.stop("n3")
    nodes.ask("CREATE TABLE t AS SELECT 7 AS a")
    set_files_aside(nodes.path / "n3")
    third = nodes.start("n3")
    with third.data.database.session() as session:
        assert session.execute("SELECT a FROM t").fetchall() == [(7,)]
    assert third.data.journal.driver.status().membership.voters == {1, 2, 3}


@pytest.mark.not_slow
def test_nodes_that_need_a_copy_concurrently_leave_a_quorum_to_readmit_them(nodes: Nodes) -> None:
    first = nodes.start("n1")
    others = [nodes.start(name, first.address) for name in ("n2", "n3")]
    for node in others:
        node.data.replica.give_up("two repairs at once")
    assert until(lambda: nodes.failures.keys() == {"n2", "n3"})
    nodes.failures.clear()
    for name in ("n2", "n3"):
        nodes.stop(name)
        set_files_aside(nodes.path / name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(nodes.start, ("n2", "n3")))
    assert until(lambda: first.data.journal.driver.status().membership.voters == {1, 2, 3})


@pytest.mark.not_slow
def test_a_node_joins_although_concurrent_writes_exceed_log_retention(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "SETTINGS", Settings(trailing_entries=0))
    monkeypatch.setattr(replica, "COMPACT_ENTRIES", 5)
    monkeypatch.setattr(replica, "_COMPACT_S", 0.01)
    first = nodes.start("n1")
    assert until(lambda: first.data.replica.is_primary)
    with first.data.database.session() as session:
        session.execute("CREATE TABLE t (a INTEGER)")
    joined = threading.Event()

    def change() -> None:
        with first.data.database.session() as session:
            while not joined.is_set():
                with suppress(OperationalError):  # The new node may become the primary.
                    session.execute("INSERT INTO t VALUES (1)")

    with ThreadPoolExecutor() as pool:
        changing = pool.submit(change)
        try:
            nodes.start("n2", first.address)
        finally:
            joined.set()
        changing.result()
    assert nodes.failures == {}
