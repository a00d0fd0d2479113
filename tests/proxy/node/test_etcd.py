"""Clusters use a real etcd as their coordination store, and tolerate its outages."""

from __future__ import annotations

import shutil
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination.configuration import ClusterConfiguration
from duckraft.engine.consensus.coordination.etcd import EtcdStore
from duckraft.engine.consensus.coordination.etcd_gateway import Gateway
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, MemberState
from duckraft.engine.consensus.coordination.ownership import owner
from duckraft.engine.consensus.coordination.store import Delete, Transaction
from duckraft.engine.consensus.raft.membership import Change, ChangeKind
from duckraft.engine.errors import OperationalError, ProgrammingError, StoreUnavailableError
from duckraft.proxy.node.etcd import EtcdCoordination, claim_prefix, open_etcd
from duckraft.proxy.node.options import EtcdOptions
from duckraft.proxy.tls import client_context
from tests.engine.consensus.coordination.etcd_members import EtcdMember, etcd_cluster
from tests.engine.consensus.coordination.subjects import next_change
from tests.proxy.certificates import make_certificate
from tests.proxy.node.members import Nodes, connected_members
from tests.support.waiting import TIMEOUT_S, until

pytestmark = pytest.mark.slow


def etcd_at(member: EtcdMember, prefix: str = "duckraft/") -> EtcdOptions:
    """Return the configuration for nodes that use this etcd."""
    return EtcdOptions((member.url,), prefix)


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdMember]:
    """Run one etcd for all tests, each of which uses its own keys."""
    with etcd_cluster(tmp_path_factory.mktemp("etcd"), 1) as (member,):
        yield member


@pytest.fixture
def nodes(member: EtcdMember, tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path, etcd_at(member, f"{tmp_path.name}/"))
    yield nodes
    nodes.close()


def test_nodes_coordinate_through_etcd(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("duckraft.engine.consensus.coordination.lease_keeper._REVOKE_TIMEOUT_S", TIMEOUT_S)
    first = nodes.start("n1")
    second = nodes.start("n2", first.address)
    assert until(lambda: connected_members(first) == {"n1", "n2"})
    ClusterConfiguration(first.coordination.store).set("k", "v")
    assert ClusterConfiguration(second.coordination.store).read().settings == {"k": "v"}
    assert until(lambda: first.data.journal.driver.status().membership.voters == {1, 2})
    nodes.stop("n2")
    assert until(lambda: connected_members(first) == {"n1"})
    assert nodes.start("n2").links.me.number == 2


def test_writes_continue_and_nodes_start_during_an_etcd_outage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("duckraft.proxy.node.etcd._REQUEST_TIMEOUT_S", 0.3)
    with etcd_cluster(tmp_path, 1) as (member,), closing(Nodes(tmp_path, etcd_at(member))) as nodes:
        first = nodes.start("n1")
        nodes.start("n2", first.address)
        settings = ClusterConfiguration(first.coordination.store)
        settings.set("k", "v")
        assert until(lambda: settings.read(serializable=True).settings == {"k": "v"})
        nodes.stop("n1")

        member.kill()
        first = nodes.start("n1")
        with pytest.raises(StoreUnavailableError):
            first.coordination.members.set_state("n2", MemberState.DRAINING, timeout_s=0.1)
        assert "cannot be reached" in first.coordination.maintain({1, 2})
        assert ClusterConfiguration(first.coordination.store).read(serializable=True).settings == {"k": "v"}
        nodes.ask("CREATE TABLE t AS SELECT 7 AS a")
        assert nodes.ask("SELECT a FROM t") == [(7,)]

        member.start()
        assert until(lambda: first.coordination.maintain(None) == "")
        assert until(lambda: connected_members(first) == {"n1", "n2"})


def test_lost_etcd_keys_are_restored_and_no_node_counts_as_removed(nodes: Nodes, member: EtcdMember) -> None:
    first = nodes.start("n1")
    nodes.start("n2", first.address)
    settings = ClusterConfiguration(first.coordination.store)
    settings.set("k", "v")
    assert until(lambda: settings.read(serializable=True).settings == {"k": "v"})
    assert nodes.etcd is not None
    with EtcdStore([member.url], namespace=nodes.etcd.prefix.encode()) as etcd:
        etcd.commit(Transaction(then=(Delete(b"", prefix=True),)))
    assert "lost" in first.coordination.maintain(None)
    assert first.coordination.maintain({1, 2}) == ""
    assert settings.read().settings == {"k": "v"}
    assert until(lambda: connected_members(first) == {"n1", "n2"})
    assert nodes.failures == {}


def test_restoring_etcd_from_a_backup_evicts_no_member(tmp_path: Path) -> None:
    """The second node has joined since, and has all that was committed."""
    with etcd_cluster(tmp_path, 1) as (member,), closing(Nodes(tmp_path, etcd_at(member))) as nodes:
        first = nodes.start("n1")
        files, backup = tmp_path / "0" / "m0", tmp_path / "backup"
        member.kill()
        shutil.copytree(files, backup)
        member.start()
        second = nodes.start("n2", first.address)
        settings = ClusterConfiguration(first.coordination.store)
        settings.set("k", "v")
        assert until(lambda: settings.read(serializable=True).settings == {"k": "v"})

        member.kill()
        shutil.rmtree(files)
        backup.rename(files)
        member.start()
        assert until(lambda: "lost keys" in second.coordination.maintain(None))
        with pytest.raises(StoreUnavailableError, match="lost keys"):
            first.change_groups(Change(ChangeKind.REMOVE, 2), 1.0)
        assert first.coordination.maintain({1, 2}) == ""
        assert settings.read().settings == {"k": "v"}
        assert until(lambda: connected_members(first) == {"n1", "n2"})
        assert nodes.failures == {}


def test_a_primary_with_stale_membership_does_not_restore_the_keys(
    tmp_path: Path,
) -> None:
    """The primary was cut off from etcd when other nodes joined, so they would count as removed."""
    store = LocalStore()
    cluster = claim_prefix(store, "id1")
    with EtcdCoordination(store, cluster, tmp_path) as coordination:
        coordination.members.join(Member("n1", "id1", "127.0.0.1:1"))
        assert until(lambda: len(coordination.members.members(serializable=True)) == 1)
        store.commit(Transaction(then=(Delete(b"", prefix=True),)))
        assert "FAILOVER" in coordination.maintain({1, 2})
        assert owner(store) is None
        assert coordination.maintain({1}) == ""
        assert owner(store) == cluster


def test_a_second_cluster_cannot_take_the_keys_of_the_first(nodes: Nodes) -> None:
    nodes.start("n1")
    with pytest.raises(ProgrammingError, match="already belong to a cluster"):
        nodes.start("other")


def test_etcd_can_require_certificates_and_a_login(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("duckraft.engine.consensus.coordination.etcd_gateway.FAIL_FAST_AFTER_S", 0.0)
    certificate = make_certificate(tmp_path)
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text("quack\n")
    with etcd_cluster(tmp_path, 1, certificate) as (member,):
        encrypted = replace(
            etcd_at(member), authority=certificate[0], certificate=certificate[0], key=certificate[1]
        )
        duck = replace(encrypted, user="duck", password_file=tmp_path / "password")
        # All keys that begin with the prefix, and no others.
        begin, end = (b64encode(key).decode() for key in (b"duckraft/", b"duckraft0"))
        with closing(Gateway([member.url], client_context(certificate[0], *certificate))) as gateway:
            for path, body in (
                ("user/add", {"name": "root", "password": "secret"}),
                ("user/add", {"name": "duck", "password": "quack"}),
                ("role/add", {"name": "root"}),
                ("role/add", {"name": "pond"}),
                ("role/grant", {"name": "pond", "perm": {"permType": 2, "key": begin, "range_end": end}}),
                ("user/grant", {"user": "root", "role": "root"}),
                ("user/grant", {"user": "duck", "role": "pond"}),
                ("enable", {}),
            ):
                gateway.call(f"/v3/auth/{path}", body, repeatable=True, timeout_s=TIMEOUT_S)
        store = open_etcd(duck)
        with store, store.watch(b"k", 1) as watch:
            lease = store.grant(60).id
            revision = store.put(b"k", b"1", lease)
            assert next_change(watch).revision == revision
            store._gateway._token = "outdated"
            store.keep_alive(lease)
            assert [entry.value for entry in store.list(b"").entries] == [b"1"]
            store.revoke(lease)
            assert store.get(b"k") is None
        with open_etcd(encrypted) as refused, pytest.raises(OperationalError, match="user name is empty"):
            refused.get(b"k")
        (tmp_path / "password").write_text("moo")
        with open_etcd(duck) as refused, pytest.raises(OperationalError, match="authentication failed"):
            refused.get(b"k")
        with open_etcd(etcd_at(member)) as refused, pytest.raises(StoreUnavailableError) as caught:
            refused.get(b"k")
        assert "certificate" in str(caught.value.detail)
    with pytest.raises(ProgrammingError, match="--etcd-password-file"):
        open_etcd(replace(duck, password_file=None))


def test_nodes_with_different_stores_cannot_form_a_cluster(nodes: Nodes, tmp_path: Path) -> None:
    in_etcd, etcd = nodes.start("n1"), nodes.etcd
    assert etcd is not None
    nodes.etcd = None
    itself = nodes.start("alone")
    with pytest.raises(ProgrammingError, match="but this node has no --etcd"):
        nodes.start("n2", in_etcd.address)
    nodes.etcd = etcd
    with pytest.raises(ProgrammingError, match="built-in coordination store, not etcd"):
        nodes.start("n3", itself.address)
    nodes.etcd = replace(etcd, prefix=f"{etcd.prefix}other/")
    nodes.start("elsewhere")
    with pytest.raises(ProgrammingError, match="belong to a different cluster"):
        nodes.start("n4", in_etcd.address)
    nodes.stop("n1")
    with pytest.raises(ProgrammingError, match="belong to a different cluster"):
        nodes.start("n1")
    nodes.etcd = None
    with pytest.raises(ProgrammingError, match="uses etcd as its coordination store, but --etcd is not set"):
        nodes.start("n1")
