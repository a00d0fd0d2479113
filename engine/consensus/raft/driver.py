"""The driver runs a Raft server: one thread drives the core, and persists state before it replies.

    driver = Driver(1, storage, application, transport)
    driver.start()                        # the transport calls driver.receive(message) for incoming messages
    driver.append(command, term, note)    # on the leader: the callback immediately gets the new entry

That thread calls `application.deliver` with every committed entry in log order, identically on every server. A disk
failure stops the driver, since its later messages could contradict earlier ones. On a full disk it neither sends nor
receives until space is available.

The transport handles addresses. The application interprets entries and tracks who waits for them (`node.py` for the
coordination store, `cluster/replication/journal.py` for the database).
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
"""By default a leader sends heartbeats every 100 ms, and a follower campaigns after 500 to 1000 ms of silence."""
MAX_QUEUED_MESSAGES = 10_000
"""At most this many messages queue for the thread. Further ones are dropped, as the network might drop them."""
_DISK_STALL_S = 2.0
"""If one disk write takes longer than this, the server falls silent, since another may have a better disk."""
_QUIESCENT_TICK_S = 2.0
"""The application's deadlines pass even while the core ignores ticks."""
_CHANGE_RETRY_S = 0.1
_DISK_FULL = "53100"


class Transport(Protocol):
    """A `Transport` carries messages to the other servers."""

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        """Send a message on a best-effort basis, without blocking or raising.

        Messages with `in_order`, which may be large, should not overtake each other. Other messages should not wait for
        them.
        """
        ...


class Storage(Protocol):
    """`Storage` persists a server's state (`disk_log.py`). It raises duckraft errors when the disk fails.

    After SQLSTATE 53100 (disk full), the driver retries the same call until it succeeds.
    """

    def read(self) -> Persisted:
        """Return the saved term, vote and commit index, the latest snapshot, and the log entries after it."""
        ...

    def save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> None:
        """Persist Raft's hard state, snapshot and entries, durably if `sync`. A snapshot replaces the log."""
        ...

    def close(self) -> None:
        """Release all resources."""
        ...


@dataclass(frozen=True, slots=True)
class Status:
    """A `Status` is a server's view of itself and, if it leads, of its followers.

    `leader` is None if unknown. `committed` is the commit index, and `membership` the latest committed one. `matches`
    has each follower's match index, and is empty unless this server leads. `failure` says why the server stopped.
    `is_full` means that it waits for disk space, and meanwhile neither leads nor follows.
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
    """The log is on this server's disk up to this index. Other servers may have committed more."""
    is_quiescent: bool = False

    @property
    def leads(self) -> bool:
        """Return whether this server is the leader."""
        return self.leader == self.id


class Application(Protocol):
    """An `Application` consumes the log. Only the driver's thread calls it, and is blocked during each call."""

    def installing(self, snapshot: Snapshot) -> None:
        """Prepare for the leader's snapshot to replace the log. An error raised here stops the driver."""
        ...

    def handing_over(self) -> None:
        """Prepare for another server to lead without waiting for an election timeout.

        This server is about to send TimeoutNow, or to vote in a later term.
        """
        ...

    def deliver(self, ready: Ready) -> None:
        """Process a `ready` that is now durable: restore its snapshot, and take its committed entries and reads."""
        ...

    def shown(self) -> int | None:
        """Return the last log index that local readers see. A leader announces no later commit to followers.

        None means no limit. Otherwise, wake the driver whenever it grows.
        """
        ...

    def snapshot(self) -> tuple[int, bytes] | None:
        """Return an applied index and the state after it if the log should be compacted now, and otherwise None."""
        ...

    def ticked(self, status: Status) -> None:
        """Receive the server's Raft status, after each timer tick and whenever the term or leader changes."""
        ...

    def ended(self) -> None:
        """Handle the end of the driver. No further calls follow."""
        ...


class Driver:
    """A `Driver` runs between `start` and `close`. It is thread-safe."""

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
        self._core_lock = threading.Lock()
        """This lock guards every call into the core."""
        self._calls: SimpleQueue[Callable[[], None]] = SimpleQueue()
        self._failure: str | None = None
        self._closing = False
        self._ended = False
        self._end_lock = threading.Lock()
        """This lock serializes requests with the thread's exit, so that none is queued after the final drain."""
        self._votes_from_s = 0.0
        self._is_low_priority = False
        self._liveness_hints = (False, 0)
        self._unsaved: Ready | None = None
        """This Ready could not be saved because the disk was full."""
        self._writes_since_s: float | None = None
        """This is the start time of the disk write in progress, if any."""
        self._has_written = threading.Event()
        """This event wakes the thread that ticks during disk writes, which sleeps while there are none."""
        self._closed = threading.Event()
        self._status = self._build_status()
        self._id = id_
        self._threads: list[threading.Thread] = []

    @property
    def silence_s(self) -> float:
        """Return how long a follower refuses to help depose its leader after hearing from it."""
        return self._settings.election_ticks * self._tick_s

    def set_timeouts(self, heartbeat_s: float, failure_s: float) -> None:
        """Set the heartbeat interval and the election timeout, which must be the same on all servers."""
        self._tick_s = heartbeat_s / 2
        settings = replace(
            self._settings, heartbeat_ticks=2, election_ticks=max(2, round(failure_s / self._tick_s))
        )
        if settings != self._settings:
            self._settings = settings
            self.call(lambda raft: raft.apply_settings(settings))

    def set_low_priority(self, is_low_priority: bool) -> None:
        """Set whether this server should lead only if no other server campaigns."""
        if is_low_priority != self._is_low_priority:
            self._is_low_priority = is_low_priority
            self.call(lambda raft: raft.set_low_priority(is_low_priority))

    def advise(self, *, may_quiesce: bool, slack_s: float) -> None:
        """Pass on from the failure detector whether an idle group may quiesce, and how far to extend timeouts."""
        slack_ticks = round(slack_s / self._tick_s)
        if (may_quiesce, slack_ticks) != self._liveness_hints:
            self._liveness_hints = may_quiesce, slack_ticks
            self.call(lambda raft: raft.set_timeout_slack(slack_ticks))
            self.call(lambda raft: raft.allow_quiescence(may_quiesce))

    def report_unreachable(self, server: int) -> None:
        """Report a lost connection to a server. This ends quiescence, and hastens an election if it was the leader."""
        self.call(lambda raft: raft.report_unreachable(server))

    def start(self) -> None:
        """Start the driver's threads."""
        for work, name in ((self._run, "raft"), (self._tick_during_writes, "pulse")):
            self._threads.append(start_thread(work, name=f"duckraft-{name}-{self._id}", daemon=True))

    def close(self) -> None:
        """Stop the threads and close the storage. This is idempotent."""
        self._closing = True
        self.wake()
        self._closed.set()
        self._has_written.set()
        for thread in self._threads:
            thread.join()
        self._storage.close()

    def status(self) -> Status:
        """Return the last published status, which may be slightly stale."""
        return self._status

    @property
    def failure(self) -> str | None:
        """Return why the driver failed, or None if it is running or was closed normally."""
        return self._failure

    def receive(self, message: bytes) -> None:
        """Accept a message from another server. Raises Malformed, with no effect, if it is invalid."""
        decoded = decode_message(message)
        if self._is_writing() and self._run_during_write(lambda raft: raft.step_during_write(decoded)):
            return
        if self._calls.qsize() < MAX_QUEUED_MESSAGES:
            self._calls.put(partial(self._step, decoded))

    def append(self, data: bytes, term: int, on_appended: Callable[[Entry], None]) -> None:
        """Append a command as the leader of `term`. Raises Refused.

        `on_appended` is called with the new entry before it can be committed or lost, and must not call the driver.
        """
        with self._core_lock:
            if self._unsaved is not None:
                raise Refused(Reason.DISK_FULL)
            if self._ended or not self._raft.is_leader or self._raft.term != term:
                raise Refused(Reason.NOT_LEADER)
            self._raft.propose(data)
            log = self._raft.log
            on_appended(log.entries(log.last_index, log.last_index)[0])
        self.wake()

    def uncommitted_bytes(self) -> int:
        """Return the size of the commands that this server has accepted as the leader but not yet committed."""
        with self._core_lock:
            role = self._raft.role
            return role.uncommitted_bytes if isinstance(role, Leader) else 0

    def entry(self, index: int) -> Entry | None:
        """Return the log entry at `index`, or None if it has been compacted or truncated."""
        with self._core_lock:
            log = self._raft.log
            return log.entries(index, index)[0] if log.first_index <= index <= log.last_index else None

    def entries_after(self, index: int) -> Sequence[Entry]:
        """Return the entries after `index` that have not been compacted."""
        with self._core_lock:
            log = self._raft.log
            return log.entries(max(index + 1, log.first_index), log.last_index)

    def snapshot(self) -> Snapshot:
        """Return the snapshot that replaces the start of the log."""
        with self._core_lock:
            return self._raft.log.snapshot

    def call(self, call: Callable[[Raft], None]) -> bool:
        """Queue a function for the driver's thread to call with the `Raft`. Return False if the thread has ended."""
        with self._end_lock:
            if self._ended:
                return False
            self._calls.put(lambda: call(self._raft))
            return True

    def wake(self) -> None:
        """Wake the driver's thread to check for work."""
        self._calls.put(_noop)

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Propose a membership change repeatedly until it is committed.

        A leader that is to be removed hands over first. A learner is promoted when it has caught up. Raises
        StoreUnavailableError on timeout, in which case the change may still happen. Raises ProgrammingError if this
        server is to remove itself, since a removed server is not notified.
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
            time.sleep(_CHANGE_RETRY_S)

    def transfer_leadership(self, to: int) -> None:
        """Start a leadership transfer if this server leads. Check `status` to see whether it succeeds."""
        self.call(lambda raft: raft.transfer_leadership(to))

    # While the driver's thread waits for the disk, other threads do the work that cannot wait.

    def _is_writing(self) -> bool:
        """Return whether a disk write is in progress that has not yet taken long enough to count as stalled."""
        since_s = self._writes_since_s
        return since_s is not None and time.monotonic() - since_s < _DISK_STALL_S

    def _tick_during_writes(self) -> None:
        """Tick a leader during a slow disk write, so that its followers do not start an election."""
        while self._has_written.wait():
            self._has_written.clear()
            if self._closed.wait(self._tick_s):
                return
            since_s = self._writes_since_s
            if since_s is not None:
                self._has_written.set()
                if self._tick_s < time.monotonic() - since_s < _DISK_STALL_S:
                    self._run_during_write(Raft.tick_during_write)

    def _run_during_write(self, call: Callable[[Raft], bool | None]) -> bool:
        """Run a Raft step during a disk write, and send the messages, such as heartbeats, that need not wait.

        Return False if the step was declined, the disk is full or the driver has ended.
        """
        with self._core_lock:
            if self._unsaved is not None or self._ended or call(self._raft) is False:
                return False
            messages = self._raft.messages_during_write()
        self._send(messages)
        return True

    # The methods below run in the driver's thread.

    def _run(self) -> None:
        """Run the driver's loop of queued calls, ticks and Ready batches, until it is closed or fails."""
        # Before its restart, this server may have heard from a leader that still relies on that (see `silence_s`).
        if self._status.term:
            self._votes_from_s = time.monotonic() + self.silence_s
        try:
            tick_at_s = time.monotonic() + self._tick_s
            while not self._closing:
                rest_s = _QUIESCENT_TICK_S if self._status.is_quiescent else 0.0
                self._run_queued_calls(tick_at_s + rest_s - time.monotonic())
                if (now_s := time.monotonic()) >= tick_at_s:
                    # Missed ticks are skipped, because the messages that arrived meanwhile must be processed first.
                    tick_at_s = now_s + self._tick_s
                    self._tick()
                if self._unsaved is None:
                    self._process_ready()
        except Error as error:
            self._failure = error.message
        finally:
            self._end()

    def _tick(self) -> None:
        """Advance Raft's timers, or retry the save that found the disk full, and then notify the application."""
        if self._unsaved is None:
            with self._core_lock:
                self._raft.tick()
        else:
            self._process_ready()  # Disk space may be available again.
        self._application.ticked(self._status)

    def _run_queued_calls(self, wait_s: float) -> None:
        """Wait for a call, then run only the calls queued by then, so that a steady stream cannot starve ticks."""
        with suppress(Empty):
            self._run_call(self._calls.get(timeout=max(0.0, wait_s)))
            for _ in range(self._calls.qsize()):
                self._run_call(self._calls.get_nowait())

    def _run_call(self, call: Callable[[], None]) -> None:
        """Run a queued call under the lock of the Raft state, ignoring Refused."""
        with self._core_lock, suppress(Refused):
            call()

    def _step(self, message: Message) -> None:
        """Let Raft process a message. Drop it on a full disk, or if it asks for a vote just after a restart."""
        if self._unsaved is not None:
            return
        if (
            isinstance(message, VoteRequest)
            and not message.transfer
            and time.monotonic() < self._votes_from_s
        ):
            return
        self._raft.step(message)

    def _process_ready(self) -> None:
        """Persist the next Ready, send its replies and deliver it; then compact the log and publish the status.

        On a full disk, the Ready is kept for another attempt.
        """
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
                with self._core_lock:
                    self._raft.advance()
                if writes or ready.committed:
                    # More work may follow, but pending messages and ticks come first.
                    self.wake()
        if self._unsaved is None:
            self._compact()
        before = self._status
        self._status = self._build_status()
        if (before.term, before.leader) != (self._status.term, self._status.leader):
            self._application.ticked(self._status)

    def _next_ready(self) -> Ready | None:
        """Return Raft's next batch of work, or None, after sending its messages that need not wait for the disk.

        The application is notified if the batch ends this server's leadership or installs a snapshot.
        """
        shown = self._application.shown()
        with self._core_lock:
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
        """Replace the start of the log with a snapshot and persist it, if the application offers one."""
        wanted = self._application.snapshot()
        if wanted is not None:
            with self._core_lock:
                snapshot = self._raft.compact(*wanted)
            # If the disk is full, the on-disk log stays uncompacted until the next snapshot.
            self._save(None, snapshot, (), sync=True)

    def _save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> bool:
        """Write the hard state, snapshot and entries to storage. Return False if the disk is full."""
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
        """Encode and send messages, notifying the application before one that transfers leadership."""
        for message in messages:
            if isinstance(message, TimeoutNow):
                self._application.handing_over()
            # If an Append overtakes its predecessor, that one looks lost and everything is retransmitted.
            self._transport.send(message.to, encode_message(message), in_order=isinstance(message, Append))

    def _end(self) -> None:
        """Mark the driver as ended, run the calls still queued, and notify the application."""
        if not self._closing:
            self._failure = self._failure or "its thread exited because of an internal error"
        with self._end_lock:
            self._ended = True
        with suppress(Empty):
            while True:
                # The fatal error may recur, but the remaining callers must still be answered.
                with suppress(Error):
                    self._run_call(self._calls.get_nowait())
        self._status = self._build_status()
        self._application.ended()

    def _build_status(self) -> Status:
        """Build a fresh `Status`: term, role, leader and log indexes. It names no leader while the disk is full."""
        with self._core_lock:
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


def _noop() -> None:
    """Do nothing. Queueing this call wakes the thread."""


def _is_done(change: Change, membership: Membership) -> bool:
    """Return whether a membership already reflects an addition, promotion or removal."""
    match change.kind:
        case ChangeKind.ADD_LEARNER:
            return change.server in membership.members
        case ChangeKind.PROMOTE:
            return change.server in membership.voters
        case ChangeKind.REMOVE:
            return change.server not in membership.members
