"""A mirror follows the store, even across compacted history."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from duckraft.engine.consensus.coordination import keyspace
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.mirror import Mirror
from duckraft.engine.consensus.coordination.store import Delete, KeyValue, Put, Store, Transaction
from duckraft.engine.errors import StoreUnavailableError
from tests.engine.consensus.coordination.subjects import FaultyStore, delete
from tests.support.waiting import TIMEOUT_S


def values(entries: Iterable[KeyValue]) -> dict[bytes, bytes]:
    """Return the keys and their values."""
    return {entry.key: entry.value for entry in entries}


def test_it_follows_each_change(store: Store, prefix: bytes) -> None:
    store.put(prefix + b"a", b"1")
    with Mirror(store, prefix, values) as mirror:
        assert mirror.value == {prefix + b"a": b"1"}
        store.commit(Transaction(then=(Put(prefix + b"b", b"2"), Delete(prefix + b"a"))))
        store.put(b"elsewhere", b"")
        store.put(prefix + b"b", b"3")
        assert mirror.poll(TIMEOUT_S)
        assert mirror.value == {prefix + b"b": b"2"}
        assert mirror.poll(TIMEOUT_S)
        assert mirror.value == {prefix + b"b": b"3"}
        assert not mirror.poll(0.01)


def test_a_mirror_relists_after_missing_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "HISTORY_CHANGES", 1)
    store = FaultyStore(LocalStore())
    store.put(b"a", b"1")
    with Mirror(store, b"", values) as mirror:
        delete(store, b"a")
        store.put(b"b", b"2")
        store.put(b"b", b"3")
        store.cut = True
        with pytest.raises(StoreUnavailableError):
            mirror.poll(TIMEOUT_S)
        assert mirror.value == {b"a": b"1"}
        store.cut = False
        assert mirror.poll(TIMEOUT_S)
        assert mirror.value == {b"b": b"3"}
        store.put(b"b", b"4")
        assert mirror.poll(TIMEOUT_S)
        assert mirror.value == {b"b": b"4"}
    assert not mirror.poll(TIMEOUT_S)
