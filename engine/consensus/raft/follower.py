"""A follower accepts the leader's entries and snapshots, and campaigns after an election timeout.

Learners are followers too, but have no vote and never campaign. `core.py` handles terms and grants votes.
"""

from __future__ import annotations

from dataclasses import field

from ...errors import LogDamagedError, invariant
from ...lazy import dataclass
from .membership import Membership
from .messages import (
    Append,
    AppendReply,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    Message,
    Quiesce,
    ReadReply,
    Snapshot,
    SnapshotReply,
    TimeoutNow,
)
from .state import NextRole, ReadState, State

_STAGGER_TICKS = 4
"""This many ticks suffice for one election, including the disk writes of its votes."""


@dataclass(slots=True)
class _Incoming:
    """An `_Incoming` is a partly received snapshot."""

    last_index: int
    last_term: int
    data: bytearray = field(default_factory=bytearray)


class Follower:
    """A `Follower` follows the leader, once it knows one."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._ticks_silent = 0
        self._timeout = state.election_timeout()
        self._early_timeout: int | None = None
        """This replaces the timeout while the leader seems to be down."""
        self._incoming: _Incoming | None = None

    def tick(self) -> NextRole | None:
        """Count a tick of silence. On timeout, forget the leader, and return PRE_CANDIDATE if this is a voter."""
        self._ticks_silent += 1
        if self._ticks_silent < (self._early_timeout or self._timeout + self._state.slack_ticks):
            return None
        self.reset_timer()
        self._state.leader = None
        return NextRole.PRE_CANDIDATE if self._state.may_campaign else None

    def reset_timer(self) -> None:
        """Restart the election timer with a new random timeout."""
        self._ticks_silent = 0
        self._timeout = self._state.election_timeout()
        self._early_timeout = None

    def schedule_early_campaign(self) -> None:
        """Schedule a campaign for as soon as other servers may vote, staggered by ID. Hearing the leader cancels it."""
        state = self._state
        if state.may_campaign and not state.hesitates:
            before = sum(
                voter < state.id and voter != state.leader for voter in state.log.memberships.latest.voters
            )
            ticks = state.settings.election_ticks
            self._early_timeout = min(ticks + 1 + _STAGGER_TICKS * before, 2 * ticks)

    def wake(self) -> None:
        """Send the quiescent leader an unsolicited heartbeat reply, so that it resumes its heartbeats."""
        state = self._state
        if state.leader is not None:
            state.messages.append(HeartbeatReply(state.id, state.leader, state.term, round=0))

    def hears_leader(self) -> bool:
        """Return whether a leader was heard from within the minimum election timeout."""
        return self._state.leader is not None and self._ticks_silent < self._state.settings.election_ticks

    def receive(self, message: Message) -> NextRole | None:
        """Handle a leader's message and queue any reply. Return CANDIDATE if a voter gets TimeoutNow, else None."""
        match message:
            case Heartbeat():
                self._record_leader_contact(message)
                self._check_has_entry(message.commit)
                self._state.log.commit_to(message.commit)
                self._state.messages.append(self._reply_to_heartbeat(message))
            case Quiesce():
                self._quiesce(message)
            case Append():
                self._record_leader_contact(message)
                self._state.replies.append(self._append(message))
            case InstallSnapshot():
                self._record_leader_contact(message)
                self._state.replies.append(self._install(message))
            case ReadReply():
                self._state.reads.append(ReadState(message.context, message.index))
            case TimeoutNow() if self._state.may_campaign:
                return NextRole.CANDIDATE
            case _:
                pass
        return None

    def _record_leader_contact(self, message: Message) -> None:
        """Record a message's sender as this term's leader, and reset the election timer."""
        state = self._state
        invariant(state.leader in (None, message.sender), "there is one leader in a term")
        state.leader = message.sender
        self._ticks_silent, self._early_timeout = 0, None

    def _quiesce(self, message: Quiesce) -> None:
        """Adopt the idle leader's commit index and stop ticking, or wake the leader if that is not allowed."""
        self._record_leader_contact(message)
        self._check_has_entry(message.commit)
        self._state.log.commit_to(message.commit)
        if self._state.may_quiesce:
            self._state.is_quiescent = True
        else:
            self.wake()

    def _check_has_entry(self, index: int) -> None:
        """Raise LogDamagedError if the log lacks an entry that this server has acknowledged as durable."""
        last = self._state.log.last_index
        if index > last:
            raise LogDamagedError(
                f"this server's Raft log ends at entry {last} but previously reached entry {index}: its "
                "files are an older copy",
                hint="Restore its most recent files, or rejoin it with an empty directory.",
            )

    def _reply_to_heartbeat(self, message: Heartbeat) -> HeartbeatReply:
        """Return the reply to a heartbeat, which echoes its ReadIndex round."""
        return HeartbeatReply(self._state.id, message.sender, self._state.term, message.round)

    def _append(self, message: Append) -> AppendReply:
        """Append the leader's entries (section 3.5), and reply with the index up to which the logs match."""
        state, log = self._state, self._state.log
        if message.previous_index < log.committed:
            return AppendReply(state.id, message.sender, state.term, accepted=True, index=log.committed)
        if not log.merge(message.previous_index, message.previous_term, message.entries):
            hint_index, hint_term = log.last_possible_match(message.previous_index, message.previous_term)
            return AppendReply(
                state.id,
                message.sender,
                state.term,
                accepted=False,
                index=message.previous_index,
                hint_index=hint_index,
                hint_term=hint_term,
            )
        agreed = message.previous_index + len(message.entries)
        log.commit_to(min(message.commit, agreed))
        return AppendReply(state.id, message.sender, state.term, accepted=True, index=agreed)

    def _install(self, message: InstallSnapshot) -> AppendReply | SnapshotReply:
        """Buffer a chunk of the leader's snapshot, and replace the log with the snapshot after the last one.

        Return the reply, which requests the next offset or acknowledges the snapshot.
        """
        state, log = self._state, self._state.log
        if log.term_at(message.last_index) == message.last_term:
            # The log already covers the snapshot, and its later entries are worth keeping (section 5.1).
            log.commit_to(message.last_index)
        if message.last_index <= log.committed:
            self._incoming = None
            return AppendReply(state.id, message.sender, state.term, accepted=True, index=log.committed)
        incoming = self._incoming
        if incoming is None or (incoming.last_index, incoming.last_term) != (
            message.last_index,
            message.last_term,
        ):
            incoming = self._incoming = _Incoming(message.last_index, message.last_term)
        if message.total_bytes <= state.settings.snapshot_bytes_max and message.offset == len(incoming.data):
            incoming.data += message.data
        if len(incoming.data) < message.total_bytes:
            return SnapshotReply(state.id, message.sender, state.term, message.last_index, len(incoming.data))
        self._restore(message.last_index, message.last_term, message.membership, bytes(incoming.data))
        return AppendReply(state.id, message.sender, state.term, accepted=True, index=message.last_index)

    def _restore(self, index: int, term: int, membership: Membership, data: bytes) -> None:
        """Replace the log with a fully received snapshot, and queue that for the driver to persist."""
        self._incoming = None
        self._state.installed = Snapshot(index, term, membership, data)
        self._state.log.restore(self._state.installed)
