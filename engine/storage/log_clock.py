"""The clock that puts the WAL records and catalog changes of a database into one order.

Promises: each reading is greater than all before it, wherever the system's clock goes. Safe for threads.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

CLOCK_LEAD_US = 5_000_000
"""A log that is further ahead of a machine's clock tells of a clock that is, or was, wrong."""


def now_us() -> int:
    """The system's time, in microseconds since 1970."""
    return time.time_ns() // 1000


class LogClock:
    """system_us: the time that it follows as far as it can."""

    def __init__(self, system_us: Callable[[], int] = now_us) -> None:
        self._system_us = system_us
        self._last_us = 0
        self._lock = threading.Lock()

    @property
    def last_us(self) -> int:
        """The latest time that it has given or passed; 0 for none."""
        return self._last_us

    def next_us(self) -> int:
        """A time that no other call gives."""
        with self._lock:
            self._last_us = max(self._last_us + 1, self._system_us())
            return self._last_us

    def pass_by(self, time_us: int) -> None:
        """Give only later times than one that another clock has given, or this one before a restart."""
        with self._lock:
            self._last_us = max(self._last_us, time_us)
