"""The scheduler runs tasks (`engine/tasks.py`) on the event loop for as long as their waits are short.

A task that needs a thread, or has waited for long, is handed back to its owner, which completes it in a worker. Each
task has its own context variables. Unless a method says otherwise, it is called in the event loop.
"""

from __future__ import annotations

import asyncio
import contextvars
import select
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from duckraft.engine import interruption
from duckraft.engine.lazy import dataclass
from duckraft.engine.tasks import Task, complete

SWEEP_INTERVAL_S = 0.1
"""A task moves to a thread after one to two such periods, since timeouts are enforced only there."""

_ONCE = select.EPOLLIN | select.EPOLLONESHOT


@dataclass(slots=True, eq=False)
class Scheduled:
    """A `Scheduled` is a task with its callbacks.

    `on_end` is called if the task ends in the loop. Otherwise `to_thread` receives a function that completes it.
    """

    task: Task[None]
    on_end: Callable[[], None]
    to_thread: Callable[[Callable[[], None]], None]
    context: contextvars.Context
    is_old: bool = False


class Scheduler:
    """A `Scheduler` runs tasks on one event loop until it is closed."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._thread = threading.get_ident()
        self._suspended: set[Scheduled] = set()
        self._sweeper: asyncio.TimerHandle | None = None
        # Other threads may close these sockets, which the loop's own readers do not survive.
        self._sockets = select.epoll()
        self._readers: dict[int, Scheduled] = {}
        loop.add_reader(self._sockets.fileno(), self._read)

    def start(
        self, task: Task[None], on_end: Callable[[], None], to_thread: Callable[[Callable[[], None]], None]
    ) -> None:
        """Start a coroutine on the event loop, and run it up to its first wait.

        `on_end` is called if it ends in the loop. If it has to block, `to_thread` receives a function that completes
        it.
        """
        self._step(Scheduled(task, on_end, to_thread, contextvars.Context()))

    def close(self) -> None:
        """Move all suspended tasks from the event loop to worker threads, and stop polling their sockets."""
        for scheduled in list(self._suspended):
            self._move(scheduled)
        self._loop.remove_reader(self._sockets.fileno())
        self._sockets.close()

    def _step(self, scheduled: Scheduled) -> None:
        """Run a task up to its next wait, and then suspend it, finish it or move it to a thread."""
        try:
            wait: Any = scheduled.context.run(next, scheduled.task, scheduled)
        except Exception as error:
            scheduled.task = _raising(error)
            wait = None
        if wait is scheduled:
            scheduled.on_end()
        elif wait is None or self._sockets.closed:
            self._move(scheduled)
        else:
            self._suspended.add(scheduled)
            if self._sweeper is None:
                self._sweeper = self._loop.call_later(SWEEP_INTERVAL_S, self._sweep)
            if type(wait) is int:
                self._watch(wait, scheduled)
            else:
                wait(lambda: self._wake(scheduled))

    def _watch(self, descriptor: int, scheduled: Scheduled) -> None:
        """Arrange for a task to resume once a socket is readable. A closed socket moves it to a thread."""
        try:
            try:
                self._sockets.modify(descriptor, _ONCE)
            except FileNotFoundError:
                self._sockets.register(descriptor, _ONCE)
        except OSError, ValueError:  # The socket is closed, as the task will find.
            self._move(scheduled)
        else:
            self._readers[descriptor] = scheduled

    def _read(self) -> None:
        """Resume the tasks whose sockets have become readable."""
        for descriptor, _ in self._sockets.poll(0, 64):
            if (scheduled := self._readers.pop(descriptor, None)) is not None:
                self._resume(scheduled)

    def _wake(self, scheduled: Scheduled) -> None:
        """Schedule a suspended task to resume. Any thread may call this."""
        if threading.get_ident() == self._thread:
            self._loop.call_soon(self._resume, scheduled)
        else:
            with suppress(RuntimeError):  # The loop has ended, after the task moved to a thread.
                self._loop.call_soon_threadsafe(self._resume, scheduled)

    def _resume(self, scheduled: Scheduled) -> None:
        """Continue a suspended task, unless it has already resumed or moved to a thread."""
        if scheduled in self._suspended:
            self._suspended.remove(scheduled)
            self._step(scheduled)

    def _sweep(self) -> None:
        """Move the tasks that an earlier sweep found waiting to threads, and schedule the next sweep."""
        for scheduled in list(self._suspended):
            if scheduled.is_old:
                self._move(scheduled)
            scheduled.is_old = True
        self._readers = {
            number: scheduled for number, scheduled in self._readers.items() if scheduled in self._suspended
        }
        self._sweeper = self._loop.call_later(SWEEP_INTERVAL_S, self._sweep) if self._suspended else None

    def _move(self, scheduled: Scheduled) -> None:
        """Take a task off the event loop, and have its owner complete it in a worker thread."""
        self._suspended.discard(scheduled)
        scheduled.to_thread(lambda: scheduled.context.run(_complete_here, scheduled.task))


def _complete_here(task: Task[None]) -> None:
    """Transfer the running statement to the calling thread, and run its task to completion."""
    if (running := interruption.current()) is not None:
        running.move_to_this_thread()
    complete(task)


def _raising(error: Exception) -> Task[None]:
    """Return a task that only raises `error`, so that it surfaces in the thread that handles errors."""
    yield from ()
    raise error
