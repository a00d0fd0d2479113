"""`Transaction` holds a transaction's state. `executor` runs its statements, and `transactions.py` ends it."""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..errors import OperationalError
from ..lazy import dataclass
from ..parser.isolation import Isolation
from ..storage.write_set import WriteSet

if TYPE_CHECKING:
    from .writer import ShardWriter


class State(StrEnum):
    """A `State` is a stage in a transaction's life cycle."""

    ACTIVE = "active"
    SAVED = "failed since a savepoint"
    FAILED = "failed"
    COMMITTING = "committing"
    PREPARED = "prepared"
    IN_DOUBT = "in doubt"
    ENDED = "ended"


@dataclass(slots=True, eq=False)
class Transaction:
    """A `Transaction` is used by its session's thread. Other threads read it for SHOW TRANSACTIONS.

    - `id` is globally unique, and greater for younger transactions.
    - `implicit` marks a single statement without BEGIN.
    - `write_sets` has, by shard, the writes that DuckDB does not have yet.
    - `snapshot` is, at REPEATABLE READ, the number of the last visible commit, once the snapshot is taken.
    - `locked` lists the exclusive locks as (a table's rows on a shard, key or None for all).
    - `modes` are the replication modes of these tables, where "" is the cluster's default.
    - `sequence` is the position in the cluster's log that covers its commit, or 0 if there is none.
    - `has_looked` is true once it has read or written.
    - `keeps_definitions` is true while it holds the catalog lock, and `defines` once it has run DDL.
    - `statement` is the current or most recent statement.
    - `is_counted` is false if another transaction has to run its statement.
    - `is_decided` means that another database has decided its commit, so commit pauses do not delay it.
    - `phases` lists the phases of its commit, with their Unix start times.
    - `prepared_shards` are the shards that it has written, once it is prepared.
    - `on_committed` is called when its writes are visible, before its locks are released.
    - `left_out` has, at REPEATABLE READ, the groups that were unreachable when its snapshot was taken.
    - `log_id` names its writes in the WAL. It equals `id` unless a part has already been committed.
    - `unseen` has the tables that its snapshot does not show as they were at its start, and `catalog_version` is the
      catalog version at that time.
    - `redefined` has the objects changed by DDL since its snapshot, if it has one. Other threads add to it.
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
    """This is the supervisor's generation at the start. The transaction cannot commit in another."""
    redefined: set[tuple[str, str]] | None = None
    pinned_shards: frozenset[int] = frozenset()
    """Compaction must leave these shards alone while the transaction is open (`storage/rowid_pins.py`)."""

    def __post_init__(self) -> None:
        self.log_id = self.log_id or self.id

    @property
    def is_open(self) -> bool:
        """Return whether the session still has to commit or roll back the transaction's writes and locks."""
        return self.state in (State.ACTIVE, State.SAVED)

    @property
    def may_still_log(self) -> bool:
        """Return whether a writing transaction is committing, or was aborted and has not noticed yet.

        Its commit may then still reach the WAL. Any thread may call this.
        """
        state = self.state
        is_unstopped = state is State.COMMITTING or (state is State.ACTIVE and self.failure is not None)
        return is_unstopped and bool(self.writers or self.write_sets or self.locked or self.defines)

    @property
    def has_written(self) -> bool:
        """Return whether the transaction has written anything, so that its reads differ from other sessions'."""
        return bool(self.write_sets) or any(writer.changed for writer in self.writers.values())

    @property
    def changed_shards(self) -> list[int]:
        """Return the shards written so far. Any thread may call this."""
        changed = [number for number, writer in list(self.writers.items()) if writer.changed]
        return sorted({*changed, *list(self.write_sets), *self.prepared_shards})

    def write_set(self, number: int) -> WriteSet:
        """Return the write set for a shard that is about to be written, creating it if needed."""
        if number not in self.write_sets:
            self.write_sets[number] = WriteSet()
        return self.write_sets[number]

    def enter(self, phase: str) -> None:
        """Record the start of a commit phase."""
        self.phases.append((phase, time.time()))

    def check_may_write(self, verb: str) -> None:
        """Raise OperationalError if the transaction is READ ONLY."""
        if self.read_only:
            raise OperationalError(
                f"cannot execute {verb} in a read-only transaction",
                sqlstate="25006",
                hint="Begin the transaction with READ WRITE.",
            )
