"""A moment in which no transaction begins, so that those end which are open.

DuckDB writes no checkpoint of a shard while a transaction has changed rows there, and on a busy one some always has.
Promises: nobody waits longer than the lull was meant to last, whatever becomes of who has asked for it.
"""

from __future__ import annotations

import threading
import time


class Lull:
    """Lasts from when it is made until `end`, or for so long."""

    def __init__(self, duration_s: float) -> None:
        self._ends_at = time.monotonic() + duration_s
        self._ended = threading.Event()

    def wait(self) -> None:
        """Return when it is over."""
        self._ended.wait(self._ends_at - time.monotonic())

    def end(self) -> None:
        """It has served."""
        self._ended.set()
