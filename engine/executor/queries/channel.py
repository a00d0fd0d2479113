"""A bounded channel connects several producers and consumers, any of which may close it.

A channel never holds more than `capacity` items, which must not be None. Closing it wakes all waiters, and nothing
polls.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterator


class Channel[T]:
    """A `Channel` passes items between threads. It ends after `senders` producers have called `done`.

    With `waits_for_all`, it delivers nothing until each of these threads has offered an item or has finished.
    """

    def __init__(self, capacity: int, senders: int, *, waits_for_all: bool = False) -> None:
        self._awaited = senders if waits_for_all else 0
        self._started: set[threading.Thread] = set()
        self._capacity = capacity
        self._senders = senders
        self._items: deque[T] = deque()
        self._closed = False
        self._changed = threading.Condition()

    def put(self, item: T) -> bool:
        """Add an item, waiting while the channel is full. Return False if the channel is closed."""
        with self._changed:
            self._record_start()
            self._changed.wait_for(lambda: self._closed or len(self._items) < self._capacity)
            if self._closed:
                return False
            self._items.append(item)
            self._changed.notify_all()
            return True

    def done(self) -> None:
        """Record that one sender has finished."""
        with self._changed:
            self._record_start()
            self._senders -= 1
            self._changed.notify_all()

    def _record_start(self) -> None:
        """Record that the calling thread has offered an item or has finished."""
        if len(self._started) < self._awaited:
            self._started.add(threading.current_thread())
            self._changed.notify_all()

    def _can_deliver(self) -> bool:
        """Return whether `take` may return an item now."""
        return bool(self._items) and len(self._started) == self._awaited

    def close(self) -> None:
        """Close the channel immediately, and discard its queued items."""
        with self._changed:
            self._closed = True
            self._items.clear()
            self._changed.notify_all()

    @property
    def has_ended(self) -> bool:
        """Return whether the channel will deliver no more items."""
        with self._changed:
            return not self._items and (self._closed or not self._senders)

    def take(self, timeout_s: float | None = None) -> T | None:
        """Return the next item, or None on a timeout or at the end of the channel."""
        with self._changed:
            self._changed.wait_for(
                lambda: self._closed or self._can_deliver() or not self._senders, timeout_s
            )
            if not self._can_deliver():
                return None
            item = self._items.popleft()
            self._changed.notify_all()
            return item

    def __iter__(self) -> Iterator[T]:
        while (item := self.take()) is not None:
            yield item
