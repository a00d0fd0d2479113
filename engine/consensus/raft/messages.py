"""What servers of a Raft cluster say to each other, and what a server keeps on its disk: plain values.

Names are those of Figure 2 of the Raft paper and of Ongaro's dissertation; sections are the dissertation's.
Ids of servers are integers from 1, indexes and terms count from 1, and 0 stands for "before the first".
Leaves to others: what they mean (`core.py` and the roles), their bytes (`codec.py`).
"""

from __future__ import annotations

from enum import IntEnum

from ...lazy import dataclass
from .membership import Change, Membership


class EntryKind(IntEnum):
    """What an entry holds. The numbers are part of the format on disk and on the wire."""

    EMPTY = 0
    """Nothing. A leader begins its term with it: older entries are committed only together with one of its own."""
    COMMAND = 1
    """A command for the state machine."""
    MEMBERSHIP = 2
    """The whole membership from here on."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One entry of the log. data: for others to interpret, unless it is a membership."""

    index: int
    term: int
    kind: EntryKind
    data: bytes


@dataclass(frozen=True, slots=True)
class HardState:
    """What must be durable before a server answers. vote: for whom in this term. commit: may be behind."""

    term: int = 0
    vote: int | None = None
    commit: int = 0


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state machine after the entry at `index`, which takes the place of the log up to there (section 5.1)."""

    index: int
    term: int
    membership: Membership
    data: bytes


@dataclass(frozen=True, slots=True)
class Persisted:
    """All that a server finds on its disk. entries: those after the snapshot, without gaps."""

    hard_state: HardState
    snapshot: Snapshot
    entries: tuple[Entry, ...] = ()


@dataclass(frozen=True, slots=True)
class Message:
    """What all messages have. term: the sender's; of a PreVote and its grant, the one it would campaign in."""

    sender: int
    to: int
    term: int


@dataclass(frozen=True, slots=True)
class VoteRequest(Message):
    """RequestVote (3.4). pre: only asks whether the vote would be given (9.6). transfer: the leader wants it (3.10)."""

    last_index: int
    last_term: int
    pre: bool
    transfer: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply(Message):
    """Answers a VoteRequest."""

    granted: bool
    pre: bool


@dataclass(frozen=True, slots=True)
class Append(Message):
    """AppendEntries (3.5). commit: the leader's commit index."""

    previous_index: int
    previous_term: int
    commit: int
    entries: tuple[Entry, ...] = ()


@dataclass(frozen=True, slots=True)
class AppendReply(Message):
    """Answers Append and a whole snapshot.

    index: up to which the logs agree; if rejected, the previous index that was asked for.
    hint_index, hint_term: if rejected, the last entry there that may agree, so that whole terms are skipped (5.3).
    """

    accepted: bool
    index: int
    hint_index: int = 0
    hint_term: int = 0


@dataclass(frozen=True, slots=True)
class Heartbeat(Message):
    """An empty AppendEntries. commit: never beyond what the follower is known to have. round: of ReadIndex (6.4)."""

    commit: int
    round: int


@dataclass(frozen=True, slots=True)
class HeartbeatReply(Message):
    """Answers a Heartbeat with its round."""

    round: int


@dataclass(frozen=True, slots=True)
class Quiesce(Message):
    """The leader's last heartbeat until there is work. commit: the end of its log, which all members have."""

    commit: int


@dataclass(frozen=True, slots=True)
class InstallSnapshot(Message):
    """A piece of a snapshot (5.1). last_index, last_term: what it replaces. offset, total_bytes: of its data."""

    last_index: int
    last_term: int
    membership: Membership
    offset: int
    total_bytes: int
    data: bytes


@dataclass(frozen=True, slots=True)
class SnapshotReply(Message):
    """Asks for the piece of the snapshot at `offset`."""

    last_index: int
    offset: int


@dataclass(frozen=True, slots=True)
class TimeoutNow(Message):
    """The leader asks its successor to campaign at once (3.10)."""


@dataclass(frozen=True, slots=True)
class Proposal(Message):
    """A follower hands a command of its own driver on to the leader. It may get lost without a word."""

    data: bytes


@dataclass(frozen=True, slots=True)
class ChangeProposal(Message):
    """The same for a change of the membership."""

    change: Change


@dataclass(frozen=True, slots=True)
class ReadRequest(Message):
    """A follower asks for an index to read at (6.4). context: names the read; never used twice."""

    context: int


@dataclass(frozen=True, slots=True)
class ReadReply(Message):
    """Answers a ReadRequest: what is read after applying this index is up to date."""

    context: int
    index: int
