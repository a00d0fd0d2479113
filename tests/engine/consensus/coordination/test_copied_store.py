"""A node uses a local copy while its coordination store is unavailable."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from duckraft.engine.consensus.coordination.copied_store import CopiedStore
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.ownership import KEY, claim, owner
from duckraft.engine.consensus.coordination.store import Delete, Put, Transaction
from tests.engine.consensus.coordination.subjects import FaultyStore
from tests.support.waiting import until


def test_the_copy_serves_reads_during_an_outage_and_after_a_restart(tmp_path: Path) -> None:
    store = LocalStore()
    cluster = claim(store, "founder")
    with CopiedStore(store, cluster, tmp_path / "copy") as copied:
        copied.put(b"a/k", b"1")
        until(lambda: copied.get(b"a/k", serializable=True) is not None)
        expected = copied.list(b"a/")
    away = FaultyStore(LocalStore())
    away.cut = True
    with CopiedStore(away, cluster, tmp_path / "copy") as copied:
        assert copied.list(b"a/", serializable=True) == expected


def test_a_corrupt_copy_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "copy").write_text('[["a"')
    with CopiedStore(LocalStore(), "cluster", tmp_path / "copy") as copied:
        assert copied.list(b"", serializable=True).entries == ()


def test_a_wiped_store_gets_its_persistent_keys_back(tmp_path: Path) -> None:
    store = LocalStore()
    cluster = claim(store, "founder")
    copied = CopiedStore(store, cluster, tmp_path / "copy")
    with copied:
        copied.put(b"there", b"", copied.grant(60).id)
        for tens in range(20):
            copied.commit(Transaction(then=tuple(Put(b"k%d%d" % (tens, one), b"1") for one in range(10))))
        until(lambda: copied.get(b"k199", serializable=True) is not None)
        assert not copied.restore_keys()
        store.commit(Transaction(then=(Delete(b"", prefix=True),)))
        assert copied.restore_keys()
        assert owner(store) == cluster
        assert len(store.list(b"").entries) == 201


def test_a_store_restored_from_backup_gets_later_changes_back(tmp_path: Path) -> None:
    """Each LocalStore stands for the same store at another time."""

    def at_backup() -> LocalStore:
        store = LocalStore()
        for key, value in ((KEY, b'{"cluster": "c"}'), (b"members", b"1"), (b"leaves", b"")):
            store.put(key, value)
        return store

    for node in ("one", "two"):
        newest = at_backup()
        newest.put(b"members", b"1 2")
        newest.commit(Transaction(then=(Delete(b"leaves"),)))
        newest.put(b"setting", b"on")
        with closing(CopiedStore(newest, "c", tmp_path / node)) as copied:
            until(lambda: copied.get(b"setting", serializable=True) is not None)
            assert copied.is_whole()

    backup = at_backup()
    one, two = (CopiedStore(backup, "c", tmp_path / node) for node in ("one", "two"))
    with one, two:
        assert not one.is_whole()
        backup.put(b"members", b"1 3")  # What is changed then does not make it newer.
        assert not two.is_whole()
        assert one.restore_keys()
        assert not two.restore_keys()
        assert one.is_whole()
        assert two.is_whole()
        found = {entry.key: entry.value for entry in backup.list(b"").entries if entry.key != KEY}
        assert found == {b"members": b"1 2", b"setting": b"on"}
