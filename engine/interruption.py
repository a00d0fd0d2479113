"""What stops a running statement: its user, or its deadline.

A statement runs from its start until its last row was read, in calls of its session; `Running` is one such statement.
Promises: a cancel is not lost, wherever the statement is (between two steps, planning, waiting for a lock, with a
reader who takes his time): the longer ones ask (`check`), and DuckDB is interrupted again and again until the statement
has noticed. Once it has, it is left to unwind, unless it keeps working. What is decided is not interrupted, such as
shards that commit, nor what cleans up (`undisturbed`). The statement after it is never hit.
Leaves to others: which connections to interrupt (`gateway/connections`), who cancels (`session.py`).
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar, Token
from enum import Enum
from typing import Protocol

from .errors import OperationalError, QueryCanceledError
from .threads import start_thread

_REPEAT_S = 0.01
"""DuckDB forgets an interrupt that comes before it has begun to run what it was given."""

_UNWIND_CPU_S, _UNWIND_POLL_S = 0.5, 0.1
"""A statement that uses so much CPU time after it has noticed a cancel has ignored it."""

_LINGER_S = 1.0
"""How long the watchdog stays without work, since the next statement will have a deadline too."""

_current: ContextVar[Running | None] = ContextVar("duckraft_running", default=None)


def _cpu_clock() -> int:
    """Return the CPU clock of this thread, or the wall clock where another thread could not read that."""
    if hasattr(time, "pthread_getcpuclockid"):
        return time.pthread_getcpuclockid(threading.get_ident())
    return time.CLOCK_MONOTONIC


class _State(Enum):
    STOPPABLE = 1
    DECIDED = 2
    OVER = 3


class Slot(Protocol):
    """A slot is the share of the node that admission control has given to a statement. No method waits or raises."""

    def pause(self) -> None:
        """Let other statements use the slot while this one waits for a lock or its client."""

    def resume(self) -> None:
        """Take the slot back."""

    def release(self, duration_s: float) -> None:
        """Give the slot up, and report how long the statement has worked."""


class Running:
    """One running statement. Used by the thread of its session, but for `cancel` and `expire`.

    interrupt: stops what DuckDB does for it; called from other threads, never after `end`. timeout_s: how long it may
    run from now on; None for as long as it takes.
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
        "began_s",
        "interrupt",
        "is_queued",
        "left_at",
        "on_end",
        "slot",
        "was_decided",
    )

    def __init__(self, interrupt: Callable[[], None], timeout_s: float | None = None) -> None:
        self.interrupt = interrupt
        self._lock = threading.Lock()
        self._error: QueryCanceledError | None = None
        self._busy = False
        self._cpu: tuple[int, float] | None = None
        """The CPU clock of the thread that works on it, and its reading when that began."""
        self._state = _State.STOPPABLE
        self._holds = 0
        self._noticed_cpu_s: float | None = None
        """Its CPU time when it noticed that it must stop, until it has ended."""
        self._token: Token[Running | None] | None = None
        self._wake: Callable[[], None] | None = None
        self.was_decided = False
        """Whether it has taken a step that is not undone, such as a commit."""
        self.began_s = time.monotonic()
        self.left_at = self._entered_at = self.began_s
        """When the last call of its session has ended (`time.monotonic`)."""
        self._worked_s = 0.0
        self._waited_s = 0.0
        self.is_queued = False
        self.slot: Slot | None = None
        self.on_end: Callable[[float, float], None] | None = None
        """Told once that it is over: for how many seconds calls of its session have worked on it, and for how many of
        these it has waited for what others have."""
        self._deadline = None if timeout_s is None else time.monotonic() + timeout_s
        self._watched = self._deadline is not None
        if self._deadline is not None:
            watchdog.watch(self, self._deadline)

    @property
    def busy(self) -> bool:
        """Whether a call of its session works on it now."""
        return self._busy

    @property
    def is_executing(self) -> bool:
        """Whether it is at work and could be stopped, or is being stopped, rather than waiting or committing."""
        return (
            self._busy and self._wake is None and (self._state is _State.STOPPABLE or self._error is not None)
        )

    @property
    def cpu_s(self) -> float:
        """The CPU time of its session's thread in the present call. Any thread may ask."""
        if self._cpu is None:
            return 0.0
        clock, began_s = self._cpu
        try:
            return time.clock_gettime(clock) - began_s
        except OSError:  # The thread has ended.
            return 0.0

    @property
    def error(self) -> QueryCanceledError | None:
        """Why it must stop; None as long as it may go on."""
        return self._error

    def enter(self, *, has_thread: bool = True) -> None:
        """A call of its session begins to work on it. Raises QueryCanceledError if it must stop."""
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
        """Measure its CPU time in the calling thread from now on."""
        self._cpu = (clock := _cpu_clock()), time.clock_gettime(clock)

    def leave(self) -> None:
        """That call is over; rows may still be to come."""
        self.left_at = time.monotonic()
        self._worked_s += self.left_at - self._entered_at
        self._busy = False
        if (slot := self.slot) is not None:
            slot.pause()
        if self._token is not None:
            _current.reset(self._token)
            self._token = None

    def end(self) -> None:
        """It is over: nothing of it can hit what comes after."""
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
        """Make it raise QueryCanceledError as soon as it can. May be called from any thread, at any time."""
        self.stop(QueryCanceledError("canceling statement due to user request"))

    def expire(self) -> None:
        """As `cancel`, because its time is up; or once more, since it has not noticed yet."""
        if self._is_unwinding():
            return
        error = self._error
        if error is None and self._deadline is not None and time.monotonic() >= self._deadline:
            error = QueryCanceledError("canceling statement due to statement timeout")
        if error is not None:
            self.stop(error)

    def _is_unwinding(self) -> bool:
        """Whether it has noticed that it must stop, and is left to clean up.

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

    def renew(self) -> None:
        """It has stopped, all that it did was undone, and it begins anew: it can be stopped as before."""
        with self._lock:
            self._error, self._state, self._noticed_cpu_s = None, _State.STOPPABLE, None
        if self._deadline is None:
            watchdog.forget(self)
        else:
            watchdog.watch(self, self._deadline)

    def check(self) -> None:
        """Raise QueryCanceledError if it must stop and has not noticed yet."""
        if self._error is not None and self._state is _State.STOPPABLE:
            self.notice()
            raise self._error

    def decide(self) -> None:
        """From now on it can only succeed, or fail by itself. Raises QueryCanceledError if it must stop."""
        self.check()
        self.note_commit()

    def note_commit(self, *, is_stoppable: bool = False) -> None:
        """As `decide`, for a step that was taken already: a cancel that it has not noticed comes too late."""
        self.was_decided = True
        if self._state is _State.STOPPABLE and not is_stoppable:
            self._become(_State.DECIDED)

    def go_on(self) -> None:
        """Another step begins that can still be taken back. Raises QueryCanceledError if it must stop."""
        if self._state is _State.DECIDED:
            self._become(_State.STOPPABLE)
        self.check()

    def hold(self) -> _State:
        """Do not interrupt it for now. Returns what `release` wants to know."""
        with self._lock:
            self._holds += 1
            before = self._state
            if before is _State.STOPPABLE:
                self._state = _State.DECIDED
            return before

    def release(self, before: _State) -> None:
        """It may be interrupted as it could before `hold`."""
        with self._lock:
            self._holds -= 1
            self._state = before
            if self._noticed_cpu_s is not None:
                self._noticed_cpu_s = self.cpu_s  # That was cleaning up.

    @contextmanager
    def woken_by_stop(self, wake: Callable[[], None]) -> Iterator[None]:
        """It waits inside. `wake` is called, from another thread, as soon as it must stop, until it has noticed."""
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
        """The statement waits for a slot inside, as in `woken_by_stop`.

        The wait is not a part of its duration, or an overloaded node would log and profile every query as slow.
        """
        before_s, self.is_queued = self._waited_s, True
        try:
            with self.woken_by_stop(wake):
                yield
        finally:
            self.is_queued = False
            self._worked_s -= self._waited_s - before_s
            self._waited_s = before_s
            self.began_s = time.monotonic()  # It cannot be blamed for the memory that was used meanwhile.

    def notice(self) -> None:
        """It has learned that it must stop, by `check` or because DuckDB was interrupted."""
        with self._lock:
            if self._state is _State.STOPPABLE:
                self._noticed_cpu_s = self.cpu_s
            self._state = _State.OVER

    def _become(self, state: _State) -> None:
        with self._lock:
            self._state = state

    def stop(self, error: QueryCanceledError) -> None:
        """As `cancel`, with an error that says why."""
        with self._lock:
            if self._state is _State.OVER:
                return
            if self._error is None:
                self._error = error
            if not self._busy:
                return  # The next call that works on it asks.
            if self._wake is not None:
                self._wake()
            if self._state is _State.STOPPABLE:
                self.interrupt()
            self._watched = True
            with suppress(OperationalError):  # It was interrupted once, at least.
                watchdog.watch(self, time.monotonic() + _REPEAT_S)


def current() -> Running | None:
    """Return the statement that this thread runs."""
    return _current.get()


def check() -> None:
    """Raise QueryCanceledError if the statement that this thread runs must stop."""
    running = _current.get()
    if running is not None:
        running.check()


def is_asked_to_stop() -> bool:
    """Whether somebody wants the statement that this thread runs to stop, be it too late to stop it or not."""
    running = _current.get()
    return running is not None and running.error is not None


def decide() -> None:
    """The statement that this thread runs takes a step that is not taken back: it is not stopped any more.

    Raises QueryCanceledError if it must stop.
    """
    running = _current.get()
    if running is not None:
        running.decide()


def note_commit(*, is_stoppable: bool = False) -> None:
    """Record that another process has committed for this thread's statement: it is not stopped or run again.

    is_stoppable: a cancel still stops it, because it is still running there.
    """
    running = _current.get()
    if running is not None:
        running.note_commit(is_stoppable=is_stoppable)


def renew() -> None:
    """The statement that this thread runs was undone, and begins anew."""
    running = _current.get()
    if running is not None:
        running.renew()


def go_on() -> None:
    """The statement that this thread runs begins a step that can be taken back. Raises QueryCanceledError."""
    running = _current.get()
    if running is not None:
        running.go_on()


@contextmanager
def undisturbed() -> Iterator[None]:
    """The statement that this thread runs is not interrupted inside, whoever wants it to stop."""
    running = _current.get()
    if running is None:
        yield
        return
    before = running.hold()
    try:
        yield
    finally:
        running.release(before)


def woken_by_stop(wake: Callable[[], None]) -> AbstractContextManager[None]:
    """Inside, `wake` is called, from another thread, when the statement that this thread runs must stop.

    It may be called several times. Raises QueryCanceledError if the statement must stop already.
    """
    running = _current.get()
    return nullcontext() if running is None else running.woken_by_stop(wake)


def notice() -> QueryCanceledError | None:
    """DuckDB was interrupted while this thread ran a statement: why; None if nobody said that it must stop."""
    running = _current.get()
    if running is None or running.error is None:
        return None
    running.notice()
    return running.error


class CancellableLock:
    """A lock that one thread may take several times, and whose waiting ends when the waiting statement must stop."""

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
    """What the watchdog watches. It is told apart by identity."""

    def expire(self) -> None:
        """Its time is up. Called in the watchdog's thread: it must not wait, and not raise."""
        ...


class Watchdog:
    """A thread that stops what must stop when it is time. It lives while there are any, and a little longer."""

    def __init__(self) -> None:
        self.begin_anew()

    def begin_anew(self) -> None:
        """Forget all that is watched. Its thread is not there in a forked process."""
        self._due: dict[Expiring, float] = {}
        self._changed = threading.Condition()
        self._wakes_at = 0.0
        self._alive = False

    def watch(self, one: Expiring, at: float) -> None:
        """Let its time be up at this moment (`time.monotonic`). Raises OperationalError if it cannot be watched."""
        with self._changed:
            if not self._alive:
                start_thread(self._run, name="duckraft-watchdog", daemon=True)
                self._alive = True
            elif at < self._wakes_at:
                self._changed.notify()
            self._due[one] = at

    def forget(self, one: Expiring) -> None:
        """Leave it alone; it may be expiring at this moment."""
        with self._changed:
            self._due.pop(one, None)

    def _run(self) -> None:
        while (ripe := self._next()) is not None:
            for one in ripe:
                one.expire()

    def _next(self) -> list[Expiring] | None:
        """Wait for the next moment: those whose time is up; None if there was nothing to do for a while."""
        with self._changed:
            now = time.monotonic()
            self._wakes_at = min(self._due.values(), default=now + _LINGER_S)
            came = self._wakes_at <= now or self._changed.wait(self._wakes_at - now)
            if not came and not self._due:
                self._alive = False
                return None
            now = time.monotonic()
            ripe = [one for one, at in self._due.items() if at <= now]
            for one in ripe:
                del self._due[one]
            return ripe


watchdog = Watchdog()
os.register_at_fork(after_in_child=watchdog.begin_anew)
"""The one of this process."""
