"""This is the one cache that is bounded by its number of entries. Those bounded by bytes have their own policies."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable


class BoundedCache[K, V](OrderedDict[K, V]):
    """A dictionary that evicts the entry which was stored first, so that a lookup needs neither a lock nor Python code.

    Threads may share `get`, `in`, assignment, `clear` and `discard_if`. All else needs a lock of the caller's.
    """

    def __init__(self, capacity: int) -> None:
        super().__init__()
        self._capacity = capacity
        self._lock = threading.RLock()

    def __setitem__(self, key: K, value: V) -> None:
        with self._lock:
            super().__setitem__(key, value)
            self.move_to_end(key)
            if len(self) > self._capacity:
                self.popitem(last=False)

    def clear(self) -> None:
        """Remove all entries, under the lock that assignments take."""
        with self._lock:
            super().clear()

    def discard_if(self, is_stale: Callable[[V], bool]) -> None:
        """Remove the entries whose values meet a condition."""
        with self._lock:
            for key in [key for key, value in self.items() if is_stale(value)]:
                del self[key]
