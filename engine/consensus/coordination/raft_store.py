"""A cluster's built-in coordination store is a Raft-replicated key space, usable from any node.

Writes are proposed with a session and a sequence number (`sessions.py`), so a retried proposal takes effect once. Reads
wait until the local key space has applied everything that was committed when they began (ReadIndex). Watches and stale
reads are answered immediately. While the node is the leader, a thread of its store measures time for the leases
(`leases.py`).

The guarantees are those of `store.py`. After NO_LEADER_S without a leader, calls fail immediately until there is one
again. Consensus (`raft/`), message transport and the node's lifecycle are handled elsewhere.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Protocol

from ...errors import InterfaceError, StoreUnavailableError
from ...threads import start_thread
from ..raft.driver import Status
from .command_store import CommandStore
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
    expect_result,
)
from .store import (
    TIMEOUT_S,
    KeyValue,
    Listing,
    Outcome,
    Watch,
    check_key,
)
from .watchable_keyspace import WatchableKeySpace

NO_LEADER_S = 2.0
"""An election takes far less than this if a quorum is available."""
TICK_S, TICK_MAX_S = 0.2, 1.0
"""Leases get a tick only when they need one, within these bounds, because every node writes each tick to disk."""
_ATTEMPT_S = 0.5
"""A request is retried after this long without a response."""
_PAUSE_S = 0.02
"""A request that was rejected immediately, as during a leader change, is retried after this pause."""

_ATTEMPT_BITS = 32


class Consensus(Protocol):
    """`Consensus` is the store's interface to the Raft node (`raft/node.py`) that replicates its key space."""

    def propose(self, command: bytes, timeout_s: float) -> Future[bytes]:
        """Propose a command. The future yields the local key space's result, or StoreUnavailableError."""
        ...

    def read_barrier(self, timeout_s: float) -> Future[bytes]:
        """Return a future that completes once all current commits are applied locally. It fails like `propose`."""
        ...

    def status(self) -> Status:
        """Return the node's role and the leader that it knows of."""
        ...


class RaftStore(CommandStore):
    """A `RaftStore` is the store on one node. `node` applies commands to `key_space`, and outlives the store."""

    def __init__(self, node: Consensus, key_space: WatchableKeySpace) -> None:
        self._node = node
        self._key_space = key_space
        self._session = _Session()
        self._leader_known_s = time.monotonic()
        self._closing = threading.Event()
        # A daemon thread lets a program exit even if it forgets to close the store.
        self._thread = start_thread(self._propose_ticks, name="duckraft-store-clock", daemon=True)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """Return a key's local entry or None. Unless `serializable`, first catch up with the leader's commits."""
        check_key(key)
        if not serializable:
            self._wait_for_barrier(timeout_s)
        return self._key_space.get(key)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """List the local entries under a prefix. Unless `serializable`, first catch up with the leader."""
        if not serializable:
            self._wait_for_barrier(timeout_s)
        return self._key_space.list(prefix)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Return a watch on this node's replica of the keys under a prefix, starting at `from_revision`."""
        return self._key_space.watch(prefix, from_revision)

    def close(self) -> None:
        """Stop the lease clock's thread and end all watches. The Raft node keeps running."""
        self._closing.set()
        self._thread.join()
        self._key_space.close()

    def _apply_action[ResultT: Outcome | Number](
        self, action: Action, kind: type[ResultT], timeout_s: float
    ) -> ResultT:
        """Commit an action through Raft and return its result. The session makes retries take effect once."""
        deadline = time.monotonic() + timeout_s
        session = self._session.number or self._open_session(deadline)
        with self._session.command() as (sequence, done_below):
            command = encode_command(action, Retry(session, sequence, done_below))
            result = self._propose(command, deadline)
        if isinstance(result, Refused) and result.session:
            # Newer sessions have evicted this one, and with it the command's outcome. The next command opens a new
            # session.
            self._session.forget(session)
            raise _unavailable_error("the session has expired", outcome_known=False)
        return expect_result(result, kind)

    def _open_session(self, deadline: float) -> int:
        """Open a session for deduplicating retries through Raft, and return the session number to use."""
        session = expect_result(self._propose(encode_command(OpenSession()), deadline), Number).value
        return self._session.begin(session)

    def _propose(self, command: bytes, deadline: float) -> Result:
        """Propose an encoded command, retrying until the deadline, and return its decoded result."""
        return decode_result(self._retry(lambda left_s: self._node.propose(command, left_s), deadline))

    def _wait_for_barrier(self, timeout_s: float) -> None:
        """Wait until this node has applied everything committed so far, so that a read is linearizable."""
        self._retry(self._node.read_barrier, time.monotonic() + timeout_s)

    def _retry[Answer](self, ask: Callable[[float], Future[Answer]], deadline: float) -> Answer:
        """Repeat a Raft request until it succeeds, and return its result.

        It gives up at the deadline, or after NO_LEADER_S without a leader. Raises StoreUnavailableError, whose outcome
        is known only if that of every attempt is.
        """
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
            has_leader = self._node.status().leader is not None
            if not has_leader and time.monotonic() - self._leader_known_s > NO_LEADER_S:
                break
            time.sleep(min(_PAUSE_S, max(0.0, deadline - time.monotonic())))
        raise _unavailable_error(reason, outcome_known=outcome_known)

    def _propose_ticks(self) -> None:
        """Propose ticks that advance the lease clock while this node is the leader."""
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
            # Each term has one leader, so no two keepers have the same number.
            tick = Tick(status.term << _ATTEMPT_BITS | attempt, number, elapsed_ms)
            try:
                self._node.propose(encode_command(tick), _ATTEMPT_S).result()
            except StoreUnavailableError:
                from_s = None
            else:
                # The time for which the tick was in flight is not counted.
                from_s = time.monotonic()


class _Session:
    """A `_Session` tracks a store's session number and its commands in flight."""

    def __init__(self) -> None:
        self.number = 0
        self._lock = threading.Lock()
        self._next = 0
        self._in_flight: set[int] = set()

    def begin(self, number: int) -> int:
        """Adopt this session unless another thread has opened one. Return the number of the session to use."""
        with self._lock:
            self.number = self.number or number
            return self.number

    def forget(self, number: int) -> None:
        """Drop this session number if it is the current one, so that the next command opens a new session."""
        with self._lock:
            if self.number == number:
                self.number = 0

    @contextmanager
    def command(self) -> Iterator[tuple[int, int]]:
        """Mark a command as in flight. Yield its sequence number and the lowest one in flight."""
        with self._lock:
            sequence = self._next
            self._next += 1
            self._in_flight.add(sequence)
            done_below = min(self._in_flight)
        try:
            yield sequence, done_below
        finally:
            with self._lock:
                self._in_flight.remove(sequence)


def _unavailable_error(reason: str, *, outcome_known: bool) -> StoreUnavailableError:
    """Return the error for an unanswered request: retryable, or 40003 if a write's outcome is unknown."""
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
