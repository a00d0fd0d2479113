"""Replay pauses on a replica without readers, since DuckDB applies many small commits about as fast as one.

A reader that waits for the replica ends the pause, and prevents new ones for a while. Pausing affects only the
staleness of weak reads, because the commits are in the Raft log. `replay.py` does the replay.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence

from .records import Change

_NO_PAUSE_S = 1.0
"""After a reader has waited, more are expected for this long."""
_PAUSE_RATIO, _MAX_PAUSE_S = 5, 1.0
"""Replay then takes a sixth of the time, and a single commit delays the next one by some milliseconds only."""
MAX_BATCH_RECORDS = 512
"""One DuckDB transaction replays at most this many records. A full batch suggests a backlog."""
_SMALL_BYTES = 512 << 10
"""A larger batch already amortizes its transaction, and may be part of a load."""


class ReplayPacer:
    """This class paces one replica. Only the replay thread pauses, but any thread may wake it."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._wanted_until_s = float("-inf")
        self._is_wanted = threading.Event()

    def suspend_pacing(self) -> None:
        """Wake the log replay thread from its batching pause, and keep it from pausing for the next second."""
        self._wanted_until_s = self._clock() + _NO_PAUSE_S
        self._is_wanted.set()

    def pause_after(self, replayed: Sequence[Change], took_s: float) -> bool:
        """Pause after a small batch that took `took_s`, so that commits accumulate. Return whether it paused."""
        if not 0 < len(replayed) < MAX_BATCH_RECORDS:
            return False
        self._is_wanted.clear()
        is_large = any(commit.parts or commit.earlier for commit in replayed) or (
            sum(len(commit.data) for commit in replayed) > _SMALL_BYTES
        )
        if is_large or self._clock() < self._wanted_until_s:
            return False
        self._is_wanted.wait(min(_PAUSE_RATIO * took_s, _MAX_PAUSE_S))
        return True
