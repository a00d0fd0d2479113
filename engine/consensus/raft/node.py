"""Raft nodes replicate a small in-memory state machine, and accept its commands on any server.

    node = Node(1, storage, machine, transport)
    node.start()                                   # the transport calls node.receive(message) for each message
    node.propose(command, timeout_s).result()      # the state machine's result, on any server of the cluster
    node.read_barrier(timeout_s).result()          # the local state machine has now applied all earlier commits

Every server calls `apply` with the same commands in the same order, in its node's single thread. A proposal's future
yields its result or StoreUnavailableError. If `outcome_known` is False, the command may still be applied. A command may
be applied twice if the transport duplicates messages.

`driver.py` runs the core, and `coordination/raft_store.py` handles retries.
"""

from __future__ import annotations

import secrets
import struct
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Protocol

from .core import Raft, Ready
from .driver import TICK_S, Driver, Status, Storage, Transport
from .membership import Change
from .messages import EntryKind, Persisted, Snapshot
from .pending import Caller, Pending, unavailable
from .state import Refused, Settings

_ENVELOPE = struct.Struct("<QQ")


class StateMachine(Protocol):
    """A `StateMachine` is the replicated state. Only the node's thread calls it."""

    def apply(self, command: bytes) -> bytes:
        """Apply a command and return its result, which must depend only on the commands so far."""
        ...

    def snapshot(self) -> bytes:
        """Serialize the whole state."""
        ...

    def restore(self, snapshot: bytes) -> None:
        """Replace the state with a snapshot taken on any server."""
        ...


def replay_log(log: Persisted, machine: StateMachine) -> None:
    """Bring a new state machine to the end of a stopped server's log, as if all its entries were committed."""
    if log.snapshot.data:
        machine.restore(log.snapshot.data)
    for entry in log.entries:
        if entry.kind is EntryKind.COMMAND:
            machine.apply(entry.data[_ENVELOPE.size :])


class Node:
    """A `Node` is one server of a replicated state machine. It runs between `start` and `close`, and is thread-safe."""

    def __init__(
        self,
        id_: int,
        storage: Storage,
        machine: StateMachine,
        transport: Transport,
        *,
        settings: Settings | None = None,
        tick_s: float = TICK_S,
        compact_entries: int = 10_000,
    ) -> None:
        """Create a node that compacts its log about every `compact_entries` entries."""
        snapshot = storage.read().snapshot
        self.id = id_
        self._machine = machine
        self._compact_entries = compact_entries
        if snapshot.data:
            machine.restore(snapshot.data)
        self._applied = self._compacted = snapshot.index
        self._origin = secrets.randbits(63)
        """This random number marks the proposals of this incarnation of the node."""
        self._term = 0
        self._proposals = Pending(outcome_known=False)
        self._reads = Pending(outcome_known=True)
        self._driver = Driver(id_, storage, self, transport, settings=settings, tick_s=tick_s)
        self.start = self._driver.start
        self.close = self._driver.close
        self.status = self._driver.status
        self.receive = self._driver.receive
        self.advise = self._driver.advise
        self.transfer_leadership = self._driver.transfer_leadership

    def propose(self, command: bytes, timeout_s: float) -> Future[bytes]:
        """Propose a command for all servers to apply. The future yields the local state machine's result."""
        future: Future[bytes] = Future()
        deadline_s = time.monotonic() + timeout_s
        self._submit(future, lambda raft: self._propose(raft, future, command, deadline_s))
        return future

    def read_barrier(self, timeout_s: float) -> Future[bytes]:
        """Return a future that completes once all commits before this call are applied locally (ReadIndex)."""
        future: Future[bytes] = Future()
        deadline_s = time.monotonic() + timeout_s
        self._submit(future, lambda raft: self._read(raft, future, deadline_s))
        return future

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Add, promote or remove a server, and wait until that is committed.

        Raises StoreUnavailableError on timeout, and ProgrammingError if this server is to remove itself.
        """
        self._driver.change_membership(change, timeout_s)

    def _submit(self, future: Future[bytes], call: Callable[[Raft], None]) -> None:
        """Queue a call for the driver's thread, or fail its future at once if the driver has ended."""
        future.set_running_or_notify_cancel()
        if not self._driver.call(call):
            future.set_exception(unavailable(self._stop_reason()))

    def _stop_reason(self) -> str:
        """Return why this node has stopped: the driver's failure, or that it was closed."""
        return self._driver.failure or "this member is closed"

    # The methods below run in the driver's thread.

    def installing(self, snapshot: Snapshot) -> None:
        """Do nothing, since a snapshot needs no preparation."""

    def handing_over(self) -> None:
        """Do nothing before a leadership transfer, since every read is confirmed by a quorum."""

    def deliver(self, ready: Ready) -> None:
        """Apply the committed entries, and complete the proposals and reads that wait for them."""
        if ready.snapshot is not None:
            self._machine.restore(ready.snapshot.data)
            self._applied = self._compacted = ready.snapshot.index
        for entry in ready.committed:
            if entry.kind is EntryKind.COMMAND:
                origin, number = _ENVELOPE.unpack_from(entry.data)
                answer = self._machine.apply(entry.data[_ENVELOPE.size :])
                if origin == self._origin:
                    self._proposals.answer(number, answer)
            self._applied = entry.index
        for read in ready.reads:
            self._reads.set_read_index(read.context, read.index)
        self._reads.serve(self._applied)

    def shown(self) -> int | None:
        """Return None, for no limit on the announced commit index: every read waits for all earlier commits."""
        return None

    def snapshot(self) -> tuple[int, bytes] | None:
        """Return the applied index and state if enough entries were applied since the last snapshot, else None."""
        if self._applied - self._compacted < self._compact_entries:
            return None
        self._compacted = self._applied
        return self._applied, self._machine.snapshot()

    def ticked(self, status: Status) -> None:
        """Fail the requests that have timed out or belong to an earlier term."""
        now_s, changed = time.monotonic(), status.term != self._term
        self._term = status.term
        for pending in (self._proposals, self._reads):
            pending.give_up("the request timed out", lambda caller: caller.deadline_s < now_s)
            if changed:
                # The new leader may or may not have its predecessor's requests.
                pending.give_up("the leader has changed", lambda caller: caller.term != status.term)

    def ended(self) -> None:
        """Fail all pending requests."""
        for pending in (self._proposals, self._reads):
            pending.give_up(self._stop_reason())

    def _propose(self, raft: Raft, future: Future[bytes], command: bytes, deadline_s: float) -> None:
        """Propose a command under a request number, and register its future, or fail that if Raft refuses."""
        number = self._proposals.next_number()
        try:
            raft.propose(_ENVELOPE.pack(self._origin, number) + command)
        except Refused as refused:
            future.set_exception(unavailable(refused.reason.value))
        else:
            self._proposals.add(number, Caller(future, raft.term, deadline_s))

    def _read(self, raft: Raft, future: Future[bytes], deadline_s: float) -> None:
        """Request a read index and register the future that waits for it, or fail that if Raft refuses."""
        number = self._reads.next_number()
        try:
            raft.read_index(number)
        except Refused as refused:
            future.set_exception(unavailable(refused.reason.value))
        else:
            self._reads.add(number, Caller(future, raft.term, deadline_s))
