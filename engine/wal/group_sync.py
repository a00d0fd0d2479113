"""Group commit runs one fsync at a time, for all threads that were waiting when that fsync began.

A waiter is woken once, when its fsync is done or when it must run the next one. No wake-up is lost: a woken thread that
leaves without running its fsync wakes another.

All methods require the lock, and release it while waiting. `log.py` runs the fsync and tracks what is durable.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager


class GroupSync:
    """This class coordinates the fsyncs of one log, under that log's `lock`."""

    def __init__(self, lock: threading.Lock) -> None:
        self._covered = threading.Condition(lock)
        """Threads wait here if the running fsync covers their entries."""
        self._following = threading.Condition(lock)
        """Threads wait here for the next fsync. One of them is woken to run it."""
        self._idle = threading.Condition(lock)
        """Threads wait here until no fsync is running."""
        self._target: int | None = None
        self._pausing = 0

    def begin_or_wait(self, up_to: int, last_sequence: int) -> bool:
        """Return True if the caller must run an fsync and then call `end`. Otherwise wait, and return False.

        The caller needs the entries `up_to`, and an fsync that starts now covers `last_sequence`.
        """
        if self._target is None and not self._pausing:
            self._target = last_sequence
            self._covered, self._following = self._following, self._covered
            return True
        if self._target is not None and up_to <= self._target:
            self._covered.wait()
            return False
        try:
            self._following.wait()
        except BaseException:
            # The interrupted thread may have been woken to run the next fsync.
            self._following.notify()
            raise
        return False

    def end(self, *, failed: bool) -> None:
        """Wake the waiters after an fsync. If it `failed`, wake all of them, since no other will follow."""
        self._target = None
        self._covered.notify_all()
        if failed:
            self._following.notify_all()
        else:
            self._following.notify()
        self._idle.notify_all()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Wait for the running fsync and block new ones, so that the caller can change the files.

        The caller's own fsync must run in this block: if two overlap on one descriptor, the kernel reports an error to
        only one.
        """
        self._pausing += 1
        try:
            while self._target is not None:
                self._idle.wait()
            yield
        finally:
            self._pausing -= 1
            self._following.notify_all()
