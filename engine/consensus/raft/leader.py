"""A leader replicates its log, commits what a quorum has, serves reads and changes the membership.

Messages are deferred until `flush`, so that many proposals share one Append and many reads share one round of
heartbeats. `progress.py` tracks the followers, `reads.py` the waiting reads, and `core.py` the terms.
"""

from __future__ import annotations

from collections.abc import Mapping

from .membership import Change, ChangeKind
from .messages import (
    Append,
    AppendReply,
    ChangeProposal,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    Message,
    Proposal,
    Quiesce,
    ReadReply,
    ReadRequest,
    SnapshotReply,
    TimeoutNow,
)
from .progress import Phase, Progress
from .reads import Read, Reads
from .state import NextRole, ReadState, Reason, Refused, Settings, State

_IDLE_TIMEOUTS = 2
"""A leader quiesces after this many election timeouts without work."""


class Leader:
    """A `Leader` leads in the current term. `followers` has the progress of every other member."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._heartbeat_ticks_left = state.settings.heartbeat_ticks
        self._check_ticks_left = state.settings.election_ticks
        self._idle_ticks = 0
        self._reads = Reads()
        self._successor: int | None = None
        self._uncommitted_bytes = 0
        self._followers: dict[int, Progress] = {}
        self._sync_followers()
        state.append(EntryKind.EMPTY, b"")

    @property
    def _settings(self) -> Settings:
        """Return the server's current timeouts and flow control limits."""
        return self._state.settings

    @property
    def followers(self) -> Mapping[int, Progress]:
        """Return the replication progress of every other member, including learners, by server ID."""
        return self._followers

    @property
    def uncommitted_bytes(self) -> int:
        """Return the size of the commands that are accepted but not yet committed."""
        return self._uncommitted_bytes

    @property
    def has_committed(self) -> bool:
        """Return whether this leader has committed an entry of its term, so its commit index is current (6.4)."""
        return self._state.log.term_at(self._state.log.committed) == self._state.term

    # Time

    def hears_leader(self) -> bool:
        """Return True, because this server is the leader itself."""
        return True

    def reset_timer(self) -> None:
        """Restart the CheckQuorum timer."""
        self._check_ticks_left = self._settings.election_ticks + self._state.slack_ticks

    def wake(self) -> None:
        """Resume after quiescence: restart the idle and CheckQuorum timers, and send heartbeats."""
        self._idle_ticks = 0
        self.reset_timer()
        self._send_heartbeats()

    def tick(self) -> NextRole | None:
        """Send heartbeats or quiesce when due. Return FOLLOWER if no quorum was heard in time, else None."""
        self._idle_ticks = self._idle_ticks + 1 if self._is_idle() else 0
        self._check_ticks_left -= 1
        if self._check_ticks_left <= 0:
            self.reset_timer()
            self._successor = None  # A transfer that took so long has failed (section 3.10).
            if not self._check_quorum():
                return NextRole.FOLLOWER
        self._heartbeat_ticks_left -= 1
        if self._heartbeat_ticks_left > 0:
            return None
        if self._idle_ticks >= _IDLE_TIMEOUTS * self._settings.election_ticks:
            self._quiesce()
        else:
            self._send_heartbeats()
        return None

    def _is_idle(self) -> bool:
        """Return whether heartbeats are unnecessary. Learners need them, as a restarted one never seeks a leader."""
        state, last = self._state, self._state.log.last_index
        return (
            state.may_quiesce
            and state.announced_commit == last
            and self._successor is None
            and not (self._reads.any_new or self._reads.any_waiting or state.log.memberships.latest.learners)
            and all(progress.match == last for progress in self._followers.values())
        )

    def _quiesce(self) -> None:
        """Stop ticking, and tell all followers to expect no heartbeats until there is work."""
        state = self._state
        state.is_quiescent = True
        state.messages += [
            Quiesce(state.id, follower, state.term, state.announced_commit) for follower in self._followers
        ]

    def _check_quorum(self) -> bool:
        """Return whether a quorum has been heard from since the last call (CheckQuorum, section 6.2)."""
        active = [follower for follower, progress in self._followers.items() if progress.active]
        for progress in self._followers.values():
            progress.active = False
        return self._state.log.memberships.latest.is_quorum([self._state.id, *active])

    # Requests

    def propose(self, kind: EntryKind, data: bytes) -> None:
        """Append an entry to the log. Raises Refused during a leadership transfer, or if too much is uncommitted."""
        if self._successor is not None:
            raise Refused(Reason.TRANSFER)
        if (
            self._uncommitted_bytes
            and self._uncommitted_bytes + len(data) > self._settings.uncommitted_bytes_max
        ):
            raise Refused(Reason.OVERLOADED)
        self._uncommitted_bytes += len(data)
        self._idle_ticks = 0
        self._state.append(kind, data)

    def change(self, change: Change) -> None:
        """Append a membership change, which takes effect immediately (section 4.1). Raises Refused."""
        state, memberships = self._state, self._state.log.memberships
        if not self.has_committed:
            # Otherwise two leaders could have uncommitted changes at the same time, whose quorums need not overlap.
            # This flaw of the algorithm was found in 2015.
            raise Refused(Reason.TOO_EARLY)
        if memberships.latest_index > state.log.committed:
            raise Refused(Reason.CHANGE_PENDING)
        after = change.applied_to(memberships.latest)
        if after is None:
            raise Refused(Reason.NO_CHANGE)
        if change.server == state.id:
            # A leader that removed itself would have to keep leading until the removal is committed (section 4.2.2).
            self.transfer(max(after.voters, key=lambda voter: self._followers[voter].match))
            raise Refused(Reason.LEADER)
        if change.kind is ChangeKind.PROMOTE and not self._has_caught_up(change.server):
            raise Refused(Reason.BEHIND)
        self.propose(EntryKind.MEMBERSHIP, after.encoded())
        self._sync_followers()

    def transfer(self, to: int) -> None:
        """Transfer leadership to another voter (section 3.10). Raises Refused."""
        if to == self._state.id or to not in self._state.log.memberships.latest.voters:
            raise Refused(Reason.NOT_A_VOTER)
        if self._successor is not None:
            raise Refused(Reason.TRANSFER)
        self._successor = to
        self.reset_timer()
        self._hand_over_if_ready(to, self._followers[to])

    def read(self, requester: int, context: int) -> None:
        """Queue a request for a read index (section 6.4)."""
        self._reads.add(Read(requester, context))
        self._idle_ticks = 0

    def _has_caught_up(self, learner: int) -> bool:
        """Return whether a learner is current enough not to delay commits (section 4.2.1)."""
        progress = self._followers[learner]
        return progress.phase is Phase.REPLICATE and progress.match >= self._state.log.committed

    def _sync_followers(self) -> None:
        """Start tracking the replication progress of new members, and stop tracking removed ones."""
        others = self._state.log.memberships.latest.members - {self._state.id}
        for follower in self._followers.keys() - others:
            del self._followers[follower]
        for follower in sorted(others - self._followers.keys()):
            # A new follower starts as active, so that CheckQuorum does not miss it before it can reply.
            self._followers[follower] = Progress(self._state.log.last_index + 1, active=True)

    # Messages

    def receive(self, message: Message) -> NextRole | None:
        """Handle a member's reply or forwarded request, and mark it as active. Always return None."""
        progress = self._followers.get(message.sender)
        if progress is None:
            return None  # The sender is not a member.
        progress.active = True
        match message:
            case AppendReply(accepted=True):
                self._on_append_accepted(message, progress)
            case AppendReply():
                self._on_append_rejected(message, progress)
            case HeartbeatReply():
                self._on_heartbeat_reply(message, progress)
            case SnapshotReply():
                self._on_chunk_request(message, progress)
            case _:
                self._handle_forwarded(message)
        return None

    def _handle_forwarded(self, request: Message) -> None:
        """Handle a request forwarded by a follower. A rejected request gets no reply, and will be retried."""
        try:
            match request:
                case Proposal():
                    self.propose(EntryKind.COMMAND, request.data)
                case ChangeProposal():
                    self.change(request.change)
                case ReadRequest():
                    self.read(request.sender, request.context)
                case _:
                    pass
        except Refused:
            pass

    def _on_append_accepted(self, message: AppendReply, progress: Progress) -> None:
        """Advance a follower's match index and the commit index, and continue a leadership transfer to it."""
        progress.accepted(message.index)
        self.advance_commit()
        if message.sender == self._successor:
            self._hand_over_if_ready(message.sender, progress)

    def _on_append_rejected(self, message: AppendReply, progress: Progress) -> None:
        """Move a follower's next index back after it rejected an Append, using its hint to skip whole terms."""
        agreeing, _ = self._state.log.last_possible_match(message.hint_index, message.hint_term)
        progress.rejected(message.index, agreeing)

    def _on_heartbeat_reply(self, message: HeartbeatReply, progress: Progress) -> None:
        """Count a heartbeat reply towards waiting reads, and resume sending to the follower if it lags."""
        progress.paused = False
        progress.round = max(progress.round, message.round)
        self._serve_reads()
        if progress.phase is Phase.SNAPSHOT:
            self._send_chunk(message.sender, progress)
        elif progress.phase is Phase.REPLICATE and progress.match < self._state.log.last_index:
            # An Append may have been lost. If so, the follower rejects this empty one.
            self._send_append(message.sender, progress, empty=True)

    def _on_chunk_request(self, message: SnapshotReply, progress: Progress) -> None:
        """Send the snapshot chunk at the offset that a follower asks for, unless the request is outdated."""
        snapshot = progress.snapshot
        if (
            snapshot is not None
            and snapshot.index == message.last_index
            and progress.offset != message.offset
        ):
            progress.offset = min(message.offset, len(snapshot.data))
            self._send_chunk(message.sender, progress)

    def _hand_over_if_ready(self, to: int, progress: Progress) -> None:
        """Tell the successor to campaign at once (TimeoutNow), if it has the whole log."""
        if progress.match == self._state.log.last_index:
            self._state.messages.append(TimeoutNow(self._state.id, to, self._state.term))

    # Committing

    def advance_commit(self) -> None:
        """Commit the entries of this term that a quorum has (sections 3.5, 3.6.2). Locally, only durable ones count."""
        state, log = self._state, self._state.log
        voters = log.memberships.latest.voters
        matches = sorted(log.stable if id_ == state.id else self._followers[id_].match for id_ in voters)
        agreed = matches[-log.memberships.latest.quorum]
        if agreed > log.committed and self._may_count(agreed):
            for entry in log.entries(log.committed + 1, agreed):
                self._uncommitted_bytes -= len(entry.data)
            # The entries of earlier leaders were not counted.
            self._uncommitted_bytes = max(0, self._uncommitted_bytes)
            log.commit_to(agreed)

    def _may_count(self, index: int) -> bool:
        """Return whether an entry is from the current term, so that a quorum of replicas commits it (3.6.2)."""
        return self._state.log.term_at(index) == self._state.term

    def _serve_reads(self) -> None:
        """Give their read index to the waiting reads for which a quorum has confirmed this server's leadership."""
        if not self._reads.any_waiting:
            return
        state, membership = self._state, self._state.log.memberships.latest
        rounds = sorted(
            self._reads.round if id_ == state.id else self._followers[id_].round for id_ in membership.voters
        )
        for index, read in self._reads.confirmed(rounds[-membership.quorum]):
            if read.requester == state.id:
                state.reads.append(ReadState(read.context, index))
            else:
                state.messages.append(ReadReply(state.id, read.requester, state.term, read.context, index))

    # Sending

    def flush(self) -> None:
        """Send the pending entries, commit index and round of heartbeats."""
        log, announced, settings = self._state.log, self._state.announced_commit, self._settings
        for follower, progress in self._followers.items():
            while progress.is_due(log.last_index, settings):
                self._send_append(follower, progress)
            if progress.phase is Phase.REPLICATE and progress.commit_sent < min(announced, progress.next - 1):
                self._send_append(follower, progress, empty=True)
        if self._reads.any_new and self.has_committed:
            self._reads.begin_round(log.committed)
            self._send_heartbeats()
            self._serve_reads()

    def _send_heartbeats(self) -> None:
        """Queue a heartbeat with the commit index and read round for each follower, and restart the timer."""
        state, commit, round_ = self._state, self._state.announced_commit, self._reads.round
        self._heartbeat_ticks_left = self._settings.heartbeat_ticks
        for follower, progress in self._followers.items():
            state.messages.append(
                Heartbeat(state.id, follower, state.term, min(progress.match, commit), round_)
            )

    def _send_append(self, to: int, progress: Progress, *, empty: bool = False) -> None:
        """Send the next entries, or none with `empty`. Send a snapshot if the follower needs compacted entries."""
        state, log = self._state, self._state.log
        previous = progress.next - 1
        previous_term = log.term_at(previous)
        if previous_term is None:
            progress.begin_snapshot(log.snapshot)
            self._send_chunk(to, progress)
            return
        # A probe for where the logs diverge has no entries, which would be resent in vain with each heartbeat.
        is_probe = progress.phase is Phase.PROBE
        entries = () if empty or is_probe else log.batch(progress.next, self._settings.append_bytes_max)
        last = previous + len(entries)
        state.messages.append(
            Append(state.id, to, state.term, previous, previous_term, state.announced_commit, entries)
        )
        progress.sent(last, sum(len(entry.data) for entry in entries))
        progress.commit_sent = max(progress.commit_sent, min(last, state.announced_commit))

    def _send_chunk(self, to: int, progress: Progress) -> None:
        """Send the snapshot chunk that the follower needs next."""
        state, snapshot, offset = self._state, progress.snapshot, progress.offset
        if snapshot is not None:
            piece = snapshot.data[offset : offset + self._settings.snapshot_chunk_bytes]
            state.messages.append(
                InstallSnapshot(
                    state.id,
                    to,
                    state.term,
                    snapshot.index,
                    snapshot.term,
                    snapshot.membership,
                    offset,
                    len(snapshot.data),
                    piece,
                )
            )
