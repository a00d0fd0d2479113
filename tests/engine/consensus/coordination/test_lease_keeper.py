"""A lease is kept alive, and is given up in time if renewal fails."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.lease_keeper import RenewedLease, since_boot_s
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import OperationalError
from tests.engine.consensus.coordination.subjects import Clock, FaultyStore
from tests.support.waiting import TIMEOUT_S, until

TTL_S = 0.1
"""By the turned clock. In real time it only says how often the thread tries."""


@pytest.fixture
def clock() -> Clock:
    """Provide the clock that the store and the lease share."""
    return Clock()


@pytest.fixture
def store(clock: Clock) -> Iterator[FaultyStore]:
    """Provide a store that can be disconnected."""
    with LocalStore(clock) as local:
        yield FaultyStore(local)


@pytest.fixture
def lease(store: FaultyStore, clock: Clock) -> Iterator[RenewedLease]:
    """Provide a lease that is kept alive."""
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        yield lease


def wait_for_keep_alive(store: FaultyStore) -> None:
    """Wait for the next renewal of the lease."""
    while store.kept_alive.acquire(blocking=False):
        pass
    for _ in range(3):  # The first may have been sent before, and what came of the last may not be noted yet.
        assert store.kept_alive.acquire(timeout=TIMEOUT_S)


@pytest.mark.slow
def test_a_lease_lives_as_long_as_it_is_renewed(
    store: FaultyStore, lease: RenewedLease, clock: Clock
) -> None:
    store.put(b"k", b"", lease.id)
    for _ in range(5):
        wait_for_keep_alive(store)
        clock.now_s += TTL_S / 2
    assert lease.is_alive()
    assert store.get(b"k") is not None


def test_an_unrenewable_lease_expires_locally_before_it_does_in_the_store(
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


def test_an_expired_lease_stays_expired(store: FaultyStore, lease: RenewedLease, clock: Clock) -> None:
    clock.now_s += TTL_S * 0.95
    assert not lease.is_alive()
    store.keep_alive(lease.id)
    clock.now_s -= TTL_S
    assert not lease.is_alive()


def test_a_short_disconnection_is_harmless(store: FaultyStore, lease: RenewedLease, clock: Clock) -> None:
    store.cut = True
    clock.now_s += TTL_S / 2
    store.cut = False
    wait_for_keep_alive(store)
    clock.now_s += TTL_S / 2
    assert lease.is_alive()


def test_lease_expiry_in_the_store_is_detected(store: FaultyStore, lease: RenewedLease) -> None:
    store.revoke(lease.id)
    until(lambda: not lease.is_alive())


def test_closing_the_store_ends_the_lease(clock: Clock) -> None:
    store = LocalStore(clock)
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        store.close()
        until(lambda: not lease.is_alive())  # Though its time, which stands still, is not over.


def test_closing_a_lease_releases_everything_it_held(store: FaultyStore, clock: Clock) -> None:
    lease = RenewedLease(store, TTL_S, clock=clock)
    store.put(b"k", b"", lease.id)
    lease.close()
    lease.close()
    assert not lease.is_alive()
    assert store.get(b"k") is None


def test_closing_a_lease_needs_no_store(store: FaultyStore, clock: Clock) -> None:
    lease = RenewedLease(store, TTL_S, clock=clock)
    store.cut = True
    lease.close()
    assert not lease.is_alive()


def test_the_boot_time_clock_advances() -> None:
    assert 0 < since_boot_s() <= since_boot_s()


def test_a_rejected_renewal_ends_the_lease_quietly(
    store: FaultyStore, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise OperationalError("authentication failed", sqlstate="28000")

    monkeypatch.setattr(store, "keep_alive", refuse)
    monkeypatch.setattr(store, "revoke", refuse)
    with RenewedLease(store, TTL_S, clock=clock) as lease:
        until(lambda: not lease.is_alive())
