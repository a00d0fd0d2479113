"""A lease that is kept alive, and is given up in time when it cannot be."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.lease_keeper import RenewedLease, since_boot_s
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import OperationalError
from tests.engine.consensus.coordination.subjects import Clock, FaultyStore
from tests.engine.consensus.coordination.wait import WAIT_TIMEOUT_S, until

TTL_S = 0.1
"""By the turned clock. In real time it only says how often the thread tries."""


@pytest.fixture
def clock() -> Clock:
    """The clock of the store and of the lease."""
    return Clock()


@pytest.fixture
def store(clock: Clock) -> Iterator[FaultyStore]:
    """A store that can be cut off."""
    with LocalStore(clock) as local:
        yield FaultyStore(local)


@pytest.fixture
def lease(store: FaultyStore, clock: Clock) -> Iterator[RenewedLease]:
    """A lease that is kept."""
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        yield lease


def wait_for_keep_alive(store: FaultyStore) -> None:
    """Until the lease was kept alive from now on."""
    while store.kept_alive.acquire(blocking=False):
        pass
    for _ in range(3):  # The first may have been sent before, and what came of the last may not be noted yet.
        assert store.kept_alive.acquire(timeout=WAIT_TIMEOUT_S)


@pytest.mark.slow
def test_a_lease_lives_on_as_long_as_it_is_kept(
    store: FaultyStore, lease: RenewedLease, clock: Clock
) -> None:
    store.put(b"k", b"", lease.id)
    for _ in range(5):
        wait_for_keep_alive(store)
        clock.now_s += TTL_S / 2
    assert lease.is_alive()
    assert store.get(b"k") is not None


def test_a_lease_that_cannot_be_kept_is_over_here_before_it_is_in_the_store(
    store: FaultyStore, lease: RenewedLease, clock: Clock
) -> None:
    store.put(b"k", b"", lease.id)
    wait_for_keep_alive(store)
    store.cut = True
    clock.now_s += TTL_S * 0.89
    assert lease.is_alive()
    clock.now_s += TTL_S * 0.02
    assert not lease.is_alive()
    store.cut = False
    assert store.get(b"k") is not None


def test_what_is_over_stays_over(store: FaultyStore, lease: RenewedLease, clock: Clock) -> None:
    clock.now_s += TTL_S * 0.95
    assert not lease.is_alive()
    store.keep_alive(lease.id)
    clock.now_s -= TTL_S
    assert not lease.is_alive()


def test_a_short_cut_does_no_harm(store: FaultyStore, lease: RenewedLease, clock: Clock) -> None:
    store.cut = True
    clock.now_s += TTL_S / 2
    store.cut = False
    wait_for_keep_alive(store)
    clock.now_s += TTL_S / 2
    assert lease.is_alive()


def test_the_end_of_a_lease_in_the_store_is_noticed(store: FaultyStore, lease: RenewedLease) -> None:
    store.revoke(lease.id)
    until(lambda: not lease.is_alive())


def test_the_end_of_the_store_is_the_end_of_the_lease(clock: Clock) -> None:
    store = LocalStore(clock)
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        store.close()
        until(lambda: not lease.is_alive())  # Though its time, which stands still, is not over.


def test_closing_it_ends_all_that_was_held(store: FaultyStore, clock: Clock) -> None:
    lease = RenewedLease(store, TTL_S, clock=clock)
    store.put(b"k", b"", lease.id)
    lease.close()
    lease.close()
    assert not lease.is_alive()
    assert store.get(b"k") is None


def test_closing_it_needs_no_store(store: FaultyStore, clock: Clock) -> None:
    lease = RenewedLease(store, TTL_S, clock=clock)
    store.cut = True
    lease.close()
    assert not lease.is_alive()


def test_the_time_since_the_machine_was_started_goes_on() -> None:
    assert 0 < since_boot_s() <= since_boot_s()


def test_a_store_that_refuses_to_keep_a_lease_ends_it_quietly(
    store: FaultyStore, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise OperationalError("authentication failed", sqlstate="28000")

    monkeypatch.setattr(store, "keep_alive", refuse)
    monkeypatch.setattr(store, "revoke", refuse)
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        until(lambda: not lease.is_alive())
