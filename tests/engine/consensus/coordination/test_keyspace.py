"""Replicas that apply the same commands have the same state, whatever happens to them in between."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.consensus.coordination import keyspace
from duckraft.engine.consensus.coordination.commands import (
    Action,
    Commit,
    Grant,
    KeepAlive,
    OpenSession,
    Retry,
    Revoke,
    Tick,
    encode_command,
)
from duckraft.engine.consensus.coordination.keyspace import KeySpace
from duckraft.engine.consensus.coordination.store import (
    Aspect,
    Change,
    Compare,
    Delete,
    Get,
    Operation,
    Put,
    Relation,
    Transaction,
    absent,
)
from duckraft.engine.errors import CompactedError, InternalError

keys = st.sampled_from([b"a", b"ab", b"b", b"\xff"])
leases = st.integers(0, 3)
operations: st.SearchStrategy[Operation] = st.one_of(
    st.builds(Put, keys, st.binary(max_size=2), leases),
    st.builds(Delete, keys, st.booleans()),
    st.builds(Get, keys, st.booleans()),
)
branches = st.lists(operations, max_size=3).map(tuple)
transactions = st.builds(
    Transaction,
    st.lists(
        st.builds(absent, keys) | st.just(Compare(b"a", Aspect.VERSION, Relation.GREATER, 1)), max_size=1
    ).map(tuple),
    branches,
    branches,
)
actions: st.SearchStrategy[Action] = st.one_of(
    st.builds(Commit, transactions),
    st.builds(Commit, transactions),
    st.builds(Grant, st.integers(1, 100)),
    st.builds(KeepAlive, leases),
    st.builds(Revoke, leases),
    st.builds(Tick, st.integers(1, 2), st.integers(0, 3), st.just(50)),
    st.builds(OpenSession),
)
retries = st.none() | st.builds(Retry, st.integers(1, 2), st.integers(0, 5), st.integers(0, 2))
commands = st.lists(st.builds(encode_command, actions, retries), max_size=30)


def put(key: bytes, value: bytes = b"", lease: int = 0) -> bytes:
    """Return a command that puts a key."""
    return encode_command(Commit(Transaction(then=(Put(key, value, lease),))))


def filled(*commands: bytes) -> KeySpace:
    """Return a keyspace that has applied these commands."""
    space = KeySpace()
    for command in commands:
        space.apply(command)
    return space


def watch_events(space: KeySpace, prefix: bytes = b"", from_revision: int = 1) -> list[Change]:
    """Return the changes that a watch would report."""
    return list(space.changes(prefix, from_revision))


@pytest.mark.slow
@given(commands, st.integers(0, 30))
def test_a_replica_restored_from_a_snapshot_behaves_like_the_original(commands: list[bytes], at: int) -> None:
    space = filled(*commands[:at])
    restored = KeySpace.restore(space.snapshot())
    for command in commands[at:]:
        assert space.apply(command) == restored.apply(command)
    assert space.snapshot() == restored.snapshot()
    assert watch_events(space) == watch_events(restored)


@pytest.mark.slow
@given(commands)
def test_replaying_the_changes_reproduces_the_entries(commands: list[bytes]) -> None:
    space = filled(*commands)
    entries = {}
    for number, change in enumerate(watch_events(space), start=1):
        assert change.revision == number
        for event in change.events:
            entries[event.entry.key] = event.entry
            if event.deleted:
                del entries[event.entry.key]
    assert space.list(b"").entries == tuple(entries[key] for key in sorted(entries))
    assert space.revision == len(watch_events(space))


@pytest.mark.slow
@given(commands)
def test_a_retried_command_changes_nothing_more(commands: list[bytes]) -> None:
    space = filled(encode_command(OpenSession()), *commands)
    guarded = encode_command(Commit(Transaction(then=(Put(b"once", b""),))), Retry(1, 99, 0))
    first = space.apply(guarded)
    before = space.revision
    assert space.apply(guarded) == first
    assert space.revision == before


def test_an_expired_lease_deletes_its_keys() -> None:
    space = filled(encode_command(Grant(100)), put(b"a", lease=1), put(b"b"), put(b"c", lease=1))
    space.apply(encode_command(Tick(1, 0, 0)))
    space.apply(encode_command(Tick(1, 1, 99)))
    assert [entry.key for entry in space.list(b"").entries] == [b"a", b"b", b"c"]
    space.apply(encode_command(Tick(1, 2, 1)))
    assert [entry.key for entry in space.list(b"").entries] == [b"b"]
    (change,) = watch_events(space, from_revision=4)
    assert [(event.entry.key, event.deleted) for event in change.events] == [(b"a", True), (b"c", True)]


def test_history_is_evicted_by_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "HISTORY_CHANGES", 3)
    space = filled(*[put(b"k")] * 5)
    assert space.compacted == 2
    assert [change.revision for change in watch_events(space, from_revision=3)] == [3, 4, 5]
    with pytest.raises(CompactedError):
        watch_events(space, from_revision=2)
    assert watch_events(KeySpace.restore(space.snapshot()), from_revision=3) == watch_events(
        space, from_revision=3
    )


def test_history_is_evicted_by_size_except_for_the_last_change(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "HISTORY_BYTES", 10)
    space = filled(put(b"k", b"12"), put(b"k", b"1234567"), put(b"k", bytes(100)))
    assert space.compacted == 2
    assert [change.revision for change in watch_events(space, from_revision=3)] == [3]
    space.apply(put(b"k"))
    assert [change.revision for change in watch_events(space, from_revision=4)] == [4]


@pytest.mark.parametrize("snapshot", [b"", b"{}", b'{"format":2}', b"[]", filled(put(b"a")).snapshot()[:-9]])
def test_a_snapshot_that_is_not_understood_is_refused(snapshot: bytes) -> None:
    with pytest.raises(InternalError, match="cannot be read"):
        KeySpace.restore(snapshot)
