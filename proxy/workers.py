"""Threads for what may block: statements, log-ins, reading and writing for slow clients.

Promises: what is started runs at once, in a thread that was idle or in a new one, since a statement that waits for a
lock must not keep the one from running that gives the lock back. Only if the system gives no thread, it waits for one
that is there; one always is. Others end when they were without work for a while.
Leaves to others: how many things may run at a time (the server bounds its connections, each of which starts one).
"""

from __future__ import annotations

import queue
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from duckraft.engine.errors import OperationalError
from duckraft.engine.threads import start_thread

Work = Callable[[], None]

CROWD, CROWD_SWITCH_S = 32, 0.01
"""While more workers are busy, Python's switch interval is this long. Each thread that waits for the interpreter lock
wakes up once per interval, and at a node's 0.5 ms, 200 such threads kept the lock's holder off the CPU for seconds."""


class Workers:
    """Threads that run what they are given. Safe for threads. idle_s: how long one waits for more work.

    Raises OperationalError if there can be none.
    """

    def __init__(self, idle_s: float = 10.0) -> None:
        self._idle_s = idle_s
        self._given: queue.SimpleQueue[Work | None] = queue.SimpleQueue()
        self._idle = 0
        self._closed = False
        self._lock = threading.Lock()
        self._threads: set[threading.Thread] = set()
        self._owed: deque[Work] = deque()
        """What no thread could be started for."""
        self._usual_switch_s: float | None = None
        """The switch interval to restore when the crowd is gone."""
        self.start(_do_nothing)

    @property
    def count(self) -> int:
        """How many threads there are."""
        return len(self._threads)

    @property
    def idle(self) -> int:
        """How many of them wait for work."""
        return self._idle

    def start(self, work: Work) -> None:
        """Run `work` in another thread. What it raises is told by `threading.excepthook`."""
        with self._lock:
            self._begin(work)
            self._adapt_switch_interval()

    def _adapt_switch_interval(self) -> None:
        is_crowded = len(self._threads) - self._idle > CROWD and not self._closed
        if is_crowded and self._usual_switch_s is None:
            self._usual_switch_s = sys.getswitchinterval()
            sys.setswitchinterval(CROWD_SWITCH_S)
        elif not is_crowded and self._usual_switch_s is not None:
            sys.setswitchinterval(self._usual_switch_s)
            self._usual_switch_s = None

    def try_again(self) -> None:
        """Start what no thread could be started for, if there can be one now."""
        with self._lock:
            for _ in range(len(self._owed)):
                self._begin(self._owed.popleft())

    def _begin(self, work: Work) -> None:
        """Under the lock, so that `close` waits for all that were started before."""
        if self._idle:
            self._idle -= 1
            self._given.put(work)
            return
        try:
            self._threads.add(start_thread(self._run, work, name="duckraft-worker"))
        except OperationalError:
            if not self._threads:
                raise
            self._owed.append(work)

    def close(self) -> None:
        """Let the threads end when they have done what they are doing, and wait for them."""
        with self._lock:
            self._closed = True
            threads = list(self._threads)
            for _ in range(self._idle):
                self._given.put(None)
            self._idle = 0
            self._adapt_switch_interval()
        for thread in threads:
            thread.join()

    def _run(self, work: Work | None) -> None:
        try:
            while work is not None:
                try:
                    work()
                except Exception:
                    threading.excepthook(_told())
                work = self._next()
        finally:
            with self._lock:
                self._threads.discard(threading.current_thread())

    def _next(self) -> Work | None:
        """Wait for more work; None if this thread is to end."""
        with self._lock:
            if self._owed:
                return self._owed.popleft()
            if self._closed:
                return None
            self._idle += 1
            self._adapt_switch_interval()
        while True:
            with suppress(queue.Empty):
                return self._given.get(timeout=self._idle_s)
            with self._lock:
                if self._idle > 1:
                    self._idle -= 1
                    return None
            # This one is the last, or something was given to one of the idle threads.


def _do_nothing() -> None:
    pass


def _told() -> threading.ExceptHookArgs:
    return threading.ExceptHookArgs((*sys.exc_info(), threading.current_thread()))
