"""Doing something again and again: in a thread until that is closed, or until something holds."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable

from duckraft.engine import interruption
from duckraft.engine.threads import start_thread

_STEP_S = 0.02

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


def until(holds: Callable[[], object], timeout_s: float, step_s: float = _STEP_S) -> bool:
    """Wait until something holds; whether it does in time. The running statement can be cancelled meanwhile."""
    ends_at = time.monotonic() + timeout_s
    while not holds():
        interruption.check()
        if time.monotonic() > ends_at:
            return False
        time.sleep(step_s)
    return True
