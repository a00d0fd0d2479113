"""All Raft roles share the same state: the log, term, vote and outgoing messages.

The roles are in `follower.py`, `candidate.py` and `leader.py`, and `core.py` switches between them.
"""

from __future__ import annotations

import random
from dataclasses import field
from enum import Enum, auto
from typing import Protocol

from ...lazy import dataclass
from .log import Log
from .messages import Entry, EntryKind, Message, Snapshot

LOW_PRIORITY_TIMEOUTS = 3
"""A server that prefers not to lead waits this many extra election timeouts."""


@dataclass(frozen=True, slots=True)
class Settings:
    """`Settings` tunes a server. Times are in driver ticks, and must be the same on all servers.

    - `heartbeat_ticks` is the longest that a leader stays silent.
    - A follower campaigns after one to two times `election_ticks` of silence. A leader steps down after that many ticks
      without a quorum.
    - `append_bytes_max` limits the commands in one message, though one always fits.
    - `inflight_max` and `inflight_bytes_max` limit the unacknowledged entry batches per follower. The last batch may
      exceed the byte limit.
    - A leader refuses commands beyond `uncommitted_bytes_max`.
    - Snapshots are sent in chunks of `snapshot_chunk_bytes`, and rejected above `snapshot_bytes_max`.
    - `trailing_entries` and `trailing_bytes_max` limit the entries that compaction retains for slightly lagging
      followers.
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
    """A `Reason` says why a request was refused. A refused request never takes effect."""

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


class Refused(Exception):  # noqa: N818  (not an error: the caller may retry)
    """`Refused` is raised for a request that was not accepted."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.value)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class ReadState:
    """The read identified by `context` may be served from the local state machine once `index` is applied."""

    context: int
    index: int


class NextRole(Enum):
    """`NextRole` names the role that a server must switch to after an event."""

    FOLLOWER = auto()
    PRE_CANDIDATE = auto()
    CANDIDATE = auto()
    LEADER = auto()


class Role(Protocol):
    """A `Role` handles ticks and the messages of the current term."""

    def tick(self) -> NextRole | None:
        """Advance time by one tick. Return the next role, or None to keep this one."""
        ...

    def receive(self, message: Message) -> NextRole | None:
        """Handle a message of the current term, or one to which terms do not apply. Return the next role, if any."""
        ...

    def wake(self) -> None:
        """Make heartbeats resume after an idle group has suspended them."""
        ...

    def hears_leader(self) -> bool:
        """Return whether a leader was heard from within the minimum election timeout (section 4.2.3)."""
        ...


@dataclass(slots=True)
class State:
    """A `State` is the part of a server that is independent of its role.

    `leader` is this term's leader, if known. `messages` may be sent at once, but `replies` only when all earlier
    changes are durable. `reads` go to the driver. `installed` is a snapshot from the leader that must be saved and
    restored.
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
    """Local readers see the log up to this index. It is None if entries are visible as soon as they are applied."""
    hesitates: bool = False
    """If set, this server delays its campaign so that another one can be elected first."""
    slack_ticks: int = 0
    """A connected server may be silent for this many ticks beyond the election timeout."""
    may_quiesce: bool = False
    """If set, a failure detector vouches for all members, and will report when it no longer does."""
    is_quiescent: bool = False
    """If set, ticks are ignored: the leader sends no heartbeats, and followers expect none."""

    @property
    def announced_commit(self) -> int:
        """Return the commit index that a leader may announce. No follower may expose a commit before the leader."""
        return self.log.committed if self.shown is None else min(self.shown, self.log.committed)

    @property
    def may_campaign(self) -> bool:
        """Return whether this server is a voter in its latest membership."""
        return self.id in self.log.memberships.latest.voters

    def election_timeout(self) -> int:
        """Return the ticks to wait for a leader or for votes, randomized to avoid split votes (section 3.4)."""
        ticks = self.settings.election_ticks
        return (
            ticks + int(self.rng.random() * ticks) + (LOW_PRIORITY_TIMEOUTS * ticks if self.hesitates else 0)
        )

    def append(self, kind: EntryKind, data: bytes) -> Entry:
        """Append an entry of the current term to the in-memory Raft log, and return it."""
        entry = Entry(self.log.last_index + 1, self.term, kind, data)
        self.log.append((entry,))
        return entry
