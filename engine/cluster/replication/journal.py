"""The journal is a node's interface to the Raft log. It tracks what is committed, and which thread applies it.

On the primary, a session appends a record, waits for its commit, and applies it from its open DuckDB transaction. It
can learn the outcome even after a failover. `take` hands all other committed records to the replay.

Each committed record is applied once, and never before those that it may depend on. If `wait` times out and the record
commits after all, the replay applies it. `position` never decreases. See `raft` for consensus, `replay.py` for applying
records, `barriers.py` for reads, `ack_policy.py` for replication modes, and `replica.py` for compaction.
"""

from __future__ import annotations

import threading
import time
from bisect import bisect
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack

from ... import interruption
from ...consensus.raft.core import Ready
from ...consensus.raft.driver import TICK_S, Driver, Status, Storage, Transport
from ...consensus.raft.messages import Entry, EntryKind, Snapshot
from ...consensus.raft.state import Reason, Refused, Settings
from ...errors import Error, OperationalError
from ...tasks import Wake
from ...wal.log_clock import LogClock
from .ack_policy import AckPolicy
from .barriers import Barriers
from .failures import BaseBackupNeededError, not_primary, not_yet_visible, too_few_acknowledged
from .pacer import ReplayPacer
from .records import PROGRESS, Change, Kind, Record, decode, encode, head_of, time_of
from .ticket import Ticket

COMMIT_TIMEOUT_S = 10.0
"""A session waits at most this long for the outcome of its commit."""
_ELECTIONS = 4
"""Without a leader, a session waits this many election timeouts. An election takes one or two."""
_BACKOFF_S = 0.005
"""An append pauses this long when too much data is uncommitted."""
_IN_FLIGHT_BYTES = 2 << 20
"""Loads pause above this many uncommitted bytes, so a commit waits for at most this plus one load record."""
_POLL_S = 0.002
"""A commit polls for more replica acknowledgments at this interval."""
_PROGRESS_WAIT_S = 2.0
"""A reader waits this long for a replay that is progressing, since each retry would need a later index."""
_SAMPLE_ENTRIES = 10_000
"""About this many entries are sampled to estimate a replica's lag, ten times a second."""
SETTINGS = Settings(trailing_entries=50_000, trailing_bytes_max=64 << 20)
"""A node that restarts, or was unreachable for a minute, should not need a base backup."""


class Journal:
    """This is a node's thread-safe Raft log. Each tick and status change calls `on_status`, which must not block."""

    def __init__(
        self,
        id_: int,
        storage: Storage,
        transport: Transport,
        *,
        settings: Settings | None = None,
        tick_s: float = TICK_S,
        on_status: Callable[[Status], None] = lambda _: None,
        clock: LogClock | None = None,
    ) -> None:
        self.ack_policy = AckPolicy()
        self.pacing = ReplayPacer()
        self._on_status = on_status
        self.appending = threading.RLock()
        """This lock keeps the parts of a record adjacent, and also commits that are applied together.

        A MARK between those would deadlock: it waits for the first, which waits for the others.
        """
        self._has_loose_parts = False
        """This is set if the log ends with parts of a record whose last entry was rejected."""
        self.may_load: Callable[[], bool] = lambda: True
        """This callback returns False while loads must wait for replicas to catch up."""
        self._loading = threading.Lock()
        """A load holds this lock while it waits for capacity and appends."""
        self._guard = threading.Lock()
        """This lock protects the attributes below."""
        self._progress = threading.Condition(self._guard)
        """This is notified when `position`, the status or the durable index changes."""
        self._work = threading.Condition(self._guard)
        """This is notified when there may be records to replay."""
        self._is_woken = False
        """This makes `take` return even without records."""
        self._term_and_leader: tuple[int, int | None] = (0, None)
        """This holds the term and leader of the last status."""
        self._tickets: dict[int, Ticket] = {}
        self._applying: dict[int, int] = {}
        """This maps each record that a session or the replay is applying to its `Change.begins_at`."""
        self._backlog: deque[Change] = deque()
        self._open_transactions: dict[str, list[tuple[int, bytes, tuple[bytes, ...]]]] = {}
        """This holds the OPERATIONS of open transactions, as (first index, entry, parts)."""
        self._parts: list[Entry] = []
        """These are the parts of an incomplete record."""
        self._catalogs: set[int] = set()
        """These CATALOG records are committed but not yet applied."""
        self._marks: set[int] = set()
        """These MARKs are pending, so no later record may become visible."""
        self._delivered = self._compacted = storage.read().snapshot.index
        self._delivered_term = 0
        self._open_term = 0
        """Sessions may append in this term, or not at all if it is 0."""
        self._abandoned_index = 0
        """No session may append until everything up to this index is applied or known to be lost."""
        self._durable = 0
        self._has_diverged = False
        self.led_s = time.monotonic()
        """A leader was last known at this time. Like all status, it stalls while the log's disk hangs."""
        self._compaction: int | None = None
        self._failure: Error | None = None
        self.size_bytes = self.size_entries = 0
        """These count what was committed since the last compaction."""
        self.clock = clock or LogClock()
        self.archived: int | None = None
        """The archive is done up to this index. Without one, records omit timestamps, so all nodes can read them."""
        self._is_closed = False
        self.settings = settings or SETTINGS
        self.driver = Driver(id_, storage, self, transport, settings=self.settings, tick_s=tick_s)
        self.barriers = Barriers(self.driver)

    def start(self) -> None:
        """Start participating in Raft."""
        self.driver.start()

    def close(self) -> None:
        """Stop participating in Raft, and wake all waiters."""
        self.driver.close()

    # For sessions on the primary

    def append(self, record: Record) -> int:
        """Append a record and return its index. Raises NotPrimaryError.

        Loads wait here for lagging replicas and earlier records, which bounds the queue ahead of a commit. After a
        COMMIT or CATALOG, the caller must `wait` for the record, apply it, and call `applied`.
        """
        placed: list[Entry] = []
        # No term is opened while a transaction of an earlier one can still get here (`replica.py`).
        term = self._open_term

        def note(entry: Entry) -> None:
            placed.append(entry)
            with self._guard:
                if record.kind in (Kind.COMMIT, Kind.CATALOG):
                    self._tickets[entry.index] = Ticket(entry.term)
                    if not self._open_term:  # An earlier record has just been abandoned.
                        self._abandon_from(entry.index)
                elif record.kind is Kind.MARK:
                    self._marks.add(entry.index)  # Record it now, or an ASYNC commit could overtake it.

        with ExitStack() as held:
            if record.kind is Kind.OPERATIONS:
                held.enter_context(self._loading)
                self._throttle_load(term)
            held.enter_context(self.appending)
            if self._has_loose_parts:  # They would be mistaken for parts of this record.
                self._append(next(encode(Record(Kind.ABORT))), term, lambda _: None)
                self._has_loose_parts = False
            *parts, last = encode(record, 0 if self.archived is None else self.clock.next_us())
            for part in parts:
                self._append(part, term, lambda _: None)
                self._has_loose_parts = True
            self._append(last, term, note)
            self._has_loose_parts = False
        return placed[0].index

    def _throttle_load(self, term: int) -> None:
        """Pause a bulk write while too much of the Raft log is uncommitted or replicas lag. Others may append."""
        while (
            (self.driver.uncommitted_bytes() > _IN_FLIGHT_BYTES or not self.may_load())
            and self.is_open(term)
            and not self._is_closed
            and not interruption.is_cancel_requested()
        ):
            time.sleep(_BACKOFF_S)

    def mark_asynchronous(self, index: int) -> None:
        """Let a record be visible and acknowledged once it is locally durable. Call this before `wait`."""
        with self._guard:
            self._tickets[index].may_be_early = True

    def would_block(self, size_bytes: int) -> bool:
        """Return whether `append` might have to wait for earlier records to be committed."""
        return self._loading.locked() or self.driver.uncommitted_bytes() + size_bytes > _IN_FLIGHT_BYTES

    def when_decided(self, index: int, wake: Wake) -> None:
        """Call `wake` when a record's outcome is known, or at once for an asynchronous commit."""
        ticket = self._tickets[index]
        if ticket.may_be_early:
            wake()
        else:
            ticket.resolved.subscribe(wake)

    def may_apply(self, index: int) -> bool:
        """Return whether Raft has committed a record, and no earlier snapshot marker in the log delays applying it."""
        with self._guard:
            return bool(self._tickets[index].committed) and self._has_no_prior_mark(index)

    def wait(self, index: int) -> None:
        """Wait until Raft commits a record (if asynchronous: until local fsync), and earlier snapshots are taken.

        Raises NotPrimaryError if it will never commit. Raises OperationalError (40003) if the outcome or a MARK's
        snapshot, which must exclude the record, takes too long; the replay then applies the record if it commits.
        """
        with self._guard:
            ticket = self._tickets[index]
            if ticket.may_be_early:

                def is_shown() -> bool:
                    return self._durable >= index and self._has_no_prior_mark(index)

                self._progress.wait_for(lambda: ticket.resolved.is_set or is_shown(), COMMIT_TIMEOUT_S)
                if not ticket.resolved.is_set and is_shown():
                    ticket.is_early = True
                    self._applying[index] = index
                    return
        ticket.resolved.wait(COMMIT_TIMEOUT_S)
        with self._guard:
            if not ticket.resolved.is_set:
                self._abandon_from(index)
            has_its_turn = ticket.change is None or self._wait_for_prior_snapshots(ticket, ticket.change)
            del self._tickets[index]
        if ticket.committed is None:
            raise too_few_acknowledged()
        if not ticket.committed:
            raise not_primary("another node became the primary before the change was committed")
        if not has_its_turn:
            raise not_yet_visible()

    def _wait_for_prior_snapshots(self, ticket: Ticket, change: Change) -> bool:
        """Return whether snapshots due before a commit are taken in time. If not, queue the commit for replay."""

        def is_decided() -> bool:
            return ticket.is_overtaken or self._is_closed or self._has_no_prior_mark(change.index)

        self._progress.wait_for(is_decided, COMMIT_TIMEOUT_S)
        if ticket.is_overtaken or not self._has_no_prior_mark(change.index):
            self._hand_to_replay(change)
            return False
        return True

    def is_acknowledged(self, index: int, modes: Collection[str]) -> bool:
        """Return whether a record is committed, and a quorum satisfies these replication modes without more acks."""
        status = self.driver.status()
        replicas = len(status.membership.voters) // 2
        is_alone = status.leads and not status.matches
        return index <= self._delivered and (is_alone or self.ack_policy.is_met_by(replicas, modes))

    def acknowledge(self, index: int, modes: Collection[str] = ()) -> None:
        """Wait until as many replicas have the log up to `index` as these modes require.

        The wait also ends if this node loses the leadership, and so cannot track replicas, or if the statement is
        canceled. The commit stands, but need not wait for a replica whose disk hangs.
        """
        while (status := self.driver.status()).leads:
            if self._is_closed or interruption.is_cancel_requested():
                break
            if self.ack_policy.has_enough(index, status.matches, modes):
                break
            time.sleep(_POLL_S)

    def _has_no_prior_mark(self, index: int) -> bool:
        """Return whether every snapshot that the Raft log requests up to `index` has been taken on this node."""
        return all(mark > index for mark in self._marks)

    def wait_for_async_commits(self, index: int) -> None:
        """Wait until all asynchronous commits up to `index` are committed by Raft.

        Raises OperationalError on timeout, because unreplicated data must not reach a shard file.
        """
        with self._progress:
            if not self._progress.wait_for(
                lambda: not any(at <= index and ticket.is_early for at, ticket in self._tickets.items()),
                COMMIT_TIMEOUT_S,
            ):
                raise OperationalError(
                    "cannot checkpoint: too few nodes have acknowledged the commits", sqlstate="57P03"
                )

    def leave(self, index: int, record: Record) -> None:
        """Hand a committed record that its session cannot apply to the replay, which keeps trying."""
        *parts, data = encode(record)
        with self._guard:
            self._hand_to_replay(Change(index, self._applying[index], data, tuple(parts)))

    def _hand_to_replay(self, change: Change) -> None:
        """Have the replay thread apply a committed record and all later ones instead of their sessions."""
        del self._applying[change.index]
        self._backlog.insert(bisect([change.index for change in self._backlog], change.index), change)
        self._abandon_from(change.index)
        for index, ticket in self._tickets.items():
            ticket.is_overtaken = ticket.is_overtaken or index > change.index
        self._work.notify_all()

    def _abandon_from(self, first: int) -> None:
        """Block appends, and wake the sessions awaiting records from `first` on. Replay applies any that commit."""
        self._open_term, self._abandoned_index = 0, max([first, *self._tickets])
        for index, ticket in self._tickets.items():
            if index >= first and not ticket.is_early:
                ticket.resolved.set()

    def applied(self, index: int) -> None:
        """Record that the entry at `index` is applied and visible on this node."""
        with self._guard:
            self._applying.pop(index, None)
            self._catalogs.discard(index)
            self._marks.discard(index)
            self._progress.notify_all()
            if self._backlog:
                self._work.notify_all()
        if (status := self.driver.status()).leads and status.matches:
            self.driver.wake()  # Replicas may now make it visible.

    def read(self, index: int, transaction: str) -> Record:
        """Read back the writes that an open or prepared transaction logged at `index`. Raises NotPrimaryError."""
        last = self.driver.entry(index)
        is_command = last is not None and last.kind is EntryKind.COMMAND
        if last is None or not is_command or head_of(last.data) != (Kind.OPERATIONS, transaction):
            raise not_primary("another primary has replaced the writes of this transaction in the Raft log")
        return decode(last.data, [*self._parts_before(index)][::-1])

    def _parts_before(self, index: int) -> Iterator[bytes]:
        """Yield the parts of the record whose last entry is at `index`, latest first."""
        while (entry := self.driver.entry(index := index - 1)) is not None:
            if entry.kind is EntryKind.MEMBERSHIP:
                continue  # A membership change can come between any two parts.
            if entry.kind is EntryKind.EMPTY or head_of(entry.data)[0] is not Kind.PART:
                return
            yield entry.data

    # For the replay

    def take(self, limit: int, timeout_s: float) -> list[Change]:
        """Return up to `limit` records to replay, or none after a timeout or `wake_replay`. Call `applied` for each."""
        with self._guard:
            self._work.wait_for(lambda: self._is_woken or self._may_replay(), timeout_s)
            self._is_woken = False
            taken: list[Change] = []
            while len(taken) < limit and self._may_replay():
                taken.append(self._backlog.popleft())
            self._applying.update((change.index, change.begins_at) for change in taken)
            return taken

    def wake_replay(self) -> None:
        """Wake the replay thread from `take`, as a new leader or term also does."""
        with self._guard:
            self._wake_replay()

    def _wake_replay(self) -> None:
        """End the replay thread's pause or its wait for records. The caller holds `_guard`."""
        self._is_woken = True
        self.pacing.suspend_pacing()
        self._work.notify_all()

    def _may_replay(self) -> bool:
        """Return whether a record is queued, and no earlier one, which it may depend on, is still being applied."""
        return bool(self._backlog) and all(index > self._backlog[0].index for index in self._applying)

    # Progress

    @property
    def position(self) -> int:
        """Return the index up to which everything is applied on this node."""
        with self._guard:
            return self._position()

    @property
    def committed(self) -> int:
        """Return the commit index known to this node, which covers all that it has acknowledged."""
        with self._guard:
            return self._delivered

    @property
    def backlog(self) -> int:
        """Return the number of entries that are known to be committed but are not applied on this node."""
        with self._guard:
            return self._delivered - self._position()

    def wait_applied(self, index: int, timeout_s: float) -> bool:
        """Wait until all up to `index` is applied, or `timeout_s` passes without progress. Return whether it is."""
        ends_at = time.monotonic() + max(timeout_s, _PROGRESS_WAIT_S)
        with self._progress:
            position = self._position()
            while not self._progress.wait_for(lambda: self._position() >= index, timeout_s):
                before, position = position, self._position()
                if not timeout_s or position == before or time.monotonic() > ends_at:
                    return False
            return True

    def wait_catalog(self, index: int, timeout_s: float) -> bool:
        """Wait until all catalog changes up to `index` are applied, and return whether they are. Rows may lag."""
        with self._progress:
            return self._progress.wait_for(
                lambda: self._delivered >= index and all(at > index for at in self._catalogs), timeout_s
            )

    def _position(self) -> int:
        """Return the index up to which everything is applied on this node. The caller holds `_guard`."""
        first = self._backlog[0].index if self._backlog else self._delivered + 1
        return min([first, *self._applying]) - 1

    def is_open(self, term: int) -> bool:
        """Return whether this node accepts writes to the Raft log as the primary of `term`."""
        return self._open_term == term

    def has_leader_lease(self) -> bool:
        """Return whether strong reads can skip the barrier: the lease is held and earlier terms are applied."""
        return self.barriers.has_leader_lease() and self.is_open(self.driver.status().term)

    def open(self, term: int) -> bool:
        """Let sessions append in `term` if all earlier commits are applied, and return whether they may.

        Records that sessions abandoned in this term must be applied too.
        """
        with self._guard:
            if self._is_caught_up_for(term):
                self._open_term = term
            return self._open_term == term

    def is_caught_up_for(self, term: int) -> bool:
        """Return whether `term` has begun and every committed or abandoned record is applied, as `open` requires."""
        with self._guard:
            return self._is_caught_up_for(term)

    def _is_caught_up_for(self, term: int) -> bool:
        """Return whether `term` has begun and all committed or abandoned records are applied. Hold `_guard`."""
        return self._delivered_term == term and self._position() == self._delivered >= self._abandoned_index

    def failure(self) -> Error:
        """Return the error that stopped the journal."""
        return self._failure or OperationalError(
            self.driver.failure or "the Raft log is closed", sqlstate="58030"
        )

    def bytes_after(self, index: int) -> int:
        """Return the size of the uncompacted log after `index`, estimated by sampling if it is long."""
        entries = self.driver.entries_after(index)
        step = len(entries) // _SAMPLE_ENTRIES + 1
        return step * sum(len(entry.data) for entry in entries[::step])

    def oldest_needed_index(self) -> int:
        """Return the index of the first entry that an unapplied record needs."""
        with self._guard:
            waiting = [found[0][0] for found in self._open_transactions.values()]
            waiting += [part.index for part in self._parts[:1]]
            waiting += [change.begins_at for change in self._backlog]
            return min([self._position() + 1, *self._applying.values(), *waiting])

    def compact(self, index: int) -> None:
        """Request compaction of the log up to `index`, which this node's files must already cover."""
        self._compaction = index
        self.driver.wake()

    def _append(self, data: bytes, term: int, note: Callable[[Entry], None]) -> None:
        """Append one Raft entry, retrying while Raft is overloaded. Raises NotPrimaryError for other refusals."""
        while True:
            try:
                self.driver.append(data, term, note)
            except Refused as refused:
                if refused.reason is not Reason.OVERLOADED:
                    raise not_primary(refused.reason.value) from None
                time.sleep(_BACKOFF_S)
            else:
                return

    # The driver's thread calls the methods below.

    def installing(self, snapshot: Snapshot) -> None:
        """Reject a Raft snapshot, because files are transferred by base backup."""
        self._failure = BaseBackupNeededError(
            f"this node is missing Raft log entries before {snapshot.index + 1}, which the other nodes no "
            "longer have",
            hint="The node copies a base backup from another node when it restarts.",
        )
        raise self._failure

    def handing_over(self) -> None:
        """Drop the lease, because another node may start committing at any time."""
        self.barriers.give_up_lease()

    def deliver(self, ready: Ready) -> None:
        """Pass committed Raft entries to their sessions or the replay, and answer reads. Raise if the log diverged."""
        with self._guard:
            if ready.entries:
                self._durable = ready.entries[-1].index
            for entry in ready.committed:
                self._deliver(entry)
            if self._backlog:
                self._work.notify_all()
            self._progress.notify_all()
        self.barriers.on_replies(ready.reads)
        if self._has_diverged:
            self._failure = BaseBackupNeededError(
                "this node acknowledged asynchronous commits that no other node received",
                hint="These commits are lost. The node copies a base backup from another node when it restarts.",
            )
            raise self._failure

    def _deliver(self, entry: Entry) -> None:
        """Hand a committed entry to its waiting session or the replay, or buffer it until its transaction commits."""
        self._delivered, self._delivered_term = entry.index, entry.term
        self._marks.discard(entry.index)  # An entry of a later term may have replaced a MARK.
        self.size_entries += 1
        self.size_bytes += len(entry.data)
        if entry.kind is EntryKind.EMPTY:
            self._begin_term(entry.term)
        if entry.kind is not EntryKind.COMMAND:
            return
        kind, transaction = head_of(entry.data)
        if kind is Kind.PART:
            self._parts.append(entry)
            return
        if time_us := time_of(entry.data):
            self.clock.advance_to(time_us)
        begins_at = self._parts[0].index if self._parts else entry.index
        parts = tuple(part.data for part in self._parts)
        self._parts.clear()
        if kind is Kind.OPERATIONS:
            self._open_transactions.setdefault(transaction, []).append((begins_at, entry.data, parts))
            return
        earlier = self._open_transactions.pop(transaction, ()) if kind is not Kind.MARK else ()
        if kind is Kind.ABORT:
            return
        if earlier:
            begins_at = earlier[0][0]
        ticket = self._tickets.get(entry.index)
        if kind is Kind.MARK:
            self._marks.add(entry.index)
        elif kind is Kind.CATALOG and transaction != PROGRESS:
            self._catalogs.add(entry.index)
        found = tuple((data, before) for _, data, before in earlier)
        change = Change(entry.index, begins_at, entry.data, parts, found)
        if ticket is None or ticket.term != entry.term or ticket.resolved.is_set:
            self._backlog.append(change)
            if kind is not Kind.COMMIT:  # A query waits for a MARK, and DDL should show everywhere soon.
                self.pacing.suspend_pacing()
        elif ticket.is_early:
            del self._tickets[entry.index]
            if entry.index in self._applying:
                self._applying[entry.index] = begins_at
            self._progress.notify_all()
        else:
            self._applying[entry.index] = begins_at
            ticket.change = change
            ticket.resolve(committed=True)

    def _begin_term(self, term: int) -> None:
        """On a new Raft term, discard earlier primaries' uncommitted records, and fail the commits that await them."""
        self._open_transactions.clear()
        self._parts.clear()
        self._marks = {mark for mark in self._marks if mark < self._delivered}
        self._abandoned_index = 0
        self._wake_replay()
        for ticket in self._tickets.values():
            if ticket.term < term and not ticket.resolved.is_set:
                self._has_diverged = self._has_diverged or ticket.is_early
                ticket.resolve(committed=False)

    def shown(self) -> int | None:
        """Return this node's applied Raft index, which caps what replicas may expose, so none overtakes lease reads."""
        return self.position

    def snapshot(self) -> tuple[int, bytes] | None:
        """Pop the pending log compaction request as (index, b""), or None. The shard files are the snapshot."""
        index, self._compaction = self._compaction, None
        if index is None or index <= self._compacted:
            return None
        self._compacted = index
        self.size_bytes = self.size_entries = 0
        return index, b""

    def ticked(self, status: Status) -> None:
        """Track a tick or status change: wake waiters, and abandon pending commits after too long without a leader."""
        self.barriers.ticked(status)
        now_s = time.monotonic()
        if status.leader is not None:
            self.led_s = now_s
        with self._guard:
            if self._tickets and now_s - self.led_s > _ELECTIONS * self.driver.silence_s:
                self._abandon_from(min(self._tickets))  # The quorum is lost indefinitely.
            if self._term_and_leader != (status.term, status.leader):
                self._term_and_leader = status.term, status.leader
                self._wake_replay()
            self._progress.notify_all()
        self._on_status(status)

    def ended(self) -> None:
        """Wake all waiters, because the driver has stopped."""
        with self._guard:
            self._is_closed = True
            for ticket in self._tickets.values():
                ticket.resolved.set()
            self._progress.notify_all()
            self._wake_replay()
        self.barriers.ended()
