"""What a leader knows of one follower's log, and how much it may send (section 3.5, and 10.2.1 for pipelining).

    PROBE      where the logs part is not known: one message at a time
    REPLICATE  entries are sent before the last ones are acknowledged, up to a window of messages and of bytes
    SNAPSHOT   the follower needs entries that were compacted: a snapshot is on its way, piece by piece

Leaves to others: the messages themselves (`leader.py`).
"""

from __future__ import annotations

from collections import deque
from dataclasses import field
from enum import Enum, auto

from ...lazy import dataclass
from .messages import Snapshot
from .state import Settings


class Phase(Enum):
    """How entries get to a follower."""

    PROBE = auto()
    REPLICATE = auto()
    SNAPSHOT = auto()


@dataclass(slots=True)
class Progress:
    """One follower, seen by the leader.

    next: the first index to send. match: up to here the logs are known to agree. active: heard from since the last
    look. paused: a probe is on its way. inflight: the last index of each message with entries that is on its way, and
    how many bytes these have; inflight_bytes: all together. commit_sent: the greatest commit index it was told. round:
    the last round of ReadIndex that it answered. snapshot, offset: what is being sent in SNAPSHOT, and from where.
    """

    next: int
    match: int = 0
    phase: Phase = Phase.PROBE
    active: bool = False
    paused: bool = False
    inflight: deque[tuple[int, int]] = field(default_factory=deque)
    inflight_bytes: int = 0
    commit_sent: int = 0
    round: int = 0
    snapshot: Snapshot | None = None
    offset: int = 0

    def is_due(self, last_index: int, settings: Settings) -> bool:
        """Whether a message may go out that brings the follower nearer to the last entry of the log."""
        match self.phase:
            case Phase.REPLICATE:
                return (
                    self.next <= last_index
                    and len(self.inflight) < settings.inflight_max
                    and self.inflight_bytes < settings.inflight_bytes_max
                )
            case Phase.PROBE:
                return self.match < last_index and not self.paused
            case Phase.SNAPSHOT:
                return False

    def sent(self, last: int, size_bytes: int) -> None:
        """A message with the entries from `next` to `last` went out; last is next − 1 if there were none."""
        if self.phase is Phase.PROBE:
            self.paused = True
        elif last >= self.next:
            self.next = last + 1
            self.inflight.append((last, size_bytes))
            self.inflight_bytes += size_bytes

    def accepted(self, index: int) -> None:
        """The follower's log agrees up to `index`."""
        while self.inflight and self.inflight[0][0] <= index:
            self.inflight_bytes -= self.inflight.popleft()[1]
        self.match = max(self.match, index)
        self.next = max(self.next, self.match + 1)
        if self.phase is Phase.PROBE or (self.snapshot is not None and self.match >= self.snapshot.index):
            self.phase = Phase.REPLICATE
            self.snapshot = None
            self.next = self.match + 1
        self.paused = False

    def rejected(self, index: int, agreeing: int) -> bool:
        """The follower's log does not agree at `index`, nor anywhere behind `agreeing`.

        Returns whether that is news: an answer to an older message is not.
        """
        if self.phase is Phase.REPLICATE:
            if index <= self.match:
                return False
            self.probe()
            return True
        if self.phase is Phase.SNAPSHOT or index != self.next - 1:
            return False
        self.next = max(min(index, agreeing + 1), self.match + 1)
        self.paused = False
        return True

    def probe(self) -> None:
        """What was sent may be lost: look again where the logs part."""
        self.phase = Phase.PROBE
        self.next = self.match + 1
        self.paused = False
        self._forget_inflight()

    def begin_snapshot(self, snapshot: Snapshot) -> None:
        """Send this snapshot from its beginning."""
        self.phase = Phase.SNAPSHOT
        self.snapshot = snapshot
        self.offset = 0
        self._forget_inflight()

    def _forget_inflight(self) -> None:
        self.inflight.clear()
        self.inflight_bytes = 0
