"""A lease is renewed from a background thread. A node attaches everything that it owns to such a lease.

While `is_alive()` is true, the lease exists in the store, so no other client owns what is attached to it. By this
process's own clock, it turns false before the store expires the lease, even if the store is unreachable. It never turns
true again.

`membership.py` attaches the keys. A process can stall between `is_alive()` and its next action. Where that matters, the
receiver must compare fencing tokens.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress

from ...errors import Error, InterfaceError, OperationalError, StoreUnavailableError
from ...threads import start_thread
from .store import Store

_RENEWALS = 3
"""A lease is renewed this many times per TTL."""
_TRUSTED_FRACTION = 0.9
"""A lease is trusted for only this fraction of its TTL, because the store's clock may run faster than ours."""
_RETRY_S = 0.05
_REVOKE_TIMEOUT_S = 1.0
"""Closing a lease waits at most this long for the store."""


_BOOT_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def since_boot_s() -> float:
    """Return monotonic seconds that include system suspend where possible, since the store's clock keeps running."""
    return time.clock_gettime(_BOOT_CLOCK)


class RenewedLease:
    """A `RenewedLease` is renewed automatically. `clock` returns monotonic seconds that include system suspend."""

    def __init__(self, store: Store, ttl_s: float, *, clock: Callable[[], float] = since_boot_s) -> None:
        """Acquire the lease and start renewing it. Raises StoreUnavailableError."""
        self._store = store
        self._clock = clock
        began_s = clock()
        lease = store.grant(ttl_s)
        self.id = lease.id
        self.ttl_s = lease.ttl_s
        self._trusted_until_s = began_s + lease.ttl_s * _TRUSTED_FRACTION
        self._lock = threading.Lock()
        self._is_expired = False
        self._closing = threading.Event()
        # A daemon thread lets a program exit even if it forgets to close the lease, which then expires.
        self._thread = start_thread(self._renew_loop, name=f"duckraft-lease-{self.id}", daemon=True)

    def is_alive(self) -> bool:
        """Return whether the lease is certainly unexpired, by the local clock. Once False, it stays False."""
        with self._lock:
            if self._clock() >= self._trusted_until_s:
                self._is_expired = True
            return not self._is_expired

    def close(self) -> None:
        """Revoke the lease and its keys, immediately if the store is reachable. This is idempotent."""
        if self._closing.is_set():
            return
        self._closing.set()
        self._mark_expired()
        self._thread.join()
        # If the store is unreachable or already closed, the lease expires by itself.
        with suppress(OperationalError, InterfaceError):
            self._store.revoke(self.id, timeout_s=min(_REVOKE_TIMEOUT_S, self.ttl_s))

    def __enter__(self) -> RenewedLease:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _renew_loop(self) -> None:
        """Renew the lease several times per TTL, until it is closed, expires or is rejected."""
        while self.is_alive() and not self._closing.wait(self.ttl_s / _RENEWALS):
            try:
                self._renew()
            except Error:  # The lease has expired, or the store is closed or rejects this client.
                self._mark_expired()
                return

    def _renew(self) -> None:
        """Renew the lease, if the store can be reached before it expires.

        Raises LeaseExpiredError, and InterfaceError if the store is closed.
        """
        while self.is_alive():
            began_s = self._clock()
            try:
                self._store.keep_alive(self.id, timeout_s=self.ttl_s / _RENEWALS)
            except StoreUnavailableError:
                if self._closing.wait(_RETRY_S):
                    return
                continue
            with self._lock:
                # A lease that has meanwhile been reported as expired must stay expired.
                if not self._is_expired:
                    self._trusted_until_s = began_s + self.ttl_s * _TRUSTED_FRACTION
            return

    def _mark_expired(self) -> None:
        """Mark the lease as no longer alive, for good, without contacting the store."""
        with self._lock:
            self._is_expired = True
