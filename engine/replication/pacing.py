"""When a replica that nobody reads goes on replaying: DuckDB takes hardly longer for many small commits than for one.

Promises: who waits for the replica ends its rest, and there is none for a while behind that. Nothing depends on it but
how old weak reads are: the log has the commits.
Leaves to others: replaying (`replay.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence

from .records import Change

_WANTED_S = 1.0
"""For so long behind a reader more are expected."""
_REST_PER_WORK, _LONGEST_REST_S = 5, 1.0
"""Replay then takes a sixth of the time, and a single commit delays the next one by some milliseconds only."""
TOGETHER = 512
"""How many records are made one transaction of DuckDB at most. After so many there may be a backlog."""
_SMALL_BYTES = 512 << 10
"""More than this in one turn is worth DuckDB's transactions, and may be a load."""


class Pacing:
    """That of one replica. One thread rests, any may hurry it."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._wanted_until_s = float("-inf")
        self._is_wanted = threading.Event()

    def hurry(self) -> None:
        """Somebody needs what is committed."""
        self._wanted_until_s = self._clock() + _WANTED_S
        self._is_wanted.set()

    def rest_after(self, replayed: Sequence[Change], took_s: float) -> bool:
        """Let more commits come if these were few and small; whether it has. took_s: to replay them."""
        if not 0 < len(replayed) < TOGETHER:
            return False
        self._is_wanted.clear()
        is_large = any(one.parts or one.earlier for one in replayed) or (
            sum(len(one.data) for one in replayed) > _SMALL_BYTES
        )
        if is_large or self._clock() < self._wanted_until_s:
            return False
        self._is_wanted.wait(min(_REST_PER_WORK * took_s, _LONGEST_REST_S))
        return True
