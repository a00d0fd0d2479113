"""Reads are queued until the leader has confirmed its leadership (ReadIndex, section 6.4).

A read may be served at the commit index as of its arrival, once a quorum has answered a later heartbeat. That proves
that no other server had committed more. Reads that arrive together share a round of heartbeats. No clock is trusted,
because a lease would need bounds on clock drift and pauses that Python processes do not keep.
"""

from __future__ import annotations

from collections import deque

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Read:
    """A `Read` names the requesting server, and the context by which that server identifies the read."""

    requester: int
    context: int


class Reads:
    """`Reads` holds a leader's unanswered reads. `round` numbers the last heartbeat round started for reads."""

    def __init__(self) -> None:
        self.round = 0
        self._new: list[Read] = []
        self._waiting: deque[tuple[int, int, Read]] = deque()

    @property
    def any_new(self) -> bool:
        """Return whether any reads wait for the next round of heartbeats to be sent."""
        return bool(self._new)

    @property
    def any_waiting(self) -> bool:
        """Return whether any reads wait for a quorum to answer heartbeats that have been sent."""
        return bool(self._waiting)

    def add(self, read: Read) -> None:
        """Queue a linearizable read for the next round of heartbeats, which confirms the leadership."""
        self._new.append(read)

    def begin_round(self, commit: int) -> None:
        """Start a heartbeat round for the new reads, which will be served at index `commit`."""
        self.round += 1
        self._waiting.extend((self.round, commit, read) for read in self._new)
        self._new.clear()

    def confirmed(self, round_: int) -> list[tuple[int, Read]]:
        """Remove and return the reads up to a round that a quorum has answered, each with its index."""
        served: list[tuple[int, Read]] = []
        while self._waiting and self._waiting[0][0] <= round_:
            _, index, read = self._waiting.popleft()
            served.append((index, read))
        return served
