"""The lock table is a state machine without threads or a clock.

A resource is any tuple, such as `("rows", schema, table, shard)`. A lock's owner is a transaction, or a session for
locks that outlive its transactions. Owners in the same session never conflict with each other (`enlist`).

- Two sessions never hold conflicting locks at the same time.
- Queues are fair: no request is granted before an earlier, conflicting one, with two exceptions. A session that already
  holds the resource goes ahead of the requests that wait for it, since these cannot go first anyway. `overtake`
  resolves a deadlock that is caused only by queue order, or passes a request that yields.
- Every call that may unblock requests grants all that it can, and returns them.
- An uncontended lock costs a few dictionary lookups.

The table is not thread-safe. `lock_manager.py` adds threads and timeouts, and `deadlock.py` finds cycles.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import field
from enum import IntEnum
from functools import reduce
from itertools import islice

from ..errors import Error, invariant
from ..lazy import dataclass

Resource = tuple[Hashable, ...]
RowName = tuple[str, tuple[Hashable, ...]]
"""This names a row among those of one shard key value: by a unique key, which is "" for the primary key, and its plain
value (`storage/key_values.py`)."""
NEW_ROW: RowName = ("", ())
"""This stands for a new row of a table without keys. It conflicts only with a lock on its whole shard key value."""


def rows_on(table: tuple[str, str], shard: int) -> Resource:
    """Return the lock resource for a table's rows on a shard. `table` is its lowercase schema and name."""
    return ("rows", *table, shard)


def relation(key: tuple[str, str]) -> Resource:
    """Return the lock resource for a table's, view's or sequence's definition, by lowercase schema and name."""
    return ("relation", *key)


class Mode(IntEnum):
    """A `Mode` is a lock mode. An intention mode announces locks of the named mode on parts of the resource.

    The modes are only partially ordered: SHARED and INTENTION_EXCLUSIVE combine to SHARED_INTENTION_EXCLUSIVE.
    """

    INTENTION_SHARED = 0
    INTENTION_EXCLUSIVE = 1
    SHARED = 2
    SHARED_INTENTION_EXCLUSIVE = 3
    EXCLUSIVE = 4


_IS, _IX, _S, _SIX, _X = Mode

INTENTIONS = frozenset({_IS, _IX})
"""A lock in one of these modes protects nothing by itself."""

_ONE = tuple(1 << 32 * mode for mode in Mode)
"""Lock counts are packed into one integer, with 32 bits per mode. This is a count of one for each mode."""


_COUNT_MASK = tuple((unit << 32) - unit for unit in _ONE)
"""This is the bit mask of each mode's count."""

_CONFLICTS = tuple(
    sum(_COUNT_MASK[mode] for mode in modes)
    for modes in ((_X,), (_S, _SIX, _X), (_IX, _SIX, _X), (_IX, _S, _SIX, _X), tuple(Mode))
)
"""For each mode, this masks the counts of the modes that conflict with it."""

_COMBINED_MODES = (
    (_IS, _IX, _S, _SIX, _X),
    (_IX, _IX, _SIX, _SIX, _X),
    (_S, _SIX, _S, _SIX, _X),
    (_SIX, _SIX, _SIX, _SIX, _X),
    (_X, _X, _X, _X, _X),
)
"""For each pair of modes, this is the weakest mode that covers both."""


def compatible(one: Mode, other: Mode) -> bool:
    """Return whether two sessions may hold a resource in these modes at the same time."""
    return not _CONFLICTS[one] & _ONE[other]


def combine_modes(one: Mode, other: Mode) -> Mode:
    """Return the weakest mode that covers both modes."""
    return _COMBINED_MODES[one][other]


@dataclass(slots=True, eq=False)
class HeldLock:
    """A `HeldLock` is one owner's lock on one resource, held from Unix time `since`.

    `mode` combines all acquired modes, and `counts` packs how often each was acquired (see `_ONE`).
    """

    owner: str
    session: str
    mode: Mode
    counts: int
    since: float


@dataclass(slots=True, eq=False)
class Request:
    """A `Request` is a lock request that has had to wait, from Unix time `since`.

    `transaction` is aborted if the request fails; it is the owner, or the session's current transaction. `mode` is
    requested in addition to any mode already held. `error` is set when the request must fail. With `yields`, later
    requests may overtake this one while it waits for a long transaction.
    """

    owner: str
    session: str
    transaction: str
    resource: Resource
    mode: Mode
    since: float
    granted: bool = False
    error: Error | None = None
    yields: bool = False


@dataclass(slots=True, eq=False)
class _Entry:
    """An `_Entry` has the holders and wait queue of one resource. `held` counts holders by mode (see `_ONE`)."""

    holders: dict[str, HeldLock] = field(default_factory=dict)
    queue: tuple[Request, ...] = ()
    held: int = 0

    def held_by(self, session: str) -> int:
        """Return how many locks a session holds on this resource in each mode, packed into one integer."""
        return sum(_ONE[holding.mode] for holding in self.holders.values() if holding.session == session)

    def enqueue(self, request: Request) -> None:
        """Queue a lock request: last, or ahead of the first request that its own session already blocks."""
        position = _queue_position(self, request.session)
        self.queue = (*self.queue[:position], request, *self.queue[position:])

    def dequeue(self, request: Request) -> None:
        """Remove a request from the resource's wait queue."""
        self.queue = tuple(other for other in self.queue if other is not request)


@dataclass(frozen=True, slots=True)
class LockInfo:
    """A `LockInfo` is a row of SHOW LOCKS. `since` is a Unix time, and `blockers` are the owners that it waits for."""

    owner: str
    session: str
    resource: Resource
    mode: Mode
    granted: bool
    since: float
    blockers: tuple[str, ...] = ()


class LockTable:
    """The `LockTable` tracks all locks of one process."""

    def __init__(self) -> None:
        self._entries: dict[Resource, _Entry] = {}
        self._held: dict[str, dict[Resource, HeldLock]] = {}
        self._waiting: dict[str, list[Request]] = {}
        self._sessions: dict[str, str] = {}
        self._transactions: dict[str, str] = {}

    def enlist(self, transaction: str, session: str) -> None:
        """Register a session's current transaction, until `release_all(transaction)`."""
        self._sessions[transaction] = session
        self._transactions[session] = transaction

    def hand_over(self, transaction: str, session: str) -> None:
        """Move a transaction and its locks to another session, which must have no transaction."""
        before = self._sessions[transaction]
        if self._transactions.get(before) == transaction:
            del self._transactions[before]
        self.enlist(transaction, session)
        for holding in self._held.get(transaction, {}).values():
            holding.session = session

    def session_of(self, owner: str) -> str:
        """Return the session of an owner, which is the owner itself if that is a session."""
        return self._sessions.get(owner, owner)

    def is_enlisted(self, transaction: str) -> bool:
        """Return whether the transaction is registered with a session."""
        return transaction in self._sessions

    def transaction_of(self, owner: str) -> str:
        """Return the current transaction of an owner's session, or the owner itself if there is none."""
        return self._transactions.get(self._sessions.get(owner, owner), owner)

    def try_acquire(self, owner: str, resource: Resource, mode: Mode, now: float = 0.0) -> bool:
        """Acquire a lock if that needs no waiting or overtaking, and return whether it did. `now` is a Unix time."""
        entry = self._entries.get(resource)
        if entry is None:
            entry = self._entries[resource] = _Entry()
        elif entry.queue or entry.held & _CONFLICTS[mode]:
            session = self._sessions.get(owner, owner)
            position = _queue_position(entry, session)
            if not _is_grantable(entry, session, mode, entry.queue[:position]):
                return False
        self._grant(entry, owner, resource, mode, now)
        return True

    def request(self, owner: str, resource: Resource, mode: Mode, now: float = 0.0) -> Request | None:
        """Acquire a lock and return None, or queue a request for it and return that."""
        if self.try_acquire(owner, resource, mode, now):
            return None
        session = self._sessions.get(owner, owner)
        request = Request(owner, session, self.transaction_of(owner), resource, mode, now)
        self._entries[resource].enqueue(request)
        self._waiting.setdefault(session, []).append(request)
        return request

    def withdraw(self, request: Request, now: float = 0.0) -> list[Request]:
        """Cancel a request, releasing its lock if it was granted meanwhile. Return the newly granted requests."""
        if request.granted:
            return self.release(request.owner, request.resource, request.mode, now)
        if not self.is_waiting(request):
            return []
        entry = self._entries[request.resource]
        entry.dequeue(request)
        self._remove_waiter(request)
        return self._grant_waiters(request.resource, entry, now)

    def overtake(self, request: Request, now: float = 0.0) -> bool:
        """Grant a waiting request out of turn if no holder conflicts with it. Return whether it was granted."""
        if not self.is_waiting(request):
            return False
        entry = self._entries[request.resource]
        if not _is_grantable(entry, request.session, request.mode, ()):
            return False
        entry.dequeue(request)
        self._admit(entry, request, now)
        return True

    def release(
        self, owner: str, resource: Resource, mode: Mode | None = None, now: float = 0.0
    ) -> list[Request]:
        """Release one acquisition of `mode`, or all acquisitions for None. Return the newly granted requests.

        Nothing happens if the owner does not hold the lock.
        """
        if not self.holds(owner, resource, mode):
            return []
        holding = self._held[owner][resource]
        entry = self._entries[resource]
        entry.held -= _ONE[holding.mode]
        holding.counts -= holding.counts if mode is None else _ONE[mode]
        if holding.counts:
            left = (each for each in Mode if holding.counts & _COUNT_MASK[each])
            holding.mode = reduce(combine_modes, left)
            entry.held += _ONE[holding.mode]
        else:
            del entry.holders[owner]
            del self._held[owner][resource]
            if not self._held[owner]:
                del self._held[owner]
        return self._grant_waiters(resource, entry, now)

    def release_all(self, owner: str, now: float = 0.0) -> list[Request]:
        """Release all locks of an owner, and unregister it if it is a transaction. Return the granted requests."""
        granted: list[Request] = []
        for resource, holding in self._held.pop(owner, {}).items():
            entry = self._entries[resource]
            entry.held -= _ONE[holding.mode]
            del entry.holders[owner]
            if entry.queue:
                granted += self._grant_waiters(resource, entry, now)
            elif not entry.holders:
                del self._entries[resource]
        session = self._sessions.pop(owner, None)
        if session is not None and self._transactions.get(session) == owner:
            del self._transactions[session]
        return granted

    def held(self, owner: str) -> dict[Resource, Mode]:
        """Return the resources that an owner holds, with their modes."""
        return {resource: holding.mode for resource, holding in self._held.get(owner, {}).items()}

    def claimed_by_others(self, owner: str) -> Iterator[tuple[Resource, Mode]]:
        """Yield the resources that other sessions hold or wait for, with their modes."""
        session = self.session_of(owner)
        for other, held in self._held.items():
            if self.session_of(other) != session:
                yield from ((resource, lock.mode) for resource, lock in held.items())
        for other, requests in self._waiting.items():
            if other != session:
                yield from ((request.resource, request.mode) for request in requests)

    def count(self, owner: str) -> int:
        """Return the number of resources that an owner holds."""
        return len(self._held.get(owner, ()))

    def release_after(self, owner: str, count: int, now: float = 0.0) -> list[Request]:
        """Release all but the first `count` resources that an owner has acquired. Return the granted requests."""
        later = list(islice(self._held.get(owner, ()), count, None))
        return [
            request for resource in reversed(later) for request in self.release(owner, resource, None, now)
        ]

    def holds(self, owner: str, resource: Resource, mode: Mode | None = None) -> bool:
        """Return whether an owner has acquired the resource in `mode`, or in any mode for None."""
        holding = self._held.get(owner, {}).get(resource)
        return holding is not None and (mode is None or holding.counts & _COUNT_MASK[mode] > 0)

    def waits_of(self, owner: str) -> list[Request]:
        """Return the waiting requests of an owner's session."""
        return list(self._waiting.get(self._sessions.get(owner, owner), ()))

    @property
    def has_waiters(self) -> bool:
        """Return whether any request is waiting."""
        return bool(self._waiting)

    def is_waiting(self, request: Request) -> bool:
        """Return whether a request is still queued."""
        return request in self._waiting.get(request.session, ())

    def is_waited_for(self, session: str) -> bool:
        """Return cheaply whether another session waits for a resource of this one, or this one has several waits."""
        owners = {session, self._transactions.get(session, session)}
        return len(self._waiting.get(session, ())) > 1 or any(
            not owners.isdisjoint(self._entries[request.resource].holders)
            for waits in self._waiting.values()
            for request in waits
            if request.session != session
        )

    def blockers(self, request: Request) -> Iterator[HeldLock | Request]:
        """Yield the conflicting holders and earlier requests of other sessions that block a waiting request."""
        entry = self._entries[request.resource]
        ahead = entry.queue[: entry.queue.index(request)]
        others: list[HeldLock | Request] = [*entry.holders.values(), *ahead]
        for other in others:
            if other.session != request.session and not compatible(request.mode, other.mode):
                yield other

    def snapshot(self) -> list[LockInfo]:
        """List all held and requested locks by resource, with holders first and then the queue in order."""
        lines = []
        for resource, entry in self._entries.items():
            lines += [
                LockInfo(held.owner, held.session, resource, held.mode, granted=True, since=held.since)
                for held in entry.holders.values()
            ]
            for request in entry.queue:
                blockers = tuple(dict.fromkeys(other.owner for other in self.blockers(request)))
                lines.append(
                    LockInfo(
                        request.owner,
                        request.session,
                        resource,
                        request.mode,
                        granted=False,
                        since=request.since,
                        blockers=blockers,
                    )
                )
        return lines

    def _grant(self, entry: _Entry, owner: str, resource: Resource, mode: Mode, now: float) -> None:
        """Record one acquisition of a lock, upgrading the owner's mode if needed. Conflicts are not checked."""
        holding = entry.holders.get(owner)
        if holding is None:
            holding = HeldLock(owner, self._sessions.get(owner, owner), mode, 0, now)
            entry.holders[owner] = holding
            held = self._held.get(owner)
            if held is None:
                self._held[owner] = {resource: holding}
            else:
                held[resource] = holding
            entry.held += _ONE[mode]
        elif (both := _COMBINED_MODES[holding.mode][mode]) is not holding.mode:
            entry.held += _ONE[both] - _ONE[holding.mode]
            holding.mode = both
        holding.counts += _ONE[mode]

    def _grant_waiters(self, resource: Resource, entry: _Entry, now: float) -> list[Request]:
        """Grant every request that can be granted now, in queue order, and return these requests."""
        granted: list[Request] = []
        ahead: list[Request] = []
        for request in entry.queue:
            if _is_grantable(entry, request.session, request.mode, ahead):
                self._admit(entry, request, now)
                granted.append(request)
            else:
                ahead.append(request)
        entry.queue = tuple(ahead)
        if not entry.holders:
            invariant(not ahead, f"no session waits for {resource} while it is free")
            del self._entries[resource]
        return granted

    def _admit(self, entry: _Entry, request: Request, now: float) -> None:
        """Give a waiting request its lock, mark it as granted, and end its session's wait for it."""
        self._grant(entry, request.owner, request.resource, request.mode, now)
        request.granted = True
        self._remove_waiter(request)

    def _remove_waiter(self, request: Request) -> None:
        """Remove a request from its session's waits, but not from the resource's queue."""
        waits = self._waiting[request.session]
        waits.remove(request)
        if not waits:
            del self._waiting[request.session]


def _is_grantable(entry: _Entry, session: str, mode: Mode, ahead: Sequence[Request]) -> bool:
    """Return whether a lock conflicts with neither the holders nor the requests `ahead` of it."""
    conflicts = _CONFLICTS[mode]
    if entry.held & conflicts and (entry.held - entry.held_by(session)) & conflicts:
        return False
    return not any(conflicts & _ONE[other.mode] and other.session != session for other in ahead)


def _queue_position(entry: _Entry, session: str) -> int:
    """Return a new request's queue index: before the first request that the session blocks, or else the end."""
    held = entry.held_by(session)
    if held:
        for position, other in enumerate(entry.queue):
            if other.session != session and _CONFLICTS[other.mode] & held:
                return position
    return len(entry.queue)


def hierarchy(
    whole: Resource, key: Hashable | None, row: RowName | None, *, shared: bool
) -> list[tuple[Resource, Mode]]:
    """Return the locks needed for a row, a shard key value or all rows of `whole`, from coarse to fine."""
    mode, intention = (
        (Mode.SHARED, Mode.INTENTION_SHARED) if shared else (Mode.EXCLUSIVE, Mode.INTENTION_EXCLUSIVE)
    )
    if key is None:
        return [(whole, mode)]
    if row is None:
        return [(whole, intention), ((whole, key), mode)]
    above = [(whole, intention), ((whole, key), intention)]
    return above if row == NEW_ROW else [*above, (((whole, key), row), mode)]
