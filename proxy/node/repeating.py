"""This module repeats a task in a thread until that is closed."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable

from duckraft.engine.threads import start_thread

log = logging.getLogger("duckraft.node")


class Repeating:
    """A thread that does something at intervals, until `close`. It logs errors and continues.

    interval_s: may be changed at any time, and applies from the next wait.
    """

    def __init__(self, what: str, work: Callable[[], object], interval_s: float) -> None:
        self.interval_s = interval_s
        self._what = what
        self._work = work
        self._is_closing = False
        self._due = threading.Event()
        self._thread = start_thread(self._run, name=f"duckraft-{what}", daemon=True)

    def wake(self) -> None:
        """Do it now, or once more if it is being done."""
        self._due.set()

    def close(self) -> None:
        """End it. Closing twice is fine."""
        self._is_closing = True
        self.wake()
        self._thread.join()

    def _run(self) -> None:
        while not self._is_closing:
            self._due.wait(self.interval_s)
            self._due.clear()
            try:
                if not self._is_closing:
                    self._work()
            except Exception:  # What it does matters more than one time that it could not be done.
                log.exception("%s failed and will be retried", self._what)
