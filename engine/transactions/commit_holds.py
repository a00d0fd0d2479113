"""Commits that wait for a moment, so that several databases can be read as of one.

Who reads several databases has each of them hold its commits, looks at all of them, and lets go.
Promises: what nobody lets go goes on when its time is over; who let it go later learns that a commit was faster.
Neither those who hold nor those who commit starve. Safe for threads.
Leaves to others: the order in which databases are held, without which two readers could wait for each other
(`distributed/consistent_snapshot.py`).
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable

from ..errors import LockTimeoutError
from ..tasks import BLOCKING, Task

_BUSY_S = 0.005
"""This is about how long a snapshot of several groups takes."""


class Hold:
    """Of one reader, who has it until he lets go."""


class CommitHolds:
    """Those of one database. clock: in seconds."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._committed_s = -math.inf
        self._held: dict[Hold, float] = {}
        """With the time at which each is over."""
        self._inside = 0
        self._waiting = 0

    def committing(self, commit: Task[None]) -> Task[None]:
        """Run a commit as soon as nobody holds."""
        if not self._enter(waits=False):
            yield BLOCKING
            self._enter(waits=True)
        try:
            yield from commit
        finally:
            with self._lock:
                self._inside -= 1
                self._committed_s = self._clock()
                if self._held and not self._inside:
                    self._changed.notify_all()

    def _enter(self, *, waits: bool) -> bool:
        with self._lock:
            if self._held:
                if not waits and max(self._held.values()) > self._clock():
                    return False
                self._wait()
            self._inside += 1
            return True

    def watch(self) -> Hold:
        """Return a hold that delays no commit, and only tells whether one has begun.

        Raises LockTimeoutError if commits are so frequent that one probably will.
        """
        with self._lock:
            if self._inside or self._waiting or self._clock() < self._committed_s + _BUSY_S:
                raise LockTimeoutError("could not take a snapshot without pausing commits")
            self._held[held := Hold()] = -math.inf
            return held

    def hold(self, duration_s: float) -> Hold:
        """Let no commit begin, and return when those are through that have begun.

        Raises LockTimeoutError if that takes longer than the hold would last.
        """
        ends_s = self._clock() + duration_s
        with self._changed:
            # Who waits behind an earlier hold goes first.
            self._wait_until(lambda: not self._waiting, ends_s)
            held = Hold()
            self._held[held] = ends_s
            try:
                self._wait_until(lambda: not self._inside, ends_s)
            except BaseException:
                self._let_go(held)
                raise
            self._held[held] = self._clock() + duration_s
            return held

    def renew(self, held: Hold, duration_s: float) -> bool:
        """Hold on for so long from now, or return False if a commit was faster."""
        with self._changed:
            if held in self._held:
                self._held[held] = self._clock() + duration_s
            return held in self._held

    def let_go(self, held: Hold) -> bool:
        """Let commits go on. False if one has begun since, as the time was over."""
        with self._changed:
            return self._let_go(held)

    def forget(self) -> None:
        """Commits are made elsewhere from now on, where nobody holds them: no hold is whole, whatever comes later."""
        with self._changed:
            self._held.clear()
            self._changed.notify_all()

    def _let_go(self, held: Hold) -> bool:
        was_held = self._held.pop(held, None) is not None
        if not self._held:
            self._changed.notify_all()
        return was_held

    def _wait(self) -> None:
        self._waiting += 1
        try:
            while self._held and (left_s := max(self._held.values()) - self._clock()) > 0:
                self._changed.wait(left_s)
        finally:
            self._waiting -= 1
            if not self._waiting:
                self._changed.notify_all()
        self._held.clear()

    def _wait_until(self, is_free: Callable[[], bool], ends_s: float) -> None:
        while not is_free():
            if (left_s := ends_s - self._clock()) <= 0:
                raise LockTimeoutError("could not pause commits: commits in progress are taking too long")
            self._changed.wait(left_s)
