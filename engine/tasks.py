"""A task is a generator that announces its waits, so that the same code can run in a thread or on an event loop.

Before a call that may block, a task yields what that call waits for. A thread ignores this, and blocks in the call. An
event loop (`proxy/scheduler.py`) resumes the task when the wait is over, so that the call returns at once. If it still
would not, the task yields BLOCKING and continues in a thread. Timeouts and errors therefore need only blocking code.

A task that has started must be run to its end, and must hold no lock that belongs to a thread while it yields.
"""

from __future__ import annotations

import select
import threading
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress

from .errors import Error

_POLL_MS = 1000
"""The wait is bounded because another thread may close a socket, whose number is then reused."""

Wake = Callable[[], object]
"""Any thread may call this callback, even while holding locks. It neither blocks nor raises."""

Wait = Callable[[Wake], None] | int | None
"""A wait is a function that registers a wake-up callback, a descriptor to read from, or BLOCKING."""

BLOCKING = None

type Task[T] = Generator[Wait, None, T]


def complete[T](task: Task[T]) -> T:
    """Run a generator-based task to its end, blocking this thread, and return its result."""
    try:
        while True:
            next(task)
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        task.close()  # After a KeyboardInterrupt between two steps, it must clean up now.


def complete_all[T](tasks: Sequence[Task[T]]) -> list[T]:
    """Interleave generator-based tasks in this thread, and return their results in order.

    All send their request before any waits for its reply. The first errors.Error is raised when all have ended.
    """
    results: dict[Task[T], T] = {}
    errors: list[Error] = []
    waits: dict[Task[T], Wait] = dict.fromkeys(tasks)
    try:
        while waits:
            del waits[task := _next_ready(waits)]
            try:
                while (wait := next(task)) is BLOCKING:
                    pass
                waits[task] = wait
            except StopIteration as end:
                results[task] = end.value
            except Error as error:
                errors.append(error)
    finally:
        for task in tasks:
            task.close()
    if errors:
        raise errors[0]
    return [results[task] for task in tasks]


def _next_ready[T](waits: Mapping[Task[T], Wait]) -> Task[T]:
    """Return a task that does not wait for a socket, or else the first whose reply arrives."""
    sockets, readers = select.poll(), {}
    for task, wait in waits.items():
        if not isinstance(wait, int) or wait < 0 or len(waits) == 1:
            return task
        sockets.register(wait, select.POLLIN)
        readers[wait] = task
    ready = sockets.poll(_POLL_MS)
    return readers[ready[0][0]] if ready else next(iter(waits))


class Signal:
    """A signal is an event for which both threads and tasks can wait. It is thread-safe."""

    __slots__ = ("_wakes", "is_set")

    def __init__(self, *, is_set: bool = False) -> None:
        self.is_set = is_set
        self._wakes: list[Wake] = []

    def set(self) -> None:
        """Mark the signal as set, and wake all waiting threads and tasks."""
        self.is_set = True
        while self._wakes:
            try:
                wake = self._wakes.pop(0)
            except IndexError:  # Another thread has taken it.
                return
            wake()

    def subscribe(self, wake: Wake) -> None:
        """Register a callback to be called once, when the signal is set."""
        self._wakes.append(wake)
        if self.is_set:
            self.set()

    def ready(self) -> Task[None]:
        """Suspend the calling task until the signal is set, so that `wait` does not block an event loop.

        If the task is resumed earlier, this yields BLOCKING, which moves it to a thread.
        """
        if not self.is_set:
            yield self.subscribe
        if not self.is_set:
            yield BLOCKING

    def wait(self, timeout_s: float = -1) -> bool:
        """Block until the signal is set, and return False on timeout. A negative timeout waits forever."""
        if not self.is_set:
            woken = threading.Lock()
            woken.acquire()
            self.subscribe(woken.release)
            if not woken.acquire(timeout=timeout_s):
                with suppress(ValueError):
                    self._wakes.remove(woken.release)
        return self.is_set
