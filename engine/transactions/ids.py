"""Transaction IDs are unique across nodes and time, and sort by age.

An ID is `<Unix time in nanoseconds, 16 hex digits>-<node, 4>-<counter, 8>`, so the younger of two IDs is the greater
string. `next` is thread-safe, and monotonic even if the clock goes back. The counter starts at a random value, which
avoids collisions with an earlier process of the node whose clock was ahead.
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Callable
from typing import NewType

TransactionId = NewType("TransactionId", str)
"""A transaction ID has 30 ASCII characters."""

_COUNTERS = 1 << 32


class TransactionIds:
    """This class generates the IDs of one node, numbered 0 to 65535. `clock_ns` returns Unix time in nanoseconds."""

    def __init__(self, node: int = 0, clock_ns: Callable[[], int] = time.time_ns) -> None:
        self._node = node
        self._clock_ns = clock_ns
        self._last_ns = 0
        self._counter = random.SystemRandom().randrange(_COUNTERS)
        self._lock = threading.Lock()

    def next(self) -> TransactionId:
        """Return a new ID that is greater than all earlier ones."""
        with self._lock:
            self._last_ns = now_ns = max(self._last_ns + 1, self._clock_ns())
            self._counter = counter = (self._counter + 1) % _COUNTERS
        return TransactionId(f"{now_ns:016x}-{self._node:04x}-{counter:08x}")
