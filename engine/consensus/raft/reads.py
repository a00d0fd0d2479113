"""Reads that wait for the leader to make sure that it still is one (ReadIndex, section 6.4).

A read may be served at the commit index of the time it came, once a quorum has answered a heartbeat that was sent after
that: no other server can have committed more before. Reads that come together share a round of heartbeats.
No clock is trusted: a lease would need bounds on how clocks and pauses differ, which Python processes do not keep.
"""

from __future__ import annotations

from collections import deque

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Read:
    """Who asks, and what the requester calls it."""

    requester: int
    context: int


class Reads:
    """The reads that a leader has not answered. round: of the last heartbeats that were sent for some."""

    def __init__(self) -> None:
        self.round = 0
        self._new: list[Read] = []
        self._waiting: deque[tuple[int, int, Read]] = deque()

    @property
    def any_new(self) -> bool:
        """Whether some came since the last round began."""
        return bool(self._new)

    @property
    def any_waiting(self) -> bool:
        """Whether some wait for a round to be answered."""
        return bool(self._waiting)

    def add(self, read: Read) -> None:
        """A read came."""
        self._new.append(read)

    def begin_round(self, commit: int) -> None:
        """Heartbeats are about to be sent for the reads that came. commit: the index they will be served at."""
        self.round += 1
        self._waiting.extend((self.round, commit, read) for read in self._new)
        self._new.clear()

    def confirmed(self, round_: int) -> list[tuple[int, Read]]:
        """A quorum has answered this round: the reads that waited for it or an earlier one, each with its index."""
        served: list[tuple[int, Read]] = []
        while self._waiting and self._waiting[0][0] <= round_:
            _, index, read = self._waiting.popleft()
            served.append((index, read))
        return served
