"""The log clock totally orders a database's WAL records and catalog changes.

Its readings strictly increase, even if the system clock jumps. It is thread-safe.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

CLOCK_LEAD_US = 5_000_000
"""If the log is further ahead of the system clock than this, some clock is or was wrong."""


def now_us() -> int:
    """Return the system time in microseconds since 1970."""
    return time.time_ns() // 1000


class LogClock:
    """This clock follows `system_us` as closely as it can while strictly increasing."""

    def __init__(self, system_us: Callable[[], int] = now_us) -> None:
        self._system_us = system_us
        self._last_us = 0
        self._lock = threading.Lock()

    @property
    def last_us(self) -> int:
        """Return the latest time issued or observed, or 0 if there is none."""
        return self._last_us

    def next_us(self) -> int:
        """Return a unique time that is later than all previous ones."""
        with self._lock:
            self._last_us = max(self._last_us + 1, self._system_us())
            return self._last_us

    def advance_to(self, time_us: int) -> None:
        """Advance the clock to a time from another clock, or from before a restart."""
        with self._lock:
            self._last_us = max(self._last_us, time_us)
