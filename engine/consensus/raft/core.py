"""The Raft core is one server as a pure state machine.

It consumes messages and ticks, and produces entries to persist, messages and committed commands. It has no clock,
socket, disk, thread or random source of its own. Its driver runs this loop:

    raft = Raft(1, settings, rng, persisted)
    raft.step(message)                     # for each incoming message; also raft.tick() and raft.propose(data)
    while (ready := raft.ready()) is not None:
        transport.send(ready.messages)     # may be sent before anything is durable
        disk.save(ready)                   # hard state, snapshot and entries; durable when it returns
        transport.send(ready.replies)      # must not be sent earlier
        machine.apply(ready.committed)     # and serve ready.reads whose index is applied by then
        raft.advance()                     # before any other call, except as described below

A leader accepts `propose` and `read_index` at any time. During a disk write, `step_during_write` and
`tick_during_write` handle events that need no disk, and `messages_during_write` returns what may be sent. A server with
a slow disk thus stays in contact.

The design follows Diego Ongaro's dissertation (2014): PreVote and CheckQuorum (9.6, 6.2), so that partitioned servers
depose no leader, ReadIndex (6.4), single-server membership changes with learners (4.1, 4.2.1), leadership transfer
(3.10), chunked snapshots (5.1), and pipelining in parallel with the leader's disk (10.2.1).

An idle group *quiesces*: it stops ticking until a request or a message wakes it. That only delays elections, so safety
does not depend on it. Liveness depends on a failure detector that withdraws `allow_quiescence`.

`Ready.committed` yields the same entries in the same order on all servers. A read served at a `ReadState` sees every
command that any server had committed when the read was requested. Commands are not deduplicated, so a duplicated
message may commit one twice. The roles are in `follower.py`, `candidate.py` and `leader.py`.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

from ...errors import invariant
from ...lazy import dataclass
from .candidate import Candidate
from .follower import Follower
from .leader import Leader
from .log import Log
from .membership import Change
from .messages import (
    Append,
    AppendReply,
    ChangeProposal,
    Entry,
    EntryKind,
    HardState,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    Message,
    Persisted,
    Proposal,
    Quiesce,
    ReadReply,
    ReadRequest,
    Snapshot,
    VoteReply,
    VoteRequest,
)
from .state import NextRole, ReadState, Reason, Refused, Role, Settings, State

_FROM_LEADER = (Append, Heartbeat, InstallSnapshot, Quiesce)
_DISKLESS_MESSAGES = (Heartbeat, HeartbeatReply, AppendReply, ReadRequest, ReadReply)
"""These messages change neither the log nor the term of a server that is in the sender's term."""


@dataclass(frozen=True, slots=True)
class Ready:
    """A `Ready` is a batch of work for the driver, to be done in the order given in the module docstring.

    - `hard_state` must be persisted, and is None if unchanged.
    - `snapshot` is the leader's. It must be persisted in place of the log, and restored.
    - `entries` must be persisted. The first may replace the entry at its index and all later ones.
    - `sync` says whether all this must be durable before `replies` are sent. Otherwise it may be written lazily.
    - `committed` has the entries to apply, of all kinds.
    - `reads` may be served once their index is applied.
    """

    hard_state: HardState | None
    snapshot: Snapshot | None
    entries: Sequence[Entry]
    messages: Sequence[Message]
    replies: Sequence[Message]
    committed: Sequence[Entry]
    reads: Sequence[ReadState]
    sync: bool


class Raft:
    """`Raft` is one server. It is not thread-safe. A request raises Refused if it will certainly have no effect."""

    def __init__(self, id_: int, settings: Settings, rng: random.Random, persisted: Persisted) -> None:
        """Start or restart as a follower, from the on-disk state `persisted`.

        A server of a new cluster has a snapshot at index 0 with the initial membership. A joining server has the same
        snapshot without members.
        """
        hard_state = persisted.hard_state
        self._state = State(id_, settings, rng, Log(persisted), hard_state.term, hard_state.vote)
        self._saved = (hard_state.term, hard_state.vote, hard_state.commit)
        self._durable = self._saved[:2]
        """This term and vote are known to be on disk."""
        self._role: Role = Follower(self._state)
        self._pending_ready: tuple[int, int] | None = None
        """While a Ready is being processed, this holds the last log index and the commit index at its creation."""

    # State

    @property
    def id(self) -> int:
        """Return this server's numeric ID in the Raft group."""
        return self._state.id

    @property
    def term(self) -> int:
        """Return this server's current Raft term, which may not be on disk yet."""
        return self._state.term

    @property
    def leader(self) -> int | None:
        """Return the leader of this term, or None if unknown."""
        return self._state.leader

    @property
    def role(self) -> Role:
        """Return the current Follower, Candidate or Leader object."""
        return self._role

    @property
    def is_leader(self) -> bool:
        """Return whether this server has the leader role. It may not know yet that it was deposed."""
        return isinstance(self._role, Leader)

    @property
    def log(self) -> Log:
        """Return the log, which the caller must not modify."""
        return self._state.log

    @property
    def is_quiescent(self) -> bool:
        """Return whether this server has suspended heartbeats and election timeouts because its group is idle."""
        return self._state.is_quiescent

    def allow_quiescence(self, is_allowed: bool) -> None:
        """Set whether an idle group may suspend its heartbeats. Forbidding that resumes them.

        The failure detector allows it while all members are alive and understand Quiesce.
        """
        self._state.may_quiesce = is_allowed
        if not is_allowed:
            self._wake()

    def set_timeout_slack(self, slack_ticks: int) -> None:
        """Extend the timeouts by `slack_ticks` for slow servers. This does not apply after `report_unreachable`."""
        self._state.slack_ticks = slack_ticks

    def apply_settings(self, settings: Settings) -> None:
        """Switch to new settings and restart the timeout."""
        self._state.settings = settings
        if isinstance(self._role, Follower | Leader):
            self._role.reset_timer()

    def shows(self, index: int | None) -> None:
        """Cap the commit index that this server announces as the leader at the last index its own readers see.

        An `index` of None removes the cap, so that commits may become visible on other servers first.
        """
        self._state.shown = index

    def set_low_priority(self, is_low_priority: bool) -> None:
        """Set whether this server should lead only if no other server campaigns."""
        self._state.hesitates = is_low_priority
        if isinstance(self._role, Follower):
            self._role.reset_timer()

    def report_unreachable(self, server: int) -> None:
        """Report a lost connection to a server. This is a hint: no election starts before the minimum timeout."""
        self._wake()
        if isinstance(self._role, Follower) and self._state.leader == server:
            self._role.schedule_early_campaign()

    # Requests

    def propose(self, data: bytes) -> None:
        """Propose a command. Unless it is lost, it appears in `Ready.committed` on every server.

        A follower forwards it to the leader, which may silently reject it. Raises Refused.
        """
        self._wake()
        if isinstance(self._role, Leader):
            self._role.propose(EntryKind.COMMAND, data)
        else:
            self._state.messages.append(Proposal(self.id, self._known_leader(), self.term, data))

    def propose_change(self, change: Change) -> None:
        """Propose a membership change, which a follower forwards to the leader and which may be lost.

        The previous change must be committed. Raises Refused.
        """
        self._wake()
        if isinstance(self._role, Leader):
            self._role.change(change)
        else:
            self._state.messages.append(ChangeProposal(self.id, self._known_leader(), self.term, change))

    def read_index(self, context: int) -> None:
        """Request a read index, which arrives as a ReadState with this `context` unless it is lost.

        `context` has up to 64 bits, and must be unique for this server, even across restarts. Raises Refused.
        """
        self._wake()
        if isinstance(self._role, Leader):
            self._role.read(self.id, context)
        else:
            self._state.messages.append(ReadRequest(self.id, self._known_leader(), self.term, context))

    def transfer_leadership(self, to: int) -> None:
        """Transfer leadership to another voter, if it can take over within an election timeout. Raises Refused."""
        if not isinstance(self._role, Leader):
            raise Refused(Reason.NOT_LEADER)
        self._wake()
        self._role.transfer(to)

    def compact(self, index: int, data: bytes) -> Snapshot:
        """Replace the log up to the applied `index` with a snapshot, and return it for the caller to persist.

        `data` is the state machine after that entry.
        """
        settings = self._state.settings
        return self._state.log.compact(index, data, settings.trailing_entries, settings.trailing_bytes_max)

    def _wake(self) -> None:
        """Leave quiescence, if the server is in it, so that heartbeats and timeouts resume."""
        if self._state.is_quiescent:
            self._state.is_quiescent = False
            self._role.wake()

    def _known_leader(self) -> int:
        """Return the ID of the current leader. Raises Refused if none is known."""
        leader = self._state.leader
        if leader is None:
            raise Refused(Reason.NO_LEADER)
        return leader

    # Events

    def tick(self) -> None:
        """Advance time by one tick, which may send heartbeats or start an election. Do nothing if quiescent."""
        if not self._state.is_quiescent:
            self._become(self._role.tick())

    def step(self, message: Message) -> None:
        """Process an incoming message, even if its sender is unknown."""
        self._wake()
        term = self._state.term
        if message.term > term:
            if not self._enter_term_of(message):
                return
        elif message.term < term:
            self._answer_stale_term(message)
            return
        if isinstance(message, VoteRequest):
            self._vote(message)
            return
        if isinstance(message, _FROM_LEADER) and isinstance(self._role, Candidate):
            self._become(NextRole.FOLLOWER)
        self._become(self._role.receive(message))

    def step_during_write(self, message: Message) -> bool:
        """Process a message that needs no disk, such as a heartbeat, while a disk write is in progress.

        Return False, with no effect, if it must wait for `step`.
        """
        if (
            message.term != self._state.term
            or not isinstance(message, _DISKLESS_MESSAGES)
            or isinstance(self._role, Candidate)
        ):
            return False
        self._wake()
        self._become(self._role.receive(message))
        return True

    def tick_during_write(self) -> None:
        """Tick during a disk write. Only a leader does so, because its followers expect heartbeats."""
        if isinstance(self._role, Leader):
            self.tick()

    def messages_during_write(self) -> Sequence[Message]:
        """Return and dequeue the messages that may be sent during a disk write."""
        state = self._state
        if self._durable != (state.term, state.vote):
            return ()  # Nothing may be sent in a term that is not yet durable.
        if isinstance(self._role, Leader):
            self._role.flush()
        messages, state.messages = state.messages, []
        return messages

    def _enter_term_of(self, message: Message) -> bool:
        """Adopt a message's later term (section 3.3), unless it is only the prospective term of a PreVote.

        Return whether the message should be processed.
        """
        match message:
            case VoteRequest(pre=pre, transfer=transfer):
                if not transfer and self._role.hears_leader():
                    return False  # A server that hears from the leader does not help to depose it (4.2.3).
                if pre:
                    return True
            case VoteReply(pre=True, granted=True):
                return True
            case _:
                pass
        self._enter_term(message.term, vote=None)
        self._role = Follower(self._state)
        return True

    def _answer_stale_term(self, message: Message) -> None:
        """Send the current term to the sender of a stale message, if it could not make progress otherwise.

        PreVote keeps terms low, so no campaign would depose a leader that was partitioned. A server that has a higher
        term but lost its election would then never follow that leader.
        """
        state = self._state
        match message:
            case Append() | Heartbeat() | InstallSnapshot() | Quiesce():
                state.replies.append(
                    AppendReply(state.id, message.sender, state.term, accepted=False, index=0)
                )
            case VoteRequest(pre=True):
                state.replies.append(VoteReply(state.id, message.sender, state.term, granted=False, pre=True))
            case _:
                pass

    def _vote(self, request: VoteRequest) -> None:
        """Answer a vote or PreVote request (sections 3.4, 3.6.1).

        This term's vote goes to the first candidate whose log is up to date.
        """
        state = self._state
        if request.pre and request.term > state.term:
            may_vote = True
        else:
            may_vote = state.vote == request.sender or (state.vote is None and state.leader is None)
        granted = may_vote and state.log.is_up_to_date(request.last_index, request.last_term)
        if granted and not request.pre:
            state.vote = request.sender
            if isinstance(self._role, Follower):
                self._role.reset_timer()
        # A grant carries the requested term. A rejection carries ours, in case the candidate's is stale.
        term = request.term if granted else state.term
        state.replies.append(VoteReply(state.id, request.sender, term, granted, request.pre))

    def _become(self, next_: NextRole | None) -> None:
        """Switch to the given Raft role, if any. A candidate starts an election, which a sole voter wins at once."""
        state = self._state
        while next_ is not None:
            # A follower skips PreVote only at its leader's request.
            transfer = isinstance(self._role, Follower)
            match next_:
                case NextRole.FOLLOWER:
                    state.leader = None
                    self._role = Follower(state)
                    next_ = None
                case NextRole.PRE_CANDIDATE | NextRole.CANDIDATE:
                    pre = next_ is NextRole.PRE_CANDIDATE
                    state.leader = None
                    if not pre:
                        self._enter_term(state.term + 1, vote=state.id)
                    candidate = Candidate(state, pre=pre, transfer=transfer and not pre)
                    self._role = candidate
                    next_ = candidate.outcome()
                case NextRole.LEADER:
                    state.leader = state.id
                    self._role = Leader(state)
                    next_ = None

    def _enter_term(self, term: int, vote: int | None) -> None:
        """Set the current term and vote, and forget the previous leader."""
        state = self._state
        state.term, state.vote, state.leader = term, vote, None

    # Output

    def ready(self) -> Ready | None:
        """Return the pending state to persist, messages to send and entries to apply, or None if there are none.

        The driver must finish them before any other call. A leader still accepts `propose` and `read_index`, so that
        callers need not wait for its disk.
        """
        invariant(self._pending_ready is None, "one Ready is dealt with before the next")
        state, log = self._state, self._state.log
        if isinstance(self._role, Leader):
            self._role.flush()
        term, vote, commit = state.term, state.vote, log.committed
        saved_term, saved_vote, saved_commit = self._saved
        voted = term != saved_term or vote != saved_vote
        # The hard state is written first. After a crash right then, a commit index beyond the durable log would commit
        # the old entries that this Ready replaces.
        commit_to_save = saved_commit if state.installed else min(commit, log.stable)
        if not (
            state.messages
            or state.replies
            or log.stable < log.last_index
            or log.applied < commit
            or voted
            or state.reads
            or state.installed
            or commit_to_save != saved_commit
        ):
            return None
        entries = log.entries(log.stable + 1, log.last_index)
        ready = Ready(
            HardState(term, vote, commit_to_save) if voted or commit_to_save != saved_commit else None,
            state.installed,
            entries,
            # Nothing may be sent in a term that is not yet durable.
            [] if voted else state.messages,
            state.messages + state.replies if voted else state.replies,
            log.entries(log.applied + 1, commit),
            state.reads,
            bool(voted or entries or state.installed),
        )
        state.messages, state.replies, state.reads, state.installed = [], [], [], None
        self._saved = (term, vote, commit_to_save)
        self._pending_ready = (log.last_index, commit)
        return ready

    def advance(self) -> None:
        """Mark the last batch from `ready` as persisted and applied, which may let a leader commit more entries."""
        invariant(self._pending_ready is not None, "a Ready is advanced once")
        log = self._state.log
        log.stable, log.applied = self._pending_ready or (0, 0)
        self._pending_ready = None
        self._durable = self._saved[:2]
        if isinstance(self._role, Leader):
            self._role.advance_commit()
