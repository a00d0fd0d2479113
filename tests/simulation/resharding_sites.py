"""The databases of the simulation of resharding, as models: what is in their logs, and what only a primary knows.

A site does what it is asked in one step. A failover keeps rows, shadows, the epoch, a group's fence and what is
prepared; it takes the claim with its keys, open transactions and the home's fence.
Leaves to others: who asks, and when (`resharding_mover.py`, `resharding_clients.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from duckraft.engine.cluster.resharding.protocol.steps import Move, Scope, Written
from duckraft.engine.errors import OperationalError
from duckraft.engine.transactions.distributed.steps import HOME

from .events import Violation
from .resharding_faults import Bug

KEYS = 6
"""So many values of a shard key have rows."""


class Row(NamedTuple):
    """id: its identity, and the hash of that. keys: two columns by which it can be sharded. stamp: no other has it."""

    family: int
    id: int
    keys: tuple[int, int]
    stamp: int


@dataclass(frozen=True, slots=True)
class Layout:
    """column: which of a row's keys is the shard key. owners: by its value, the site."""

    column: int
    owners: tuple[str, ...]

    @property
    def sites(self) -> tuple[str, ...]:
        """Those that have rows."""
        return tuple(sorted(set(self.owners)))

    def site_of(self, row: Row) -> str:
        """Where a row belongs."""
        return self.owners[row.keys[self.column]]


@dataclass(frozen=True, slots=True)
class Route:
    """From where to where rows go. kept: the groups that gain none, and so write nothing anew."""

    old: Layout
    new: Layout
    kept: tuple[str, ...]
    move: Move

    def select(self, rows: Iterable[Row], scope: Scope) -> list[Row]:
        """Those of a scope."""
        found = [row for row in rows if row.family == scope.family]
        if scope.keys is not None:
            keys = set(scope.keys)
            found = [row for row in found if row.keys[self.old.column] in keys]
        if scope.bits:
            found = [row for row in found if bucket_of(row, scope.bits) in scope.hashes]
        return found


def bucket_of(row: Row, bits: int) -> int:
    """The lowest bits of its hash."""
    return row.id & ((1 << bits) - 1)


class Shown(NamedTuple):
    """What a site shows as of one record of its log. switch: the last one for which it has swapped."""

    rows: tuple[Row, ...]
    switch: int = 0
    is_fenced: bool = False


class Lock(NamedTuple):
    """Of a family's rows on a site. keys: None for all."""

    family: int
    keys: frozenset[int] | None

    def meets(self, other: Lock) -> bool:
        """Whether two transactions cannot have both."""
        return self.family == other.family and (
            self.keys is None or other.keys is None or not self.keys.isdisjoint(other.keys)
        )


@dataclass(slots=True)
class Site:
    """log: replicas show any of its records. claimed: the epoch for which this primary keeps `written`.

    locks: by transaction, open or `prepared`; each of them has the catalog's, too. queued_s: until then a fence waits
    for that lock, and newcomers behind it. unsent: the shadow without a write that only the primary has.
    """

    name: str
    bug: Bug | None
    log: list[Shown]
    shadow: list[Row] | None = None
    epoch: int = 0
    prepared: set[int] = field(default_factory=set)
    claimed: int | None = None
    written: dict[int, frozenset[Hashable] | None] = field(default_factory=dict)
    locks: dict[int, list[Lock]] = field(default_factory=dict)
    queued_s: float = 0.0
    unsent: list[Row] | None = None

    @property
    def shown(self) -> Shown:
        """What the primary shows."""
        return self.log[-1]

    def fail_over(self) -> None:
        """Another node is the primary, or the same one anew."""
        self.locks = {who: locks for who, locks in self.locks.items() if who in self.prepared}
        self.written = {}
        if self.bug is not Bug.CLAIM_INHERITED:
            self.claimed = None
        if self.unsent is not None:
            self.shadow, self.unsent = self.unsent, None
        if self.name == HOME or self.bug is Bug.FENCE_NOT_DURABLE:
            self.lift()

    def lift(self) -> None:
        """There is no fence from now on."""
        if self.shown.is_fenced:
            self._append(self.shown._replace(is_fenced=False))

    def _append(self, shown: Shown) -> None:
        self.log.append(shown)
        self.unsent = None

    # For transactions

    def lock(self, transaction: int, wanted: Lock, now_s: float) -> bool:
        """Whether a transaction has got it; else it has to wait."""
        if transaction not in self.locks and now_s < self.queued_s:
            return False
        for who, locks in self.locks.items():
            if who != transaction and any(wanted.meets(one) for one in locks):
                return False
        self.locks.setdefault(transaction, []).append(wanted)
        return True

    def apply(self, removed: Collection[Row], added: Iterable[Row]) -> None:
        """A commit shows."""
        rows, switch, is_fenced = self.shown
        self._append(Shown((*(row for row in rows if row not in removed), *added), switch, is_fenced))

    def note(self, locks: Iterable[Lock]) -> None:
        """Keep the keys that a transaction has locked, if somebody follows."""
        for family, keys in locks if self.claimed is not None else ():
            if keys is not None or self.bug is not Bug.WHOLE_LOCK_UNNOTED:
                known = self.written.get(family, frozenset())
                self.written[family] = None if keys is None or known is None else known | keys

    def release(self, transaction: int) -> None:
        """It has ended."""
        self.locks.pop(transaction, None)
        self.prepared.discard(transaction)

    # For tasks. All raise OperationalError for what they refuse.

    def check(self, epoch: int) -> None:
        """Refuse an attempt for which this primary is not claimed."""
        if self.claimed is None or (self.claimed != epoch and self.bug is not Bug.NO_EPOCH_CHECK):
            raise OperationalError("the site is not claimed by this attempt")

    def claim(self, epoch: int, filled: Sequence[Row]) -> None:
        """filled: what a new shadow has at first."""
        if epoch <= self.epoch and self.bug is not Bug.NO_EPOCH_CHECK:
            raise OperationalError("a later attempt has been here")
        self.epoch = self.claimed = epoch
        self.written, self.unsent = {}, None
        if self.shadow is None:
            self.shadow = list(filled)
        self.lift()

    def take(self, epoch: int) -> Written:
        """The keys that were noted since the last time."""
        self.check(epoch)
        written, self.written = self.written, {}
        return written

    def leaving(self, epoch: int, route: Route, scope: Scope) -> list[Row]:
        """The rows that some shadow is to have."""
        self.check(epoch)
        rows = route.select(self.shown.rows, scope)
        return (
            [row for row in rows if route.new.site_of(row) != self.name] if self.name in route.kept else rows
        )

    def arrived(self, epoch: int, route: Route, scope: Scope) -> list[Row]:
        """The rows that this shadow has."""
        self.check(epoch)
        return route.select(self.shadow or (), scope)

    def write(self, epoch: int, route: Route, scope: Scope, pieces: Sequence[Row]) -> None:
        """Replace rows of the shadow."""
        gone = set(self.arrived(epoch, route, scope))
        if self.bug is Bug.SHADOW_NOT_DURABLE:
            self.unsent = self.shadow
        self.shadow = [row for row in self.shadow or () if row not in gone]
        self.shadow += [row for row in pieces if route.new.site_of(row) == self.name]

    def fence(self, epoch: int, queued_s: float) -> bool:
        """Whether it is fenced; else newcomers wait until `queued_s`."""
        self.check(epoch)
        if self.locks.keys() - (self.prepared if self.bug is Bug.PREPARED_IGNORED else set()):
            self.queued_s = queued_s
            return False
        self._append(self.shown._replace(is_fenced=True))
        return True

    def unfence(self, epoch: int) -> None:
        """Lift the fence of an attempt."""
        self.check(epoch)
        self.lift()

    def swap(self, switch: int, route: Route) -> None:
        """Carry out a decision, in two records: its rows, then its number."""
        before = self.shown
        if switch <= before.switch and self.bug is not Bug.SWAPPED_TWICE:
            if self.bug is Bug.OLD_SWAP_UNFENCES:
                self.lift()
            return
        if self.shadow is None:
            raise Violation(f"{self.name!r} is to swap, and has no shadow")
        if self.name not in route.kept:
            rows, self.shadow = tuple(self.shadow), list(before.rows)
        elif self.bug is Bug.NOT_TRIMMED:
            rows = before.rows
        else:
            rows = tuple(row for row in before.rows if route.new.site_of(row) == self.name)
        self._append(before._replace(rows=rows))
        self._append(Shown(rows, switch))
        self.claimed = None

    def drop(self, epoch: int) -> None:
        """Forget the task, but for its epoch."""
        if epoch <= self.epoch:
            raise OperationalError("a later attempt has been here")
        if self.bug is not Bug.DROP_UNNOTED:
            self.epoch = epoch
        self.shadow = self.claimed = self.unsent = None
        self.lift()
