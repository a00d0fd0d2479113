"""One Raft server as a state machine: messages and ticks in, entries to keep, messages and commands out.

It has no clock, socket, disk, thread or random source of its own. Its driver turns a crank:

    raft = Raft(1, settings, rng, persisted)
    raft.step(message)                     # for each message that comes; raft.tick() as time passes; raft.propose(data)
    while (ready := raft.ready()) is not None:
        transport.send(ready.messages)     # may leave before anything is durable
        disk.save(ready)                   # hard state, snapshot and entries; durable when it returns
        transport.send(ready.replies)      # must not leave earlier
        machine.apply(ready.committed)     # and serve ready.reads whose index is applied by then
        raft.advance()                     # before anything else is called but what the next lines say

A leader may be asked to propose and to read_index at any moment. While the disk writes, `step_light` and `tick_light`
take what does not concern it, and `light_messages` has what may leave: so others hear of a server whose disk is slow.

Follows Diego Ongaro's dissertation (2014): PreVote and CheckQuorum (9.6, 6.2), so that servers that are cut off depose
nobody, ReadIndex (6.4), membership changes of one server with learners (4.1, 4.2.1), transfer of leadership (3.10),
snapshots in pieces (5.1), and pipelining, with the leader's disk in parallel (10.2.1).

An idle group *quiesces*: it stops ticking until a request or a message wakes it. That only delays elections, so safety
does not depend on it. Liveness depends on a failure detector that withdraws `allow_quiescence`.
Promises: what `Ready.committed` says on any server is said by all, in the same order; a read served at a `ReadState`
sees every command that was committed on any server when the read was asked for.
Leaves to others: each role's part (`follower.py`, `candidate.py`, `leader.py`); exactly-once: of a message that the
network doubles may come a command that is committed twice.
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
from .state import Next, ReadState, Reason, Refused, Role, Settings, State

_FROM_LEADER = (Append, Heartbeat, InstallSnapshot, Quiesce)
_LIGHT = (Heartbeat, HeartbeatReply, AppendReply, ReadRequest, ReadReply)
"""What changes neither the log nor the term of a server that has the sender's term."""


@dataclass(frozen=True, slots=True)
class Ready:
    """What the driver has to do now, in the order that the module's docstring says.

    hard_state: to be kept, if it changed. snapshot: the leader's, to be kept in place of the log and restored.
    entries: to be kept; the first may replace one of the same index, and all behind it. sync: whether all this has to
    be durable before `replies` leave; else it may be written whenever it suits.
    committed: entries to apply, of all kinds. reads: that may be served when their index is applied.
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
    """One server. Not thread-safe; methods that ask for something raise Refused if nothing will come of it."""

    def __init__(self, id_: int, settings: Settings, rng: random.Random, persisted: Persisted) -> None:
        """Start, or start again, as a follower.

        persisted: what is on the disk. A server of a new cluster has a snapshot at index 0 with the first membership;
        one that is to join a cluster has the same without members.
        """
        hard_state = persisted.hard_state
        self._state = State(id_, settings, rng, Log(persisted), hard_state.term, hard_state.vote)
        self._saved = (hard_state.term, hard_state.vote, hard_state.commit)
        self._durable = self._saved[:2]
        """Term and vote that are known to be on the disk."""
        self._role: Role = Follower(self._state)
        self._handed_out: tuple[int, int] | None = None
        """While a Ready is dealt with: the last index of the log, and of what was committed, when it was made."""

    # What is the case

    @property
    def id(self) -> int:
        return self._state.id

    @property
    def term(self) -> int:
        return self._state.term

    @property
    def leader(self) -> int | None:
        """The leader of this term, if it is known."""
        return self._state.leader

    @property
    def role(self) -> Role:
        """What this server is: a Follower, a Candidate or a Leader."""
        return self._role

    @property
    def is_leader(self) -> bool:
        return isinstance(self._role, Leader)

    @property
    def log(self) -> Log:
        """For reading only."""
        return self._state.log

    @property
    def is_quiescent(self) -> bool:
        """Whether ticks are ignored."""
        return self._state.is_quiescent

    def allow_quiescence(self, is_allowed: bool) -> None:
        """Whether all members are alive and understand Quiesce, as far as a failure detector knows."""
        self._state.may_quiesce = is_allowed
        if not is_allowed:
            self._wake()

    def tolerate(self, slack_ticks: int) -> None:
        """Bear a longer silence of servers that are slow. It does not apply after `lose_contact`."""
        self._state.slack_ticks = slack_ticks

    def go_by(self, settings: Settings) -> None:
        """Behave otherwise from now on."""
        self._state.settings = settings
        if isinstance(self._role, Follower | Leader):
            self._role.wait_again()

    def shows(self, index: int | None) -> None:
        """Up to where the log can be seen here: as the leader, this server tells others of no commit behind it.

        None: what is committed may be seen elsewhere first.
        """
        self._state.shown = index

    def hesitate(self, hesitates: bool) -> None:
        """Whether this server should lead only if no other one campaigns."""
        self._state.hesitates = hesitates
        if isinstance(self._role, Follower):
            self._role.wait_again()

    def lose_contact(self, server: int) -> None:
        """There is no connection to a server. It is a hint: no election comes before the shortest timeout."""
        self._wake()
        if isinstance(self._role, Follower) and self._state.leader == server:
            self._role.miss_leader()

    # What may be asked for

    def propose(self, data: bytes) -> None:
        """Have a command committed; it comes back in `Ready.committed`, here and elsewhere, unless it gets lost.

        A follower hands it on to its leader, which may refuse it without a word. Raises Refused.
        """
        self._wake()
        if isinstance(self._role, Leader):
            self._role.propose(EntryKind.COMMAND, data)
        else:
            self._state.messages.append(Proposal(self.id, self._known_leader(), self.term, data))

    def propose_change(self, change: Change) -> None:
        """Have the membership changed, once the change before it is committed. Goes the way of `propose`."""
        self._wake()
        if isinstance(self._role, Leader):
            self._role.change(change)
        else:
            self._state.messages.append(ChangeProposal(self.id, self._known_leader(), self.term, change))

    def read_index(self, context: int) -> None:
        """Ask for an index to read at; a ReadState with this context says it, unless it gets lost. Raises Refused.

        context: up to 64 bits; no read of this server may ever have had the same, also before it was restarted.
        """
        self._wake()
        if isinstance(self._role, Leader):
            self._role.read(self.id, context)
        else:
            self._state.messages.append(ReadRequest(self.id, self._known_leader(), self.term, context))

    def transfer_leadership(self, to: int) -> None:
        """As the leader, have another voter take over, if it can within an election timeout. Raises Refused."""
        if not isinstance(self._role, Leader):
            raise Refused(Reason.NOT_LEADER)
        self._wake()
        self._role.transfer(to)

    def compact(self, index: int, data: bytes) -> Snapshot:
        """Put a snapshot in the place of the log up to `index`, which was applied. Returns it, to be kept.

        data: the state machine after that entry.
        """
        settings = self._state.settings
        return self._state.log.compact(index, data, settings.trailing_entries, settings.trailing_bytes_max)

    def _wake(self) -> None:
        if self._state.is_quiescent:
            self._state.is_quiescent = False
            self._role.wake()

    def _known_leader(self) -> int:
        leader = self._state.leader
        if leader is None:
            raise Refused(Reason.NO_LEADER)
        return leader

    # What happens

    def tick(self) -> None:
        """One unit of time has passed; see Settings."""
        if not self._state.is_quiescent:
            self._become(self._role.tick())

    def step(self, message: Message) -> None:
        """A message came. One from a server that this one does not know is as good as any other."""
        self._wake()
        term = self._state.term
        if message.term > term:
            if not self._enter_term_of(message):
                return
        elif message.term < term:
            self._answer_from_the_past(message)
            return
        if isinstance(message, VoteRequest):
            self._vote(message)
            return
        if isinstance(message, _FROM_LEADER) and isinstance(self._role, Candidate):
            self._become(Next.FOLLOWER)
        self._become(self._role.receive(message))

    def step_light(self, message: Message) -> bool:
        """A message came while the disk writes. Returns whether it was taken; if not, it has to wait for `step`."""
        if (
            message.term != self._state.term
            or not isinstance(message, _LIGHT)
            or isinstance(self._role, Candidate)
        ):
            return False
        self._wake()
        self._become(self._role.receive(message))
        return True

    def tick_light(self) -> None:
        """One unit of time has passed while the disk writes: it counts for a leader, from whom others want to hear."""
        if isinstance(self._role, Leader):
            self.tick()

    def light_messages(self) -> Sequence[Message]:
        """What may leave while the disk writes."""
        state = self._state
        if self._durable != (state.term, state.vote):
            return ()  # Nothing may be said in a term that could be forgotten.
        if isinstance(self._role, Leader):
            self._role.flush()
        messages, state.messages = state.messages, []
        return messages

    def _enter_term_of(self, message: Message) -> bool:
        """A message of a later term: go on in that term (section 3.3), unless it is only talk of one.

        Returns whether the message is to be looked at.
        """
        match message:
            case VoteRequest(pre=pre, transfer=transfer):
                if not transfer and self._role.hears_leader():
                    return False  # Nobody who hears the leader helps to depose it (4.2.3).
                if pre:
                    return True
            case VoteReply(pre=True, granted=True):
                return True
            case _:
                pass
        self._enter_term(message.term, vote=None)
        self._role = Follower(self._state)
        return True

    def _answer_from_the_past(self, message: Message) -> None:
        """Tell the sender of a message of an earlier term what term it is, if it could not go on otherwise.

        A leader that was cut off would not be deposed by anyone's campaign, since PreVote keeps terms low; and a server
        that is ahead in its term, but has lost its election, would never follow it.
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
        """Give the vote of this term to the first who asks with a log that lacks nothing (sections 3.4, 3.6.1)."""
        state = self._state
        if request.pre and request.term > state.term:
            may = True
        else:
            may = state.vote == request.sender or (state.vote is None and state.leader is None)
        granted = may and state.log.is_up_to_date(request.last_index, request.last_term)
        if granted and not request.pre:
            state.vote = request.sender
            if isinstance(self._role, Follower):
                self._role.wait_again()
        # A grant has the term that was asked for; a refusal tells the candidate if it is behind.
        term = request.term if granted else state.term
        state.replies.append(VoteReply(state.id, request.sender, term, granted, request.pre))

    def _become(self, next_: Next | None) -> None:
        """Change roles until the server has come to rest: a lone voter wins as soon as it asks."""
        state = self._state
        while next_ is not None:
            # A follower that goes without PreVote was asked to by its leader.
            transfer = isinstance(self._role, Follower)
            match next_:
                case Next.FOLLOWER:
                    state.leader = None
                    self._role = Follower(state)
                    next_ = None
                case Next.PRE_CANDIDATE | Next.CANDIDATE:
                    pre = next_ is Next.PRE_CANDIDATE
                    state.leader = None
                    if not pre:
                        self._enter_term(state.term + 1, vote=state.id)
                    candidate = Candidate(state, pre=pre, transfer=transfer and not pre)
                    self._role = candidate
                    next_ = candidate.outcome()
                case Next.LEADER:
                    state.leader = state.id
                    self._role = Leader(state)
                    next_ = None

    def _enter_term(self, term: int, vote: int | None) -> None:
        state = self._state
        state.term, state.vote, state.leader = term, vote, None

    # What is to be done

    def ready(self) -> Ready | None:
        """What is to be done, or None if there is nothing. To be done before anything else is asked or told.

        A leader may be asked to `propose` and to `read_index` meanwhile: others need not wait for its disk.
        """
        invariant(self._handed_out is None, "one Ready is dealt with before the next")
        state, log = self._state, self._state.log
        if isinstance(self._role, Leader):
            self._role.flush()
        term, vote, commit = state.term, state.vote, log.committed
        saved_term, saved_vote, saved_commit = self._saved
        voted = term != saved_term or vote != saved_vote
        # The hard state is written first. If nothing else were, a commit index that goes beyond what is durable by now
        # would commit old entries there, which this Ready replaces.
        kept_commit = saved_commit if state.installed else min(commit, log.stable)
        if not (
            state.messages
            or state.replies
            or log.stable < log.last_index
            or log.applied < commit
            or voted
            or state.reads
            or state.installed
            or kept_commit != saved_commit
        ):
            return None
        entries = log.entries(log.stable + 1, log.last_index)
        ready = Ready(
            HardState(term, vote, kept_commit) if voted or kept_commit != saved_commit else None,
            state.installed,
            entries,
            # Nothing may be said in a term that could be forgotten.
            [] if voted else state.messages,
            state.messages + state.replies if voted else state.replies,
            log.entries(log.applied + 1, commit),
            state.reads,
            bool(voted or entries or state.installed),
        )
        state.messages, state.replies, state.reads, state.installed = [], [], [], None
        self._saved = (term, vote, kept_commit)
        self._handed_out = (log.last_index, commit)
        return ready

    def advance(self) -> None:
        """All that the last Ready said is done."""
        invariant(self._handed_out is not None, "a Ready is advanced once")
        log = self._state.log
        log.stable, log.applied = self._handed_out or (0, 0)
        self._handed_out = None
        self._durable = self._saved[:2]
        if isinstance(self._role, Leader):
            self._role.advance_commit()
