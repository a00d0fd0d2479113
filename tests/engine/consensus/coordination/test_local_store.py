"""These tests run the in-memory store with a fake clock."""

from __future__ import annotations

import pytest

from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import InterfaceError, LeaseExpiredError
from tests.engine.consensus.coordination.subjects import Clock


def test_a_lease_lives_for_its_ttl_after_renewal() -> None:
    clock = Clock()
    store = LocalStore(clock)
    lease = store.grant(10)
    store.put(b"k", b"", lease.id)
    clock.now_s += 9.9
    store.keep_alive(lease.id)
    clock.now_s += 9.9
    assert store.get(b"k") is not None
    clock.now_s += 0.2
    assert store.get(b"k") is None
    with pytest.raises(LeaseExpiredError):
        store.put(b"k", b"", lease.id)


def test_a_watch_sees_lease_expiry_on_an_idle_store() -> None:
    clock = Clock()
    store = LocalStore(clock)
    last = store.put(b"k", b"", store.grant(10).id)
    watch = store.watch(b"", last + 1)
    assert watch.poll(0) is None
    clock.now_s += 10.1
    change = watch.poll(0)
    assert change is not None
    assert change.events[0].deleted


def test_a_closed_store_raises_an_error() -> None:
    store = LocalStore()
    watch = store.watch(b"", 1)
    store.close()
    store.close()
    assert watch.poll(10) is None
    with pytest.raises(InterfaceError):
        store.get(b"k")
    with pytest.raises(InterfaceError):
        store.put(b"k", b"")
