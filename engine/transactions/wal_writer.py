"""The WAL writer is the thread that makes commits durable for an event loop, many with one fsync.

Sessions append their records themselves, to the page cache, so that a full disk fails only the commit that meets it.
The thread exists only while there is work for it.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..tasks import Wake
from ..threads import start_thread

if TYPE_CHECKING:
    from ..storage.log import SegmentedLog

_IDLE_S = 0.5


class WalWriter:
    """It serves one log, and is thread-safe."""

    def __init__(self, log: SegmentedLog) -> None:
        self._log = log
        self._requests: SimpleQueue[tuple[int, Wake]] = SimpleQueue()
        self._lock = threading.Lock()
        self._is_running = False

    def request(self, sequence: int, wake: Wake) -> None:
        """Have a record made durable. The callback is also called if that fails; `SegmentedLog.sync` then says why."""
        with self._lock:
            if not self._is_running:
                try:
                    start_thread(self._run, name="duckraft-wal-writer", daemon=True)
                except OperationalError:
                    wake()
                    return
                self._is_running = True
            self._requests.put((sequence, wake))

    def _run(self) -> None:
        while True:
            try:
                sequence, wake = self._requests.get(timeout=_IDLE_S)
            except Empty:
                with self._lock:
                    if self._requests.empty():
                        self._is_running = False
                        return
                continue
            with suppress(Error):
                self._log.sync(sequence)  # This covers all records so far, so the next ones need no fsync.
            wake()
