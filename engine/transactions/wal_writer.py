"""The WAL writer is the thread that appends small commits in batches, and makes each batch durable with one fsync.

It serves the event loop, and threads that commit concurrently. It exists only while there is work for it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING

from ..errors import OperationalError
from ..tasks import Wake
from ..threads import start_thread

if TYPE_CHECKING:
    from ..wal.log import SegmentedLog

_IDLE_S = 0.5


class WalWriter:
    """A `WalWriter` serves one log, and is thread-safe."""

    def __init__(self, log: SegmentedLog) -> None:
        self._log = log
        self._requests: SimpleQueue[tuple[Callable[[], int], Wake]] = SimpleQueue()
        self._lock = threading.Lock()
        self._is_running = False

    def request(self, append: Callable[[], int], wake: Wake) -> None:
        """Queue a commit to be appended and fsynced before `wake` is called, starting the thread if needed."""
        with self._lock:
            if not self._is_running:
                try:
                    start_thread(self._run, name="duckraft-wal-writer", daemon=True)
                except OperationalError:
                    wake()
                    return
                self._is_running = True
            self._requests.put((append, wake))

    def _run(self) -> None:
        """Append the queued commits in batches with one fsync each, and wake their callers. Exit when idle."""
        while True:
            try:
                batch = [self._requests.get(timeout=_IDLE_S)]
            except Empty:
                with self._lock:
                    if self._requests.empty():
                        self._is_running = False
                        return
                continue
            batch += [self._requests.get() for _ in range(self._requests.qsize())]
            with suppress(Exception):  # Each commit then tries for itself, and handles the error.
                self._log.sync(max(append() for append, _ in batch))
            for _, wake in batch:
                wake()
