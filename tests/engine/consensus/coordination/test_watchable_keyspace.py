"""Watches handle the replacement of their keyspace by a snapshot."""

from __future__ import annotations

import pytest

from duckraft.engine.consensus.coordination import keyspace
from duckraft.engine.consensus.coordination.commands import Commit, encode_command
from duckraft.engine.consensus.coordination.store import Put, Transaction
from duckraft.engine.consensus.coordination.watchable_keyspace import WatchableKeySpace
from duckraft.engine.errors import CompactedError, InternalError
from tests.engine.consensus.coordination.subjects import next_change


def put(key_space: WatchableKeySpace, key: bytes) -> None:
    """Put a key."""
    key_space.apply(encode_command(Commit(Transaction(then=(Put(key, b""),)))))


def test_a_watch_continues_across_a_snapshot() -> None:
    ahead, behind = WatchableKeySpace(), WatchableKeySpace()
    put(ahead, b"a")
    put(behind, b"a")
    watch = behind.watch(b"", 1)
    assert next_change(watch).revision == 1
    put(ahead, b"b")
    put(ahead, b"c")
    behind.restore(ahead.snapshot())
    assert [next_change(watch).revision for _ in range(2)] == [2, 3]
    assert watch.poll(0) is None


def test_a_watch_reports_changes_missed_in_a_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "HISTORY_CHANGES", 1)
    ahead, behind = WatchableKeySpace(), WatchableKeySpace()
    watch = behind.watch(b"", 1)
    put(ahead, b"a")
    put(ahead, b"b")
    behind.restore(ahead.snapshot())
    with pytest.raises(CompactedError):
        watch.poll(0)


def test_changes_to_other_keys_do_not_make_a_watch_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "HISTORY_CHANGES", 2)
    key_space = WatchableKeySpace()
    watch = key_space.watch(b"quiet", 1)
    for _ in range(5):
        put(key_space, b"busy")
        assert watch.poll(0) is None
    put(key_space, b"quiet")
    assert next_change(watch).revision == 6


def test_a_snapshot_that_cannot_be_read_changes_nothing() -> None:
    key_space = WatchableKeySpace()
    put(key_space, b"a")
    with pytest.raises(InternalError):
        key_space.restore(b"damaged")
    assert key_space.get(b"a") is not None
