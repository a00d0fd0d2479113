"""A watchable key space is thread-safe, and lets threads wait for its changes.

Each method is atomic. A watch misses nothing, even if a snapshot replaces the key space. It raises an error if it lags
beyond the retained history. `raft_store.py` ensures that reads are up to date.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from math import inf

from .keyspace import KeySpace
from .store import Change, KeyValue, Listing, Watch


class WatchableKeySpace:
    """A `WatchableKeySpace` wraps a key space whose first change follows `revision`.

    `advance` is called before a watch waits, and returns the seconds until it should be called again. Every method
    takes the reentrant `lock`, which callers may also hold across several calls.
    """

    def __init__(self, advance: Callable[[], float] = lambda: inf, revision: int = 0) -> None:
        self.lock = threading.RLock()
        self._changed = threading.Condition(self.lock)
        self._space = KeySpace(revision)
        self._advance = advance
        self._closed = False

    def apply(self, command: bytes) -> bytes:
        """Apply an encoded command to the key-value store, wake watches if keys changed, and return its result."""
        with self.lock:
            before = self._space.revision
            result = self._space.apply(command)
            if self._space.revision != before:
                self._changed.notify_all()
            return result

    def get(self, key: bytes) -> KeyValue | None:
        """Return the entry for `key`, or None."""
        with self.lock:
            return self._space.get(key)

    def list(self, prefix: bytes) -> Listing:
        """Return the entries whose keys begin with `prefix`, in key order, with the current revision."""
        with self.lock:
            return self._space.list(prefix)

    @property
    def clock_ms(self) -> int:
        """Return the time on the replicated clock by which leases expire, in milliseconds."""
        with self.lock:
            return self._space.clock_ms

    def tick_due_ms(self) -> int | None:
        """Return the milliseconds until the lease expiry clock must be advanced, or None without leases."""
        with self.lock:
            return self._space.tick_due_ms()

    def next_end_ms(self) -> int | None:
        """Return the earliest lease expiry on the lease clock, or None if there is none."""
        with self.lock:
            return self._space.next_end_ms()

    def snapshot(self) -> bytes:
        """Serialize the key space for `restore`."""
        with self.lock:
            return self._space.snapshot()

    def restore(self, snapshot: bytes) -> None:
        """Replace the key space with a snapshot. Raises InternalError, with no effect, if it is unreadable."""
        space = KeySpace.restore(snapshot)
        with self.lock:
            self._space = space
            self._changed.notify_all()

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Watch the keys that begin with `prefix`, starting at `from_revision`."""
        return _KeySpaceWatch(self, prefix, from_revision)

    def close(self) -> None:
        """End all watches."""
        with self.lock:
            self._closed = True
            self._changed.notify_all()

    def next_change(self, watch: _KeySpaceWatch, timeout_s: float) -> Change | None:
        """Return the next change for `watch`, or None on timeout or if it is closed."""
        deadline = time.monotonic() + timeout_s
        with self.lock:
            while not (self._closed or watch.closed):
                again_s = self._advance()
                if change := watch.take(self._space):
                    return change
                remaining_s = deadline - time.monotonic()
                if remaining_s <= 0:
                    return None
                self._changed.wait(min(remaining_s, again_s))
        return None

    def wake(self) -> None:
        """Wake the polling threads."""
        with self.lock:
            self._changed.notify_all()


class _KeySpaceWatch(Watch):
    """A `_KeySpaceWatch` buffers undelivered changes and tracks the next revision to read."""

    def __init__(self, key_space: WatchableKeySpace, prefix: bytes, from_revision: int) -> None:
        self.closed = False
        self._key_space = key_space
        self._prefix = prefix
        self._next = from_revision
        self._read: deque[Change] = deque()

    def poll(self, timeout_s: float) -> Change | None:
        """Wait for the next change, or return None on timeout or if closed. Raises CompactedError."""
        return self._key_space.next_change(self, timeout_s)

    def close(self) -> None:
        """Mark the watch as closed, and wake the thread that polls it."""
        self.closed = True
        self._key_space.wake()

    def take(self, space: KeySpace) -> Change | None:
        """Return the next change without waiting, or None. Raises CompactedError."""
        if not self._read and self._next <= space.revision:
            self._read.extend(space.changes(self._prefix, self._next))
            # Skip the changes to other keys, so that compacting them does not fail this watch.
            self._next = space.revision + 1
        return self._read.popleft() if self._read else None
