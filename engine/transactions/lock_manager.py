"""The lock manager adds a mutex, waits, timeouts and deadlock resolution to the lock table.

A wait ends immediately when the lock is granted, when the statement is canceled or times out, or when its transaction
is killed or chosen as a deadlock victim. A failed wait leaves nothing in the table, and unblocks the requests after it.

`locks.py` has the granting rules, and `deadlock.py` finds cycles. The caller rolls a victim back, and then calls
`release_all`.
"""

from __future__ import annotations

import math
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Literal, cast

from .. import interruption
from ..errors import DeadlockError, Error, LockTimeoutError, NotSupportedError, QueryCanceledError
from ..lazy import dataclass
from ..tasks import BLOCKING, Signal, Task, complete
from . import deadlock
from .batch_locks import BatchLocks, batch_resource, rows_of_batch, waiter_resource
from .deadlock import Deadlock
from .locks import HeldLock, LockInfo, LockTable, Mode, Request, Resource

if TYPE_CHECKING:
    from .batch_keys import BatchKeys

WaitPolicy = Literal["wait", "nowait", "skip"]
"""A request for a lock that is taken can wait, raise an error, or skip the lock."""

_DEADLOCK_CHECK_S = 1.0
"""A waiting request checks for deadlocks again at this interval."""

GRACE_S = 10.0
"""A request waits this long for a revocable lock before its holder is rolled back."""

YIELD_S = 1.0
"""Once a lock has been held this long, a yielding request for it stops delaying later requests."""

_DEADLOCK_HISTORY = 64
_BATCH_WAITS = 32


@dataclass(slots=True)
class _Revocable:
    """A `_Revocable` lists a transaction's revocable locks. `revoke` rolls the transaction back."""

    revoke: Callable[[], None]
    acquisitions: Counter[Resource] = field(default_factory=Counter)


class Locks:
    """This is the thread-safe lock manager of a process. `statement` returns an owner's running SQL, for reports."""

    def __init__(self, statement: Callable[[str], str] = lambda _owner: "") -> None:
        self._table = LockTable()
        self._batches = BatchLocks(self._table)
        self._mutex = threading.Lock()
        self._wakers: dict[Request, Signal] = {}
        self._killed: dict[str, Error] = {}
        self._revocable: dict[str, _Revocable] = {}
        self._deadlocks: deque[Deadlock] = deque(maxlen=_DEADLOCK_HISTORY)
        self._statement = statement
        self.retry_cost: Callable[[str], int] = lambda _session: 0
        """This ranks sessions as deadlock victims, lowest first."""

    def enlist(self, transaction: str, session: str) -> None:
        """Register a session's transaction before it locks anything. `release_all(transaction)` unregisters it.

        The locks of the two do not conflict, and deadlocks that involve both are detected.
        """
        with self._mutex:
            self._table.enlist(transaction, session)

    def hand_over(self, transaction: str, session: str) -> None:
        """Detach a transaction that is not waiting from its session, and hold its locks under the name `session`.

        Raises NotSupportedError if the old session holds one of these locks too, because the two would then conflict.
        """
        with self._mutex:
            before = self._table.session_of(transaction)
            both = self._table.held(transaction).keys() & self._table.held(before).keys()
            if both:
                raise NotSupportedError(
                    "cannot PREPARE while holding both session-level and transaction-level locks on "
                    f"{resource_text(next(iter(both)))}",
                    hint="Release the session-level lock before PREPARE TRANSACTION.",
                )
            self._table.hand_over(transaction, session)

    def acquire(
        self,
        owner: str,
        resource: Resource,
        mode: Mode,
        *,
        timeout_s: float | None = None,
        wait: WaitPolicy = "wait",
        yields: bool = False,
    ) -> bool:
        """Acquire a lock, in addition to any that the owner holds. Return False if it is taken and `wait` is "skip".

        `owner` is a transaction or a session. A `timeout_s` of None waits forever. See `Request` for `yields`. Raises
        LockTimeoutError (also for "nowait"), DeadlockError, QueryCanceledError, or the error passed to `kill`.
        """
        now = time.time()
        with self._mutex:
            if self._killed and (error := self._killed.get(self._table.transaction_of(owner))) is not None:
                raise error
            batch = self._batches.blocker_of_key(owner, resource, mode) if self._batches.held else None
            if batch is not None:
                request, taken = None, True
            elif wait != "wait":
                request = None
                taken = not self._table.try_acquire(owner, resource, mode, now)
            else:
                request = self._table.request(owner, resource, mode, now)
                taken = False
                if request is not None:
                    request.yields = yields
                    self._wakers[request] = Signal()
        if request is not None:
            complete(self._wait(request, timeout_s))
        elif batch is not None and wait == "wait":
            self._acquire_after(batch, owner, resource, mode, timeout_s)
            return True
        elif taken and wait == "nowait":
            raise LockTimeoutError(
                f"could not obtain a lock on {resource_text(resource)}",
                hint="Another session holds the lock. See SHOW LOCKS.",
            )
        return not taken

    def acquire_key(self, owner: str, parent: Resource, key: Hashable, timeout_s: float | None) -> Task[bool]:
        """Lock a key or row exclusively, as a coroutine that can wait on an event loop. Raises as `acquire`.

        Return False if the owner was killed, lacks the intention lock on its `parent`, or would have to wait for a bulk
        write.
        """
        resource = parent, key
        with self._mutex:
            if (
                owner in self._killed
                or not self._table.holds(owner, parent, Mode.INTENTION_EXCLUSIVE)
                or (self._batches.held and self._batches.blocker_of_key(owner, resource, Mode.EXCLUSIVE))
            ):
                return False
            if (request := self._table.request(owner, resource, Mode.EXCLUSIVE, time.time())) is None:
                return True
            self._wakers[request] = Signal()
        yield from self._wait(request, timeout_s)
        return True

    def _acquire_after(
        self, batch: Resource, owner: str, key: Resource, mode: Mode, timeout_s: float | None
    ) -> None:
        """Wait for the batch that holds a key, and then lock the key. New batches queue behind this request."""
        self.acquire(owner, waiter_resource(owner), Mode.EXCLUSIVE)
        with self._mutex:
            self._batches.wanted[owner] = key
        try:
            self.acquire(owner, batch, Mode.SHARED, timeout_s=timeout_s)
            self.release(owner, batch, Mode.SHARED)
            self.acquire(owner, key, mode, timeout_s=timeout_s)
        finally:
            with self._mutex:
                self._batches.wanted.pop(owner, None)
            self.release(owner, waiter_resource(owner))

    def acquire_batch(
        self, owner: str, wanted: Mapping[Resource, BatchKeys], timeout_s: float | None
    ) -> bool:
        """Lock the keys of a batch on several shards, all at once. Raises as `acquire`.

        It holds none of them while it waits, and so could wait for ever. After many attempts it returns False instead.
        """
        for rows in wanted:
            self.acquire(owner, batch_resource(owner, rows), Mode.EXCLUSIVE)
        awaited: Resource | None = None
        for _ in range(_BATCH_WAITS):
            with self._mutex:
                blocker = self._batches.blocker_of_batch(owner, wanted)
                for rows, keys in wanted.items() if blocker is None else ():
                    self._batches.add(owner, rows, keys)
            if blocker is None and awaited is not None and isinstance(awaited[0], tuple):
                # Keep the lock on this key, because the requests in its queue have not seen the batch.
                return True
            if awaited is not None:
                self.release(owner, awaited, Mode.EXCLUSIVE)
            if blocker is None:
                return True
            self.acquire(owner, awaited := blocker, Mode.EXCLUSIVE, timeout_s=timeout_s)
        self.release(owner, cast("Resource", awaited), Mode.EXCLUSIVE)
        return False

    def mark(self, owner: str) -> Callable[[], None]:
        """Return a function that releases the resources and batches that an owner newly locks from now on."""
        with self._mutex:
            count, batches = self._table.count(owner), self._batches.of(owner)

        def release() -> None:
            with self._mutex:
                self._batches.restore(owner, batches)
                self._wake(self._table.release_after(owner, count, time.time()))

        return release

    def restore_batches(self, owner: str) -> None:
        """Lock all keys for the batches of a reloaded prepared transaction, since their own keys are not stored."""
        with self._mutex:
            for rows in filter(None, map(rows_of_batch, self._table.held(owner))):
                self._batches.add(owner, rows, None)

    def batch_rows(self, owner: str) -> int:
        """Return the number of rows that a transaction has locked in bulk."""
        with self._mutex:
            return self._batches.count(owner)

    def try_acquire_all(self, owner: str, wanted: Sequence[tuple[Resource, Mode]]) -> bool:
        """Acquire all of these non-key locks without waiting, or none and return False. Raises like `acquire`."""
        now, table = time.time(), self._table
        with self._mutex:
            if self._killed and (error := self._killed.get(table.transaction_of(owner))) is not None:
                raise error
            for count, (resource, mode) in enumerate(wanted):
                if not table.try_acquire(owner, resource, mode, now):
                    for taken in wanted[:count]:
                        self._wake(table.release(owner, *taken, now))
                    return False
        return True

    def release(self, owner: str, resource: Resource, mode: Mode | None = None) -> bool:
        """Release one acquisition of `mode`, or all acquisitions for None. Return False if the lock was not held."""
        with self._mutex:
            held = self._table.holds(owner, resource, mode)
            self._wake(self._table.release(owner, resource, mode, time.time()))
        return held

    def make_revocable(self, transaction: str, resource: Resource, revoke: Callable[[], None]) -> None:
        """Mark a newly acquired lock as revocable: a request that waits `GRACE_S` for it calls `revoke`."""
        with self._mutex:
            self._revocable.setdefault(transaction, _Revocable(revoke)).acquisitions[resource] += 1

    def release_revocable(self, transaction: str) -> None:
        """Release the shared locks of a transaction that a waiter could otherwise take by rolling it back."""
        with self._mutex:
            marked = self._revocable.pop(transaction, None)
            for resource in () if marked is None else marked.acquisitions.elements():
                self._wake(self._table.release(transaction, resource, Mode.SHARED, time.time()))

    def release_all(self, owner: str) -> None:
        """Release all locks of an owner, and unregister it if it is a transaction."""
        with self._mutex:
            granted = self._table.release_all(owner, time.time())
            if granted:
                self._wake(granted)
            if self._batches.held:
                self._batches.release(owner)
            if self._killed:
                self._killed.pop(owner, None)
            if self._revocable:
                self._revocable.pop(owner, None)

    def holds(self, owner: str, resource: Resource, mode: Mode) -> bool:
        """Return whether an owner has acquired a resource in this mode."""
        with self._mutex:
            return self._table.holds(owner, resource, mode)

    def missing(self, owner: str, wanted: Iterable[tuple[Resource, Mode]]) -> list[tuple[Resource, Mode]]:
        """Return the wanted locks that an owner has not acquired."""
        with self._mutex:
            return [lock for lock in wanted if not self._table.holds(owner, *lock)]

    def held(self, owner: str) -> dict[Resource, Mode]:
        """Return the resources that an owner holds, with their modes."""
        with self._mutex:
            return self._table.held(owner)

    def kill(self, owner: str, error: Error | None = None) -> bool:
        """Fail the lock waits of an owner's session with `error`. A transaction is also denied all further locks.

        Return False if the owner is neither an enlisted transaction nor waiting.
        """
        error = error or QueryCanceledError("canceling statement because its transaction was killed")
        with self._mutex:
            enlisted = self._table.is_enlisted(owner)
            if enlisted:
                self._killed[owner] = error
            waits = self._table.waits_of(owner)
            for request in waits:
                self._fail_request(request, error)
        return enlisted or bool(waits)

    @property
    def has_waiters(self) -> bool:
        """Return whether any request is waiting."""
        return self._table.has_waiters

    def is_waited_for(self, session: str) -> bool:
        """Return whether another session waits for a resource on which this one holds a lock."""
        with self._mutex:
            return self._table.is_waited_for(session)

    def snapshot(self) -> list[LockInfo]:
        """List every lock that is held or requested."""
        with self._mutex:
            return self._table.snapshot()

    def deadlocks(self) -> list[Deadlock]:
        """Return the most recent deadlocks, oldest first."""
        with self._mutex:
            return list(self._deadlocks)

    def record_deadlock(self, found: Deadlock) -> None:
        """Add a deadlock that spans processes to the history."""
        with self._mutex:
            self._deadlocks.append(found)

    def _wait(self, request: Request, timeout_s: float | None) -> Task[None]:
        """Wait until a queued lock request is granted, resolving deadlocks meanwhile.

        On a timeout, cancellation or deadlock error, the request is withdrawn and the error is raised.
        """
        event = self._wakers[request]
        begun = time.monotonic()
        try:
            with interruption.wake_on_cancel(event.set):
                self._resolve_deadlocks(request)
                self._overtake_yielding(request)
                if not request.granted and (timeout_s is None or timeout_s >= _DEADLOCK_CHECK_S):
                    yield event.subscribe
                while not request.granted:
                    yield BLOCKING
                    if request.error is not None:
                        raise request.error
                    interruption.check()
                    left_s = math.inf if timeout_s is None else begun + timeout_s - time.monotonic()
                    if left_s <= 0:
                        self._raise_timeout(request)
                    elif not event.wait(min(left_s, _DEADLOCK_CHECK_S)):
                        self._resolve_deadlocks(request)
                        self._overtake_yielding(request)
                        if time.monotonic() - begun >= GRACE_S:
                            self._revoke_blockers(request)
                    event.is_set = False
        except BaseException:
            with self._mutex:
                self._wake(self._table.withdraw(request, time.time()))
            raise
        finally:
            with self._mutex:
                self._wakers.pop(request, None)

    def _resolve_deadlocks(self, request: Request) -> None:
        """Break each deadlock of a waiting request, by granting out of turn or failing a victim."""
        while True:
            with self._mutex:
                waits = self._table.is_waiting(request) and self._table.is_waited_for(request.session)
                cycle = deadlock.find_cycle(self._table, request) if waits else None
            if cycle is None:
                return
            # This runs outside the mutex, because the callbacks may need it, or be slow.
            victim = deadlock.victim_of(cycle, self.retry_cost)
            found = deadlock.record(cycle, victim, self._statement, time.time())
            with self._mutex:
                if not deadlock.still_exists(self._table, cycle):
                    continue
                passed = next((waiter for waiter in cycle if self._table.overtake(waiter, found.at)), None)
                if passed is not None:
                    self._wake([passed])
                else:
                    self._deadlocks.append(found)
                    self._fail_request(victim, deadlock_error(found))

    def _overtake_yielding(self, request: Request) -> None:
        """Grant a lock out of turn if only stalled low-priority (`yields`) requests are blocking it.

        A request is stalled once one of its own blockers is `YIELD_S` old.
        """
        now = time.time()

        def is_stalled(other: HeldLock | Request) -> bool:
            return (
                isinstance(other, Request)
                and other.yields
                and any(blocker.since <= now - YIELD_S for blocker in self._table.blockers(other))
            )

        with self._mutex:
            if self._table.is_waiting(request) and all(map(is_stalled, self._table.blockers(request))):
                self._table.overtake(request, now)

    def _revoke_blockers(self, request: Request) -> None:
        """Roll back the transactions whose revocable locks block a waiting request."""
        with self._mutex:
            blockers = self._table.blockers(request) if self._table.is_waiting(request) else ()
            marked = [self._revocable.get(other.owner) for other in blockers]
        for holder in marked:
            if holder is not None and request.resource in holder.acquisitions:
                holder.revoke()  # Not under the mutex, which the rollback needs.

    def _fail_request(self, request: Request, error: Error) -> None:
        """Withdraw a waiting lock request, and wake its waiter to raise `error`. The caller holds the mutex."""
        request.error = error
        self._wake([request, *self._table.withdraw(request, time.time())])

    def _wake(self, requests: Iterable[Request]) -> None:
        """Wake the waiters of these requests. The caller holds the mutex."""
        for request in requests:
            if (event := self._wakers.get(request)) is not None:
                event.set()

    def _raise_timeout(self, request: Request) -> None:
        """Raise LockTimeoutError, unless the wait has ended in another way at the last moment."""
        with self._mutex:
            if not self._table.is_waiting(request):
                return
            blockers = dict.fromkeys(other.owner for other in self._table.blockers(request))
        raise LockTimeoutError(
            "canceling statement due to lock timeout",
            detail=f"The statement was waiting for {resource_text(request.resource)}, locked by "
            f"{', '.join(blockers)}.",
            hint="Retry the statement, or increase lock_timeout. SHOW LOCKS shows which sessions are blocking.",
        )


def blockers_in(error: Error) -> frozenset[str]:
    """Return the owners that a lock timeout names, also if another process has raised it."""
    _, is_named, owners = (error.detail or "").rpartition(", locked by ")
    return frozenset(owners.removesuffix(".").split(", ") if is_named else ())


def resource_text(resource: Resource) -> str:
    """Describe a lock resource for messages, such as "rows of main.t on shard 2"."""
    match resource:
        case ("rows", schema, table, number):
            return f"rows of {schema}.{table} on shard {number}"
        case (("rows", schema, table, _), key):
            return f"key ({key_text(key)}) of {schema}.{table}"
        case ((("rows", schema, table, _), _), (name, value)):
            return f"{f'value of {name}' if name else 'row'} ({key_text(value)}) of {schema}.{table}"
        case ("batch", schema, table, number, _):
            return f"keys of a batch in {schema}.{table} on shard {number}"
        case ("keys", schema, table):
            return f"referenced keys of {schema}.{table}"
        case (("keys", schema, table), (columns, *value)):
            return f"referenced key ({columns})=({key_text(tuple(value))}) of {schema}.{table}"
        case ("unique", schema, table, name):
            return f"the values of the unique key {name} of {schema}.{table}"
        case (("unique", schema, table, name), value):
            return f"value ({key_text(value)}) of the unique key {name} of {schema}.{table}"
        case ("advisory", *name):
            return f"resource {', '.join(map(repr, name))}"
        case ("relation", schema, name):
            return f"relation {schema}.{name}"
        case ("catalog",):
            return "the catalog"
        case _:
            return " ".join(map(str, resource))


def key_text(key: object) -> str:
    """Format the values of a locked key for messages. Lock keys store strings as bytes."""
    values = key if isinstance(key, tuple) else (key,)
    return ", ".join(
        repr(value.decode(errors="replace") if isinstance(value, bytes) else value) for value in values
    )


def mode_text(mode: Mode) -> str:
    """Return a mode's display name, such as INTENTION EXCLUSIVE."""
    return mode.name.replace("_", " ")


def deadlock_error(found: Deadlock) -> DeadlockError:
    """Return the error for a deadlock's victim, which lists each wait of the cycle."""
    lines = (
        f"{wait.transaction} waits for {mode_text(wait.mode)} on {resource_text(wait.resource)};"
        f" blocked by {wait.blocker}."
        for wait in found.waits
    )
    return DeadlockError(
        "deadlock detected",
        detail="\n".join(lines),
        hint="Retry the transaction. See SHOW DEADLOCKS.",
    )
