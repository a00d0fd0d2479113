"""The transactions of a database: what they share, how one begins and ends.

Promises: a transaction ends everywhere or nowhere. Its locks are given up when it has ended, never before. After one
whose outcome nobody knows, an embedded database takes no changes and no locks until it is opened again.
Leaves to others: what it does between (`executor`), the commit itself (`commit.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence, Set
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Protocol

from .. import interruption
from ..catalog.model import REFERENCE_SHARD, Catalog, Table
from ..catalog.standby import takes_no_changes
from ..errors import Error, OperationalError, SerializationError
from ..parser.isolation import Isolation
from ..retry import until
from ..storage import duck
from ..storage.memory_budget import MemoryBudget
from ..storage.shard import alias
from ..tasks import BLOCKING, Task, complete
from ..threads import meanwhile
from .commit import CommitPipeline
from .commit_holds import CommitHolds
from .expression_indexes import ExpressionIndex, check_new_rows
from .failures import MemtablePinnedError
from .gate import CommitGate
from .ids import TransactionIds
from .locks import Mode, Resource, rows_on
from .lull import Lulls
from .prepared import PreparedTransactions
from .rowid_pins import RowidPins
from .snapshots import Snapshots
from .staged_writes import StagedWrites
from .supervisor import Supervisor, outcome_unknown
from .transaction import State, Transaction
from .waiting import IfTaken, Locks
from .watches import Watches

if TYPE_CHECKING:
    from ..storage.row_writes import Filters
    from .commit_log import ClusterLog, Wal
    from .local_wal import LocalWal
    from .store import ShardStore
    from .write_set import WriteSet
    from .writer import ShardWriter

CHECKPOINT_WAIT_S = 5.0
"""How long the statement CHECKPOINT waits for transactions that are in its way."""
DDL_WAIT_S = 1.0
"""How long DDL that no user has asked for waits for the catalog lock."""

_CHECKPOINT_AGAIN_S = 0.01
_QUIET_S = 0.25
"""A query over groups that is still held up in another one tries again sooner than this."""

CATALOG = ("catalog",)
"""Every transaction with table locks shares this resource. A change that can affect any table locks it exclusively."""
DEFINITIONS = ("definitions",)
"""The resource of the one transaction that is running DDL, or has run some and has not ended."""

STANDBY = "standby"
"""What stands for the session in which a standby makes the commits of its source."""


class Undo(Protocol):
    """The way back from definitions that an open transaction has changed. All methods raise errors.Error."""

    def committing(self, transaction: Transaction, writer: ShardWriter) -> AbstractContextManager[None]:
        """While it commits; so that they stay if it does. writer: its own, of the reference shard."""

    def go_back(self, transaction: Transaction, level: int) -> None:
        """Undo what it has done since a level began."""

    def settle(self) -> None:
        """Keep or undo them, if their transaction has ended and that is still to be done."""

    def admit(self, keys: Set[tuple[str, str]], version: int) -> None:
        """Keep a statement that has just locked these objects away from uncommitted DDL.

        version: that of the catalog by which it was admitted. It begins again if that no longer suffices.
        """


class Transactions:
    """Shared by all sessions. Safe for threads.

    applying: told which shards are about to change, for as long as they do. statement: what a transaction or session
    runs now, by its id or name.
    """

    def __init__(
        self,
        applying: Callable[[Sequence[int]], AbstractContextManager[None]],
        statement: Callable[[str], str] = lambda _owner: "",
        memory: MemoryBudget | None = None,
    ) -> None:
        self.supervisor = Supervisor()
        self.memory = memory or MemoryBudget()
        self.gate = CommitGate(self.show, self.show, self.is_held_up)
        self.holds = CommitHolds()
        self.lulls = Lulls()
        self.locks = Locks(statement)
        self.snapshots = Snapshots()
        self.watches = Watches()
        self.layout: Callable[[], int] = lambda: 0
        """Gives the number of the layout in force."""
        self.catalog_version: Callable[[], int] = lambda: 0
        self.catalog: Callable[[], Catalog | None] = lambda: None
        self.scratch: Callable[[], Path | None] = lambda: None
        """These give the catalog in force and the directory for key maps. They are set before any shard is added."""
        self.schema_changes = 0
        """How often `note_ddl` was called."""
        self.stores: dict[int, ShardStore] = {}
        self.active: dict[str, Transaction] = {}
        self.pins = RowidPins(self.active)
        self.on_changed: Callable[[int], None] = lambda _: None
        """Is called with the number of a shard after a commit in DuckDB or a checkpoint."""
        self.staged = StagedWrites(time.monotonic, self.memory)
        self.prepared = PreparedTransactions(self.locks, self.active, self.staged, self.show)
        self.outcomes = {"committed": 0, "rolled back": 0}
        """How many have ended so."""
        self._counting = Lock()
        self.cluster_log: ClusterLog | None = None
        """Where all shards of this node keep their commits, if it belongs to a cluster."""
        self.local_wal: LocalWal | None = None
        """The same for an embedded database with a directory."""
        self.indexes_written: Callable[[Transaction], Sequence[ExpressionIndex]] = lambda _: ()
        """Gives the indexes that may refuse what a transaction has written."""
        self.definitions: Undo | None = None
        """What ends changes of definitions that transactions have made, once there were any."""
        self.closed_tables: Callable[[], Set[tuple[str, str]]] = frozenset
        """Gives the keys of the tables that show what is not committed."""
        self.is_defining: Callable[[], bool] = lambda: False
        """Whether the calling thread is running DDL."""
        self.is_standby: Callable[[], bool] = lambda: False
        self.has_subscribers: Callable[[], bool] = lambda: False
        """Whether rows of any table are captured for change streams."""
        self._pipeline = CommitPipeline(self.gate, applying, self.supervisor, self.memory)
        self._ids = TransactionIds()
        self._snapshot_s = 0.0

    @property
    def wal(self) -> Wal | None:
        """The WAL; None for a database in memory."""
        return self.cluster_log or self.local_wal

    @property
    def failure(self) -> Error | None:
        """Why the database, or a shard of it, accepts no writes until it is opened again."""
        failures = (self.supervisor.failure, *(store.failure for store in list(self.stores.values())))
        return next(filter(None, failures), None)

    def add_shard(self, number: int, instance: duck.Connection) -> ShardStore:
        """A shard that was attached takes part from now on, or again after a restart."""
        if (store := self.stores.get(number)) is not None:
            store.use(instance)
            return store
        from .store import ShardStore  # Late: a database without shards opens faster.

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
        self.stores[number] = store
        return store

    def show(self, numbers: Collection[int] | None = None, filters: Filters = None) -> None:
        """Have DuckDB show all that is committed on these shards, or for None on all. Raises errors.Error.

        Whoever reads shards does this first; a snapshot, and a session's connection to a shard, do it themselves.
        With filters, it flushes only if they need it, and raises MemtablePinnedError instead of waiting for a pin.
        """
        self.supervisor.check()
        for number in list(self.stores) if numbers is None else numbers:
            memtable = self.stores[number].memtable
            if filters is None or memtable.affects(filters):
                memtable.flush(waits=filters is None)

    def flush_unpinned(self) -> None:
        """Flush what needs no wait for a checkpoint, which is enough for sizes and estimates. This never raises."""
        for store in list(self.stores.values()):
            with suppress(Error, MemtablePinnedError):
                self.supervisor.check()
                store.memtable.flush(waits=False)

    def is_held_up(self, numbers: Collection[int] | None = None) -> bool:
        """Whether `show` would wait for a checkpoint. Every snapshot asks."""
        self._snapshot_s = time.monotonic()
        return any(
            self.stores[one].memtable.is_held_up()
            for one in (list(self.stores) if numbers is None else numbers)
        )

    @contextmanager
    def frozen(
        self, numbers: Collection[int], filters: Filters = None, *, waits: bool = True
    ) -> Iterator[tuple[int, dict[int, WriteSet]]]:
        """As `gate.snapshot`, for a block that only begins DuckDB transactions: point writes commit meanwhile.

        They stay in the memtables, so nobody waits for the flush but commits in DuckDB, which flush first. Unless it
        waits for pinned memtables, this also yields their writes by shard, which DuckDB's snapshot lacks.
        """
        shards = sorted({*numbers, REFERENCE_SHARD}) if numbers else ()
        memtables = {number: self.stores[number].memtable for number in shards}
        with ExitStack() as frozen, ExitStack() as gate:
            while True:
                for memtable in memtables.values():
                    if waits:
                        memtable.wait_for_pin()
                    memtable.wait_for_flush()  # Otherwise all commits would wait for it.
                last = gate.enter_context(self.gate.snapshot(()))
                if not (waits and self.is_held_up(shards)):
                    break
                gate.close()
            unflushed = {}
            if needed := [memtable for memtable in memtables.values() if memtable.affects(filters)]:
                for number, memtable in memtables.items():
                    if (writes := frozen.enter_context(memtable.frozen(filters))) is not None:
                        unflushed[number] = writes
                gate.close()
                for memtable in needed[1:]:  # What fails in these threads is tried again below.
                    meanwhile(memtable.write_frozen, "duckraft-flush")
                for memtable in needed:
                    memtable.write_frozen()
            yield last, unflushed

    def recover(self, instance: duck.Connection) -> list[ExpressionIndex]:
        """Finish what a crash interrupted, before anybody reads or writes. Raises errors.Error.

        Gives the indexes that shards have lost for it.
        """
        from .recovery import recover

        return [] if self.local_wal is None else recover(self.local_wal, self.stores, instance, self.memory)

    def checkpoint(self) -> None:
        """Bring every shard's file up to its log.

        Raises OperationalError, 55006, if open transactions are in the way of it for long: DuckDB writes none while one
        has changed rows, or still sees rows that were changed since it began.
        """
        for store in list(self.stores.values()):
            if store.log is None:
                self.checkpoint_shard(store, is_urgent=True)
            elif not until(
                partial(self.checkpoint_shard, store, is_urgent=True), CHECKPOINT_WAIT_S, _CHECKPOINT_AGAIN_S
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
        """As `ShardStore.checkpoint`, for one of a series: scans that it has held up would wait for the next one too.

        So it returns only when they have their snapshots, or as much time has passed again.
        """
        began_s = time.monotonic()
        is_written = store.checkpoint(is_urgent=is_urgent)
        if is_written and store.memtable.was_wanted:
            ended_s = time.monotonic()
            while time.monotonic() < min(2 * ended_s - began_s, max(ended_s, self._snapshot_s) + _QUIET_S):
                interruption.check()
                time.sleep(_CHECKPOINT_AGAIN_S)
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
        """A new transaction. waits: for a lull to end; not if open transactions may be waiting for this one."""
        if waits and not read_only:
            self.lulls.wait()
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
        """Whether a long transaction has the catalog lock, for which DDL that excludes all others would wait."""
        long_ago = time.time() - DDL_WAIT_S
        return any(one.keeps_definitions and one.started_at < long_ago for one in list(self.active.values()))

    def note_ddl(self, keys: Set[tuple[str, str]], author: Transaction | None = None) -> None:
        """Record that DDL has changed these objects, which the snapshots of other transactions must not use."""
        self.schema_changes += 1
        for transaction in list(self.active.values()):
            is_author = transaction is author or self.locks.holds(transaction.id, DEFINITIONS, Mode.EXCLUSIVE)
            if (redefined := transaction.redefined) is not None and not is_author:
                redefined.update(keys)

    def check_takes_changes(self, transaction: Transaction) -> None:
        """Raise OperationalError (25006) in a standby, unless the transaction is its source's."""
        if self.is_standby() and transaction.session != STANDBY:
            raise takes_no_changes()

    def admit_writer(self, transaction: Transaction, number: int) -> None:
        """Let a transaction begin to write a shard in DuckDB, which may wait for compaction. Raises errors.Error."""
        self.check_takes_changes(transaction)
        self.pins.pin(transaction, (number,))

    def lock(
        self,
        transaction: Transaction,
        table: Table,
        shard: int,
        key: Hashable | None,
        *,
        shared: bool = False,
        timeout_s: float | None = None,
        wait: IfTaken = "wait",
    ) -> bool:
        """Lock a key of a table's shard, or for None all rows there, to the end of the transaction.

        shard: the database's number. Returns False if others have it and it is to be skipped. Raises LockTimeoutError,
        DeadlockError, SerializationError for a transaction on a snapshot that does not show what was changed there, or
        OperationalError for a shard that takes no more changes.
        """
        if not shared:
            self.check_takes_changes(transaction)
        whole = rows_of(table, shard)
        owner = transaction.id
        for resource, mode in _parts(whole, key, shared=shared):
            if not self.locks.acquire(owner, resource, mode, timeout_s=timeout_s, wait=wait):
                return False
        self.stores[shard].check()
        if transaction.snapshot is not None and self.snapshots.is_stale(transaction.snapshot, whole, key):
            raise _not_seen(table)
        if not shared:
            transaction.locked.append((whole, key))
            transaction.modes.add(table.replication)
        return True

    def unlock(
        self, transaction: Transaction, table: Table, shard: int, key: Hashable | None, *, shared: bool
    ) -> None:
        """Give one lock back before the transaction ends: nothing that it has read or changed needs it."""
        whole = rows_of(table, shard)
        for resource, mode in _parts(whole, key, shared=shared):
            self.locks.release(transaction.id, resource, mode)
        if not shared:
            transaction.locked.remove((whole, key))

    def binds(self, transaction: Transaction, *, counts_advisory: bool = True) -> bool:
        """Whether a transaction has changes or locks, which only the node has on which it began."""
        return bool(transaction.writers or transaction.write_sets or transaction.defines) or any(
            not is_table_lock(resource) and (counts_advisory or resource[0] != "advisory")
            for resource in self.locks.held(transaction.id)
        )

    def commit(self, transaction: Transaction) -> None:
        """Make what it has done durable and visible, all of it or nothing. Raises errors.Error."""
        complete(self.commit_task(transaction))

    def commit_task(self, transaction: Transaction) -> Task[None]:
        """Do `commit` as a task. If the transaction has written in DuckDB, the caller is in a thread."""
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
                self.check_takes_changes(transaction)
                if indexes := self.indexes_written(transaction):
                    yield BLOCKING
                    check_new_rows(transaction.writers, indexes)
            interruption.decide()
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
        for writer in writers:
            writer.finish()
            writer.store.uncommitted.discard(transaction.log_id)
            transaction.sequence = max(transaction.sequence, writer.sequence)
        transaction.committed = True
        try:
            if self.local_wal is not None:  # A node has a thread for this (`replication/replica.py`).
                for writer in writers:
                    if writer.store.is_checkpoint_due:
                        yield BLOCKING
                        self._checkpoint_automatically(self.local_wal, writer.store)
        finally:
            self._end(transaction)
        if writers and transaction.implicit and self.supervisor.is_down and self.is_defining():
            raise outcome_unknown()  # The next step of the DDL would work on shards that lack this one.
        for writer in writers:
            if writer.store.memtable.is_flush_due:
                yield BLOCKING
                writer.store.memtable.flush_if_due()
        if self.cluster_log is not None and transaction.sequence:
            # Others see it by now, and have its locks: a slow replica keeps only its session waiting.
            transaction.enter("acknowledge")
            yield from self.cluster_log.acknowledge(transaction.sequence, transaction.modes)

    def split_off(self, transaction: Transaction) -> Transaction:
        """What a transaction has written so far, as one of its own, to be ended at once. The other keeps the locks."""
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
        for number in wal.retaining(previous):
            if (idle := self.stores[number]) is not store:
                with idle.mutex:
                    idle.try_checkpoint()

    def roll_back(self, transaction: Transaction) -> None:
        """Undo what it has done on every shard. Raises errors.Error."""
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
        """Nobody knows whether it was committed: only what is in memory goes. The WAL stays as it is until the
        database is opened again and learns what became of it.

        Others wait for its locks no longer, but can take none, because the WAL has failed.
        In a cluster the replay applies it if it is committed after all, so here it is over.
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
            self.snapshots.let_go(transaction.snapshot)
        self.locks.release_all(transaction.id)

    def _end(self, transaction: Transaction) -> None:
        changed = {
            writer.number: writer.committed for writer in transaction.writers.values() if writer.committed
        }
        if changed and transaction.locked:
            self.snapshots.changed(max(changed.values()), transaction.locked)
        if transaction.snapshot is not None:
            self.snapshots.let_go(transaction.snapshot)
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
        """One more transaction has ended so."""
        with self._counting:
            self.outcomes[outcome] += 1


def is_table_lock(resource: Resource) -> bool:
    """Whether a lock only keeps DDL away."""
    return resource == CATALOG or resource[0] == "relation"


def note_append(transaction: Transaction, table: Table, shard: int) -> None:
    """A transaction adds rows to a table without a lock. Whoever asks what it has changed learns of them."""
    transaction.locked.append((rows_of(table, shard), None))


def _parts(whole: Resource, key: Hashable | None, *, shared: bool) -> list[tuple[Resource, Mode]]:
    """What is locked for a key, from the whole to the part; for None, all rows."""
    mode = Mode.SHARED if shared else Mode.EXCLUSIVE
    if key is None:
        return [(whole, mode)]
    return [(whole, Mode.INTENTION_SHARED if shared else Mode.INTENTION_EXCLUSIVE), ((whole, key), mode)]


def _not_seen(table: Table) -> SerializationError:
    return SerializationError(
        f'could not serialize access due to concurrent update of table "{table.name}"',
        hint="Retry the transaction.",
    )


def rows_of(table: Table, shard: int) -> Resource:
    """The resource that stands for a table's rows on a shard."""
    return rows_on(table.key, shard)


def tables_of(
    resources: Iterable[Hashable], shards: Collection[int] | None = None
) -> frozenset[tuple[str, str]]:
    """The keys of the tables whose rows are among these resources. shards: on one of these only."""
    found = set()
    for resource in resources:
        match resource:
            case ("rows", str(schema), str(name), number) if shards is None or number in shards:
                found.add((schema, name))
    return frozenset(found)
