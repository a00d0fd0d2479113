"""Quiescing a database delays new transactions so that the open ones can finish.

A backup needs this because DuckDB cannot checkpoint a shard with uncommitted writes, and a planned failover because it
would abort them. No transaction is delayed beyond the requested duration, even if the requester hangs.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager


class Quiescer:
    """This thread-safe class tracks a database's quiesce periods. It is truthy while one is in effect."""

    def __init__(self) -> None:
        self._ends_at: dict[threading.Event, float] = {}

    def __bool__(self) -> bool:
        return bool(self._ends_at) and any(time.monotonic() < at for at in list(self._ends_at.values()))

    @contextmanager
    def quiesced(self, max_duration_s: float) -> Iterator[None]:
        """Delay new read-write transactions during the block, for at most `max_duration_s`, so open ones can finish."""
        ended = threading.Event()
        self._ends_at[ended] = time.monotonic() + max_duration_s
        try:
            yield
        finally:
            del self._ends_at[ended]
            ended.set()

    def wait(self) -> None:
        """Wait until the current quiesce periods have ended."""
        for ended, ends_at in list(self._ends_at.items()):
            ended.wait(ends_at - time.monotonic())
