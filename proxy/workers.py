"""Worker threads run blocking work: statements, logins, and I/O for slow clients.

Work starts at once, on an idle or new thread, because a statement that waits for a lock must not delay the statement
that would release it. Work queues only if the system refuses a new thread. At least one thread always exists, and the
others exit after being idle for a while.

The pool has no limit of its own. The server limits its connections, each of which uses one worker at a time.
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

BUSY_THRESHOLD, BUSY_SWITCH_INTERVAL_S = 32, 0.01
"""While more than `BUSY_THRESHOLD` workers are busy, Python's switch interval is raised to `BUSY_SWITCH_INTERVAL_S`.

Each thread that waits for the GIL wakes once per interval. At a node's 0.5 ms, 200 such threads keep the GIL's holder
off the CPU for seconds.
"""


class Workers:
    """This thread-safe pool grows on demand. An idle thread exits after `idle_s`.

    Raises OperationalError if not even one thread can be started.
    """

    def __init__(self, idle_s: float = 10.0) -> None:
        self._idle_s = idle_s
        self._queue: queue.SimpleQueue[Work | None] = queue.SimpleQueue()
        self._idle = 0
        self._closed = False
        self._lock = threading.Lock()
        self._threads: set[threading.Thread] = set()
        self._backlog: deque[Work] = deque()
        """This work is queued because no thread could be started for it."""
        self._usual_switch_s: float | None = None
        """This switch interval is restored when fewer workers are busy again."""
        self.start(_do_nothing)

    @property
    def count(self) -> int:
        """Return the number of threads."""
        return len(self._threads)

    @property
    def idle(self) -> int:
        """Return the number of idle threads."""
        return self._idle

    def start(self, work: Work) -> None:
        """Run `work` in another thread. Its exceptions are reported through `threading.excepthook`."""
        with self._lock:
            self._dispatch(work)
            self._adapt_switch_interval()

    def _adapt_switch_interval(self) -> None:
        """Raise Python's thread switch interval while many workers are busy, and restore it afterwards."""
        is_busy = len(self._threads) - self._idle > BUSY_THRESHOLD and not self._closed
        if is_busy and self._usual_switch_s is None:
            self._usual_switch_s = sys.getswitchinterval()
            sys.setswitchinterval(BUSY_SWITCH_INTERVAL_S)
        elif not is_busy and self._usual_switch_s is not None:
            sys.setswitchinterval(self._usual_switch_s)
            self._usual_switch_s = None

    def retry_backlog(self) -> None:
        """Retry starting threads for the queued work."""
        with self._lock:
            for _ in range(len(self._backlog)):
                self._dispatch(self._backlog.popleft())

    def _dispatch(self, work: Work) -> None:
        """Give work to an idle or new thread, or queue it if none can be started.

        The caller holds the lock, so that `close` sees every started thread.
        """
        if self._idle:
            self._idle -= 1
            self._queue.put(work)
            return
        try:
            self._threads.add(start_thread(self._run, work, name="duckraft-worker"))
        except OperationalError:
            if not self._threads:
                raise
            self._backlog.append(work)

    def close(self) -> None:
        """Stop the pool's threads once they have finished their current and queued work, and wait for them."""
        with self._lock:
            self._closed = True
            threads = list(self._threads)
            for _ in range(self._idle):
                self._queue.put(None)
            self._idle = 0
            self._adapt_switch_interval()
        for thread in threads:
            thread.join()

    def _run(self, work: Work | None) -> None:
        """Run one piece of work after another on this thread, reporting exceptions, until it is to exit."""
        try:
            while work is not None:
                try:
                    work()
                except Exception:
                    threading.excepthook(_excepthook_args())
                work = self._next()
        finally:
            with self._lock:
                self._threads.discard(threading.current_thread())

    def _next(self) -> Work | None:
        """Wait for a worker's next job. Return None if its thread should exit, at close or after an idle timeout."""
        with self._lock:
            if self._backlog:
                return self._backlog.popleft()
            if self._closed:
                return None
            self._idle += 1
            self._adapt_switch_interval()
        while True:
            with suppress(queue.Empty):
                return self._queue.get(timeout=self._idle_s)
            with self._lock:
                if self._idle > 1:
                    self._idle -= 1
                    return None
            # This is the last idle thread, or work has just been queued for an idle thread.


def _do_nothing() -> None:
    """Serve as the empty job that starts the pool's first thread."""


def _excepthook_args() -> threading.ExceptHookArgs:
    """Return the current exception and thread as the argument for `threading.excepthook`."""
    return threading.ExceptHookArgs((*sys.exc_info(), threading.current_thread()))
