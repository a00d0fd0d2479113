"""The lag of a partition is measured from when its offsets were first seen, since producers choose a message's time."""

from __future__ import annotations

from collections import deque

from ...gateway.services.sources import PartitionStatus
from .offsets import Position

_MAX_SAMPLES = 1000


class Progress:
    """One thread updates the `Progress` of a partition, and any may ask for its status. It has no clock."""

    def __init__(self, position: Position) -> None:
        self._position, self._end = position, position.next_offset
        self._unreached: deque[tuple[int, float]] = deque()
        self._waiting_since_s: float | None = None
        self._rejected_s: float | None = None

    def note(self, position: Position, end: int, now_s: float) -> None:
        """Record the committed position, and the end of the partition."""
        if position.rejects > self._position.rejects:
            self._rejected_s = now_s
        if len(self._unreached) == _MAX_SAMPLES:
            self._unreached = deque(list(self._unreached)[::2])
        if not self._unreached or end > self._unreached[-1][0]:
            self._unreached.append((end, now_s))
        while self._unreached and min(self._unreached[0][0], end) <= position.next_offset:
            self._unreached.popleft()
        self._position, self._end = position, end
        self._waiting_since_s = self._unreached[0][1] if self._unreached else None

    def status(self, source: str, partition: int, now_s: float, error: str | None) -> PartitionStatus:
        """Return the row of `duckraft.source_partitions`."""
        (offset, _, rejects), times_s = self._position, (self._waiting_since_s, self._rejected_s)
        lag_s, since_reject_s = (None if time_s is None else round(now_s - time_s, 3) for time_s in times_s)
        lag = max(self._end - offset, 0)
        return PartitionStatus(source, partition, offset, lag, lag_s or 0.0, rejects, since_reject_s, error)
