"""The leader tracks each follower's log, and limits what it sends (sections 3.5 and 10.2.1).

    PROBE      where the logs diverge is unknown, so one message is sent at a time
    REPLICATE  entries are pipelined, up to a window of messages and bytes
    SNAPSHOT   the follower needs compacted entries, so a snapshot is sent in chunks

`leader.py` sends the messages.
"""

from __future__ import annotations

from collections import deque
from dataclasses import field
from enum import Enum, auto

from ...lazy import dataclass
from .messages import Snapshot
from .state import Settings


class Phase(Enum):
    """A `Phase` says how entries reach a follower."""

    PROBE = auto()
    REPLICATE = auto()
    SNAPSHOT = auto()


@dataclass(slots=True)
class Progress:
    """A `Progress` is the leader's view of one follower.

    - `next` is the first index to send, and the logs are known to agree up to `match`.
    - `active` means that the follower was heard from since the last quorum check.
    - `paused` means that a probe is in flight.
    - `inflight` has the last index and size of each unacknowledged batch of entries, and `inflight_bytes` their total.
    - `commit_sent` is the highest commit index sent, and `round` the last ReadIndex round answered.
    - `snapshot` is being sent from `offset` in the SNAPSHOT phase.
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
        """Return whether the follower lags and flow control permits another Append."""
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
        """Record that the entries from `next` to `last` were sent. For an empty message, `last` is `next` − 1."""
        if self.phase is Phase.PROBE:
            self.paused = True
        elif last >= self.next:
            self.next = last + 1
            self.inflight.append((last, size_bytes))
            self.inflight_bytes += size_bytes

    def accepted(self, index: int) -> None:
        """Record that the follower's log matches up to `index`."""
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
        """Record that the follower's log matches neither at `index` nor anywhere after `agreeing`.

        Return False if the rejection answers an outdated message.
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
        """Go back to probing for where the logs diverge, since sent entries may be lost."""
        self.phase = Phase.PROBE
        self.next = self.match + 1
        self.paused = False
        self._forget_inflight()

    def begin_snapshot(self, snapshot: Snapshot) -> None:
        """Enter the SNAPSHOT phase, in which this snapshot is to be sent from offset 0."""
        self.phase = Phase.SNAPSHOT
        self.snapshot = snapshot
        self.offset = 0
        self._forget_inflight()

    def _forget_inflight(self) -> None:
        """Forget all unacknowledged batches, which empties the flow control window."""
        self.inflight.clear()
        self.inflight_bytes = 0
