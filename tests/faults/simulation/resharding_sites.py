"""The resharding simulation models each database (site) as a log and its primary's memory.

A site handles a request atomically. Rows, shadow tables, the epoch, a group's fence and prepared transactions survive a
failover. The claim with its recorded keys, open transactions and the metadata group's fence do not.

`resharding_mover.py` and `resharding_clients.py` send the requests.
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
"""This many values of a shard key have rows."""


class Row(NamedTuple):
    """A `Row` has an `id` that is also its hash, two possible shard `keys`, and a `stamp` that marks its version."""

    family: int
    id: int
    keys: tuple[int, int]
    stamp: int


@dataclass(frozen=True, slots=True)
class Layout:
    """A `Layout` places rows. `column` selects the shard key, and `owners` maps each of its values to a site."""

    column: int
    owners: tuple[str, ...]

    @property
    def sites(self) -> tuple[str, ...]:
        """Return the sorted names of the sites that own some key."""
        return tuple(sorted(set(self.owners)))

    def site_of(self, row: Row) -> str:
        """Return the name of the site that owns a row."""
        return self.owners[row.keys[self.column]]


@dataclass(frozen=True, slots=True)
class Route:
    """A `Route` moves rows from one layout to another. `kept` lists the groups that gain no rows and rewrite none."""

    old: Layout
    new: Layout
    kept: tuple[str, ...]
    move: Move

    def select(self, rows: Iterable[Row], scope: Scope) -> list[Row]:
        """Return the rows that match a scope's table family, keys and hash buckets."""
        found = [row for row in rows if row.family == scope.family]
        if scope.keys is not None:
            keys = set(scope.keys)
            found = [row for row in found if row.keys[self.old.column] in keys]
        if scope.bits:
            found = [row for row in found if bucket_of(row, scope.bits) in scope.hashes]
        return found


def bucket_of(row: Row, bits: int) -> int:
    """Return a row's hash bucket: the lowest `bits` bits of its hash."""
    return row.id & ((1 << bits) - 1)


class VisibleState(NamedTuple):
    """This is a site's visible state as of one log record. `switch` numbers the last cutover that it has applied."""

    rows: tuple[Row, ...]
    switch: int = 0
    is_fenced: bool = False


class Lock(NamedTuple):
    """A `Lock` covers a table family's rows with the given `keys` at one site, or all of them if `keys` is None."""

    family: int
    keys: frozenset[int] | None

    def conflicts_with(self, other: Lock) -> bool:
        """Return whether two locks conflict."""
        return self.family == other.family and (
            self.keys is None or other.keys is None or not self.keys.isdisjoint(other.keys)
        )


@dataclass(slots=True)
class Site:
    """A `Site` models the metadata group or one replication group.

    - A replica may show any record of `log`.
    - `claimed` is the epoch for which this primary records keys in `written`.
    - `locks` holds the locks of each open or `prepared` transaction, each of which also holds the catalog lock.
    - Until `queued_s`, a fence waits for the catalog lock, and new transactions queue after it.
    - `unsent` is the shadow table without a write that is not yet replicated.
    """

    name: str
    bug: Bug | None
    log: list[VisibleState]
    shadow: list[Row] | None = None
    epoch: int = 0
    prepared: set[int] = field(default_factory=set)
    claimed: int | None = None
    written: dict[int, frozenset[Hashable] | None] = field(default_factory=dict)
    locks: dict[int, list[Lock]] = field(default_factory=dict)
    queued_s: float = 0.0
    unsent: list[Row] | None = None

    @property
    def shown(self) -> VisibleState:
        """Return the state visible on the primary."""
        return self.log[-1]

    def fail_over(self) -> None:
        """Simulate a failover or re-election, discarding the state that only the primary's memory held."""
        self.locks = {who: locks for who, locks in self.locks.items() if who in self.prepared}
        self.written = {}
        if self.bug is not Bug.CLAIM_INHERITED:
            self.claimed = None
        if self.unsent is not None:
            self.shadow, self.unsent = self.unsent, None
        if self.name == HOME or self.bug is Bug.FENCE_NOT_DURABLE:
            self.lift_fence()

    def lift_fence(self) -> None:
        """Lift the site's fence, if it has one."""
        if self.shown.is_fenced:
            self._append(self.shown._replace(is_fenced=False))

    def _append(self, shown: VisibleState) -> None:
        self.log.append(shown)
        self.unsent = None

    # For transactions

    def lock(self, transaction: int, wanted: Lock, now_s: float) -> bool:
        """Try to grant a lock to a transaction. Return False if it must wait."""
        if transaction not in self.locks and now_s < self.queued_s:
            return False
        for who, locks in self.locks.items():
            if who != transaction and any(wanted.conflicts_with(one) for one in locks):
                return False
        self.locks.setdefault(transaction, []).append(wanted)
        return True

    def apply(self, removed: Collection[Row], added: Iterable[Row]) -> None:
        """Make a commit's removed and added rows visible, in a new log record."""
        rows, switch, is_fenced = self.shown
        self._append(VisibleState((*(row for row in rows if row not in removed), *added), switch, is_fenced))

    def note(self, locks: Iterable[Lock]) -> None:
        """Record a transaction's locked keys as written, if a resharding attempt has claimed the site."""
        for family, keys in locks if self.claimed is not None else ():
            if keys is not None or self.bug is not Bug.WHOLE_LOCK_UNNOTED:
                known = self.written.get(family, frozenset())
                self.written[family] = None if keys is None or known is None else known | keys

    def release(self, transaction: int) -> None:
        """Release the locks of a finished transaction, and forget that it was prepared."""
        self.locks.pop(transaction, None)
        self.prepared.discard(transaction)

    # For resharding tasks. A rejected request raises OperationalError.

    def check(self, epoch: int) -> None:
        """Raise OperationalError unless the attempt with this epoch has claimed the current primary."""
        if self.claimed is None or (self.claimed != epoch and self.bug is not Bug.NO_EPOCH_CHECK):
            raise OperationalError("the site is not claimed by this attempt")

    def claim(self, epoch: int, filled: Sequence[Row]) -> None:
        """Claim the site for a newer attempt, start recording written keys, and lift any fence.

        `filled` holds the initial rows of the shadow table, if it must be created.
        """
        if epoch <= self.epoch and self.bug is not Bug.NO_EPOCH_CHECK:
            raise OperationalError("a later attempt has been here")
        self.epoch = self.claimed = epoch
        self.written, self.unsent = {}, None
        if self.shadow is None:
            self.shadow = list(filled)
        self.lift_fence()

    def take(self, epoch: int) -> Written:
        """Return and clear the keys written since the last call."""
        self.check(epoch)
        written, self.written = self.written, {}
        return written

    def leaving(self, epoch: int, route: Route, scope: Scope) -> list[Row]:
        """Return this site's rows in a scope that must be copied to some shadow table."""
        self.check(epoch)
        rows = route.select(self.shown.rows, scope)
        return (
            [row for row in rows if route.new.site_of(row) != self.name] if self.name in route.kept else rows
        )

    def arrived(self, epoch: int, route: Route, scope: Scope) -> list[Row]:
        """Return the rows in a scope that this site's shadow table has."""
        self.check(epoch)
        return route.select(self.shadow or (), scope)

    def write(self, epoch: int, route: Route, scope: Scope, pieces: Sequence[Row]) -> None:
        """Replace the shadow table's rows in a scope with those of `pieces` that belong to this site."""
        gone = set(self.arrived(epoch, route, scope))
        if self.bug is Bug.SHADOW_NOT_DURABLE:
            self.unsent = self.shadow
        self.shadow = [row for row in self.shadow or () if row not in gone]
        self.shadow += [row for row in pieces if route.new.site_of(row) == self.name]

    def fence(self, epoch: int, queued_s: float) -> bool:
        """Fence the site and return True.

        If locks are held, block new transactions until `queued_s` and return False.
        """
        self.check(epoch)
        if self.locks.keys() - (self.prepared if self.bug is Bug.PREPARED_IGNORED else set()):
            self.queued_s = queued_s
            return False
        self._append(self.shown._replace(is_fenced=True))
        return True

    def unfence(self, epoch: int) -> None:
        """Lift the fence of an attempt."""
        self.check(epoch)
        self.lift_fence()

    def swap(self, switch: int, route: Route) -> None:
        """Apply a cutover once: swap in the shadow table, or delete the rows that have moved away.

        One log record has the rows. A second has the cutover's number, and lifts the fence.
        """
        before = self.shown
        if switch <= before.switch and self.bug is not Bug.SWAPPED_TWICE:
            if self.bug is Bug.OLD_SWAP_UNFENCES:
                self.lift_fence()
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
        self._append(VisibleState(rows, switch))
        self.claimed = None

    def drop(self, epoch: int) -> None:
        """Drop the task's shadow table, claim and fence, and store the epoch so that older requests are rejected."""
        if epoch <= self.epoch:
            raise OperationalError("a later attempt has been here")
        if self.bug is not Bug.DROP_UNNOTED:
            self.epoch = epoch
        self.shadow = self.claimed = self.unsent = None
        self.lift_fence()
