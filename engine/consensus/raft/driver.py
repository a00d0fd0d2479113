"""A running Raft server: one thread that drives the core, and persists before it answers.

    driver = Driver(1, storage, application, transport)
    driver.start()                        # the transport calls driver.receive(message) for what comes
    driver.append(command, term, note)    # on the leader: `note` is told at once where it stands

Promises: `application.deliver` is called in this one thread, with every committed entry in the order of the log, and
with the same ones on every server. A disk that fails ends the driver: whatever it said later could contradict what it
said before. One that is full makes it wait, as deaf and dumb as if it were gone, until there is room.
Leaves to others: who is where on the network (the transport), what entries mean, and who waits for them (`node.py` for
the coordination store, `replication/journal.py` for the database).
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from queue import Empty, SimpleQueue
from typing import Protocol

from ...errors import Error, OperationalError, ProgrammingError, StoreUnavailableError
from ...lazy import dataclass
from ...threads import start_thread
from .codec import decode_message, encode_message
from .core import Raft, Ready
from .leader import Leader
from .membership import Change, ChangeKind, Membership
from .messages import Append, Entry, HardState, Message, Persisted, Snapshot, TimeoutNow, VoteRequest
from .state import Reason, Refused, Settings

TICK_S = 0.05
"""With the default settings a leader speaks every 100 ms, and a follower campaigns after 500 to 1000 ms of silence."""
WAITING_MAX = 10_000
"""Messages that may wait for the thread. More are dropped, as the network might have."""
_DISK_PATIENCE_S = 2.0
"""How long the disk may take for one write before this server counts as gone: others may have better ones."""
_QUIESCENT_TICK_S = 2.0
"""The application's deadlines pass even while the core ignores ticks."""
_CHANGE_AGAIN_S = 0.1
_DISK_FULL = "53100"


class Transport(Protocol):
    """The way to the other servers."""

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        """Have a message arrive, or not. Does not block and does not raise.

        in_order: it should not overtake others of this kind, which may be long; the rest should wait for none of them.
        """
        ...


class Storage(Protocol):
    """What a server keeps over restarts (`disk_log.py`). Raises errors of duckraft when the disk fails.

    After a 53100 the same is asked for again, until there is room for all of it.
    """

    def read(self) -> Persisted:
        """What was kept."""
        ...

    def save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> None:
        """Keep all this; with `sync`, it is durable when this returns. A snapshot takes the place of the log."""
        ...

    def close(self) -> None:
        """Give everything up."""
        ...


@dataclass(frozen=True, slots=True)
class Status:
    """How a server sees itself and, if it leads, its followers.

    leader: if it is known. committed: the commit index. membership: the latest that is committed. matches: the index up
    to which each follower is known to have the log; empty if this server does not lead. failure: what ended it.
    is_full: whether it waits for room on its disk; it neither leads nor follows then.
    """

    id: int
    term: int
    leader: int | None
    role: str
    last_index: int
    committed: int
    membership: Membership
    matches: dict[int, int]
    failure: str | None = None
    is_full: bool = False
    durable_index: int = 0
    """Up to where the log is on this server's disk; others may have committed more."""
    is_quiescent: bool = False

    @property
    def leads(self) -> bool:
        """Whether this server is the leader."""
        return self.leader == self.id


class Application(Protocol):
    """Who the log is for. Called by the driver's thread only, which does nothing else meanwhile."""

    def installing(self, snapshot: Snapshot) -> None:
        """The leader's snapshot is about to take the place of the log. An error that this raises ends the driver."""
        ...

    def handing_over(self) -> None:
        """Another server may lead from now on, without waiting for the others' patience to end: this one is about to
        tell it to, or to vote in a later term."""
        ...

    def deliver(self, ready: Ready) -> None:
        """All of `ready` is durable: restore its snapshot, take its committed entries and reads."""
        ...

    def shown(self) -> int | None:
        """As `Raft.shows`. Whoever says an index has to wake the driver when there is a greater one."""
        ...

    def snapshot(self) -> tuple[int, bytes] | None:
        """If the log is to be compacted now: up to which applied entry, and the state after it."""
        ...

    def ticked(self, status: Status) -> None:
        """Time has passed, or the status has changed."""
        ...

    def ended(self) -> None:
        """There will be nothing more."""
        ...


class Driver:
    """Running between `start` and `close`. All methods may be called by several threads at once."""

    def __init__(
        self,
        id_: int,
        storage: Storage,
        application: Application,
        transport: Transport,
        *,
        settings: Settings | None = None,
        tick_s: float = TICK_S,
    ) -> None:
        self.id = id_
        self._storage = storage
        self._application = application
        self._transport = transport
        self._settings = settings or Settings()
        self._tick_s = tick_s
        self._raft = Raft(id_, self._settings, random.Random(), storage.read())
        self._core = threading.Lock()
        """Held while the core is called."""
        self._calls: SimpleQueue[Callable[[], None]] = SimpleQueue()
        self._failure: str | None = None
        self._closing = False
        self._ended = False
        self._end_lock = threading.Lock()
        """Held while something is asked for or the thread ends, so that no question comes after the last answer."""
        self._votes_from_s = 0.0
        self._hesitates = False
        self._advice = (False, 0)
        self._unsaved: Ready | None = None
        """What the disk had no room for."""
        self._writes_since_s: float | None = None
        """Since when the thread waits for the disk, if it does."""
        self._has_written = threading.Event()
        """Set for the pulse, which rests while there is nothing for the disk."""
        self._closed = threading.Event()
        self._status = self._present_status()
        self._id = id_
        self._threads: list[threading.Thread] = []

    @property
    def silence_s(self) -> float:
        """How long a follower that has heard its leader helps nobody to depose it."""
        return self._settings.election_ticks * self._tick_s

    def set_times(self, heartbeat_s: float, failure_s: float) -> None:
        """How often a leader speaks, and what silence followers bear; to be the same on all servers."""
        self._tick_s = heartbeat_s / 2
        settings = replace(
            self._settings, heartbeat_ticks=2, election_ticks=max(2, round(failure_s / self._tick_s))
        )
        if settings != self._settings:
            self._settings = settings
            self.call(lambda raft: raft.go_by(settings))

    def hesitate(self, hesitates: bool) -> None:
        """Whether this server should lead only if no other one campaigns."""
        if hesitates != self._hesitates:
            self._hesitates = hesitates
            self.call(lambda raft: raft.hesitate(hesitates))

    def advise(self, *, may_quiesce: bool, slack_s: float) -> None:
        """What a failure detector knows: as `Raft.allow_quiescence` and `Raft.tolerate`."""
        slack_ticks = round(slack_s / self._tick_s)
        if (may_quiesce, slack_ticks) != self._advice:
            self._advice = may_quiesce, slack_ticks
            self.call(lambda raft: raft.tolerate(slack_ticks))
            self.call(lambda raft: raft.allow_quiescence(may_quiesce))

    def lose_contact(self, server: int) -> None:
        """As `Raft.lose_contact`."""
        self.call(lambda raft: raft.lose_contact(server))

    def start(self) -> None:
        """Begin to take part."""
        for work, name in ((self._run, "raft"), (self._beat, "pulse")):
            self._threads.append(start_thread(work, name=f"duckraft-{name}-{self._id}", daemon=True))

    def close(self) -> None:
        """Stop. Closing twice is fine."""
        self._closing = True
        self.wake()
        self._closed.set()
        self._has_written.set()
        for thread in self._threads:
            thread.join()
        self._storage.close()

    def status(self) -> Status:
        """How things were a moment ago."""
        return self._status

    @property
    def failure(self) -> str | None:
        """What ended it, but for `close`."""
        return self._failure

    def receive(self, message: bytes) -> None:
        """Bytes came from another server. Raises Malformed for what no server sends; nothing happens then."""
        decoded = decode_message(message)
        if self._is_at_disk() and self._take_light(lambda raft: raft.step_light(decoded)):
            return
        if self._calls.qsize() < WAITING_MAX:
            self._calls.put(partial(self._step, decoded))

    def append(self, data: bytes, term: int, note: Callable[[Entry], None]) -> None:
        """On the leader of a term, have a command committed. Raises Refused.

        note: told where it stands in the log, before anything can have become of it. It must not call the driver.
        """
        with self._core:
            if self._unsaved is not None:
                raise Refused(Reason.DISK_FULL)
            if self._ended or not self._raft.is_leader or self._raft.term != term:
                raise Refused(Reason.NOT_LEADER)
            self._raft.propose(data)
            log = self._raft.log
            note(log.entries(log.last_index, log.last_index)[0])
        self.wake()

    def uncommitted_bytes(self) -> int:
        """How much this server has taken as the leader that is not committed yet."""
        with self._core:
            role = self._raft.role
            return role.uncommitted_bytes if isinstance(role, Leader) else 0

    def entry(self, index: int) -> Entry | None:
        """An entry of the log; None if the log begins behind it."""
        with self._core:
            log = self._raft.log
            return log.entries(index, index)[0] if index >= log.first_index else None

    def entries_after(self, index: int) -> Sequence[Entry]:
        """The entries behind an index that the log has still."""
        with self._core:
            log = self._raft.log
            return log.entries(max(index + 1, log.first_index), log.last_index)

    def snapshot(self) -> Snapshot:
        """What stands in the place of the beginning of the log."""
        with self._core:
            return self._raft.log.snapshot

    def call(self, call: Callable[[Raft], None]) -> bool:
        """Have the thread call the core, soon; False if it has ended."""
        with self._end_lock:
            if self._ended:
                return False
            self._calls.put(lambda: call(self._raft))
            return True

    def wake(self) -> None:
        """Have the thread look what there is to do."""
        self._calls.put(_nothing)

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Return when the change is committed; ask again and again until it is.

        A leader that is to be removed hands over first. A learner is promoted when it has caught up.
        Raises StoreUnavailableError when the time is up: the change may still be made; and ProgrammingError if this
        server is to remove itself, since one that was removed is not told.
        """
        if change == Change(ChangeKind.REMOVE, self.id):
            raise ProgrammingError(
                f"server {self.id} cannot remove itself", hint="Send the request to another member."
            )
        deadline_s = time.monotonic() + timeout_s
        while not _is_done(change, self.status().membership):
            if self._ended or time.monotonic() > deadline_s:
                raise StoreUnavailableError(
                    f"{change.kind.name} of server {change.server} was not committed in time",
                    hint="Check that a majority of the servers in the cluster are reachable.",
                    outcome_known=False,
                )
            self.call(lambda raft: raft.propose_change(change))
            time.sleep(_CHANGE_AGAIN_S)

    def transfer_leadership(self, to: int) -> None:
        """If this server leads, have another voter take over soon. It may fail; `status` tells."""
        self.call(lambda raft: raft.transfer_leadership(to))

    # While the thread waits for the disk, others do what must not.

    def _is_at_disk(self) -> bool:
        since_s = self._writes_since_s
        return since_s is not None and time.monotonic() - since_s < _DISK_PATIENCE_S

    def _beat(self) -> None:
        """Let time pass for a leader whose disk takes long: its followers would campaign."""
        while self._has_written.wait():
            self._has_written.clear()
            if self._closed.wait(self._tick_s):
                return
            since_s = self._writes_since_s
            if since_s is not None:
                self._has_written.set()
                if self._tick_s < time.monotonic() - since_s < _DISK_PATIENCE_S:
                    self._take_light(Raft.tick_light)

    def _take_light(self, call: Callable[[Raft], bool | None]) -> bool:
        """Call the core, and send what need not wait for the disk. Returns False if the core says so."""
        with self._core:
            if self._unsaved is not None or self._ended or call(self._raft) is False:
                return False
            messages = self._raft.light_messages()
        self._send(messages)
        return True

    # All below is done by the thread.

    def _run(self) -> None:
        # Before it was stopped, this server may have heard a leader, who may rely on that (see `silence_s`).
        if self._status.term:
            self._votes_from_s = time.monotonic() + self.silence_s
        try:
            tick_at_s = time.monotonic() + self._tick_s
            while not self._closing:
                rest_s = _QUIESCENT_TICK_S if self._status.is_quiescent else 0.0
                self._take_calls(tick_at_s + rest_s - time.monotonic())
                if (now_s := time.monotonic()) >= tick_at_s:
                    # Ticks that were missed are not made up for: what others said meanwhile has to be heard first.
                    tick_at_s = now_s + self._tick_s
                    self._tick()
                if self._unsaved is None:
                    self._do_what_is_ready()
        except Error as error:
            self._failure = error.message
        finally:
            self._end()

    def _tick(self) -> None:
        if self._unsaved is None:
            with self._core:
                self._raft.tick()
        else:
            self._do_what_is_ready()  # There may be room again.
        self._application.ticked(self._status)

    def _take_calls(self, wait_s: float) -> None:
        """Wait for a call, then make all that there are by then: more may keep coming, and time passes."""
        with suppress(Empty):
            self._make(self._calls.get(timeout=max(0.0, wait_s)))
            for _ in range(self._calls.qsize()):
                self._make(self._calls.get_nowait())

    def _make(self, call: Callable[[], None]) -> None:
        with self._core, suppress(Refused):
            call()

    def _step(self, message: Message) -> None:
        if self._unsaved is not None:
            return
        if (
            isinstance(message, VoteRequest)
            and not message.transfer
            and time.monotonic() < self._votes_from_s
        ):
            return
        self._raft.step(message)

    def _do_what_is_ready(self) -> None:
        ready = self._unsaved or self._next_ready()
        if ready is not None:
            writes = bool(ready.hard_state or ready.snapshot or ready.entries)
            is_saved = not writes or self._save(
                ready.hard_state, ready.snapshot, ready.entries, sync=ready.sync
            )
            self._unsaved = None if is_saved else ready
            if is_saved:
                self._send(ready.replies)
                self._application.deliver(ready)
                with self._core:
                    self._raft.advance()
                if writes or ready.committed:
                    # More may follow from that, but what others have said meanwhile comes first, and so does time.
                    self.wake()
        if self._unsaved is None:
            self._compact()
        before = self._status
        self._status = self._present_status()
        if (before.term, before.leader) != (self._status.term, self._status.leader):
            self._application.ticked(self._status)

    def _next_ready(self) -> Ready | None:
        """What is to be done next; what need not wait for the disk is done."""
        shown = self._application.shown()
        with self._core:
            self._raft.shows(shown)
            ready = self._raft.ready()
        if ready is not None:
            if self._status.leads and ready.hard_state and ready.hard_state.term > self._status.term:
                self._application.handing_over()
            self._send(ready.messages)
            if ready.snapshot is not None:
                self._application.installing(ready.snapshot)
        return ready

    def _compact(self) -> None:
        wanted = self._application.snapshot()
        if wanted is not None:
            with self._core:
                snapshot = self._raft.compact(*wanted)
            # If there is no room for it, the log on the disk stays longer, until the next one.
            self._save(None, snapshot, (), sync=True)

    def _save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> bool:
        """Keep all this; whether the disk had room for it."""
        self._writes_since_s = time.monotonic()
        self._has_written.set()
        try:
            self._storage.save(hard_state, snapshot, entries, sync=sync)
        except OperationalError as error:
            if error.sqlstate != _DISK_FULL:
                raise
            return False
        finally:
            self._writes_since_s = None
        return True

    def _send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            if isinstance(message, TimeoutNow):
                self._application.handing_over()
            # An Append that overtakes the one before it looks as if that were lost, and then all is sent again.
            self._transport.send(message.to, encode_message(message), in_order=isinstance(message, Append))

    def _end(self) -> None:
        if not self._closing:
            self._failure = self._failure or "its thread exited because of an internal error"
        with self._end_lock:
            self._ended = True
        with suppress(Empty):
            while True:
                # Perhaps what has ended it comes again; others are to be told all the same.
                with suppress(Error):
                    self._make(self._calls.get_nowait())
        self._status = self._present_status()
        self._application.ended()

    def _present_status(self) -> Status:
        with self._core:
            raft = self._raft
            role = raft.role
            return Status(
                raft.id,
                raft.term,
                raft.leader if self._unsaved is None else None,
                type(role).__name__.lower(),
                raft.log.last_index,
                raft.log.committed,
                raft.log.memberships.at(raft.log.committed),
                {id_: each.match for id_, each in role.followers.items()} if isinstance(role, Leader) else {},
                self._failure,
                self._unsaved is not None,
                raft.log.stable,
                raft.is_quiescent,
            )


def _nothing() -> None:
    """A call that only wakes the thread."""


def _is_done(change: Change, membership: Membership) -> bool:
    match change.kind:
        case ChangeKind.ADD_LEARNER:
            return change.server in membership.members
        case ChangeKind.PROMOTE:
            return change.server in membership.voters
        case ChangeKind.REMOVE:
            return change.server not in membership.members
