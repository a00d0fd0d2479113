"""The error monitor tracks all DuckDB errors in the process, for code that must react whichever caller got them.

An error can abort a transaction or invalidate an instance even if its caller handles or ignores it. `duck.py` reports
every error here. It does not know the instance, so each listener has to check its own.
"""

from __future__ import annotations

import itertools
import math
import os
import time
import weakref
from typing import Protocol

from ..errors import Error

OUT_OF_MEMORY = "53200"


class Listener(Protocol):
    """A listener is the owner of a DuckDB instance."""

    def check_instance(self, error: Error) -> None:
        """Check whether an error has invalidated this listener's DuckDB instance. This must not raise or wait."""


class ErrorMonitor:
    """The monitor records DuckDB's errors, and is thread-safe.

    `serial` changes with every error. `out_of_memory_at_s` is the `time.monotonic` of the latest out-of-memory error.
    """

    def __init__(self) -> None:
        self.serial = 0
        self.out_of_memory_at_s = -math.inf
        self._serials = itertools.count(1)
        self._listeners: set[weakref.ref[Listener]] = set()

    def listen(self, listener: Listener) -> None:
        """Register a listener, by weak reference, to be notified of DuckDB errors that may be fatal."""
        self._listeners.add(weakref.ref(listener, self._listeners.discard))

    def forget_listeners(self) -> None:
        """Remove all listeners."""
        self._listeners.clear()

    def note(self, error: Error, *, may_be_fatal: bool) -> None:
        """Record an error before its caller sees it. If it may be fatal, have all listeners check their instances."""
        self.serial = next(self._serials)
        if error.sqlstate == OUT_OF_MEMORY:
            self.out_of_memory_at_s = time.monotonic()
        for reference in self._listeners.copy() if may_be_fatal else ():
            if (listener := reference()) is not None:
                listener.check_instance(error)


error_monitor = ErrorMonitor()
os.register_at_fork(after_in_child=error_monitor.forget_listeners)  # Their instances belong to the parent.
