"""The scheduler makes the threads of statements wait until the policy starts their scans.

The queue is bounded, and a cancel or timeout ends a wait at once. A scan that finds a free slot wakes no thread.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from ...errors import OperationalError
from ...interruption import Running, watchdog
from ...tasks import Signal
from .policy import Policy, Scan

MAX_QUEUED, MAX_QUEUED_PER_ROLE = 1024, 512

_TICK_S = 0.02
"""While scans wait, the watchdog looks this often for slots whose lease or grace period has ended."""
_RECHECK_S = 0.25


class Scheduler:
    """All databases of a server share one scheduler. Any thread may use it."""

    def __init__(self) -> None:
        self.outcomes = dict.fromkeys(("immediate", "delayed", "canceled", "rejected"), 0)
        self.waited_s = 0.0
        self._policy = Policy()
        self._lock = threading.Lock()
        self._waiters: dict[Scan, Signal] = {}
        self._finished: deque[tuple[Scan, float]] = deque()
        self._is_ticking = False

    def counts(self) -> tuple[int, int]:
        """Return how many scans are running, and how many are queued."""
        with self._lock:
            self._dispatch()
            return len(self._policy.running), len(self._waiters)

    @property
    def queued(self) -> int:
        """Return about how many scans are queued, without waiting."""
        return len(self._waiters)

    def admit(self, running: Running, scan: Scan, is_urgent: Callable[[], bool]) -> None:
        """Wait for a slot, or until `is_urgent` returns true, and give the slot to a statement.

        Raises QueryCanceledError, or OperationalError (53000) if the queue is full.
        """
        with self._lock:
            started = None if self._policy.try_start(scan, time.monotonic()) else self._enqueue(scan)
            self.outcomes["immediate"] += started is None
        if started is not None:
            self._wait(running, scan, started, is_urgent)
        running.slot = _Slot(self, scan)

    def resume(self, scan: Scan) -> None:
        """Count a paused scan as running again."""
        with self._lock:
            self._policy.resume(scan)

    def finish(self, scan: Scan, duration_s: float) -> None:
        """Report a scan's end and duration, which frees its slot for a waiting scan now or at the next tick.

        This must not block: the garbage collector may end an abandoned result in the thread that holds the lock.
        """
        self._finished.append((scan, duration_s))
        if self._lock.acquire(blocking=False):
            try:
                self._dispatch()
            finally:
                self._lock.release()

    def expire(self) -> None:
        """Start the scans for which a slot has become free with time. The watchdog calls this."""
        with self._lock:
            self._is_ticking = False
            self._dispatch()

    def _enqueue(self, scan: Scan) -> Signal | None:
        """Queue a scan, and return the signal to wait for, or None if it has started. A full queue raises 53000."""
        started = self._waiters[scan] = Signal()
        self._policy.enqueue(scan)
        self._dispatch()
        if started.is_set:
            return None
        if len(self._waiters) > MAX_QUEUED or self._policy.queued[scan.role] > MAX_QUEUED_PER_ROLE:
            self._withdraw(scan)
            self.outcomes["rejected"] += 1
            raise OperationalError(
                "too many statements are queued on this node",
                sqlstate="53000",
                detail=f"The admission queue holds {MAX_QUEUED} statements, and {MAX_QUEUED_PER_ROLE} for one user.",
                hint="Retry later, or use fewer connections. SHOW SESSIONS lists the running and queued statements.",
                retryable=True,
            )
        return started

    def _wait(self, running: Running, scan: Scan, started: Signal, is_urgent: Callable[[], bool]) -> None:
        """Block until a queued scan starts, or start it early if it becomes urgent. Raises QueryCanceledError."""
        began_s, outcome = time.monotonic(), "canceled"
        try:
            with running.queued(started.set):
                while not is_urgent() and not started.wait(_RECHECK_S):
                    if not self._is_ticking:
                        self.expire()
                running.check()
            outcome = "delayed"
        finally:
            with self._lock:
                if scan in self._waiters:
                    self._withdraw(scan)
                    self._policy.start(scan, time.monotonic())
                if outcome == "canceled":
                    self._policy.running.discard(scan)
                self.outcomes[outcome] += 1
                self.waited_s += time.monotonic() - began_s

    def _withdraw(self, scan: Scan) -> None:
        """Remove a waiting scan from the queue, without waking its thread."""
        del self._waiters[scan]
        self._policy.withdraw(scan)

    def _dispatch(self) -> None:
        """Free the slots of finished scans, wake the scans that may start, and schedule a tick if any still wait."""
        now = time.monotonic()
        while self._finished:
            self._policy.finish(*self._finished.popleft(), now)
        for scan in self._policy.dispatch(now):
            self._waiters.pop(scan).set()
        if self._waiters and not self._is_ticking:
            with suppress(OperationalError):  # If no thread can be started, the waiters poll.
                watchdog.watch(self, now + _TICK_S)
                self._is_ticking = True


class _Slot:
    """A `_Slot` lets a statement pause, resume and release its admission slot, as an `interruption.Slot`."""

    __slots__ = ("_scan", "_scheduler")

    def __init__(self, scheduler: Scheduler, scan: Scan) -> None:
        self._scheduler = scheduler
        self._scan = scan

    def pause(self) -> None:
        """Mark the scan as waiting for a lock or its client, so that it loses its slot after the grace period."""
        self._scan.paused_at = time.monotonic()

    def resume(self) -> None:
        """Count the paused scan as running again, without waiting for a free slot."""
        self._scheduler.resume(self._scan)

    def release(self, duration_s: float) -> None:
        """Free the slot, and report the scan's duration for its shape's estimate."""
        self._scheduler.finish(self._scan, duration_s)
