"""Raft's messages and persistent state are immutable values.

Names follow Figure 2 of the Raft paper and Ongaro's dissertation, to which the section numbers refer. Server IDs,
indexes and terms start at 1, and 0 means "before the first". `core.py` and the roles interpret the values, and
`codec.py` encodes them.
"""

from __future__ import annotations

from enum import IntEnum

from ...lazy import dataclass
from .membership import Change, Membership


class EntryKind(IntEnum):
    """An `EntryKind` says what an entry holds. The numbers are part of the disk and wire formats."""

    EMPTY = 0
    """A leader begins its term with this no-op, because older entries commit only together with one of its own."""
    COMMAND = 1
    """The entry holds a command for the state machine."""
    MEMBERSHIP = 2
    """The entry holds the complete new membership."""


@dataclass(frozen=True, slots=True)
class Entry:
    """An `Entry` is one entry of the log. `data` is opaque to Raft, unless it is a membership."""

    index: int
    term: int
    kind: EntryKind
    data: bytes


@dataclass(frozen=True, slots=True)
class HardState:
    """The `HardState` must be durable before a server replies. `vote` is this term's vote, and `commit` may lag."""

    term: int = 0
    vote: int | None = None
    commit: int = 0


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A `Snapshot` is the state machine after entry `index`, and replaces the log up to there (section 5.1)."""

    index: int
    term: int
    membership: Membership
    data: bytes


@dataclass(frozen=True, slots=True)
class Persisted:
    """`Persisted` is a server's on-disk state. `entries` follow the snapshot without gaps."""

    hard_state: HardState
    snapshot: Snapshot
    entries: tuple[Entry, ...] = ()


@dataclass(frozen=True, slots=True)
class Message:
    """`Message` has the common fields. `term` is the sender's, or the prospective one in a PreVote and its grant."""

    sender: int
    to: int
    term: int


@dataclass(frozen=True, slots=True)
class VoteRequest(Message):
    """This is RequestVote (3.4). `pre` marks a PreVote (9.6), and `transfer` a leadership transfer (3.10)."""

    last_index: int
    last_term: int
    pre: bool
    transfer: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply(Message):
    """This message answers a VoteRequest."""

    granted: bool
    pre: bool


@dataclass(frozen=True, slots=True)
class Append(Message):
    """This is AppendEntries (3.5). `commit` is the leader's commit index."""

    previous_index: int
    previous_term: int
    commit: int
    entries: tuple[Entry, ...] = ()


@dataclass(frozen=True, slots=True)
class AppendReply(Message):
    """This message answers an Append or a complete snapshot.

    The logs match up to `index`. In a rejection, `index` is instead the request's previous index, and the hint is the
    follower's last entry that may match, so that the leader can skip whole terms (5.3).
    """

    accepted: bool
    index: int
    hint_index: int = 0
    hint_term: int = 0


@dataclass(frozen=True, slots=True)
class Heartbeat(Message):
    """This is an empty AppendEntries. `commit` never exceeds the match index, and `round` serves ReadIndex (6.4)."""

    commit: int
    round: int


@dataclass(frozen=True, slots=True)
class HeartbeatReply(Message):
    """This message answers a Heartbeat and echoes its round."""

    round: int


@dataclass(frozen=True, slots=True)
class Quiesce(Message):
    """This is the leader's last heartbeat until there is work. All members have its whole log, up to `commit`."""

    commit: int


@dataclass(frozen=True, slots=True)
class InstallSnapshot(Message):
    """This message carries the chunk at `offset` of a snapshot that replaces the log up to `last_index` (5.1)."""

    last_index: int
    last_term: int
    membership: Membership
    offset: int
    total_bytes: int
    data: bytes


@dataclass(frozen=True, slots=True)
class SnapshotReply(Message):
    """A follower requests the snapshot chunk at `offset`."""

    last_index: int
    offset: int


@dataclass(frozen=True, slots=True)
class TimeoutNow(Message):
    """The leader asks its successor to campaign at once (3.10)."""


@dataclass(frozen=True, slots=True)
class Proposal(Message):
    """A follower forwards a command to the leader. The command may be lost silently."""

    data: bytes


@dataclass(frozen=True, slots=True)
class ChangeProposal(Message):
    """A follower forwards a membership change to the leader. The change may be lost silently."""

    change: Change


@dataclass(frozen=True, slots=True)
class ReadRequest(Message):
    """A follower requests a read index (6.4). `context` identifies the read, and is never reused."""

    context: int


@dataclass(frozen=True, slots=True)
class ReadReply(Message):
    """This message answers a ReadRequest. The read is up to date once `index` has been applied."""

    context: int
    index: int
