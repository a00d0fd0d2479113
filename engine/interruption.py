"""Running statements are canceled on request or at their deadline.

A `Running` represents a statement from its start until its last row is read, which may span several calls of its
session.

A cancel is never lost, whether the statement is between steps, planning, waiting for a lock or waiting for a slow
client. Long steps poll `check`, and DuckDB is interrupted repeatedly until the statement notices. The statement is then
left to unwind, unless it keeps working. Irreversible steps such as commits are not interrupted, and neither is cleanup
(`uninterruptible`). A cancel never affects the next statement.

`gateway/connections` decides which connections to interrupt, and `session.py` issues the cancels.
"""

from __future__ import annotations

import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar, Token
from enum import Enum, IntEnum
from typing import Protocol

from .errors import DeadlockError, OperationalError, QueryCanceledError
from .exiting import delaying_exit
from .threads import start_thread

_REPEAT_S = 0.01
"""Interrupts repeat at this interval, because DuckDB forgets one that arrives before execution starts."""

_UNWIND_CPU_S, _UNWIND_POLL_S = 0.5, 0.1
"""A statement that uses this much CPU time after noticing a cancel is considered to have ignored it."""

_LINGER_S = 1.0
"""The idle watchdog thread stays alive this long, since the next statement probably has a deadline too."""

_CPU_READING_S = 0.1
"""A statement's CPU time may include this much of the thread's earlier work."""

_current: ContextVar[Running | None] = ContextVar("duckraft_running", default=None)


class _ThreadClock(threading.local):
    """A `_ThreadClock` has the id of its thread's CPU clock, or of the monotonic clock if the platform has none.

    Reading it is a system call, after which the kernel often switches threads, while this one holds the GIL. A reading
    is therefore kept for a while.
    """

    def __init__(self) -> None:
        has_clock = hasattr(time, "pthread_getcpuclockid")
        self._id = time.pthread_getcpuclockid(threading.get_ident()) if has_clock else time.CLOCK_MONOTONIC
        self._reading, self._read_at = (self._id, 0.0), -math.inf

    def reading(self, now: float) -> tuple[int, float]:
        """Return the clock's id, and what it showed at most `_CPU_READING_S` before `now` (`time.monotonic`)."""
        if now - self._read_at > _CPU_READING_S:
            self._reading, self._read_at = (self._id, time.clock_gettime(self._id)), now
        return self._reading


_thread_clock = _ThreadClock()
os.register_at_fork(after_in_child=_thread_clock.__init__)  # type: ignore[misc]


class _State(Enum):
    """A statement is cancelable, shielded from cancels, or over (it has ended or noticed its cancel)."""

    STOPPABLE = 1
    DECIDED = 2
    OVER = 3


class RetryCost(IntEnum):
    """A `RetryCost` says what must be repeated if a statement is aborted. The cheapest one loses a deadlock."""

    STATEMENT = 0
    """An autocommit statement or a run of a job is retried, and no client notices."""
    DDL = 1
    """Autocommit DDL is retried too, but everything that has queued behind it must then wait twice."""
    CLIENT = 2
    """The client gets an error."""


class Slot(Protocol):
    """A slot is the share of the node that admission control has given to a statement. No method waits or raises."""

    def pause(self) -> None:
        """Let other statements use the slot while this one waits for a lock or its client."""

    def resume(self) -> None:
        """Take the slot back after `pause`, because the statement is working again."""

    def release(self, duration_s: float) -> None:
        """Give the slot up, and report how long the statement has worked."""


class Running:
    """A `Running` holds the cancellation state and timing of one statement.

    Only the session's thread uses it, except for `cancel` and `expire`. `interrupt` stops the statement's work in
    DuckDB; other threads call it, but never after `end`. `timeout_s` counts from now, and None means no limit.
    """

    __slots__ = (
        "_busy",
        "_cpu",
        "_deadline",
        "_entered_at",
        "_error",
        "_holds",
        "_lock",
        "_noticed_cpu_s",
        "_state",
        "_token",
        "_waited_s",
        "_wake",
        "_watched",
        "_worked_s",
        "awaited_ddl",
        "began_s",
        "interrupt",
        "is_queued",
        "left_at",
        "on_end",
        "retry_cost",
        "slot",
        "was_decided",
    )

    def __init__(self, interrupt: Callable[[], None], timeout_s: float | None = None) -> None:
        self.interrupt = interrupt
        self._lock = threading.Lock()
        self._error: QueryCanceledError | None = None
        self._busy = False
        self._cpu: tuple[int, float] | None = None
        """This is the executing thread's CPU clock, and its reading shortly before the current call began."""
        self._state = _State.STOPPABLE
        self._holds = 0
        self._noticed_cpu_s: float | None = None
        """This is the CPU time at which the statement noticed a cancel. It is cleared when the statement ends."""
        self._token: Token[Running | None] | None = None
        self._wake: Callable[[], None] | None = None
        self.was_decided = False
        """This is true once the statement has taken an irreversible step, such as a commit."""
        self.began_s = time.monotonic()
        self.left_at = self._entered_at = self.began_s
        """The session's last call ended at `left_at` (`time.monotonic`)."""
        self._worked_s = 0.0
        self._waited_s = 0.0
        self.is_queued = False
        self.awaited_ddl = ""
        """On a replica, this is the primary's transaction for whose uncommitted DDL the statement waits."""
        self.retry_cost: Callable[[], RetryCost] | None = None
        """This is set while the statement could be retried. Any thread may call it."""
        self.slot: Slot | None = None
        self.on_end: Callable[[float, float], None] | None = None
        """This is called once at the end, with the seconds spent in session calls and the part of them spent blocked.
        """
        self._deadline = None if timeout_s is None else time.monotonic() + timeout_s
        self._watched = self._deadline is not None
        if self._deadline is not None:
            watchdog.watch(self, self._deadline)

    @property
    def busy(self) -> bool:
        """Return whether a call of the session is currently working on the statement."""
        return self._busy

    @property
    def is_executing(self) -> bool:
        """Return whether the statement is working and cancelable or being canceled, not waiting or committing."""
        return (
            self._busy and self._wake is None and (self._state is _State.STOPPABLE or self._error is not None)
        )

    @property
    def cpu_s(self) -> float:
        """Return about the CPU time of the session's thread in the current call. This is thread-safe."""
        if self._cpu is None:
            return 0.0
        clock, began_s = self._cpu
        try:
            return min(time.clock_gettime(clock) - began_s, time.monotonic() - self._entered_at)
        except OSError:  # The thread has ended.
            return 0.0

    @property
    def error(self) -> QueryCanceledError | None:
        """Return the cancellation error, or None if the statement has not been canceled."""
        return self._error

    def enter(self, *, has_thread: bool = True) -> None:
        """Mark the start of a session call for this statement. Raises QueryCanceledError if it was canceled."""
        self._token = _current.set(self)
        self._entered_at = time.monotonic()
        if has_thread:
            self.move_to_this_thread()
        self._busy = True
        if (slot := self.slot) is not None:
            slot.resume()
        try:
            self.check()
        except QueryCanceledError:
            self.leave()
            raise

    def move_to_this_thread(self) -> None:
        """Measure the statement's CPU time in the calling thread from now on."""
        self._cpu = _thread_clock.reading(time.monotonic())

    def leave(self) -> None:
        """Mark the end of a session call. Rows may remain to be fetched."""
        self.left_at = time.monotonic()
        self._worked_s += self.left_at - self._entered_at
        self._busy = False
        if (slot := self.slot) is not None:
            slot.pause()
        if self._token is not None:
            _current.reset(self._token)
            self._token = None

    def end(self) -> None:
        """Finish the statement: ignore later cancels, release its admission slot and report its duration."""
        with self._lock:
            self._state, self._noticed_cpu_s = _State.OVER, None
            slot, self.slot = self.slot, None
        if self._watched:
            watchdog.forget(self)
        on_end, self.on_end = self.on_end, None
        worked_s = self._worked_s + (time.monotonic() - self._entered_at if self._busy else 0.0)
        if slot is not None:
            slot.release(worked_s - self._waited_s)
        if on_end is not None:
            on_end(worked_s, self._waited_s)

    def cancel(self) -> None:
        """Make the statement raise QueryCanceledError as soon as possible. Any thread may call this at any time."""
        self.stop(QueryCanceledError("canceling statement due to user request"))

    def expire(self) -> None:
        """Cancel the statement if its deadline has passed, or repeat a cancel that it has not noticed."""
        if self._is_unwinding():
            return
        error = self._error
        if error is None and self._deadline is not None and time.monotonic() >= self._deadline:
            error = QueryCanceledError("canceling statement due to statement timeout")
        if error is not None:
            self.stop(error)

    def _is_unwinding(self) -> bool:
        """Return whether the statement has noticed a cancel and should be left to clean up.

        If it keeps working instead, a caller has ignored the error, and it becomes stoppable again.
        """
        with self._lock:
            if self._noticed_cpu_s is None or not self._busy or self.was_decided:
                return False
            if not self._holds and self.cpu_s - self._noticed_cpu_s > _UNWIND_CPU_S:
                self._state, self._noticed_cpu_s = _State.STOPPABLE, None
                return False
        with suppress(OperationalError):
            watchdog.watch(self, time.monotonic() + _UNWIND_POLL_S)
        return True

    def reset_cancel(self, sqlstate: str | None = None) -> None:
        """Clear the cancellation state of a statement that was rolled back and is about to be retried.

        If `sqlstate` is given, a cancel with any other is raised instead.
        """
        with self._lock:
            if self._error is not None and sqlstate not in (None, self._error.sqlstate):
                raise self._error
            self._error, self._state, self._noticed_cpu_s = None, _State.STOPPABLE, None
        if self._deadline is None:
            watchdog.forget(self)
        else:
            watchdog.watch(self, self._deadline)

    def check(self) -> None:
        """Raise QueryCanceledError if the statement was canceled and has not noticed yet."""
        if self._error is not None and self._state is _State.STOPPABLE:
            self.notice()
            raise self._error

    def decide(self) -> None:
        """Make the statement uncancelable from now on. Raises QueryCanceledError if it was already canceled."""
        self.check()
        self.note_commit()

    def note_commit(self, *, is_stoppable: bool = False) -> None:
        """Make the statement uncancelable, unless `is_stoppable`, after an irreversible step such as a commit.

        Unlike `decide`, this ignores a pending cancel.
        """
        self.was_decided = True
        if self._state is _State.STOPPABLE and not is_stoppable:
            self._set_state(_State.DECIDED)

    def allow_cancel(self) -> None:
        """Make the statement cancelable again for a reversible step. Raises QueryCanceledError if it was canceled."""
        if self._state is _State.DECIDED:
            self._set_state(_State.STOPPABLE)
        self.check()

    def hold(self) -> _State:
        """Suspend interrupts, and return the previous state to pass to `release`."""
        with self._lock:
            self._holds += 1
            before = self._state
            if before is _State.STOPPABLE:
                self._state = _State.DECIDED
            return before

    def release(self, before: _State) -> None:
        """End a section without interrupts, restoring the cancellation state that `hold` returned."""
        with self._lock:
            self._holds -= 1
            self._state = before
            if self._noticed_cpu_s is not None:
                self._noticed_cpu_s = self.cpu_s  # Time spent on cleanup does not count.

    @contextmanager
    def wake_on_cancel(self, wake: Callable[[], None]) -> Iterator[None]:
        """Mark a blocking wait. On a cancel, another thread calls `wake` repeatedly until the statement notices."""
        with self._lock:
            before, self._wake = self._wake, wake
        begun_at = time.monotonic()
        if (slot := self.slot) is not None:
            slot.pause()
        try:
            self.check()
            yield
        finally:
            with self._lock:
                self._wake = before
                self._waited_s += time.monotonic() - begun_at
            if self._busy and (slot := self.slot) is not None:
                slot.resume()

    @contextmanager
    def queued(self, wake: Callable[[], None]) -> Iterator[None]:
        """Mark a wait for an admission slot, which is canceled as in `wake_on_cancel`.

        The wait does not count as duration, or an overloaded node would log and profile every query as slow.
        """
        before_s, self.is_queued = self._waited_s, True
        try:
            with self.wake_on_cancel(wake):
                yield
        finally:
            self.is_queued = False
            self._worked_s -= self._waited_s - before_s
            self._waited_s = before_s
            self.began_s = time.monotonic()  # The statement is not to blame for memory used meanwhile.

    def notice(self) -> None:
        """Record that the statement has noticed its cancel, through `check` or an interrupt of DuckDB."""
        with self._lock:
            if self._state is _State.STOPPABLE:
                self._noticed_cpu_s = self.cpu_s
            self._state = _State.OVER

    def _set_state(self, state: _State) -> None:
        """Set the cancellation state under the lock."""
        with self._lock:
            self._state = state

    def stop(self, error: QueryCanceledError) -> None:
        """Cancel the statement with a specific error."""
        with self._lock:
            if self._error is not None and self._error.sqlstate == DeadlockError.sqlstate:
                self._error = error  # A deadlock's victim is retried, which must not undo a later cancel.
            if self._state is _State.OVER:
                return
            if self._error is None:
                self._error = error
            if not self._busy:
                return  # The session's next call checks for the error.
            if self._wake is not None:
                self._wake()
            if self._state is _State.STOPPABLE:
                self.interrupt()
            self._watched = True
            with suppress(OperationalError):  # The statement has been interrupted at least once.
                watchdog.watch(self, time.monotonic() + _REPEAT_S)


def current() -> Running | None:
    """Return the statement that this thread runs, or None outside a statement."""
    return _current.get()


def check() -> None:
    """Raise QueryCanceledError if the statement that this thread runs must stop."""
    running = _current.get()
    if running is not None:
        running.check()


def is_cancel_requested() -> bool:
    """Return whether this thread's statement has received a cancel, even if it came too late."""
    running = _current.get()
    return running is not None and running.error is not None


def forbid_cancel() -> None:
    """Make this thread's statement uncancelable, before it takes an irreversible step.

    Raises QueryCanceledError if it was already canceled.
    """
    running = _current.get()
    if running is not None:
        running.decide()


def note_commit(*, is_stoppable: bool = False) -> None:
    """Record that another process has committed for this thread's statement, so it is not canceled or retried.

    With `is_stoppable`, a cancel still stops the statement, because it is still running in that process.
    """
    running = _current.get()
    if running is not None:
        running.note_commit(is_stoppable=is_stoppable)


def reset_cancel() -> None:
    """Clear the cancellation state of this thread's statement, which was rolled back and will be retried."""
    running = _current.get()
    if running is not None:
        running.reset_cancel()


def allow_cancel() -> None:
    """Make this thread's statement cancelable again for a reversible step. Raises QueryCanceledError."""
    running = _current.get()
    if running is not None:
        running.allow_cancel()


@contextmanager
def uninterruptible() -> Iterator[None]:
    """Protect this thread's statement from interrupts for the duration of the block."""
    running = _current.get()
    if running is None:
        yield
        return
    before = running.hold()
    try:
        yield
    finally:
        running.release(before)


def wake_on_cancel(wake: Callable[[], None]) -> AbstractContextManager[None]:
    """Return a context in which another thread calls `wake` if this thread's statement is canceled.

    `wake` may be called several times. Raises QueryCanceledError if the statement was already canceled.
    """
    running = _current.get()
    return nullcontext() if running is None else running.wake_on_cancel(wake)


def acknowledge_cancel() -> QueryCanceledError | None:
    """Acknowledge an interrupt of DuckDB. Return the statement's cancellation error, or None if it has none."""
    running = _current.get()
    if running is None or running.error is None:
        return None
    running.notice()
    return running.error


class CancellableLock:
    """This is a reentrant lock whose wait ends when the waiting statement is canceled."""

    def __init__(self) -> None:
        self._lock = threading.RLock()

    def __enter__(self) -> None:
        check()
        if not self._lock.acquire(blocking=False):
            while not self._lock.acquire(timeout=_REPEAT_S):
                check()

    def __exit__(self, *_: object) -> None:
        self._lock.release()


class Expiring(Protocol):
    """An `Expiring` object has a deadline. The watchdog tracks such objects by identity."""

    def expire(self) -> None:
        """Handle the deadline. This runs in the watchdog's thread, so it must not block or raise."""
        ...


class Watchdog:
    """The watchdog expires objects at their deadlines. Its thread exits shortly after the last deadline."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forget all deadlines and the thread, which does not exist in a forked child."""
        self._deadlines: dict[Expiring, float] = {}
        self._changed = threading.Condition()
        self._wakes_at = 0.0
        self._alive = False

    def watch(self, target: Expiring, at: float) -> None:
        """Schedule an object to expire at `at` (`time.monotonic`). Raises OperationalError if no thread can start."""
        with self._changed:
            if not self._alive:
                start_thread(self._run, name="duckraft-watchdog", daemon=True)
                self._alive = True
            elif at < self._wakes_at:
                self._changed.notify()
            self._deadlines[target] = at

    def forget(self, target: Expiring) -> None:
        """Cancel an object's deadline. Its `expire` may be running concurrently."""
        with self._changed:
            self._deadlines.pop(target, None)

    def _run(self) -> None:
        """Call `expire` on each object at its deadline, until the watchdog has been idle for a while."""
        while (expired := self._wait_for_expired()) is not None:
            with delaying_exit():
                for target in expired:
                    target.expire()

    def _wait_for_expired(self) -> list[Expiring] | None:
        """Wait for the next deadline and return the expired objects, or None after being idle for a while."""
        with self._changed:
            now = time.monotonic()
            self._wakes_at = min(self._deadlines.values(), default=now + _LINGER_S)
            is_woken = self._wakes_at <= now or self._changed.wait(self._wakes_at - now)
            if not is_woken and not self._deadlines:
                self._alive = False
                return None
            now = time.monotonic()
            expired = [target for target, at in self._deadlines.items() if at <= now]
            for target in expired:
                del self._deadlines[target]
            return expired


watchdog = Watchdog()
os.register_at_fork(after_in_child=watchdog.reset)
