"""Lulls: moments in which no transaction begins, so that the open ones end.

A backup needs one because DuckDB writes no checkpoint of a shard with uncommitted changes, and a planned failover
because it would abort them.
Promises: nobody waits longer than a lull was meant to last, whatever becomes of who has asked for it.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager


class Lulls:
    """Those of one database; true while there is one. Safe for threads."""

    def __init__(self) -> None:
        self._ends_at: dict[threading.Event, float] = {}

    def __bool__(self) -> bool:
        return bool(self._ends_at) and any(time.monotonic() < at for at in list(self._ends_at.values()))

    @contextmanager
    def holding(self, longest_s: float) -> Iterator[None]:
        """A lull for as long as the block runs."""
        ended = threading.Event()
        self._ends_at[ended] = time.monotonic() + longest_s
        try:
            yield
        finally:
            del self._ends_at[ended]
            ended.set()

    def wait(self) -> None:
        """Return when the present ones are over."""
        for ended, ends_at in list(self._ends_at.items()):
            ended.wait(ends_at - time.monotonic())
