"""The log of a cluster, as the engine of one node uses it: what is committed, and who brings it into this node's files.

On the primary, a session appends a record, waits until it is committed, and then applies it itself: it has the changes
in an open DuckDB transaction. All else that is committed comes out of `take`, for the replay. So a session may still
learn what became of its commit on a node that was the primary.

Promises: every committed record is applied here once, by the session that waits for it or by the replay, and none is
replayed before those that it may build on. `wait` tells the truth: the record is committed, or it never will be, or
nobody knows in time, and then the replay gets it if it is committed after all. `position` never goes back.
Leaves to others: consensus (`raft`), what records do (`replay.py`), reads (`barriers.py`), how many
replicas must have a commit (`acknowledging.py`), when the log is compacted (`replica.py`).
"""

from __future__ import annotations

import threading
import time
from bisect import bisect
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack

from .. import interruption
from ..consensus.raft.core import Ready
from ..consensus.raft.driver import TICK_S, Driver, Status, Storage, Transport
from ..consensus.raft.messages import Entry, EntryKind, Snapshot
from ..consensus.raft.state import Reason, Refused, Settings
from ..errors import Error, InternalError, OperationalError
from ..storage.log_clock import LogClock
from ..tasks import Wake
from .acknowledging import Acknowledging
from .barriers import Barriers
from .failures import BaseBackupNeededError, not_primary, not_yet_visible, too_few_acknowledged
from .pacing import Pacing
from .records import PROGRESS, Change, Kind, Record, decode, encode, head_of, time_of
from .ticket import Ticket

OUTCOME_S = 10.0
"""How long a session waits to learn what became of its commit."""
_ELECTIONS = 4
"""For how many of the followers' patiences a session waits so while nobody leads: elections take one or two."""
_ROOM_S = 0.005
"""How long to let others be committed when too much is under way."""
_UNDER_WAY_BYTES = 2 << 20
"""Of loads that are not committed yet: a commit that comes then waits for so much, and for one record of a load."""
_LOOK_S = 0.002
"""How often to look whether more replicas have a commit."""
_MOVING_S = 2.0
"""How long to wait for what is being replayed: whoever asks anew would ask for more each time."""
_COUNTED = 10_000
"""How many entries are looked at to tell how much a replica lacks, ten times a second."""
SETTINGS = Settings(trailing_entries=50_000, trailing_bytes_max=64 << 20)
"""A node that starts again, or was cut off for a minute, should not need a copy of the whole database."""


class Journal:
    """Running between `start` and `close`. Safe for threads.

    on_status: told whenever time passes or the status changes, by a thread that must not be kept.
    """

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
        self.acknowledging = Acknowledging()
        self.pacing = Pacing()
        self._on_status = on_status
        self.appending = threading.RLock()
        """Held by whoever appends, so that the parts of a record are neighbours, or commits that are applied together:
        a MARK between them would wait for the first, and the first for the others."""
        self._has_loose_parts = False
        """Whether the log ends with parts of a record whose last entry was refused."""
        self.may_load: Callable[[], bool] = lambda: True
        """Whether loads may go on, or should wait until replicas have caught up."""
        self._loading = threading.Lock()
        """Held by the load whose turn it is to append, and to wait until it may."""
        self._guard = threading.Lock()
        """Guards what follows."""
        self._progress = threading.Condition(self._guard)
        """Notified when `position`, the status or what is durable has changed."""
        self._work = threading.Condition(self._guard)
        """Notified when there may be something to replay."""
        self._is_stirred = False
        """Whether `take` is to return although there is nothing."""
        self._led_by: tuple[int, int | None] = (0, None)
        """The term and the leader of the last status."""
        self._tickets: dict[int, Ticket] = {}
        self._applying: dict[int, int] = {}
        """Committed records that are being applied, by sessions or the replay, and where each begins (see Change)."""
        self._todo: deque[Change] = deque()
        self._earlier: dict[str, list[tuple[int, bytes, tuple[bytes, ...]]]] = {}
        """OPERATIONS of transactions that have not ended: index of the first part, entry, parts."""
        self._parts: list[Entry] = []
        """Of a record that has not ended."""
        self._catalogs: set[int] = set()
        """Committed CATALOGs that are not applied yet."""
        self._marks: set[int] = set()
        """MARKs whose turn is still to come: nothing behind them may be shown."""
        self._delivered = self._compacted = storage.read().snapshot.index
        self._delivered_term = 0
        self._open_term = 0
        """The term in which sessions may append; 0 for none."""
        self._given_up_to = 0
        """No session may append before everything up to here is applied, or is known to be lost."""
        self._durable = 0
        self._has_diverged = False
        self.led_s = time.monotonic()
        """When a leader was known last. It stands still while the disk of the log hangs, as all that is known does."""
        self._compaction: int | None = None
        self._failure: Error | None = None
        self.size_bytes = self.size_entries = 0
        """What was committed since the log was compacted."""
        self.clock = clock or LogClock()
        self.archived: int | None = None
        """Up to where an archive does not need the log. Records are dated only if there is one: all nodes read them."""
        self._is_closed = False
        self.settings = settings or SETTINGS
        self.driver = Driver(id_, storage, self, transport, settings=self.settings, tick_s=tick_s)
        self.barriers = Barriers(self.driver)

    def start(self) -> None:
        """Begin to take part."""
        self.driver.start()

    def close(self) -> None:
        """Take part no longer; whoever waits is told."""
        self.driver.close()

    # For sessions on the primary

    def append(self, record: Record) -> int:
        """Put a record into the log; its index. Raises NotPrimaryError.

        Loads wait here for lagging replicas and for earlier records, so that no commit queues behind much.
        Whoever appends a COMMIT or a CATALOG must `wait` for it, then apply it and say `applied`.
        """
        placed: list[Entry] = []
        # No term is opened while a transaction of an earlier one can still get here (`replica.py`).
        term = self._open_term

        def note(entry: Entry) -> None:
            placed.append(entry)
            with self._guard:
                if record.kind in (Kind.COMMIT, Kind.CATALOG):
                    self._tickets[entry.index] = Ticket(entry.term)
                    if not self._open_term:  # An earlier record was given up meanwhile.
                        self._give_up(entry.index)
                elif record.kind is Kind.MARK:
                    self._marks.add(entry.index)  # Now: a commit that waits for nobody could overtake it.

        with ExitStack() as held:
            if record.kind is Kind.OPERATIONS:
                held.enter_context(self._loading)
                self._wait_for_room(term)
            held.enter_context(self.appending)
            if self._has_loose_parts:  # Else they would be taken for parts of this record.
                self._append(next(encode(Record(Kind.ABORT))), term, lambda _: None)
                self._has_loose_parts = False
            *parts, last = encode(record, 0 if self.archived is None else self.clock.next_us())
            for part in parts:
                self._append(part, term, lambda _: None)
                self._has_loose_parts = True
            self._append(last, term, note)
            self._has_loose_parts = False
        return placed[0].index

    def _wait_for_room(self, term: int) -> None:
        """Return when a load may go on, or cannot any more. Nobody else waits meanwhile."""
        while (
            (self.driver.uncommitted_bytes() > _UNDER_WAY_BYTES or not self.may_load())
            and self.is_open(term)
            and not self._is_closed
            and not interruption.is_asked_to_stop()
        ):
            time.sleep(_ROOM_S)

    def need_not_wait(self, index: int) -> None:
        """The record at an index may be shown and acknowledged once it is durable here; say so before `wait`."""
        with self._guard:
            self._tickets[index].may_be_early = True

    def would_block(self, size_bytes: int) -> bool:
        """Return whether `append` might have to wait for earlier records to be committed."""
        return self._loading.locked() or self.driver.uncommitted_bytes() + size_bytes > _UNDER_WAY_BYTES

    def when_decided(self, index: int, wake: Wake) -> None:
        """Have a callback called when the outcome of a record is known, or at once if `wait` does not need that."""
        ticket = self._tickets[index]
        if ticket.may_be_early:
            wake()
        else:
            ticket.told.subscribe(wake)

    def may_apply(self, index: int) -> bool:
        """Return whether `wait` would succeed at once."""
        with self._guard:
            return bool(self._tickets[index].committed) and self._is_behind_no_mark(index)

    def wait(self, index: int) -> None:
        """Return when the record at an index is committed, and all MARKs before it were looked at: what they see must
        not have it.

        Raises NotPrimaryError if it never will be, and OperationalError (40003) if nobody knows in time, or a MARK does
        not have its turn in time: then the replay applies the record behind it.
        """
        with self._guard:
            ticket = self._tickets[index]
            if ticket.may_be_early:

                def is_shown() -> bool:
                    return self._durable >= index and self._is_behind_no_mark(index)

                self._progress.wait_for(lambda: ticket.told.is_set or is_shown(), OUTCOME_S)
                if not ticket.told.is_set and is_shown():
                    ticket.is_early = True
                    self._applying[index] = index
                    return
        ticket.told.wait(OUTCOME_S)
        with self._guard:
            if not ticket.told.is_set:
                self._give_up(index)
            has_its_turn = ticket.change is None or self._may_be_shown(ticket, ticket.change)
            del self._tickets[index]
        if ticket.committed is None:
            raise too_few_acknowledged()
        if not ticket.committed:
            raise not_primary("another node became the primary before the change was committed")
        if not has_its_turn:
            raise not_yet_visible()

    def _may_be_shown(self, ticket: Ticket, change: Change) -> bool:
        """Wait for the MARKs before a committed record. If that takes too long, the replay gets it."""

        def is_decided() -> bool:
            return ticket.is_overtaken or self._is_closed or self._is_behind_no_mark(change.index)

        self._progress.wait_for(is_decided, OUTCOME_S)
        if ticket.is_overtaken or not self._is_behind_no_mark(change.index):
            self._leave(change)
            return False
        return True

    def is_acknowledged(self, index: int, modes: Collection[str]) -> bool:
        """Return whether the quorum that has committed a record is all that these modes ask for."""
        status = self.driver.status()
        replicas = len(status.membership.voters) // 2
        is_alone = status.leads and not status.matches
        return index <= self._delivered and (is_alone or self.acknowledging.is_met_by(replicas, modes))

    def acknowledge(self, index: int, modes: Collection[str] = ()) -> None:
        """Return when as many replicas have what is committed up to an index as these modes ask for.

        It does so, too, when this node leads no longer: then others have it, and nobody here can tell which; and when
        the statement is asked to stop. It cannot any more, but need not wait for a replica whose disk hangs.
        """
        while (status := self.driver.status()).leads:
            if self._is_closed or interruption.is_asked_to_stop():
                break
            if self.acknowledging.has_enough(index, status.matches, modes):
                break
            time.sleep(_LOOK_S)

    def _is_behind_no_mark(self, index: int) -> bool:
        return all(mark > index for mark in self._marks)

    def wait_for_early(self, index: int) -> None:
        """Return when all is committed that was acknowledged before it was, up to an index.

        Raises OperationalError if it is not in time: what no other node has may not come into a file.
        """
        with self._progress:
            if not self._progress.wait_for(
                lambda: not any(at <= index and one.is_early for at, one in self._tickets.items()), OUTCOME_S
            ):
                raise OperationalError(
                    "cannot checkpoint: too few nodes have acknowledged the commits", sqlstate="57P03"
                )

    def leave(self, index: int, record: Record) -> None:
        """A committed record cannot be applied by its session now: the replay does it, however long that takes."""
        *parts, data = encode(record)
        with self._guard:
            self._leave(Change(index, self._applying[index], data, tuple(parts)))

    def _leave(self, change: Change) -> None:
        del self._applying[change.index]
        self._todo.insert(bisect([one.index for one in self._todo], change.index), change)
        self._give_up(change.index)
        for index, ticket in self._tickets.items():
            ticket.is_overtaken = ticket.is_overtaken or index > change.index
        self._work.notify_all()

    def _give_up(self, first: int) -> None:
        """Leave a record to the replay, if it is committed after all, and all behind it: they must not overtake it."""
        self._open_term, self._given_up_to = 0, max([first, *self._tickets])
        for index, ticket in self._tickets.items():
            if index >= first and not ticket.is_early:
                ticket.told.set()

    def applied(self, index: int) -> None:
        """A record was applied here, and others can see it."""
        with self._guard:
            self._applying.pop(index, None)
            self._catalogs.discard(index)
            self._marks.discard(index)
            self._progress.notify_all()
            if self._todo:
                self._work.notify_all()
        if (status := self.driver.status()).leads and status.matches:
            self.driver.wake()  # Now others may show it.

    def read(self, index: int) -> Record:
        """OPERATIONS of a transaction that has not ended, by the index of its record."""
        last = self.driver.entry(index)
        if last is None:
            raise InternalError(
                f"the Raft log was compacted up to entry {index}, whose transaction has not ended"
            )
        return decode(last.data, [*self._parts_before(index)][::-1])

    def _parts_before(self, index: int) -> Iterator[bytes]:
        """The parts of the record whose last entry is at an index, latest first."""
        while (entry := self.driver.entry(index := index - 1)) is not None:
            if entry.kind is EntryKind.MEMBERSHIP:
                continue  # Who belongs to the cluster may change between any two.
            if entry.kind is EntryKind.EMPTY or head_of(entry.data)[0] is not Kind.PART:
                return
            yield entry.data

    # For the replay

    def take(self, most: int, timeout_s: float) -> list[Change]:
        """The next records to replay, up to `most`; none if the time is up or it is stirred. `applied` ends each."""
        with self._guard:
            self._work.wait_for(lambda: self._is_stirred or self._may_replay(), timeout_s)
            self._is_stirred = False
            taken: list[Change] = []
            while len(taken) < most and self._may_replay():
                taken.append(self._todo.popleft())
            self._applying.update((change.index, change.begins_at) for change in taken)
            return taken

    def stir(self) -> None:
        """Have `take` return: whoever replays has something to look at. A new leader or term does so, too."""
        with self._guard:
            self._stir()

    def _stir(self) -> None:
        self._is_stirred = True
        self.pacing.hurry()
        self._work.notify_all()

    def _may_replay(self) -> bool:
        # What a session applies comes first: it was there when what follows it was made.
        return bool(self._todo) and all(index > self._todo[0].index for index in self._applying)

    # Where it stands

    @property
    def position(self) -> int:
        """Everything up to this index is applied here."""
        with self._guard:
            return self._position()

    @property
    def committed(self) -> int:
        """Everything up to this index is committed, as far as this node knows; all is that it has acknowledged."""
        with self._guard:
            return self._delivered

    @property
    def backlog(self) -> int:
        """How many entries are committed, as far as this node knows, and not applied here."""
        with self._guard:
            return self._delivered - self._position()

    def wait_applied(self, index: int, timeout_s: float) -> bool:
        """Wait until everything up to an index is applied here; whether it is.

        timeout_s: for how long nothing may come nearer to it, if not 0.
        """
        ends_at = time.monotonic() + max(timeout_s, _MOVING_S)
        with self._progress:
            position = self._position()
            while not self._progress.wait_for(lambda: self._position() >= index, timeout_s):
                before, position = position, self._position()
                if not timeout_s or position == before or time.monotonic() > ends_at:
                    return False
            return True

    def wait_defined(self, index: int, timeout_s: float) -> bool:
        """Wait until every change of the catalog up to an index is applied here; whether it is. Rows may still come."""
        with self._progress:
            return self._progress.wait_for(
                lambda: self._delivered >= index and all(at > index for at in self._catalogs), timeout_s
            )

    def _position(self) -> int:
        first = self._todo[0].index if self._todo else self._delivered + 1
        return min([first, *self._applying]) - 1

    def is_open(self, term: int) -> bool:
        """Whether sessions may append in a term."""
        return self._open_term == term

    def leads_for_sure(self) -> bool:
        """Whether strong reads need not ask anybody: nobody else leads, and what earlier primaries did is applied."""
        return self.barriers.leads_for_sure() and self.is_open(self.driver.status().term)

    def open(self, term: int) -> bool:
        """Let sessions append in a term, if everything is applied here that was committed before it began.

        Returns whether they may. What a session has given up in this term has to be applied, too.
        """
        with self._guard:
            if self._has_all_before(term):
                self._open_term = term
            return self._open_term == term

    def has_all_before(self, term: int) -> bool:
        """Whether `open` would let sessions append."""
        with self._guard:
            return self._has_all_before(term)

    def _has_all_before(self, term: int) -> bool:
        return self._delivered_term == term and self._position() == self._delivered >= self._given_up_to

    def failure(self) -> Error:
        """Why it has ended by itself."""
        return self._failure or OperationalError(
            self.driver.failure or "the Raft log is closed", sqlstate="58030"
        )

    def bytes_after(self, index: int) -> int:
        """How many bytes the log has behind an index, as far as it was not compacted; about as many, if it is long."""
        entries = self.driver.entries_after(index)
        step = len(entries) // _COUNTED + 1
        return step * sum(len(entry.data) for entry in entries[::step])

    def needed_from(self) -> int:
        """The index of the first entry that is needed for what is not applied yet."""
        with self._guard:
            waiting = [found[0][0] for found in self._earlier.values()]
            waiting += [part.index for part in self._parts[:1]]
            waiting += [change.begins_at for change in self._todo]
            return min([self._position() + 1, *self._applying.values(), *waiting])

    def compact(self, index: int) -> None:
        """The files of this node have everything up to an index: the log need not be kept up to there."""
        self._compaction = index
        self.driver.wake()

    def _append(self, data: bytes, term: int, note: Callable[[Entry], None]) -> None:
        while True:
            try:
                self.driver.append(data, term, note)
            except Refused as refused:
                if refused.reason is not Reason.OVERLOADED:
                    raise not_primary(refused.reason.value) from None
                time.sleep(_ROOM_S)
            else:
                return

    # All below is done by the driver's thread.

    def installing(self, snapshot: Snapshot) -> None:
        """Files are not sent by way of the log."""
        self._failure = BaseBackupNeededError(
            f"this node is missing Raft log entries before {snapshot.index + 1}, which the other nodes no "
            "longer have",
            hint="The node copies a base backup from another node when it restarts.",
        )
        raise self._failure

    def handing_over(self) -> None:
        """Others may commit something at any moment."""
        self.barriers.give_up_lease()

    def deliver(self, ready: Ready) -> None:
        """Hand out what is committed."""
        with self._guard:
            if ready.entries:
                self._durable = ready.entries[-1].index
            for entry in ready.committed:
                self._deliver(entry)
            if self._todo:
                self._work.notify_all()
            self._progress.notify_all()
        self.barriers.answered(ready.reads)
        if self._has_diverged:
            self._failure = BaseBackupNeededError(
                "this node acknowledged asynchronous commits that no other node received",
                hint="These commits are lost. The node copies a base backup from another node when it restarts.",
            )
            raise self._failure

    def _deliver(self, entry: Entry) -> None:
        self._delivered, self._delivered_term = entry.index, entry.term
        self._marks.discard(entry.index)  # Of another term, if this is no MARK.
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
            self.clock.pass_by(time_us)
        begins_at = self._parts[0].index if self._parts else entry.index
        parts = tuple(part.data for part in self._parts)
        self._parts.clear()
        if kind is Kind.OPERATIONS:
            self._earlier.setdefault(transaction, []).append((begins_at, entry.data, parts))
            return
        earlier = self._earlier.pop(transaction, ()) if kind is not Kind.MARK else ()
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
        if ticket is None or ticket.term != entry.term or ticket.told.is_set:
            self._todo.append(change)
            if kind is not Kind.COMMIT:  # A query waits for a MARK, and DDL should show everywhere soon.
                self.pacing.hurry()
        elif ticket.is_early:
            del self._tickets[entry.index]
            if entry.index in self._applying:
                self._applying[entry.index] = begins_at
            self._progress.notify_all()
        else:
            self._applying[entry.index] = begins_at
            ticket.change = change
            ticket.tell(committed=True)

    def _begin_term(self, term: int) -> None:
        """There is a new primary: nothing will come of what others have begun and not committed."""
        self._earlier.clear()
        self._parts.clear()
        self._marks = {mark for mark in self._marks if mark < self._delivered}
        self._given_up_to = 0
        self._stir()
        for ticket in self._tickets.values():
            if ticket.term < term and not ticket.told.is_set:
                self._has_diverged = self._has_diverged or ticket.is_early
                ticket.tell(committed=False)

    def shown(self) -> int | None:
        """No replica shows what the primary, which reads without asking anybody, does not show yet."""
        return self.position

    def snapshot(self) -> tuple[int, bytes] | None:
        """The files take the place of the log up to here. They are not in the snapshot."""
        index, self._compaction = self._compaction, None
        if index is None or index <= self._compacted:
            return None
        self._compacted = index
        self.size_bytes = self.size_entries = 0
        return index, b""

    def ticked(self, status: Status) -> None:
        """Time has passed, or another node leads, or replicas have more of the log."""
        self.barriers.ticked(status)
        now_s = time.monotonic()
        if status.leader is not None:
            self.led_s = now_s
        with self._guard:
            if self._tickets and now_s - self.led_s > _ELECTIONS * self.driver.silence_s:
                self._give_up(min(self._tickets))  # Most nodes are gone, and nobody knows for how long.
            if self._led_by != (status.term, status.leader):
                self._led_by = status.term, status.leader
                self._stir()
            self._progress.notify_all()
        self._on_status(status)

    def ended(self) -> None:
        """Nothing more will be committed here."""
        with self._guard:
            self._is_closed = True
            for ticket in self._tickets.values():
                ticket.told.set()
            self._progress.notify_all()
            self._stir()
        self.barriers.ended()
