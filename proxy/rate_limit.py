"""The rate limit determines how long a client must wait after failed logins.

An address that fails for one user, or for many, waits longer after each failure, up to a minute. Other addresses are
not locked out, even for the same user. The recorded failures are bounded in number, and expire. `logins.py` supplies
the clock and decides what counts as a failure.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass

FREE_FAILURES_OF_USER = 3
"""An address may fail this many times for one user before it has to wait."""
FREE_FAILURES_OF_ADDRESS = 20
_WAIT_MAX_S = 60.0
_EXPIRY_S = 600.0
_MAX_ENTRIES = 10_000

_Key = tuple[str, str]
"""A key is (address, user), where an empty user stands for all users."""
_NAME_CHARACTERS = 64
"""Only this many characters of a name are stored, because invalid user names may be long."""


@dataclass(slots=True)
class _Failures:
    """A `_Failures` has the number of failed logins under one key, and the time of the last."""

    count: int = 0
    last_at: float = 0.0


class RateLimit:
    """A `RateLimit` counts a server's failed logins. It is thread-safe. `now` is a monotonic clock in seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._failures: BoundedCache[_Key, _Failures] = BoundedCache(_MAX_ENTRIES)
        self._lock = threading.Lock()

    def check(self, user: str, address: str) -> None:
        """Raise OperationalError (28000) if failed logins still force this user or address to wait."""
        with self._lock:
            wait_s = max(
                self._wait_s(_key(user, address), FREE_FAILURES_OF_USER),
                self._wait_s((address, ""), FREE_FAILURES_OF_ADDRESS),
            )
        if wait_s > 0:
            raise OperationalError(
                "too many failed login attempts",
                sqlstate="28000",
                hint=f"Try again in {wait_s:.0f} seconds." if wait_s >= 1 else "Try again in a second.",
                retryable=True,
            )

    def failed(self, user: str, address: str) -> None:
        """Count a failed login for the user at this address and for the whole address, to delay retries."""
        with self._lock:
            for key in (_key(user, address), (address, "")):
                failures = self._recent(key) or _Failures()
                failures.count += 1
                failures.last_at = self._now()
                self._failures[key] = failures

    def succeeded(self, user: str, address: str) -> None:
        """Clear the failures of this user from this address after a successful login."""
        with self._lock:
            self._failures.pop(_key(user, address), None)

    def _recent(self, key: _Key) -> _Failures | None:
        """Return a key's failed logins, or None if it has none or they have expired, which deletes them."""
        found = self._failures.get(key)
        if found is not None and self._now() - found.last_at > _EXPIRY_S:
            del self._failures[key]
            return None
        return found

    def _wait_s(self, key: _Key, free: int) -> float:
        """Return the seconds left of the login backoff that starts at `free` failures; 0 or less for none."""
        found = self._recent(key)
        if found is None or found.count < free:
            return 0.0
        due_s = min(_WAIT_MAX_S, 2.0 ** min(found.count - free, 10))
        return found.last_at + due_s - self._now()


def _key(user: str, address: str) -> _Key:
    """Return the key under which failures are counted: the address and the lowercase, truncated user."""
    return address, user[:_NAME_CHARACTERS].lower()
