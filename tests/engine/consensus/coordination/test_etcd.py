"""These etcd-specific tests cover member failures and clusters that share one etcd."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination import etcd_watch
from duckraft.engine.consensus.coordination.etcd import EtcdStore
from duckraft.engine.consensus.coordination.store import Change, Delete, Store, Transaction, Watch
from duckraft.engine.errors import OperationalError, StoreUnavailableError
from tests.engine.consensus.coordination.etcd_members import EtcdMember, etcd_cluster
from tests.engine.consensus.coordination.subjects import next_change
from tests.support.waiting import TIMEOUT_S, until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdMember]:
    """Provide a single-member etcd cluster."""
    with etcd_cluster(tmp_path_factory.mktemp("etcd"), 1) as (member,):
        yield member


def put_with_retry(store: Store, key: bytes, value: bytes) -> None:
    """Put a key, retrying while etcd has no leader, since requests to the old leader are lost."""

    def put() -> bool:
        try:
            store.put(key, value, timeout_s=0.5)
        except StoreUnavailableError:
            return False
        return True

    until(put)


def wait_for_value(watch: Watch, value: bytes) -> None:
    """Wait until a watch reports this value. A retried put is reported again, possibly late."""
    while next_change(watch).events[-1].entry.value != value:
        pass


def test_member_failures_are_tolerated_until_quorum_is_lost(tmp_path: Path) -> None:
    with etcd_cluster(tmp_path, 3) as members, EtcdStore([each.url for each in members]) as store:
        store.put(b"k", b"0")
        with store.watch(b"k", store.list(b"").revision + 1) as watch:
            put_with_retry(store, b"k", b"1")
            wait_for_value(watch, b"1")
            members[0].process.kill()
            put_with_retry(store, b"k", b"2")
            wait_for_value(watch, b"2")
            assert store.list(b"", timeout_s=TIMEOUT_S).entries[0].value == b"2"
        members[1].process.kill()
        for attempt in (lambda: store.put(b"k", b"3", timeout_s=0.5), lambda: store.get(b"k", timeout_s=0.5)):
            with pytest.raises(StoreUnavailableError):
                attempt()
        stale = store.get(b"k", serializable=True)
        assert stale is not None
        assert stale.value == b"2"


def test_a_watch_leaves_a_stalled_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(etcd_watch, "PROBE_AFTER_S", 0.2)
    with etcd_cluster(tmp_path, 3) as members, EtcdStore([members[0].url]) as first:
        revision = first.put(b"k", b"")
        with (
            EtcdStore([members[0].url, members[1].url]) as both,
            both.watch(b"k", revision) as watch,
            EtcdStore([members[1].url]) as second,
        ):
            assert next_change(watch).revision == revision
            members[0].process.send_signal(signal.SIGSTOP)
            put_with_retry(second, b"k", b"1")
            wait_for_value(watch, b"1")


def test_clusters_that_share_an_etcd_do_not_see_each_other(member: EtcdMember) -> None:
    with (
        EtcdStore([member.url], namespace=b"one/") as one,
        EtcdStore([member.url], namespace=b"two/") as two,
        two.watch(b"", two.list(b"").revision + 1) as watch,
    ):
        one.put(b"k", b"1")
        revision = two.put(b"k", b"2")
        assert [entry.value for entry in one.list(b"").entries] == [b"1"]
        assert next_change(watch).revision == revision
        two.commit(Transaction(then=(Delete(b"", prefix=True),)))
        assert one.get(b"k") is not None


def test_a_listing_of_many_megabytes_is_complete(member: EtcdMember) -> None:
    with EtcdStore([member.url], namespace=b"large/") as store:
        for number in range(6):
            store.put(b"%d" % number, bytes(1_000_000))
        assert sum(len(entry.value) for entry in store.list(b"").entries) == 6_000_000


def test_a_watch_that_is_far_behind_does_not_fill_memory(
    member: EtcdMember, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(etcd_watch, "_MAX_BUFFERED_CHANGES", 2)
    with EtcdStore([member.url], namespace=b"behind/") as store:
        revisions = [store.put(b"k", b"") for _ in range(10)]
        with store.watch(b"", revisions[0]) as watch:
            changes: list[Change] = [next_change(watch) for _ in range(10)]
    assert [change.revision for change in changes] == revisions


def test_a_request_that_etcd_rejects_raises_an_error(member: EtcdMember) -> None:
    store = EtcdStore([member.url])
    with closing(store), pytest.raises(OperationalError, match="required revision"):
        store._call("kv/range", {"key": "aw==", "revision": 10**9}, repeatable=True, timeout_s=TIMEOUT_S)


def test_a_store_that_is_closed_ends_its_watches(member: EtcdMember) -> None:
    store = EtcdStore([member.url])
    watch = store.watch(b"", 1)
    store.close()
    store.close()
    assert watch.poll(TIMEOUT_S) is None
