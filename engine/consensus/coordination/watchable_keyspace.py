"""A key space that threads share: some apply commands to it, some read it, some wait for what changes.

Promises: each method is one step as seen by the other threads. A watch that polls misses nothing, even if the key space
is replaced by a snapshot meanwhile; if it fell behind further than the key space remembers, it says so.
Leaves to others: whether what is read is recent enough (`raft_store.py`).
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
    """One key space. advance: called before a watch waits; the seconds after which to call it again. revision: the one
    before its first change.

    `lock` is held by every method, and may be held around several calls; it is reentrant.
    """

    def __init__(self, advance: Callable[[], float] = lambda: inf, revision: int = 0) -> None:
        self.lock = threading.RLock()
        self._changed = threading.Condition(self.lock)
        self._space = KeySpace(revision)
        self._advance = advance
        self._closed = False

    def apply(self, command: bytes) -> bytes:
        """Do a command; its encoded result."""
        with self.lock:
            before = self._space.revision
            result = self._space.apply(command)
            if self._space.revision != before:
                self._changed.notify_all()
            return result

    def get(self, key: bytes) -> KeyValue | None:
        """A key, or None."""
        with self.lock:
            return self._space.get(key)

    def list(self, prefix: bytes) -> Listing:
        """All keys that begin with `prefix`."""
        with self.lock:
            return self._space.list(prefix)

    @property
    def clock_ms(self) -> int:
        """The clock of the leases."""
        with self.lock:
            return self._space.clock_ms

    def tick_due_ms(self) -> int | None:
        """How much time may pass before the leases need a tick; None: there are none."""
        with self.lock:
            return self._space.tick_due_ms()

    def next_end_ms(self) -> int | None:
        """When by that clock the first lease ends; None: there is none."""
        with self.lock:
            return self._space.next_end_ms()

    def snapshot(self) -> bytes:
        """All of it, for `restore`."""
        with self.lock:
            return self._space.snapshot()

    def restore(self, snapshot: bytes) -> None:
        """Go on from a snapshot. Raises InternalError if it cannot be read; then all is as before."""
        space = KeySpace.restore(snapshot)
        with self.lock:
            self._space = space
            self._changed.notify_all()

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """The changes of keys that begin with `prefix`, of `from_revision` and later."""
        return _KeySpaceWatch(self, prefix, from_revision)

    def close(self) -> None:
        """End all watches."""
        with self.lock:
            self._closed = True
            self._changed.notify_all()

    def next_change(self, watch: _KeySpaceWatch, timeout_s: float) -> Change | None:
        """What `watch` has not told yet; None if there is nothing within `timeout_s`, or it is closed."""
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
        """Have the threads that poll look again."""
        with self.lock:
            self._changed.notify_all()


class _KeySpaceWatch(Watch):
    """What a watch has read of the key space and not told, and where it goes on."""

    def __init__(self, key_space: WatchableKeySpace, prefix: bytes, from_revision: int) -> None:
        self.closed = False
        self._key_space = key_space
        self._prefix = prefix
        self._next = from_revision
        self._read: deque[Change] = deque()

    def poll(self, timeout_s: float) -> Change | None:
        return self._key_space.next_change(self, timeout_s)

    def close(self) -> None:
        self.closed = True
        self._key_space.wake()

    def take(self, space: KeySpace) -> Change | None:
        """The next change, if there is one. Raises CompactedError."""
        if not self._read and self._next <= space.revision:
            self._read.extend(space.changes(self._prefix, self._next))
            # What other keys went through need not be asked for again, and may be forgotten.
            self._next = space.revision + 1
        return self._read.popleft() if self._read else None
