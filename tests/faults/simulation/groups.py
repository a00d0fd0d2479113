"""This simulation runs the engine's distributed commit and snapshot protocols against modeled replication groups.

The protocols are in `engine/transactions/distributed`. A group handles a request atomically, or makes it wait. A
failover loses its open transactions and commit pauses, but nothing committed or prepared. A partitioned primary keeps
serving its clients. Responses get lost, coordinators fail at any point, and each group's clock jumps in both
directions. A reader may take its snapshot on a replica, some time after the primary has paused commits.

Breaking one of these invariants raises Violation:
- A reader sees each transaction in all the groups that it reads, or in none.
- A reader sees everything acknowledged before it began, or before any transaction that it sees began.
- Transactions that lock their reads are serializable, including read-only ones.
- A transaction that a user has prepared ends as that user decides.
- No update is lost, and each transaction finally commits in all of its groups or in none.

`wal.py`, `raft.py` and `memtable.py` simulate the internals of a group.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Generator, Mapping, Sequence
from enum import Enum, auto
from functools import partial
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Any

from duckraft.engine.errors import Error, LockTimeoutError, OperationalError
from duckraft.engine.transactions.distributed.consistent_snapshot import take_consistent_snapshot
from duckraft.engine.transactions.distributed.names import others_of, public_name
from duckraft.engine.transactions.distributed.steps import (
    HOME,
    AbortIfUndecided,
    Commit,
    End,
    IsDecided,
    PauseCommits,
    Prepare,
    RecordDecision,
    ResumeCommits,
    RollBack,
    Stage,
    Steps,
    Vote,
)
from duckraft.engine.transactions.distributed.two_phase_commit import (
    commit,
    commit_batch,
    end_prepared,
    prepare,
    resolve_in_doubt,
)

from .events import Events, Violation
from .group_model import (
    KEYS,
    Change,
    Group,
    GroupTransaction,
    LockShared,
    Read,
    ReadReplica,
    Stall,
    Write,
    in_any_order,
)

GROUPS = (HOME, "b", "c")
CLIENTS = 6
FAULTS_END_S, SETTLED_S = 10.0, 70.0
"""Faults stop at the first of these times, and all transactions must be resolved by the second."""

COMMIT_PAUSE_S = 0.5
LOCK_TIMEOUT_S = 2.0
RETRY_S = 0.02
STALL_S = 0.8
PURGE_INTERVAL_S = 6.0
"""Old commit decisions are purged at this interval."""
JUMP_S = 15.0
"""This is the largest error of a clock."""


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    NOTHING_HELD = auto()
    """Commits are not paused while a reader takes its snapshots."""
    PREPARES_NOT_HELD = auto()
    """Transactions can be prepared, and so be decided, while commits are paused."""
    EXPIRY_UNNOTICED = auto()
    """A reader whose commit pause has expired still treats its snapshots as consistent."""
    WATCH_MISSES_COMMITS = auto()
    """The first attempt, which pauses nothing, is confirmed although there was a commit."""
    CONFIRMED_EARLY = auto()
    """In the first attempt, a group confirms its snapshot before the others have theirs."""
    PREPARED_IGNORED = auto()
    """A transaction that is decided but not yet committed in all groups is not completed before a read."""
    DECIDED_FIRST = auto()
    """The deciding group commits before the others are prepared."""
    LOCKS_FORGOTTEN = auto()
    """A new primary does not reacquire the locks of prepared transactions."""
    REFUSED_BY_WORD = auto()
    """An aborted transaction is rolled back without an abort record, so its coordinator can still commit it."""
    FORGOTTEN_EARLY = auto()
    """A decision is purged as soon as it is seen, even if a prepared transaction still depends on it."""
    READERS_NOT_ASKED = auto()
    """A transaction commits without the votes of the groups that it has only read."""
    DEPOSED_VOTES = auto()
    """A deposed primary that is unaware of its successor votes that the locks are still held."""
    HOLD_BY_CLOCK = auto()
    """A commit pause counts as unbroken if it has not expired, by a clock that may have gone back."""
    FORGOTTEN_BY_CLOCK = auto()
    """A decision is purged by the age of its timestamp, which comes from a clock that may have gone back."""
    REPLICA_BEHIND = auto()
    """A replica is read without catching up, so it may lack the last commit."""
    REPLICA_LATE = auto()
    """A replica takes its snapshot only after the check that no prepared transaction is decided."""
    PREPARED_DECISION_UNLOCKED = auto()
    """Recovery can still abort a transaction that a user has prepared."""
    DECIDER_ENDED_LAST = auto()
    """COMMIT PREPARED commits the other groups before the deciding one."""
    OUTCOME_ASSUMED = auto()
    """COMMIT PREPARED goes on although the deciding group had nothing prepared."""
    BATCH_UNTIMED = auto()
    """A batch is decided although a resolver's decision to abort it may have been purged."""
    BATCH_UNRECORDED = auto()
    """The deciding group stages a batch without the decision row."""
    BATCH_UNPREPARED = auto()
    """Another group stages a batch without preparing it."""
    FAILED_BATCH_KEPT = auto()
    """The prepared parts of a batch commit although one group has declined."""


class GoneError(Exception):
    """The coordinator has crashed."""


class Simulation:
    """A `Simulation` is one seeded run. `bug` is a bug to inject."""

    def __init__(self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self._bug = bug
        self._trace = trace
        self._events = Events(seed)
        self._groups = {name: Group() for name in GROUPS}
        self._changes: list[Change] = []
        self._session_count = 0
        self._delay_s = self._events.rng.choice((0.001, 0.01, 0.1))
        self._stalls = self._events.rng.choice((0.0, 0.01, 0.03))
        """This fraction of the messages is delayed so long that others overtake them."""

    def run(self) -> None:
        """Run the simulation to its end, and check the invariants. Raises Violation."""
        for _ in range(CLIENTS):
            self._events.after(self._events.rng.random(), self._run_client)
        self._events.after(1.0, self._resolve_prepared)
        self._events.after(1.0, self._lose_primary)
        self._events.after(1.0, partial(self._forget_decisions, set()))
        if self._events.chance(0.5):
            self._events.after(1.0, self._jump_clock)
        self._events.run(SETTLED_S)
        if any(group.prepared for group in self._groups.values()):
            raise Violation("a transaction stays prepared for ever")
        self._check(FAULTS_END_S, {name: group.shown for name, group in self._groups.items()})
        self._check_serializable()
        for change in self._changes:
            if change.is_prepared and (change in self._groups[HOME].shown) != change.is_wanted:
                raise Violation("a prepared transaction has not ended as its user decided")

    # Clients and background tasks

    def _run_client(self) -> None:
        """Start a client's next random write transaction or snapshot read, and repeat when it ends."""
        rng, now_s = self._events.rng, self._events.now_s
        if now_s > FAULTS_END_S:
            return
        groups = rng.sample(GROUPS, rng.randint(1, len(GROUPS)))
        if rng.random() < 0.6:
            changed = groups[: rng.randint(0, len(groups))] if rng.random() < 0.5 else groups
            change = Change(str(len(self._changes)), changed, now_s)
            self._changes.append(change)
            self._start(self._change(change, groups), self._run_client)
        else:
            self._start(self._read(groups), self._run_client)

    def _change(self, change: Change, groups: Sequence[str]) -> Steps[None]:
        """Lock a random row in each group, and then commit or prepare. `groups` includes those that are only read."""
        if HOME not in groups and change.groups == groups and (yield from self._batch(change)):
            change.acknowledged_s = self._events.now_s
            return
        for group in sorted(groups):
            key = self._events.rng.randrange(KEYS)
            if group in change.groups:
                yield Write(group, change, key)
            else:
                change.read.append((group, key, (yield LockShared(group, key))))
        voters = [group for group, _, _ in change.read]
        if HOME in change.groups and groups[1:] and not voters and self._events.chance(0.3):
            change.is_wanted = self._events.chance(0.7)
            yield from prepare(change.id, groups, change.id)
            change.is_prepared = True
            self.counts["prepared by a user"] += 1
            return
        if self._bug is Bug.READERS_NOT_ASKED:
            while voters:
                yield RollBack(voters.pop())
        if self._bug is Bug.DECIDED_FIRST and len(change.groups) > 1 and not voters:
            yield from _decided_first(self._in_any_order(commit(change.id, change.groups)))
        elif (yield from commit(change.id, change.groups, voters)):
            self.counts["committed, not seen everywhere"] += 1
        change.acknowledged_s = self._events.now_s
        self._note(f"change of {change.began_s:.3f} in {change.groups} is acknowledged")
        self.counts["committed"] += 1

    def _batch(self, change: Change) -> Steps[bool]:
        """Try to commit a change in all its groups at once, and return False if that has had no effect."""
        rng, began_s = self._events.rng, self._events.now_s

        def is_in_time() -> bool:
            return self._bug is Bug.BATCH_UNTIMED or self._events.now_s - began_s < PURGE_INTERVAL_S

        def send(ask):
            if not isinstance(ask, Stage):
                is_kept = isinstance(ask, End) and self._bug is Bug.FAILED_BATCH_KEPT
                return (yield End(ask.group, ask.name, commits=True) if is_kept else ask)
            if ask.name and rng.random() < 0.1:
                yield Stall(ask.group, 3 * PURGE_INTERVAL_S)
            yield Write(ask.group, change, rng.randrange(KEYS), waits=False)
            if ask.name and self._bug is not (Bug.BATCH_UNRECORDED if ask.decides else Bug.BATCH_UNPREPARED):
                yield (RecordDecision if ask.decides else Prepare)(ask.group, ask.name)
            return 1

        outcome = yield from in_any_order(commit_batch(f"{change.id}p", change.groups, is_in_time), rng, send)
        self.counts["batch committed" if outcome else "batch declined"] += 1
        return outcome is not None

    def _end_prepared(self, name: str) -> Steps[None]:
        """Commit or roll back a user's prepared transaction that the metadata group lists.

        This may run twice concurrently, or while the transaction is still being prepared.
        """
        change = self._changes[int(public_name(name))]
        for group in others_of(name) if self._bug is Bug.DECIDER_ENDED_LAST and change.is_prepared else ():
            yield End(group, name, change.is_wanted)
        is_committed, _ = yield from end_prepared(name, commits=change.is_wanted)
        if is_committed:
            change.acknowledged_s = min(change.acknowledged_s, self._events.now_s)

    def _read(self, groups: Sequence[str]) -> Steps[None]:
        began_s = self._events.now_s
        found: dict[str, Sequence[Change]] = {}
        followed = [group for group in groups if self._events.chance(0.3)]
        slow = [group for group in groups if self._events.chance(0.1)]
        yield from _with_replica_reads(
            self._in_any_order(take_consistent_snapshot(groups, slow)),
            followed,
            found,
            is_late=self._bug is Bug.REPLICA_LATE,
        )
        self.counts["read at replicas"] += bool(found)
        for group in groups:
            if group not in found:
                found[group] = yield Read(group)
            yield RollBack(group)
        self._check(began_s, found)
        self.counts["read"] += 1

    def _in_any_order(self, steps: Steps[Any]) -> Steps[Any]:
        early = {}

        def send(ask):
            answer = early.pop(ask) if ask in early else (yield ask)
            if self._bug is Bug.CONFIRMED_EARLY and ask == PauseCommits(ask.group, 0):
                early[ResumeCommits(ask.group)] = yield ResumeCommits(ask.group)
            return answer

        return in_any_order(steps, self._events.rng, send)

    def _resolve_prepared(self) -> None:
        """Periodically resolve the prepared transactions that seem abandoned, and let users finish their own."""
        for place, group in self._groups.items():
            for name in group.prepared:
                if place == HOME and others_of(name) and self._events.chance(0.6):
                    self._start(self._end_prepared(name), lambda: None)
                if self._clock_s(group) - group.prepared_s[name] > 1.0:
                    self.counts["settled"] += 1
                    self._start(resolve_in_doubt(place, name), lambda: None)
        self._events.after(0.5, self._resolve_prepared)

    def _forget_decisions(self, known: set[str]) -> None:
        """Periodically purge the decisions that no prepared transaction needs and that were `known` a round ago."""
        prepared = {name for group in self._groups.values() for name in group.prepared}
        for group in self._groups.values():
            for name, (_, decided_s) in list(group.decisions.items()):
                is_old = name in known
                if self._bug is Bug.FORGOTTEN_BY_CLOCK:
                    is_old = self._clock_s(group) - decided_s > PURGE_INTERVAL_S
                if self._bug is Bug.FORGOTTEN_EARLY or (is_old and name not in prepared):
                    del group.decisions[name]
        left = {name for group in self._groups.values() for name in group.decisions}
        is_hasty = self._bug in (Bug.FORGOTTEN_EARLY, Bug.FORGOTTEN_BY_CLOCK)  # These bugs need no wait.
        self._events.after(0.1 if is_hasty else PURGE_INTERVAL_S, partial(self._forget_decisions, left))

    def _jump_clock(self) -> None:
        rng, group = self._events.rng, self._groups[self._events.rng.choice(GROUPS)]
        if self._events.now_s < FAULTS_END_S:
            group.ahead_s = rng.choice((0.0, rng.uniform(-JUMP_S, JUMP_S)))
            self.counts["clock jumped"] += 1
            self._events.after(rng.expovariate(30.0), self._jump_clock)

    def _lose_primary(self) -> None:
        if self._events.now_s > FAULTS_END_S:
            return
        group = self._groups[self._events.rng.choice(GROUPS)]
        group.deposed.update(group.open if self._events.rng.random() < 0.5 else ())
        group.open.clear()
        group.holds.clear()
        if self._bug is Bug.LOCKS_FORGOTTEN:
            group.lost_locks.update(group.prepared)
        self.counts["failover"] += 1
        self._events.after(self._events.rng.expovariate(2.0), self._lose_primary)

    # Request delivery

    def _start(self, steps: Steps[None], then: Callable[[], None]) -> None:
        self._session_count += 1
        steps = in_any_order(steps, self._events.rng)
        self._resume(self._session_count, steps, then, lambda: next(steps))

    def _resume(
        self, session: int, steps: Steps[None], then: Callable[[], None], step: Callable[[], Any]
    ) -> None:
        """Resume a coordinator with a response, and deliver its next request, with random delays and failures."""
        rng, is_faulty = self._events.rng, self._events.now_s < FAULTS_END_S
        try:
            if is_faulty and rng.random() < 0.005:
                raise GoneError
            request = step()
        except (StopIteration, Error, GoneError) as end:
            if isinstance(end, Error):
                self.counts["failed"] += 1
            # Its sessions end, which the groups notice after a delay.
            self._events.after(rng.random(), partial(self._disconnect, session))
            self._events.after(0.0 if isinstance(end, StopIteration) else rng.random(), then)
            return
        deadline_s = self._events.now_s + LOCK_TIMEOUT_S

        def reply(step: Callable[[], Any]) -> None:
            self._events.after(self._latency_s(), partial(self._resume, session, steps, then, step))

        def ask() -> None:
            try:
                answer = self._answer(session, request)
            except Error as error:
                reply(partial(steps.throw, error))
                return
            if answer is _WAIT:
                if self._events.now_s > deadline_s:
                    self._groups[request.group].open.pop(session, None)
                    reply(partial(steps.throw, LockTimeoutError("it takes too long")))
                else:
                    self._events.after(RETRY_S, ask)
            elif is_faulty and rng.random() < 0.01 and not isinstance(request, RollBack):
                self.counts["answer lost"] += 1
                self._disconnect(session, request.group)
                lost = OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)
                reply(partial(steps.throw, lost))
            else:
                reply(partial(steps.send, answer))

        self._events.after(request.duration_s if isinstance(request, Stall) else self._latency_s(), ask)

    def _latency_s(self) -> float:
        rng = self._events.rng
        return rng.uniform(0, STALL_S) if rng.random() < self._stalls else rng.expovariate(1 / self._delay_s)

    def _disconnect(self, session: int, group: str | None = None) -> None:
        """Drop a disconnected coordinator's open transactions, in one group or in all."""
        for name in GROUPS if group is None else (group,):
            self._groups[name].open.pop(session, None)
            # Commit pauses stay until they expire, since a disconnect does not release them.

    # Groups

    def _answer(self, session: int, request: Any) -> Any:
        """Execute a request in its group, and return the response, or `_WAIT` if the request is blocked."""
        group = self._groups[request.group]
        now_s = self._clock_s(group)
        match request:
            case Write(_, change, key, waits):
                if group.is_locked(key, session):
                    if not waits:
                        raise LockTimeoutError("the row is locked")
                    return _WAIT
                group.open[session] = GroupTransaction(change, key, len(group.versions[key]))
            case LockShared(_, key):
                if group.is_locked(key, session, shares=True):
                    return _WAIT
                group.open[session] = GroupTransaction(key=key)
                return len(group.versions[key])
            case Vote():
                if session not in group.deposed or self._bug is not Bug.DEPOSED_VOTES:
                    self._find(group, session)
                    del group.open[session]
            case RecordDecision(_, name):
                if request.group == HOME:
                    raise Violation("the database with the catalog is to keep a decision")
                if self._find(group, session).note != name:
                    if self._is_decision_locked(group, name, session):
                        return _WAIT
                    if name in group.decisions:
                        raise OperationalError("it was refused", sqlstate="23505")
                    group.open[session].note = name
            case Prepare(_, name):
                one = self._find(group, session)
                if self._must_wait(group, is_prepare=True):
                    return _WAIT
                del group.open[session]
                group.prepared[name], group.prepared_s[name] = one, now_s
            case Commit():
                one = self._find(group, session)
                if self._must_wait(group):
                    return _WAIT
                del group.open[session]
                group.apply(one, now_s)
            case RollBack():
                group.open.pop(session, None)
            case End(_, name, commits):
                one = group.prepared.pop(name, None)
                if one is not None and commits:
                    group.apply(one, now_s)
                return one is not None or self._bug is Bug.OUTCOME_ASSUMED
            case IsDecided(_, name):
                return group.decisions.get(name, (False, 0.0))[0]
            case AbortIfUndecided(_, name):
                if self._is_decision_locked(group, name, session) and self._bug is not Bug.REFUSED_BY_WORD:
                    return _WAIT
                if self._bug is not Bug.REFUSED_BY_WORD:
                    group.decisions.setdefault(name, (False, now_s))
                return group.decisions.get(name, (False, 0.0))[0]
            case PauseCommits(_, attempt):
                if not attempt and self._events.chance(0.3):
                    raise LockTimeoutError("the group is busy")
                # A pause that a commit has overtaken is not renewed.
                if session not in group.open or session in group.holds:
                    group.holds[session] = now_s + COMMIT_PAUSE_S if attempt else -math.inf
                group.open[session] = GroupTransaction(shown=tuple(group.shown))
                return [] if self._bug is Bug.PREPARED_IGNORED else list(group.prepared)
            case ResumeCommits():
                if self._bug is Bug.HOLD_BY_CLOCK and group.overtaken.pop(session, -math.inf) > now_s:
                    return True
                return group.holds.pop(session, None) is not None or self._bug is Bug.EXPIRY_UNNOTICED
            case ReadReplica():
                return tuple(group.shown[: -1 if self._bug is Bug.REPLICA_BEHIND else None])
            case Read():
                return self._find(group, session).shown
        return None

    def _must_wait(self, group: Group, *, is_prepare: bool = False) -> bool:
        """Return whether a commit must wait for a commit pause. If all pauses have expired, invalidate them."""
        if self._bug is Bug.NOTHING_HELD or (is_prepare and self._bug is Bug.PREPARES_NOT_HELD):
            return False
        if any(ends_s > self._clock_s(group) for ends_s in group.holds.values()):
            return True
        group.overtaken |= group.holds
        is_missed = self._bug is Bug.WATCH_MISSES_COMMITS
        group.holds = {
            who: ends_s for who, ends_s in group.holds.items() if is_missed and ends_s == -math.inf
        }
        return False

    def _clock_s(self, group: Group) -> float:
        return self._events.now_s + group.ahead_s

    def _find(self, group: Group, session: int) -> GroupTransaction:
        if session not in group.open:
            raise OperationalError("the transaction was lost with the primary", sqlstate="40001")
        return group.open[session]

    def _is_decision_locked(self, group: Group, name: str, session: int) -> bool:
        """Return whether another open or prepared transaction has written the decision record with this name."""
        if name in group.prepared and self._bug is not Bug.PREPARED_DECISION_UNLOCKED:
            return True
        return any(one.note == name for who, one in group.open.items() if who != session)

    # Invariants

    def _check(self, began_s: float, found: Mapping[str, Sequence[Change]]) -> None:
        """Raise Violation unless a reader's snapshot is atomic and includes all earlier acknowledged commits.

        `began_s` is when the reader began, and `found` lists the transactions that it sees in each group.
        """
        self._note(f"who began at {began_s:.3f} reads {list(found)}")
        shown = {change for changes in found.values() for change in changes}
        latest_s = max([began_s, *(change.began_s for change in shown)])
        for group, changes in found.items():
            there = Counter(changes)
            for change in self._changes:
                is_due = change in shown or change.acknowledged_s <= latest_s
                if group in change.groups and is_due and there[change] != 1:
                    raise Violation(
                        f"the change of {change.began_s:.3f} is {there[change]} times in {group!r}"
                    )

    def _check_serializable(self) -> None:
        """Raise Violation if the committed transactions are not serializable, because their dependencies form a cycle.

        Each follows those whose versions it read or replaced, and precedes those that replace these versions.
        """
        order: TopologicalSorter[Change] = TopologicalSorter()
        for group in self._groups.values():
            for versions in group.versions:
                for earlier, later in pairwise(versions):
                    order.add(later, earlier)
        shown = {change for group in self._groups.values() for change in group.shown}
        for change in self._changes:
            for place, key, version in (
                change.read if change in shown or change.acknowledged_s < math.inf else ()
            ):
                versions = self._groups[place].versions[key]
                order.add(change, *versions[:version][-1:])
                for later in versions[version:][:1]:
                    order.add(later, change)
        try:
            order.prepare()
        except CycleError as error:
            cycle = ", ".join(f"{change.began_s:.3f}" for change in error.args[1])
            raise Violation(f"each of the transactions of {cycle} must come before the next") from None

    def _note(self, what: str) -> None:
        if self._trace is not None:
            self._trace(f"{self._events.now_s:7.3f} {what}")


_WAIT = object()


def _with_replica_reads(
    steps: Steps[None], groups: Sequence[str], found: dict[str, Sequence[Change]], *, is_late: bool
) -> Generator[Any, Any]:
    """Run the snapshot protocol, reading replicas of `groups` after each commit pause begins, as the engine does."""
    resume = partial(steps.send, None)
    while True:
        try:
            request = resume()
        except StopIteration:
            return
        try:
            if is_late and isinstance(request, ResumeCommits) and request.group in groups:
                found[request.group] = yield ReadReplica(request.group)
            answer = yield request
            if not is_late and isinstance(request, PauseCommits) and request.group in groups:
                found[request.group] = yield ReadReplica(request.group)
        except Error as error:
            resume = partial(steps.throw, error)
        else:
            resume = partial(steps.send, answer)


def _decided_first(steps: Steps[Sequence[str]]) -> Generator[Any, Any]:
    """Run a two-phase commit in the wrong order, with the decision before the prepares."""
    noted = next(steps)
    yield noted
    prepares = []
    request = steps.send(None)
    while isinstance(request, Prepare):
        prepares.append(request)
        request = steps.send(None)
    yield request
    for one in prepares:
        yield one
        yield End(one.group, one.name, commits=True)
