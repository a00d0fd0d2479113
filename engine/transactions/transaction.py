"""One transaction: what it is allowed, what it has changed, how it stands.

Leaves to others: its statements (`executor`), its end (`transactions.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..errors import OperationalError
from ..lazy import dataclass
from ..parser.isolation import Isolation
from .write_set import WriteSet

if TYPE_CHECKING:
    from .writer import ShardWriter


class State(StrEnum):
    """Where a transaction stands."""

    ACTIVE = "active"
    SAVED = "failed since a savepoint"
    FAILED = "failed"
    COMMITTING = "committing"
    PREPARED = "prepared"
    IN_DOUBT = "in doubt"
    ENDED = "ended"


@dataclass(slots=True, eq=False)
class Transaction:
    """Used by the thread of its session; others read it for SHOW TRANSACTIONS.

    id: sortable, unique in the whole system; the younger is greater. implicit: whether it is one statement that nobody
    began. snapshot: for REPEATABLE READ, the number of the last commit that it sees, once it has looked. locked: what
    it holds exclusively: (rows of a table on a shard, key or None for all). modes: how these tables are replicated; an
    empty one is the cluster's. sequence: up to where the cluster's log has what it has committed; 0 for nothing.
    write_sets: by shard, its writes that DuckDB does not have yet.
    has_looked: whether it has read or written. keeps_definitions: whether
    it has the catalog lock. statement: the one that runs, or ran last. committed: whether it ended so.
    is_counted: False if another one has to run its statement. is_decided: whether another database has decided that it
    commits, so that nothing holds it. phases: of its commit, each with when it began, in seconds since 1970.
    prepared_shards: those that it has changed, once it is prepared by name. on_committed: called when others see what
    it has done, before anybody gets its locks. left_out: at REPEATABLE READ, once its moment is settled, the groups of
    nodes that could not be reached then. log_id: under which the logs have what its writers do; its id, unless it has
    committed a part. defines: whether it has changed definitions. unseen: the tables, by key, that its snapshot does
    not show as they were when it began. catalog_version: the one in force then. redefined: while it has a snapshot,
    the keys of the objects that DDL has changed since; other threads add to it.
    """

    id: str
    session: str
    isolation: Isolation = Isolation.READ_COMMITTED
    read_only: bool = False
    implicit: bool = False
    state: State = State.ACTIVE
    writers: dict[int, ShardWriter] = field(default_factory=dict)
    write_sets: dict[int, WriteSet] = field(default_factory=dict)
    snapshot: int | None = None
    locked: list[tuple[Hashable, Hashable | None]] = field(default_factory=list)
    modes: set[str] = field(default_factory=set)
    sequence: int = 0
    has_looked: bool = False
    keeps_definitions: bool = False
    statement: str = ""
    started_at: float = field(default_factory=time.time)
    failure: BaseException | None = None
    committed: bool = False
    is_counted: bool = True
    is_decided: bool = False
    phases: list[tuple[str, float]] = field(default_factory=list)
    prepared_shards: tuple[int, ...] = ()
    on_committed: Callable[[], None] | None = None
    left_out: frozenset[str] | None = None
    log_id: str = ""
    defines: bool = False
    unseen: frozenset[tuple[str, str]] = frozenset()
    catalog_version: int = 0
    generation: int = 0
    """That of the supervisor when it began. It cannot commit in another."""
    redefined: set[tuple[str, str]] | None = None
    pinned_shards: frozenset[int] = frozenset()
    """The shards that compaction must leave alone while it is open (`rowid_pins.py`)."""

    def __post_init__(self) -> None:
        self.log_id = self.log_id or self.id

    @property
    def is_open(self) -> bool:
        """Whether it has changes and locks that are still to be made good or undone by its session."""
        return self.state in (State.ACTIVE, State.SAVED)

    @property
    def may_still_log(self) -> bool:
        """Whether it may log a commit despite an abort, which came too late or is not noticed yet. For any thread."""
        state = self.state
        is_unstopped = state is State.COMMITTING or (state is State.ACTIVE and self.failure is not None)
        return is_unstopped and bool(self.writers or self.write_sets or self.locked or self.defines)

    @property
    def has_written(self) -> bool:
        """Whether it has changed anything so far, so that its reads differ from those of others."""
        return bool(self.write_sets) or any(writer.changed for writer in self.writers.values())

    @property
    def changed_shards(self) -> list[int]:
        """The database's shards that it has changed so far. Any thread may ask."""
        changed = [number for number, writer in list(self.writers.items()) if writer.changed]
        return sorted({*changed, *list(self.write_sets), *self.prepared_shards})

    def write_set(self, number: int) -> WriteSet:
        """That of a shard, which is about to get a write."""
        if number not in self.write_sets:
            self.write_sets[number] = WriteSet()
        return self.write_sets[number]

    def enter(self, phase: str) -> None:
        """A phase of its commit begins."""
        self.phases.append((phase, time.time()))

    def check_may_write(self, verb: str) -> None:
        """Raise OperationalError if it was begun READ ONLY."""
        if self.read_only:
            raise OperationalError(
                f"cannot execute {verb} in a read-only transaction",
                sqlstate="25006",
                hint="Begin the transaction with READ WRITE.",
            )
