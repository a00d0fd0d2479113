"""`groups.py` uses this model of a replication group's state, and these simulation-only requests."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from duckraft.engine.errors import Error
from duckraft.engine.transactions.distributed.steps import Parallel

from .events import Violation

KEYS = 3
"""Each group has this many rows."""


@dataclass(slots=True, eq=False)
class Change:
    """A `Change` is a transaction that writes one row in each of `groups`.

    `began_s` and `acknowledged_s` are virtual times. `read` lists the group, row and version of each of its reads.
    """

    id: str
    groups: Sequence[str]
    began_s: float
    acknowledged_s: float = math.inf
    read: list[tuple[str, int, int]] = field(default_factory=list)
    is_prepared: bool = False
    """This is True once its PREPARE TRANSACTION was acknowledged."""
    is_wanted: bool = True
    """This says whether its user will commit the prepared transaction, rather than roll it back."""


@dataclass(frozen=True, slots=True)
class Write:
    """This request writes a row in the open transaction, once no other transaction has it locked."""

    group: str
    change: Change
    key: int
    waits: bool = True


@dataclass(frozen=True, slots=True)
class Stall:
    """This request only takes a long time, as when its coordinator is paused."""

    group: str
    duration_s: float


def _send(ask):
    return (yield ask)


def in_any_order(steps, rng, send=_send):
    """Let the requests of each `Parallel` arrive in a random order. `send` yields what one request consists of."""
    resume = partial(steps.send, None)
    while True:
        try:
            request = resume()
        except StopIteration as end:
            return end.value
        parallel, answers = request if isinstance(request, Parallel) else Parallel([request]), {}
        for at, ask in rng.sample(list(enumerate(parallel.asks)), len(parallel.asks)):
            try:
                answers[at] = yield from send(ask)
            except Error as error:
                answers[at] = error
        errors = [answer for answer in answers.values() if isinstance(answer, Error)]
        if errors and not parallel.returns_errors:
            resume = partial(steps.throw, errors[0])
        else:
            resume = partial(
                steps.send, [*map(answers.get, sorted(answers))] if request is parallel else answers[0]
            )


@dataclass(frozen=True, slots=True)
class LockShared:
    """This request takes a shared lock on a row, once it has no writer, and returns the row's version."""

    group: str
    key: int


@dataclass(frozen=True, slots=True)
class ReadReplica:
    """This request returns the commits that a replica shows after catching up with the current primary."""

    group: str


@dataclass(frozen=True, slots=True)
class Read:
    """This request returns the commits in the open transaction's snapshot."""

    group: str


@dataclass(slots=True, eq=False)
class GroupTransaction:
    """This is an open or prepared transaction in one group. `key` is its locked row, and `seen` that row's version."""

    change: Change | None = None
    key: int = -1
    seen: int = 0
    note: str = ""
    shown: Sequence[Change] = ()


@dataclass(slots=True)
class Group:
    """A `Group` is the state of one modeled replication group.

    `shown` lists the committed transactions in order, and `versions` the writers of each row. `holds` maps each session
    to the expiry of its commit pause; a pause that a commit has overtaken is removed. `deposed` has the sessions whose
    transactions still exist on a former primary. All times are on the group's clock, which is ahead by `ahead_s`.
    """

    shown: list[Change] = field(default_factory=list)
    versions: list[list[Change]] = field(default_factory=lambda: [[] for _ in range(KEYS)])
    open: dict[int, GroupTransaction] = field(default_factory=dict)
    prepared: dict[str, GroupTransaction] = field(default_factory=dict)
    prepared_s: dict[str, float] = field(default_factory=dict)
    lost_locks: set[str] = field(default_factory=set)
    decisions: dict[str, tuple[bool, float]] = field(default_factory=dict)
    holds: dict[int, float] = field(default_factory=dict)
    deposed: set[int] = field(default_factory=set)
    overtaken: dict[int, float] = field(default_factory=dict)
    ahead_s: float = 0.0

    def is_locked(self, key: int, session: int, *, shares: bool = False) -> bool:
        """Return whether another transaction has locked a row. With `shares`, shared locks do not count."""
        others = [one for who, one in self.open.items() if who != session]
        others += [one for name, one in self.prepared.items() if name not in self.lost_locks]
        return any(one.key == key and not (shares and one.change is None) for one in others)

    def apply(self, one: GroupTransaction, now_s: float) -> None:
        """Commit a transaction's write and decision record. Raises Violation for a lost update."""
        if one.note:
            self.decisions[one.note] = (True, now_s)
        if one.change is not None:
            if len(self.versions[one.key]) != one.seen:
                raise Violation("a transaction overwrites what it has not seen")
            self.versions[one.key].append(one.change)
            self.shown.append(one.change)
