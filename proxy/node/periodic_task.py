"""A periodic task runs in a background thread."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable

from duckraft.engine.threads import start_thread

log = logging.getLogger("duckraft.node")


class PeriodicTask:
    """This thread calls `work` at intervals until `close`. It logs errors and continues.

    `interval_s` may be changed at any time, and applies from the next wait.
    """

    def __init__(self, what: str, work: Callable[[], object], interval_s: float) -> None:
        self.interval_s = interval_s
        self._what = what
        self._work = work
        self._is_closing = False
        self._due = threading.Event()
        self._thread = start_thread(self._run, name=f"duckraft-{what}", daemon=True)

    def wake(self) -> None:
        """Run the task now, or once more if it is already running."""
        self._due.set()

    def close(self) -> None:
        """Stop the thread and wait for it. This is idempotent."""
        self._is_closing = True
        self.wake()
        self._thread.join()

    def _run(self) -> None:
        """Call the work after each interval or wake-up until `close`, logging its exceptions."""
        while not self._is_closing:
            self._due.wait(self.interval_s)
            self._due.clear()
            try:
                if not self._is_closing:
                    self._work()
            except Exception:  # One failure must not end the task.
                log.exception("%s failed and will be retried", self._what)
