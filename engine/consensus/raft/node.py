"""A small replicated state machine: commands in on any server, answers out, all of it in memory.

    node = Node(1, storage, machine, transport)
    node.start()                                   # the transport calls node.receive(message) for what comes
    node.propose(command, timeout_s).result()      # what the state machine answers, asked on any server of the cluster
    node.read_barrier(timeout_s).result()          # then this server's state machine shows all that was committed

Promises: `apply` is called on every server with the same commands in the same order, in this node's one thread. A
proposal's future ends with its result, or with StoreUnavailableError; if its `outcome_known` is False, the command may
still be applied. A command may be applied twice if the transport doubles messages.
Leaves to others: running the core (`driver.py`), retries (`coordination/raft_store.py`), what commands mean.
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
from .messages import EntryKind, Snapshot
from .pending import Caller, Pending, unavailable
from .state import Refused, Settings

_ENVELOPE = struct.Struct("<QQ")


class StateMachine(Protocol):
    """What is replicated. Called by the node's thread only."""

    def apply(self, command: bytes) -> bytes:
        """Do a command; what it answers. The same on every server: nothing but commands may matter."""
        ...

    def snapshot(self) -> bytes:
        """The whole state."""
        ...

    def restore(self, snapshot: bytes) -> None:
        """Go on from a state that `snapshot` returned on some server."""
        ...


class Node:
    """A server of such a state machine, running between `start` and `close`. Safe for threads."""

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
        """compact_entries: a snapshot takes the place of the log about so often."""
        snapshot = storage.read().snapshot
        self.id = id_
        self._machine = machine
        self._compact_entries = compact_entries
        if snapshot.data:
            machine.restore(snapshot.data)
        self._applied = self._compacted = snapshot.index
        self._origin = secrets.randbits(63)
        """Marks the proposals of this node, in this life."""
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
        """Have a command applied on every server. The future has what this server's state machine answered to it."""
        future: Future[bytes] = Future()
        deadline_s = time.monotonic() + timeout_s
        self._ask(future, lambda raft: self._propose(raft, future, command, deadline_s))
        return future

    def read_barrier(self, timeout_s: float) -> Future[bytes]:
        """Wait until the state machine shows all that was committed anywhere when this was called (ReadIndex)."""
        future: Future[bytes] = Future()
        deadline_s = time.monotonic() + timeout_s
        self._ask(future, lambda raft: self._read(raft, future, deadline_s))
        return future

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """As `Driver.change_membership`."""
        self._driver.change_membership(change, timeout_s)

    def _ask(self, future: Future[bytes], call: Callable[[Raft], None]) -> None:
        future.set_running_or_notify_cancel()
        if not self._driver.call(call):
            future.set_exception(unavailable(self._why()))

    def _why(self) -> str:
        return self._driver.failure or "this member is closed"

    # All below is done by the driver's thread.

    def installing(self, snapshot: Snapshot) -> None:
        """Nothing stands in the way of a snapshot."""

    def handing_over(self) -> None:
        """Every read asks a quorum, whoever leads."""

    def deliver(self, ready: Ready) -> None:
        """Apply what is committed, and serve who waits for it."""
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
            self._reads.may_be_served_at(read.context, read.index)
        self._reads.serve(self._applied)

    def shown(self) -> int | None:
        """Every read waits for what was committed before it, wherever."""
        return None

    def snapshot(self) -> tuple[int, bytes] | None:
        """The state, when enough was applied since the last time."""
        if self._applied - self._compacted < self._compact_entries:
            return None
        self._compacted = self._applied
        return self._applied, self._machine.snapshot()

    def ticked(self, status: Status) -> None:
        """Tell those who wait in vain."""
        now_s, changed = time.monotonic(), status.term != self._term
        self._term = status.term
        for pending in (self._proposals, self._reads):
            pending.give_up("the request timed out", lambda caller: caller.deadline_s < now_s)
            if changed:
                # Another leader may have what the one before was asked for, or not.
                pending.give_up("the leader has changed", lambda caller: caller.term != status.term)

    def ended(self) -> None:
        """Tell everyone that there will be nothing more."""
        for pending in (self._proposals, self._reads):
            pending.give_up(self._why())

    def _propose(self, raft: Raft, future: Future[bytes], command: bytes, deadline_s: float) -> None:
        number = self._proposals.next_number()
        try:
            raft.propose(_ENVELOPE.pack(self._origin, number) + command)
        except Refused as refused:
            future.set_exception(unavailable(refused.reason.value))
        else:
            self._proposals.add(number, Caller(future, raft.term, deadline_s))

    def _read(self, raft: Raft, future: Future[bytes], deadline_s: float) -> None:
        number = self._reads.next_number()
        try:
            raft.read_index(number)
        except Refused as refused:
            future.set_exception(unavailable(refused.reason.value))
        else:
            self._reads.add(number, Caller(future, raft.term, deadline_s))
