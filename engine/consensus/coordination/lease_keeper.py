"""A lease that a thread keeps alive as long as its owner wants it: what a node holds everything by.

Promises: while `is_alive()` is true, the lease lives in the store, so nobody else has what was held by it. It turns
false before the store ends the lease, by this process's own clock, even if the store cannot be reached; it never turns
true again.
Leaves to others: what is held (`membership.py`). A process can stand still between `is_alive()` and
what it does then; where that matters, the receiver must compare fencing tokens.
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
"""How often a lease is kept alive within its time."""
_TRUSTED = 0.9
"""The part of its time for which a lease is relied upon: the store's clock may go faster than ours."""
_RETRY_S = 0.05
_LEAVE_S = 1.0
"""How long who lets go of a lease waits for the store."""


_BOOT_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def since_boot_s() -> float:
    """Seconds that go on while the machine sleeps, where the system can tell: the store's do."""
    return time.clock_gettime(_BOOT_CLOCK)


class KeptLease:
    """A lease of `ttl_s` in a store. clock: seconds that never go back, nor stand still while the machine sleeps."""

    def __init__(self, store: Store, ttl_s: float, *, clock: Callable[[], float] = since_boot_s) -> None:
        """Grant it and begin to keep it alive. Raises StoreUnavailableError."""
        self._store = store
        self._clock = clock
        began_s = clock()
        lease = store.grant(ttl_s)
        self.id = lease.id
        self.ttl_s = lease.ttl_s
        self._trusted_until_s = began_s + lease.ttl_s * _TRUSTED
        self._lock = threading.Lock()
        self._over = False
        self._closing = threading.Event()
        # A daemon: a program that forgets to close a lease ends all the same, and the lease with it.
        self._thread = start_thread(self._keep, name=f"duckraft-lease-{self.id}", daemon=True)

    def is_alive(self) -> bool:
        """Whether the lease can be relied upon right now."""
        with self._lock:
            if self._clock() >= self._trusted_until_s:
                self._over = True
            return not self._over

    def close(self) -> None:
        """End the lease and all that is held by it, at once if the store can be reached. May be called twice."""
        if self._closing.is_set():
            return
        self._closing.set()
        self._end()
        self._thread.join()
        # If the store cannot be reached, or was closed before, the lease ends by itself.
        with suppress(OperationalError, InterfaceError):
            self._store.revoke(self.id, timeout_s=min(_LEAVE_S, self.ttl_s))

    def __enter__(self) -> KeptLease:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _keep(self) -> None:
        while self.is_alive() and not self._closing.wait(self.ttl_s / _RENEWALS):
            try:
                self._renew()
            except Error:  # It is over, or the store is closed, or refuses this client.
                self._end()
                return

    def _renew(self) -> None:
        """Keep the lease alive, if the store can be reached before it is over.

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
                # Whoever was told meanwhile that it is over must not hear anything else now.
                if not self._over:
                    self._trusted_until_s = began_s + self.ttl_s * _TRUSTED
            return

    def _end(self) -> None:
        with self._lock:
            self._over = True
