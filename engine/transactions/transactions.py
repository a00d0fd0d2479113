"""The transaction manager holds the shared state, and begins and ends transactions.

A transaction ends on all shards or on none, and keeps its locks until it has ended. After a commit with an unknown
outcome, an embedded database accepts no writes or locks until it is reopened.

`executor` runs the statements, and `commit.py` performs the commit itself.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence, Set
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Protocol

from .. import interruption
from ..adapter import duck
from ..adapter.memory_budget import MemoryBudget
from ..catalog.model import Catalog
from ..catalog.objects import REFERENCE_SHARD, Table
from ..catalog.standby import standby_write_error
from ..errors import Error, OperationalError, SerializationError
from ..parser.isolation import Isolation
from ..retry import until
from ..storage.flush_cut import FlushCut
from ..storage.flush_reason import FlushReason
from ..storage.flusher import Flusher
from ..storage.gate import CommitGate
from ..storage.rowid_pins import RowidPins
from ..storage.shard import alias
from ..storage.staged_writes import StagedWrites
from ..storage.supervisor import Supervisor, outcome_unknown
from ..tasks import BLOCKING, Task, complete
from ..threads import run_in_background
from .commit import CommitPipeline
from .commit_pauses import CommitPauses
from .expression_indexes import ExpressionIndex, check_new_rows
from .ids import TransactionIds
from .lock_manager import Locks, WaitPolicy
from .lock_resources import (
    DDL_RESOURCE,
    is_table_lock,
    lock_hierarchy,
    rows_of,
    tables_of,
)
from .locks import Mode, RowName
from .prepared import PreparedTransactions
from .quiesce import Quiescer
from .snapshots import Snapshots
from .transaction import State, Transaction
from .watches import Watches

if TYPE_CHECKING:
    from ..storage.commit_log import ClusterLog, Wal
    from ..storage.row_writes import RowFilter
    from ..storage.store import ShardStore
    from ..storage.write_set import WriteSet
    from .local_wal import LocalWal
    from .writer import ShardWriter

CHECKPOINT_WAIT_S = 5.0
"""CHECKPOINT waits this long for the transactions that block it."""
DDL_WAIT_S = 1.0
"""Internal DDL, which no user has requested, waits this long for the catalog lock."""

_CHECKPOINT_RETRY_S = 0.01
_QUIET_S = 0.25
"""A distributed query that is still blocked in another group retries sooner than this."""

STANDBY = "standby"
"""A standby applies the commits of its source under this session name."""


class Undo(Protocol):
    """An `Undo` can roll back the DDL of an open transaction. All methods raise errors.Error."""

    def committing(self, transaction: Transaction, writer: ShardWriter) -> AbstractContextManager[None]:
        """Wrap a commit so that its DDL persists if it succeeds. `writer` is its reference shard writer."""

    def go_back(self, transaction: Transaction, level: int) -> None:
        """Undo the transaction's DDL since the start of a savepoint level."""

    def settle(self) -> None:
        """Keep or undo the DDL of a transaction that has ended, if that is still pending."""

    def admit(self, keys: Set[tuple[str, str]], version: int) -> None:
        """Keep a statement that has just locked these objects away from uncommitted DDL.

        The statement was admitted under catalog `version`, and restarts if that version no longer suffices.
        """


class Transactions:
    """This thread-safe transaction manager is shared by all sessions of a database.

    `applying` returns a context manager that is held while the given shards change. `statement` returns the running SQL
    of a transaction or session, by ID or name.
    """

    def __init__(
        self,
        applying: Callable[[Sequence[int]], AbstractContextManager[None]],
        statement: Callable[[str], str] = lambda _owner: "",
        memory: MemoryBudget | None = None,
    ) -> None:
        self.supervisor = Supervisor()
        self.memory = memory or MemoryBudget()
        self.gate = CommitGate(self.flush_memtables, self.flush_memtables, self.is_flush_blocked)
        self.holds = CommitPauses()
        self.quiescer = Quiescer()
        self.locks = Locks(statement)
        self.snapshots = Snapshots()
        self.watches = Watches()
        self.layout: Callable[[], int] = lambda: 0
        """This returns the number of the current layout."""
        self.catalog_version: Callable[[], int] = lambda: 0
        self.catalog: Callable[[], Catalog | None] = lambda: None
        self.scratch: Callable[[], Path | None] = lambda: None
        """These return the current catalog and the directory for key maps. They are set before any shard is added."""
        self.schema_changes = 0
        """This counts the calls of `note_ddl`."""
        self.stores: dict[int, ShardStore] = {}
        self.flusher = Flusher(self.stores)
        self.last_cut: FlushCut | None = None
        """This is the latest flush that `frozen` has made."""
        self.active: dict[str, Transaction] = {}
        self.pins = RowidPins(self.active)
        self.on_changed: Callable[[int], None] = lambda _: None
        """This callback receives a shard's number after a commit in DuckDB or a checkpoint."""
        self.staged = StagedWrites(time.monotonic, self.memory)
        self.prepared = PreparedTransactions(
            self.locks, self.active, self.staged, self.flush_memtables, lambda: self.catalog()
        )
        self.outcomes = {"committed": 0, "rolled back": 0}
        """This counts the finished transactions by outcome."""
        self._outcomes_lock = Lock()
        self.cluster_log: ClusterLog | None = None
        """This is the WAL of a cluster node."""
        self.local_wal: LocalWal | None = None
        """This is the WAL of an embedded database that has a directory."""
        self.indexes_written: Callable[[Transaction], Sequence[ExpressionIndex]] = lambda _: ()
        """This returns the indexes that may reject what a transaction has written."""
        self.definitions: Undo | None = None
        """This commits or rolls back transactional DDL. It is None until there has been any."""
        self.closed_tables: Callable[[], Set[tuple[str, str]]] = frozenset
        """This returns the keys of the tables that expose uncommitted changes."""
        self.is_running_ddl: Callable[[], bool] = lambda: False
        """This returns whether the calling thread is running DDL."""
        self.is_standby: Callable[[], bool] = lambda: False
        self.has_subscribers: Callable[[], bool] = lambda: False
        """This returns whether any table is captured for change streams."""
        self._pipeline = CommitPipeline(self.gate, applying, self.supervisor, self.memory)
        self._ids = TransactionIds()
        self._snapshot_s = 0.0

    @property
    def wal(self) -> Wal | None:
        """Return the WAL, or None for an in-memory database."""
        return self.cluster_log or self.local_wal

    @property
    def failure(self) -> Error | None:
        """Return why the database or one of its shards rejects writes until it is reopened, or None."""
        failures = (self.supervisor.failure, *(store.failure for store in list(self.stores.values())))
        return next(filter(None, failures), None)

    def add_shard(self, number: int, instance: duck.Connection) -> ShardStore:
        """Register a newly attached shard, or rebind it after a restart, and return its store."""
        if (store := self.stores.get(number)) is not None:
            store.memtable.wait_for_flush()  # It must not report its WAL position after the replay.
            store.use(instance)
            self.last_cut = None
            return store
        from ..storage.store import ShardStore  # Imported lazily: a database without shards opens faster.

        log = None if self.wal is None else self.wal.shard_log(number)
        store = ShardStore(
            number,
            log,
            instance,
            self._pipeline.new_mutex(),
            self.staged,
            self.supervisor,
            self.memory,
            self.catalog,
            self.scratch,
        )
        store.on_changed = lambda: self.on_changed(number)
        store.extents.on_due = self.flusher.wake
        self.stores[number] = store
        return store

    def flush_memtables(
        self, numbers: Collection[int] | None = None, reason: FlushReason = FlushReason.STATEMENT
    ) -> None:
        """Flush the memtables of these shards (None for all), so DuckDB has every commit. Raises errors.Error.

        Call this before reading shards without an overlay. Snapshots and a session's shard connections do that.
        """
        self.supervisor.check()
        for number in list(self.stores) if numbers is None else numbers:
            self.stores[number].memtable.flush(reason)

    def keep_replayed(self, writes: Mapping[ShardStore, tuple[WriteSet, int]]) -> None:
        """Make replayed write sets visible together, once the memtables have room. See `CommitPipeline`."""
        self.flush_memtables([store.number for store in writes if store.memtable.is_full], FlushReason.FULL)
        self._pipeline.keep_replayed(writes)
        for store, (rows, _) in writes.items():
            self.flusher.note_write(store.memtable, rows.tables)

    def has_pending(self, numbers: Collection[int], filters: Sequence[RowFilter]) -> bool:
        """Return whether the table of one of these filters has pending rows on one of these shards."""
        self.supervisor.check()
        tables = [read.table for read in filters]
        return any(self.stores[number].memtable.has_pending(tables) for number in numbers)

    def is_flush_blocked(self, numbers: Collection[int] | None = None) -> bool:
        """Return whether flushing these shards' memtables would wait for a checkpoint. Every snapshot calls this."""
        self._snapshot_s = time.monotonic()
        numbers = list(self.stores) if numbers is None else numbers
        return any(self.stores[number].memtable.is_flush_blocked() for number in numbers)

    @contextmanager
    def frozen(self, numbers: Collection[int]) -> Iterator[int]:
        """Flush these shards' memtables, and keep DuckDB unchanged while the block takes a snapshot of them.

        Point writes can still commit to the memtables, so only commits in DuckDB wait for the flush. Yield the last
        visible commit's number.
        """
        shards = sorted({*numbers, REFERENCE_SHARD}) if numbers else ()
        memtables = [self.stores[number].memtable for number in shards]
        with ExitStack() as frozen, ExitStack() as gate:
            while True:
                for memtable in memtables:
                    memtable.wait_until_unpinned()
                    memtable.wait_for_flush()  # Otherwise all commits would wait for it.
                last = gate.enter_context(self.gate.snapshot(()))
                if not self.is_flush_blocked(shards):
                    break
                gate.close()
            if needed := [memtable for memtable in memtables if not memtable.is_empty]:
                for memtable in memtables:
                    frozen.enter_context(memtable.frozen())
                gate.close()
                for memtable in needed[1:]:  # What fails in these threads is tried again below.
                    run_in_background(memtable.write_frozen, "duckraft-flush")
                for memtable in needed:
                    memtable.write_frozen()
                self.last_cut = FlushCut(last, {number: self.stores[number].key_maps for number in shards})
            yield last

    def recover(self, instance: duck.Connection) -> list[ExpressionIndex]:
        """Replay the WAL before any read or write. Return the indexes that had to be dropped. Raises errors.Error."""
        from .recovery import recover

        return [] if self.local_wal is None else recover(self.local_wal, self.stores, instance, self.memory)

    def checkpoint(self) -> None:
        """Checkpoint every shard.

        Raises OperationalError (55006) if open transactions block this for too long. DuckDB cannot checkpoint while a
        transaction has uncommitted writes, or still sees rows that have changed since it began.
        """
        for store in list(self.stores.values()):
            if store.log is None:
                self.checkpoint_shard(store, is_urgent=True)
            elif not until(
                partial(self.checkpoint_shard, store, is_urgent=True), CHECKPOINT_WAIT_S, _CHECKPOINT_RETRY_S
            ):
                raise OperationalError(
                    f"cannot checkpoint {alias(store.number)}: open transactions have uncommitted writes "
                    "or use an older snapshot",
                    sqlstate="55006",
                    hint="Retry when they have ended and open results have been read. SHOW TRANSACTIONS lists "
                    "them. Committed data is safe in the WAL.",
                    retryable=True,
                )

    def checkpoint_shard(self, store: ShardStore, *, is_urgent: bool) -> bool:
        """Checkpoint one of a series of shards, let blocked scans proceed, and return whether it was written.

        The scans would otherwise wait for the next checkpoint too. This returns once they have their snapshots, or
        after as much time again as the checkpoint took.
        """
        began_s = time.monotonic()
        is_written = store.checkpoint(is_urgent=is_urgent)
        if is_written and store.memtable.was_flush_blocked:
            ended_s = time.monotonic()
            while time.monotonic() < min(2 * ended_s - began_s, max(ended_s, self._snapshot_s) + _QUIET_S):
                interruption.check()
                time.sleep(_CHECKPOINT_RETRY_S)
        return is_written

    def begin(
        self,
        session: str,
        isolation: Isolation = Isolation.READ_COMMITTED,
        *,
        read_only: bool = False,
        implicit: bool = False,
        statement: str = "",
        waits: bool = True,
    ) -> Transaction:
        """Begin a transaction. Unless it is read-only, first wait while the database is quiesced.

        Pass `waits=False` if open transactions may be waiting for this one.
        """
        if waits and not read_only:
            self.quiescer.wait()
        transaction = Transaction(
            self._ids.next(), session, isolation, read_only, implicit, statement=statement
        )
        transaction.catalog_version, transaction.generation = (
            self.catalog_version(),
            self.supervisor.generation,
        )
        self.active[transaction.id] = transaction
        self.locks.enlist(transaction.id, session)
        return transaction

    def would_delay_ddl(self) -> bool:
        """Return whether a long transaction holds the catalog lock, which would delay exclusive DDL."""
        long_ago = time.time() - DDL_WAIT_S
        return any(
            transaction.keeps_definitions and transaction.started_at < long_ago
            for transaction in list(self.active.values())
        )

    def note_ddl(self, keys: Set[tuple[str, str]], author: Transaction | None = None) -> None:
        """Record that DDL has changed these objects, which the snapshots of other transactions must not use."""
        self.schema_changes += 1
        for transaction in list(self.active.values()):
            is_author = transaction is author or self.locks.holds(
                transaction.id, DDL_RESOURCE, Mode.EXCLUSIVE
            )
            if (redefined := transaction.redefined) is not None and not is_author:
                redefined.update(keys)

    def check_accepts_writes(self, transaction: Transaction) -> None:
        """Raise OperationalError (25006) on a standby, unless the transaction replays a commit of its source."""
        if self.is_standby() and transaction.session != STANDBY:
            raise standby_write_error()

    def admit_writer(self, transaction: Transaction, number: int) -> None:
        """Reject writes on a standby, and keep compaction off a shard that a transaction is about to write.

        This waits for any running compaction step. Raises errors.Error.
        """
        self.check_accepts_writes(transaction)
        self.pins.pin(transaction, (number,))

    def lock(
        self,
        transaction: Transaction,
        table: Table,
        shard: int,
        key: Hashable | None,
        row: RowName | None = None,
        *,
        shared: bool = False,
        timeout_s: float | None = None,
        wait: WaitPolicy = "wait",
    ) -> bool:
        """Lock a shard key value of a table's shard, or for None all rows there, until the transaction ends.

        With `row`, only that row of the value is locked.
        `shard` is the database-wide shard number. Return False if the lock is taken and `wait` is "skip". Raises
        LockTimeoutError, DeadlockError, SerializationError if the rows changed after the transaction's snapshot, or
        OperationalError if the shard rejects writes.
        """
        if not shared:
            self.check_accepts_writes(transaction)
        whole = rows_of(table, shard)
        owner = transaction.id
        for resource, mode in lock_hierarchy(transaction, whole, key, row, shared=shared):
            if not self.locks.acquire(owner, resource, mode, timeout_s=timeout_s, wait=wait):
                return False
        self.stores[shard].check()
        if transaction.snapshot is not None and self.snapshots.is_stale(transaction.snapshot, whole, key):
            raise SerializationError(
                f'could not serialize access due to concurrent update of table "{table.name}"',
                hint="Retry the transaction.",
            )
        if not shared:
            transaction.locked.append((whole, key))
            transaction.modes.add(table.replication)
        return True

    def unlock(
        self,
        transaction: Transaction,
        table: Table,
        shard: int,
        key: Hashable | None,
        row: RowName | None = None,
        *,
        shared: bool,
    ) -> None:
        """Release a lock early. Nothing that the transaction has read or written may depend on it."""
        whole = rows_of(table, shard)
        for resource, mode in lock_hierarchy(transaction, whole, key, row, shared=shared):
            self.locks.release(transaction.id, resource, mode)
        if not shared:
            transaction.locked.remove((whole, key))

    def is_tied_to_node(self, transaction: Transaction, *, counts_advisory: bool = True) -> bool:
        """Return whether a transaction has writes or locks that tie it to the node on which it began."""
        return bool(transaction.writers or transaction.write_sets or transaction.defines) or any(
            not is_table_lock(resource) and (counts_advisory or resource[0] != "advisory")
            for resource in self.locks.held(transaction.id)
        )

    def commit(self, transaction: Transaction) -> None:
        """Make a transaction's writes durable and visible atomically. Raises errors.Error."""
        complete(self.commit_task(transaction))

    def commit_task(self, transaction: Transaction) -> Task[None]:
        """Commit a transaction on all its shards as a task. A failure rolls it back or leaves it in doubt.

        If the transaction has written in DuckDB, the caller must be able to block.
        """
        writers = [writer for writer in transaction.writers.values() if writer.changed]
        try:
            for writer in transaction.writers.values():
                if not writer.changed:
                    writer.roll_back()
                elif not writer.rows and not transaction.defines:
                    # DDL, replay and resharding write without these locks, and take none in the same transaction.
                    writer.tables = (
                        tables_of({whole for whole, _ in transaction.locked}, (writer.number,)) or None
                    )
            if writers:
                self.supervisor.check(transaction.generation)
                self.check_accepts_writes(transaction)
                if indexes := self.indexes_written(transaction):
                    yield BLOCKING
                    check_new_rows(transaction.writers, indexes)
            interruption.forbid_cancel()
            transaction.state = State.COMMITTING
            if writers:
                commit = self._pipeline.commit(self.wal, transaction, writers)
                yield from commit if transaction.is_decided else self.holds.committing(commit)
        except Error as error:
            if error.outcome_known:
                self.roll_back(transaction)
            else:
                self._leave_in_doubt(transaction, error)
            raise
        yield from self._after_commit(transaction, writers)

    def _after_commit(self, transaction: Transaction, writers: Sequence[ShardWriter]) -> Task[None]:
        """End a committed transaction, run any due checkpoint, and wait for the required replicas."""
        for writer in writers:
            writer.finish()
            writer.store.uncommitted.discard(transaction.log_id)
            transaction.sequence = max(transaction.sequence, writer.sequence)
        transaction.committed = True
        try:
            if self.local_wal is not None:  # A node has a thread for this (`cluster/replication/replica.py`).
                for writer in writers:
                    writer.store.note_logged(writer.logged_bytes)
                    if writer.store.is_checkpoint_due:
                        yield BLOCKING
                        self._checkpoint_automatically(self.local_wal, writer.store)
        finally:
            self._end(transaction)
        if writers and transaction.implicit and self.supervisor.is_down and self.is_running_ddl():
            raise outcome_unknown()  # The next step of the DDL would work on shards that lack this one.
        for writer in writers:
            if writer.rows:
                self.flusher.note_write(writer.store.memtable, writer.rows.tables)
        if self.cluster_log is not None and transaction.sequence:
            # The commit is already visible and its locks are released, so a slow replica delays only this session.
            transaction.enter("acknowledge")
            yield from self.cluster_log.acknowledge(transaction.sequence, transaction.modes)

    def split_off(self, transaction: Transaction) -> Transaction:
        """Move the writes so far into a new transaction, to be ended at once. The original keeps the locks."""
        part = Transaction(
            self._ids.next(),
            transaction.session,
            implicit=True,
            writers=transaction.writers,
            locked=transaction.locked,
            modes=transaction.modes,
            is_counted=False,
            log_id=transaction.log_id,
            generation=transaction.generation,
        )
        transaction.writers, transaction.locked, transaction.log_id = {}, [], self._ids.next()
        return part

    def _checkpoint_automatically(self, wal: LocalWal, store: ShardStore) -> None:
        """Checkpoint a busy shard, and the idle ones that have retained the WAL since its previous checkpoint."""
        with store.mutex:
            if not store.is_checkpoint_due:
                return
            previous = store.checkpoint_tried_at
            store.try_checkpoint()
        for number in wal.shards_retaining(previous):
            if (idle := self.stores[number]) is not store:
                with idle.mutex:
                    idle.try_checkpoint()

    def roll_back(self, transaction: Transaction) -> None:
        """Roll a transaction back on every shard. Raises errors.Error."""
        failure: Error | None = None
        for writer in transaction.writers.values():
            try:
                writer.roll_back()
                writer.store.abort(transaction.log_id)
            except Error as error:
                failure = failure or error
        self._end(transaction)
        if failure is not None:
            raise failure

    def _leave_in_doubt(self, transaction: Transaction, error: Error) -> None:
        """Discard the in-memory state of a transaction whose commit has an unknown outcome.

        An embedded database leaves the WAL as it is, and learns the outcome when it is reopened. The locks are
        released, but no other transaction can take any, because the WAL has failed. In a cluster the transaction just
        ends here, and replay applies it if it did commit.
        """
        self.watches.end()
        if self.cluster_log is not None:
            self.roll_back(transaction)
            return
        transaction.state = State.IN_DOUBT
        for store in list(self.stores.values()):
            store.fail(error)
        for writer in transaction.writers.values():
            with suppress(Error):
                writer.roll_back()
        if transaction.snapshot is not None:
            self.snapshots.release_held(transaction.snapshot)
        self.locks.release_all(transaction.id)

    def _end(self, transaction: Transaction) -> None:
        """Unregister a finished transaction, release its locks and snapshot, and count its outcome.

        Its written keys are first recorded for conflict detection and resharding, and any `on_committed` runs if it
        committed.
        """
        changed = {
            writer.number: writer.committed for writer in transaction.writers.values() if writer.committed
        }
        if changed and transaction.locked:
            self.snapshots.changed(max(changed.values()), transaction.locked)
        if transaction.snapshot is not None:
            self.snapshots.release_held(transaction.snapshot)
        for watch in self.watches.all:
            watch.note(transaction.locked)
        if transaction.committed and transaction.on_committed is not None:
            transaction.on_committed()
        transaction.state = State.ENDED
        transaction.write_sets.clear()
        if transaction.is_counted:
            self.count("committed" if transaction.committed else "rolled back")
        self.active.pop(transaction.id, None)
        self.locks.release_all(transaction.id)

    def count(self, outcome: str) -> None:
        """Increment the count of finished transactions for an outcome, "committed" or "rolled back"."""
        with self._outcomes_lock:
            self.outcomes[outcome] += 1
