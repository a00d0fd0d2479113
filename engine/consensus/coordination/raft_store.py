"""The coordination store that a cluster brings along: a key space that Raft replicates, read and changed at any node.

Changes are proposed to Raft with a session and a number (`sessions.py`): a proposal that may be lost is sent again, and
has one effect all the same. Reads wait until this node's key space shows all that was committed when they were asked
for (ReadIndex). Watches, and reads that may be stale, are answered from it at once.

Whoever leads measures time for the leases (`leases.py`): a thread of each store looks whether its node does.

Promises: what `store.py` says. Without a leader for NO_LEADER_S, calls are refused at once, until there is one again.
Leaves to others: consensus (`raft/`), bringing its messages to the other nodes, and the life of the node.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Protocol, TypeVar

from ...errors import InterfaceError, StoreUnavailableError
from ...threads import start_thread
from ..raft.driver import Status
from .command_store import CommandStore, Told
from .commands import (
    Action,
    Number,
    OpenSession,
    Refused,
    Result,
    Retry,
    Tick,
    decode_result,
    encode_command,
    told,
)
from .store import (
    TIMEOUT_S,
    KeyValue,
    Listing,
    Watch,
    check_key,
)
from .watchable_keyspace import WatchableKeySpace

NO_LEADER_S = 2.0
"""Elections take less by far, if enough nodes are there."""
TICK_S, TICK_MAX_S = 0.2, 1.0
"""Time is told to the leases when they need it, within these bounds: every node writes each tick to its disk."""
_ATTEMPT_S = 0.5
"""After how long without an answer a request is sent again."""
_PAUSE_S = 0.02
"""Between requests that were refused at once, as they are while leaders change."""

_ATTEMPT_BITS = 32

_Answer = TypeVar("_Answer")


class Consensus(Protocol):
    """What a store needs of a Raft node whose state machine is its key space (`raft/node.py`)."""

    def propose(self, command: bytes, timeout_s: float) -> Future[bytes]:
        """Have a command applied; what this node's key space answered. Ends with StoreUnavailableError otherwise."""
        ...

    def read_barrier(self, timeout_s: float) -> Future[bytes]:
        """Wait until this node's key space shows all that was committed by now. Ends as `propose`."""
        ...

    def status(self) -> Status:
        """What role it has, and who leads, as far as it knows."""
        ...


class RaftStore(CommandStore):
    """A store at one node of a cluster. key_space: what `node`, which outlives the store, applies commands to."""

    def __init__(self, node: Consensus, key_space: WatchableKeySpace) -> None:
        self._node = node
        self._key_space = key_space
        self._session = _Session()
        self._leader_known_s = time.monotonic()
        self._closing = threading.Event()
        # A daemon: a program that forgets to close a store ends all the same.
        self._thread = start_thread(self._tell_time, name="duckraft-store-clock", daemon=True)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        check_key(key)
        if not serializable:
            self._wait_for_barrier(timeout_s)
        return self._key_space.get(key)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        if not serializable:
            self._wait_for_barrier(timeout_s)
        return self._key_space.list(prefix)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        return self._key_space.watch(prefix, from_revision)

    def close(self) -> None:
        self._closing.set()
        self._thread.join()
        self._key_space.close()

    def _do(self, action: Action, kind: type[Told], timeout_s: float) -> Told:
        deadline = time.monotonic() + timeout_s
        session = self._session.number or self._open_session(deadline)
        with self._session.command() as (sequence, done_below):
            command = encode_command(action, Retry(session, sequence, done_below))
            result = self._propose(command, deadline)
        if isinstance(result, Refused) and result.session:
            # So many have opened sessions since this one was used that it is forgotten, and what became of the command
            # with it. The next command opens another.
            self._session.forget(session)
            raise _no_answer("the session has expired", outcome_known=False)
        return told(result, kind)

    def _open_session(self, deadline: float) -> int:
        session = told(self._propose(encode_command(OpenSession()), deadline), Number).value
        return self._session.begin(session)

    def _propose(self, command: bytes, deadline: float) -> Result:
        return decode_result(self._retry(lambda left_s: self._node.propose(command, left_s), deadline))

    def _wait_for_barrier(self, timeout_s: float) -> None:
        self._retry(self._node.read_barrier, time.monotonic() + timeout_s)

    def _retry(self, ask: Callable[[float], Future[_Answer]], deadline: float) -> _Answer:
        """What the node answers, at last. Raises StoreUnavailableError; its outcome is known if all attempts' are."""
        outcome_known = True
        reason = "timed out before the first attempt"
        while (remaining_s := deadline - time.monotonic()) > 0:
            if self._closing.is_set():
                raise InterfaceError("the coordination store is closed")
            try:
                return ask(min(remaining_s, _ATTEMPT_S)).result()
            except StoreUnavailableError as error:
                outcome_known = outcome_known and error.outcome_known
                reason = error.message
            is_led = self._node.status().leader is not None
            if not is_led and time.monotonic() - self._leader_known_s > NO_LEADER_S:
                break
            time.sleep(min(_PAUSE_S, max(0.0, deadline - time.monotonic())))
        raise _no_answer(reason, outcome_known=outcome_known)

    def _tell_time(self) -> None:
        """Tell the leases how much time passes while this node leads."""
        attempt = number = 0
        from_s: float | None = None
        while not self._closing.wait(TICK_MAX_S if self._node.status().is_quiescent else TICK_S):
            status = self._node.status()
            if status.leader is not None:
                self._leader_known_s = time.monotonic()
            due_ms = self._key_space.tick_due_ms() if status.leads else None
            if due_ms is None:
                from_s = None
                continue
            if from_s is not None and time.monotonic() - from_s < min(due_ms / 1000, TICK_MAX_S):
                continue
            elapsed_ms = 0
            if from_s is None:
                attempt, number = attempt + 1, 0
            else:
                elapsed_ms, number = int((time.monotonic() - from_s) * 1000), number + 1
            # Of each term there is one leader, so no two keepers have the same number.
            tick = Tick(status.term << _ATTEMPT_BITS | attempt, number, elapsed_ms)
            try:
                self._node.propose(encode_command(tick), _ATTEMPT_S).result()
            except StoreUnavailableError:
                from_s = None
            else:
                # What passed while the tick was under way is not counted.
                from_s = time.monotonic()


class _Session:
    """The session of one store: its number, and which of its commands are under way."""

    def __init__(self) -> None:
        self.number = 0
        self._lock = threading.Lock()
        self._next = 0
        self._under_way: set[int] = set()

    def begin(self, number: int) -> int:
        """Use this session, unless another thread has begun one; the number of the one to use."""
        with self._lock:
            self.number = self.number or number
            return self.number

    def forget(self, number: int) -> None:
        """Do not use this session any longer."""
        with self._lock:
            if self.number == number:
                self.number = 0

    @contextmanager
    def command(self) -> Iterator[tuple[int, int]]:
        """A command is under way in here: its sequence, and below which no other is."""
        with self._lock:
            sequence = self._next
            self._next += 1
            self._under_way.add(sequence)
            done_below = min(self._under_way)
        try:
            yield sequence, done_below
        finally:
            with self._lock:
                self._under_way.remove(sequence)


def _no_answer(reason: str, *, outcome_known: bool) -> StoreUnavailableError:
    return StoreUnavailableError(
        "the coordination store has no reachable leader, or no quorum"
        if outcome_known
        else "the coordination store did not respond to a write; its outcome is unknown",
        detail=reason,
        hint="A majority of nodes must be reachable. See SHOW MEMBERS.",
        sqlstate=None if outcome_known else "40003",
        retryable=outcome_known,
        outcome_known=outcome_known,
    )
