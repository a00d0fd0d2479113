"""Pauses commits briefly, so that a reader can take a consistent snapshot of several databases.

The reader pauses the commits of each database, takes its snapshots, and releases the pauses. A pause that is not
released expires, and a late release reports whether a commit has begun meanwhile. Neither readers nor commits starve.

`distributed/consistent_snapshot.py` orders the databases, so that two readers cannot wait for each other.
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


class CommitPause:
    """A `CommitPause` identifies one reader's pause of commits until the reader releases it."""


class CommitPauses:
    """This class tracks the commit pauses of one database. It is thread-safe. `clock` returns seconds."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._committed_s = -math.inf
        self._held: dict[CommitPause, float] = {}
        """This maps each pause to its expiry time."""
        self._active_commits = 0
        self._waiting = 0

    def committing(self, commit: Task[None]) -> Task[None]:
        """Run a commit as soon as no pause is in effect."""
        if not self._enter(waits=False):
            yield BLOCKING
            self._enter(waits=True)
        try:
            yield from commit
        finally:
            with self._lock:
                self._active_commits -= 1
                self._committed_s = self._clock()
                if self._held and not self._active_commits:
                    self._changed.notify_all()

    def _enter(self, *, waits: bool) -> bool:
        """Count a commit as in progress once no pause is in effect.

        Return False if it would have to wait and may not.
        """
        with self._lock:
            if self._held:
                if not waits and max(self._held.values()) > self._clock():
                    return False
                self._wait()
            self._active_commits += 1
            return True

    def watch(self) -> CommitPause:
        """Return a token that delays no commit, and only detects whether one has begun.

        Raises LockTimeoutError if commits are so frequent that one probably will.
        """
        with self._lock:
            if self._active_commits or self._waiting or self._clock() < self._committed_s + _BUSY_S:
                raise LockTimeoutError("could not take a snapshot without pausing commits")
            self._held[pause := CommitPause()] = -math.inf
            return pause

    def hold(self, duration_s: float) -> CommitPause:
        """Block new commits for `duration_s`, and return once the commits in progress have finished.

        Raises LockTimeoutError if they take longer than `duration_s`.
        """
        deadline_s = self._clock() + duration_s
        with self._changed:
            # Commits that are waiting for an earlier pause go first.
            self._wait_until(lambda: not self._waiting, deadline_s)
            pause = CommitPause()
            self._held[pause] = deadline_s
            try:
                self._wait_until(lambda: not self._active_commits, deadline_s)
            except BaseException:
                self._release(pause)
                raise
            self._held[pause] = self._clock() + duration_s
            return pause

    def renew(self, pause: CommitPause, duration_s: float) -> bool:
        """Extend a pause to `duration_s` from now. Return False if a commit has already broken it."""
        with self._changed:
            if pause in self._held:
                self._held[pause] = self._clock() + duration_s
            return pause in self._held

    def release_held(self, pause: CommitPause) -> bool:
        """End a reader's pause of commits. Return False if it was broken, as by a commit after its expiry."""
        with self._changed:
            return self._release(pause)

    def forget(self) -> None:
        """Invalidate all pauses, because commits now happen on another node, where they are not paused."""
        with self._changed:
            self._held.clear()
            self._changed.notify_all()

    def _release(self, held: CommitPause) -> bool:
        """Remove a pause, waking the commits if it was the last. Return whether it was still unbroken."""
        was_held = self._held.pop(held, None) is not None
        if not self._held:
            self._changed.notify_all()
        return was_held

    def _wait(self) -> None:
        """Block a commit until all pauses are released or expired, and invalidate the expired ones."""
        self._waiting += 1
        try:
            while self._held and (left_s := max(self._held.values()) - self._clock()) > 0:
                self._changed.wait(left_s)
        finally:
            self._waiting -= 1
            if not self._waiting:
                self._changed.notify_all()
        self._held.clear()

    def _wait_until(self, is_free: Callable[[], bool], deadline_s: float) -> None:
        """Wait until `is_free` returns true. Raises LockTimeoutError at the deadline `deadline_s`."""
        while not is_free():
            if (left_s := deadline_s - self._clock()) <= 0:
                raise LockTimeoutError("could not pause commits: commits in progress are taking too long")
            self._changed.wait(left_s)
