"""What a server has in every role: its log, term and vote, and messages that wait to be sent.

Leaves to others: what each role does (`follower.py`, `candidate.py`, `leader.py`), changing roles (`core.py`).
"""

from __future__ import annotations

import random
from dataclasses import field
from enum import Enum, auto
from typing import Protocol

from ...lazy import dataclass
from .log import Log
from .messages import Entry, EntryKind, Message, Snapshot

HESITATION = 3
"""How many election timeouts a server waits longer that should not lead if another one can."""


@dataclass(frozen=True, slots=True)
class Settings:
    """How a server behaves. Times are in ticks of its driver; the same on all servers.

    heartbeat_ticks: a leader is silent for no longer. election_ticks: a follower that hears nothing for one to two
    times as long campaigns; a leader that hears no quorum for this long steps down.
    append_bytes_max: of the commands in one message, beyond the first. inflight_max: messages with entries that may be
    on their way to a follower; inflight_bytes_max: how many bytes of entries, beyond the last message.
    uncommitted_bytes_max: of commands that a leader takes before it refuses more.
    snapshot_chunk_bytes: of a snapshot in one message. snapshot_bytes_max: larger ones are not believed.
    trailing_entries, trailing_bytes_max: how many entries that a snapshot covers, of how much data together, are kept
    for followers a little behind.
    """

    heartbeat_ticks: int = 2
    election_ticks: int = 10
    append_bytes_max: int = 256 << 10
    inflight_max: int = 64
    inflight_bytes_max: int = 4 << 20
    uncommitted_bytes_max: int = 64 << 20
    snapshot_chunk_bytes: int = 256 << 10
    snapshot_bytes_max: int = 4 << 30
    trailing_entries: int = 1000
    trailing_bytes_max: int = 16 << 20


class Reason(Enum):
    """Why a request was refused. Nothing was done, and nothing will be."""

    NO_LEADER = "no leader is known"
    TRANSFER = "a leadership transfer is in progress"
    OVERLOADED = "too many entries are waiting to be committed"
    TOO_EARLY = "the leader has not committed an entry in its term yet"
    CHANGE_PENDING = "another membership change is not committed yet"
    NO_CHANGE = "the change would have no effect or leave no voters"
    LEADER = "the leader must transfer leadership before it can be removed"
    BEHIND = "the server has not caught up with the log yet"
    NOT_LEADER = "only the leader can do this"
    NOT_A_VOTER = "the server is not another voting member"
    DISK_FULL = "its disk is full"


class Refused(Exception):  # noqa: N818  (no error: whoever asked may ask again)
    """A request that was refused, and why."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.value)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class ReadState:
    """Once `index` is applied, the read that was named `context` may be served from this server's state machine."""

    context: int
    index: int


class Next(Enum):
    """What a server becomes after what just happened to it."""

    FOLLOWER = auto()
    PRE_CANDIDATE = auto()
    CANDIDATE = auto()
    LEADER = auto()


class Role(Protocol):
    """A role: what a server does with messages of its own term, and with time."""

    def tick(self) -> Next | None:
        """Time passes."""
        ...

    def receive(self, message: Message) -> Next | None:
        """A message of this server's own term, or one to which terms do not apply."""
        ...

    def wake(self) -> None:
        """Quiescence has ended."""
        ...

    def hears_leader(self) -> bool:
        """Whether there has been a sign of a leader within the shortest election timeout (section 4.2.3)."""
        ...


@dataclass(slots=True)
class State:
    """A server, whatever its role.

    leader: of this term, if known. messages: may leave at once. replies: must not leave before everything so far is
    durable here. reads: to be told to the driver. installed: a snapshot from the leader, to be saved and restored.
    """

    id: int
    settings: Settings
    rng: random.Random
    log: Log
    term: int
    vote: int | None
    leader: int | None = None
    messages: list[Message] = field(default_factory=list)
    replies: list[Message] = field(default_factory=list)
    reads: list[ReadState] = field(default_factory=list)
    installed: Snapshot | None = None
    shown: int | None = None
    """Up to where this server's state machine shows the log to others, if that comes later than its being applied."""
    hesitates: bool = False
    """Whether others should rather lead: they get the time to be elected first."""
    slack_ticks: int = 0
    """How much longer than the election timeout a connected server may be silent."""
    may_quiesce: bool = False
    """Whether a failure detector vouches for all members, and will say when it no longer does."""
    is_quiescent: bool = False
    """Whether ticks are ignored: the leader sends no heartbeats, and followers expect none."""

    @property
    def told(self) -> int:
        """Up to where a leader may tell others what is committed: nobody is to show what it does not show yet."""
        return self.log.committed if self.shown is None else min(self.shown, self.log.committed)

    @property
    def may_campaign(self) -> bool:
        """Whether this server is a voter, as far as it knows."""
        return self.id in self.log.memberships.latest.voters

    def election_timeout(self) -> int:
        """How many ticks to wait for a leader or for votes; random, so that few campaign together (section 3.4)."""
        ticks = self.settings.election_ticks
        return ticks + int(self.rng.random() * ticks) + (HESITATION * ticks if self.hesitates else 0)

    def append(self, kind: EntryKind, data: bytes) -> Entry:
        """Add an entry of this term to the log."""
        entry = Entry(self.log.last_index + 1, self.term, kind, data)
        self.log.append((entry,))
        return entry
