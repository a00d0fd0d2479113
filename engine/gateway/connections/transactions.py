"""A session begins and ends its transactions, and manages their locks and writers.

A write runs in the session's explicit transaction, or else in an implicit one. On each shard that it writes, the
session's connection becomes a *writer* inside a DuckDB transaction. However a transaction ends, no connection is left
inside one.

`snapshots.py` decides what statements see, the `transactions` package implements locks, the WAL and commits, and
`executor` runs the statements.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ... import interruption
from ...adapter import duck
from ...adapter.settings import Settings
from ...catalog.objects import REFERENCE_SHARD, Table
from ...errors import (
    DeadlockError,
    Error,
    InternalError,
    OperationalError,
    SerializationError,
    invariant,
)
from ...monitoring.recorder import record_commit_phases
from ...parser.isolation import Isolation
from ...storage import key_map
from ...tasks import Task, complete
from ...transactions.expression_indexes import check_new_rows
from ...transactions.lock_resources import is_table_lock, rows_of
from ...transactions.locks import Resource
from ...transactions.transaction import State, Transaction
from ...transactions.transactions import Transactions
from ...transactions.writer import ShardWriter
from ..shards.names import shard_table
from ..shards.stub_tables import rowid_view
from .deferred_checks import Check, CheckScheduler, DeferredChecks
from .interfaces import Connections
from .prepared_transactions import TransactionPreparer
from .savepoints import Savepoint, Savepoints
from .session_ddl import SessionDdl
from .snapshots import SessionSnapshots
from .table_locks import DdlScope, FindUses, Lock, Uses, check_not_redefined
from .undo_log import UndoLog
from .write_sets import SessionWriteSets

if TYPE_CHECKING:
    from ...transactions.lock_manager import WaitPolicy
    from .locked_rows import LockedRows
    from .overlay import Definitions, Overlay

_FATAL_SQLSTATES = frozenset({DeadlockError.sqlstate, SerializationError.sqlstate})
"""Errors with these SQLSTATEs abort the whole transaction, regardless of its savepoints."""
_TRANSACTION_FAILED = "current transaction is aborted, commands ignored until end of transaction block"


class SessionTransactions:
    """This class manages the successive transactions of one session. The session's thread uses it.

    `session` is the name shown by SHOW TRANSACTIONS. `before_commit` is called before a write commits, and rolls it
    back by raising. `current` is the open transaction, whether explicit or implicit.
    """

    def __init__(
        self,
        connections: Connections,
        shared: Transactions,
        session: str,
        before_commit: Callable[[], None],
    ) -> None:
        self.shared = shared
        self.session = session
        self.current: Transaction | None = None
        self.lock_timeout_s: float | None = None
        self.default_read_only = False
        """If this is true, transactions are read-only unless they specify otherwise."""
        self.is_remote = False
        """This is true if the running statement locks and writes only distributed tables, whose groups block DDL."""
        self._connections = connections
        self._before_commit = before_commit
        self.snapshots = SessionSnapshots(
            connections, shared, lambda: self.current, lambda: self.check_layout()
        )
        self.own: Overlay | None = None
        """This overlay has the transaction's earlier writes while a write runs at the gateway."""
        self._savepoints = Savepoints()
        self._began_at = 0
        self.keys = CheckScheduler(lambda: self.write_sets.spill())
        self.write_sets = SessionWriteSets(self, connections)
        self.preparer = TransactionPreparer(self)
        self.undo_log = UndoLog()
        self.definitions = SessionDdl(self, self._savepoints, before_commit)
        self.check_layout: Callable[[], None] = lambda: None
        """This hook raises if the running statement was planned for rows that have moved since."""
        self.check_version: Callable[[], None] = lambda: None
        """This hook raises if the statement relies on a catalog version that DDL has replaced while it waited."""
        self.on_read_lock: Callable[[Transaction, Resource, Table | None], None] = lambda *_: None
        """This is called for each lock that a reader can take, with the table for row locks and None otherwise."""

    @property
    def explicit(self) -> Transaction | None:
        """Return the open transaction if it was started by BEGIN."""
        return self.current if self.current is not None and not self.current.implicit else None

    @property
    def snapshot_tick(self) -> int | None:
        """Return the key indexes' logical time at BEGIN if statements share a snapshot, and otherwise None."""
        is_held = self.snapshots.is_held or (self.current is not None and self.current.snapshot is not None)
        return self._began_at if is_held else None

    # Beginning and ending

    def begin(self, isolation: Isolation, *, read_only: bool, waits: bool = True) -> Transaction:
        """Begin an explicit transaction, and return it. `Transactions.begin` describes `waits`."""
        invariant(self.current is None, "a transaction begins when none is open")
        self.undo_log.has_attached_writes = False
        self._began_at = key_map.tick()
        self.current = begun = self.shared.begin(self.session, isolation, read_only=read_only, waits=waits)
        return begun

    def commit(self) -> bool:
        """Commit, and return whether that happened. A failed transaction is rolled back. Raises errors.Error."""
        return complete(self.commit_task())

    @property
    def is_in_memory(self) -> bool:
        """Return whether the open transaction can commit or be prepared without DuckDB."""
        transaction = self.explicit
        return (
            transaction is not None
            and transaction.state is State.ACTIVE
            and transaction.failure is None
            and transaction.isolation.has_statement_snapshots
            and self.definitions.transaction is None
            and not (transaction.writers or transaction.defines or self.keys.state().waiting)
            and self.snapshots.is_idle
            and self.undo_log.is_empty
        )

    def commit_task(self) -> Task[bool]:
        """Commit the explicit transaction as a task, and return False if there is none or it had failed.

        The caller must be in a worker thread, unless the transaction `is_in_memory`.
        """
        transaction = self.explicit
        if transaction is None:
            return False
        if transaction.state is not State.ACTIVE:
            self.roll_back()
            return False
        try:
            self.snapshots.release_held()
            self.write_sets.finish()
            self._finish_checks(transaction)
            with self.definitions.committing(transaction):
                yield from self._commit(transaction)
        except BaseException:
            with suppress(Error):
                self.roll_back()
            raise
        self._release("COMMIT")
        self.current = None
        self.definitions.settle()
        return True

    def _finish_checks(self, transaction: Transaction) -> None:
        """Run the deferred constraint checks and reserve drawn sequence values, if the transaction has written."""
        if transaction.has_written or transaction.defines:
            self.keys.finish()
            self._reserve_sequences(transaction)

    def _reserve_sequences(self, transaction: Transaction) -> None:
        """Durably reserve the sequence values drawn so far, unless all writes took the fast path, which has done so."""
        if transaction.defines or not all(writer.rows for writer in transaction.writers.values()):
            self._before_commit()

    def leave(self) -> None:
        """Detach the open transaction from the session, in order to prepare it. Raises errors.Error.

        It keeps its locks, so nothing can conflict with its writes, which its writers have recorded as operations.
        """
        transaction = self.open()
        self.snapshots.release_held()
        self.write_sets.finish(rebuilds=True)
        self._finish_checks(transaction)
        # It acquires no more locks on rows, so it stays serializable without these.
        self.shared.locks.release_revocable(transaction.id)
        if self.shared.is_tied_to_node(transaction, counts_advisory=False):
            self.lock_tables()  # Block DDL, so that its operations mean the same whenever they are applied.
        else:  # DDL need not wait for a transaction that has only read.
            for resource in filter(is_table_lock, self.shared.locks.held(transaction.id)):
                self.shared.locks.release(transaction.id, resource)
        if transaction.has_written:
            check_new_rows(transaction.writers, self.shared.indexes_written(transaction))
        for writer in transaction.writers.values():
            self.preparer.stage(transaction, writer, self._connections)
        interruption.forbid_cancel()
        self._release("COMMIT")  # The session's temporary objects persist.
        if transaction.snapshot is not None:
            self.shared.snapshots.release_held(transaction.snapshot)
            transaction.snapshot = None
        transaction.state = State.COMMITTING
        self.current = None

    def _commit(self, transaction: Transaction) -> Task[None]:
        """Commit, and report the duration of each phase to monitoring. Raises errors.Error."""
        try:
            yield from self.shared.commit_task(transaction)
        finally:
            record_commit_phases(transaction.phases)

    def roll_back(self) -> None:
        """Roll back the current transaction, in whatever state it is. Raises errors.Error."""
        transaction = self.current
        self.current = None
        if transaction is None:
            return
        try:
            if transaction.is_open:
                self.shared.roll_back(transaction)
        finally:
            self._release("ROLLBACK")
            self.definitions.settle()

    def fail(self, error: BaseException | None = None) -> None:
        """Mark the open transaction as failed after a statement has raised, and undo its writes.

        If it can still roll back to a savepoint, its writes and locks remain. A deadlock or serialization `error` rules
        that out, so that other transactions need not wait for its locks.
        """
        transaction = self.explicit
        if transaction is None:
            self.snapshots.end_reading()
            return
        if not transaction.is_open:
            return
        if self.can_roll_back_to_savepoint(error):
            transaction.state = State.SAVED
            self.snapshots.end_reading()
            return
        try:
            self.shared.roll_back(transaction)
        finally:
            transaction.state = State.FAILED
            self._release("ROLLBACK")
            self.definitions.settle(waits=transaction.failure is None)

    def check_usable(self) -> None:
        """Raise OperationalError if the open transaction can only be rolled back."""
        if self.current is not None and self.current.failure is not None:
            raise self.current.failure
        if self.current is not None and self.current.state is not State.ACTIVE:
            raise OperationalError(
                _TRANSACTION_FAILED, sqlstate="25P02", hint="Run ROLLBACK, then retry the transaction."
            )

    @property
    def has_looked(self) -> bool:
        """Return whether the explicit transaction has read or written anything, or has savepoints."""
        return self.explicit is not None and (self.explicit.has_looked or bool(self._savepoints))

    def open(self) -> Transaction:
        """Return the current transaction, without beginning one. Raises InternalError if none is open."""
        if self.current is None:
            raise InternalError("statement requires a transaction, but none is open")
        return self.current

    def lock(self, targets: Iterable[LockedRows], *, shared: bool = False, wait: WaitPolicy = "wait") -> bool:
        """Lock the rows that a statement may write, and then refresh its snapshots.

        Return False if a row was skipped. Raises errors.Error.
        """
        transaction = self.open()
        if transaction.isolation is Isolation.REPEATABLE_READ:
            # The snapshot dates from the start of the statement, not the end of the wait.
            self.snapshots.start_statement()
        targets = list(targets)
        if targets:
            self.snapshots.release_held()
        # Lock in a fixed order, or writes to tables that a foreign key links could deadlock.
        if len(targets) > 1:
            targets.sort(key=lambda target: target.table.key)
        for target in targets:
            for place in target.locks:
                if not self.shared.lock(
                    transaction,
                    target.table,
                    *place,
                    shared=shared,
                    timeout_s=self.lock_timeout_s,
                    wait=wait,
                ):
                    return False
        self.check_layout()  # The catalog lock does not prevent a layout switch by another primary.
        if transaction.writers:
            # A write of known keys reads no other rows. Without a shard key, it only inserts and reads nothing.
            is_certain = bool(targets) and all(target.keys is not None for target in targets)
            touched = {number for target in targets if target.table.strategy.key for number in target.shards}
            self.snapshots.start_statement(touched if is_certain else None)
        return True

    def lock_read(self, read: Iterable[tuple[Table, int]]) -> None:
        """Take shared locks on all rows of these (table, database shard) pairs. Raises errors.Error."""
        transaction = self.current
        if transaction is not None:
            for table, number in sorted(read, key=lambda pair: (pair[1], pair[0].key)):
                self.shared.lock(transaction, table, number, None, shared=True, timeout_s=self.lock_timeout_s)
                self.on_read_lock(transaction, rows_of(table, number), table)

    def lock_tables(self, uses: FindUses = Uses, *, reads: bool = False) -> None:
        """Lock a statement's tables against DDL until the open transaction, if any, ends. Raises errors.Error.

        `reads` means that the statement only reads, which needs no lock at READ COMMITTED.
        """
        transaction = self.current
        if transaction is None or (self.is_remote and not reads):
            return
        if not (reads and transaction.isolation.has_statement_snapshots):
            self._lock_tables(transaction, uses)
        if not reads and transaction.writers:
            self.snapshots.follow_ddl(transaction)
        transaction.has_looked = True

    def _lock_tables(self, transaction: Transaction, uses: FindUses) -> None:
        """Wait for a statement's table locks, and raise if DDL or resharding has invalidated it meanwhile."""
        locks, version = self.shared.locks, self.shared.catalog_version()
        taken: list[Lock] = []
        while True:
            used = uses()
            for lock in locks.missing(transaction.id, used.locks):
                locks.acquire(transaction.id, *lock, timeout_s=self.lock_timeout_s)
                taken.append(lock)
            before, version = version, self.shared.catalog_version()
            if version == before:
                break
        if taken:
            try:
                self.definitions.check_committed(used)
            except BaseException:
                for lock in taken:
                    locks.release(transaction.id, *lock)
                raise
            self._record_locks(transaction, taken)
            self.check_layout()
            self.check_version()
        check_not_redefined(transaction, uses)

    @contextmanager
    def waiting_at_most(self, timeout_s: float) -> Iterator[None]:
        """Replace `lock_timeout` for the block."""
        before, self.lock_timeout_s = self.lock_timeout_s, timeout_s
        try:
            yield
        finally:
            self.lock_timeout_s = before

    def mark_locks(self) -> Callable[[], None]:
        """Return a function that releases the locks which the open transaction takes from now on."""
        transaction = self.open()
        release, count = self.shared.locks.mark(transaction.id), len(transaction.locked)

        def release_since() -> None:
            release()
            del transaction.locked[count:]

        return release_since

    def try_lock_tables(self, uses: Uses, is_current: Callable[[], bool]) -> bool:
        """Lock tables in the open transaction if that needs no wait, and return whether they are locked.

        `is_current` returns whether the statement's plan still matches the catalog, and there is no uncommitted DDL.
        """
        transaction, locks = self.open(), self.shared.locks
        missing = locks.missing(transaction.id, uses.locks)
        if not missing:
            return True
        if not locks.try_acquire_all(transaction.id, missing):
            return False
        if not is_current():
            for lock in missing:
                locks.release(transaction.id, *lock)
            return False
        self._record_locks(transaction, missing)
        return True

    def _record_locks(self, transaction: Transaction, taken: Iterable[Lock]) -> None:
        """Record that the transaction has table locks, and report an explicit one's new locks to `on_read_lock`."""
        transaction.keeps_definitions = transaction.has_looked = True
        for resource, _ in () if transaction.implicit else taken:
            self.on_read_lock(transaction, resource, None)

    # Savepoints

    @property
    def savepoints(self) -> tuple[str, ...]:
        """Return the names of the open transaction's savepoints, oldest first."""
        return self._savepoints.names

    def can_roll_back_to_savepoint(self, error: BaseException | None) -> bool:
        """Return whether the transaction can roll back to a savepoint after this error, and so keeps its locks."""
        if not self._savepoints or self.explicit is None or self.explicit.failure is not None:
            return False
        return not (isinstance(error, Error) and error.sqlstate in _FATAL_SQLSTATES)

    def savepoint(self, name: str) -> None:
        """Create a savepoint. Raises errors.Error."""
        transaction = self.open()
        self.write_sets.spill()
        marks = {number: writer.mark() for number, writer in transaction.writers.items()}
        level, undo_position = self.definitions.level, self.undo_log.mark()
        self._savepoints.add(Savepoint(name, marks, level, undo_position, self.keys.state()))

    def release_savepoint(self, name: str) -> None:
        """Release a savepoint. Raises ProgrammingError if it does not exist."""
        self._savepoints.release(name)

    def roll_back_to(self, name: str) -> None:
        """Roll back to a savepoint, which reactivates a transaction that has failed since. Raises errors.Error."""
        transaction = self.open()
        savepoint = self._savepoints.go_back(name)
        transaction.write_sets.clear()  # Any write sets are newer than the savepoint.
        self.write_sets.forget()
        self.keys.restore(savepoint.checks)
        marks = {number: writer.mark() for number, writer in transaction.writers.items()}
        now = (self.definitions.level, marks, self.undo_log.mark())
        has_only_read = now == (savepoint.level, savepoint.marks, savepoint.undo_mark)
        if has_only_read and transaction.snapshot is not None and transaction.state is State.ACTIVE:
            return
        self.snapshots.release_held(keeps_changes=False)
        self.snapshots.end_reading()
        self.definitions.go_back(transaction, savepoint)
        self.undo_log.undo(self._connections.gateway, savepoint.undo_mark)
        for writer in transaction.writers.values():
            writer.discard_since(savepoint.marks.get(writer.number, 0))
            writer.base = None  # This forces the writer to restart.
        if transaction.snapshot is None:
            self.snapshots.refresh(transaction, None)
        else:
            self.snapshots.retake(transaction)
        transaction.state = State.ACTIVE

    def drop_deferred(self) -> list[str]:
        """Discard all deferred checks, also those in savepoints, and return the names of their constraints."""
        names: set[str] = set()

        def drop(state: DeferredChecks) -> DeferredChecks:
            names.update(check.name for check in state.waiting.values())
            return DeferredChecks(modes=state.modes)

        self._change_checks(drop)
        return sorted(names)

    def add_deferred(self, checks: Iterable[Check]) -> None:
        """Defer these checks until COMMIT, even if the transaction rolls back to a savepoint."""
        added = {check.about: check for check in checks}
        self._change_checks(lambda state: DeferredChecks({**state.waiting, **added}, state.modes))

    def _change_checks(self, change: Callable[[DeferredChecks], DeferredChecks]) -> None:
        """Apply a function to the transaction's deferred checks, and to those stored in each savepoint."""
        self.keys.restore(change(self.keys.state()))
        self._savepoints.change_checks(change)

    # Writes and DDL

    @contextmanager
    def ddl_locks(
        self, scope: Callable[[], DdlScope], wait: Callable[[DdlScope], object] | None = None
    ) -> Iterator[DdlScope]:
        """Hold the DDL and table locks of autocommit DDL during the block, and yield its scope. Raises errors.Error."""
        invariant(self.explicit is None, "a transaction changes definitions by way of `definitions`")
        transaction = self.shared.begin(self.session, read_only=self.default_read_only, implicit=True)
        try:
            yield self.definitions.lock(transaction, scope, wait)
        finally:
            self.shared.roll_back(transaction)

    @contextmanager
    def changing(self, statement: str, *, waits: bool = True) -> Iterator[Transaction]:
        """Yield the transaction for a write: the session's open one, or else an implicit one.

        An implicit transaction commits unless the block raises. `Transactions.begin` describes `waits`.
        """
        if self.current is not None:
            yield self.current
            return
        with self.implicit(statement, waits=waits) as transaction:
            yield transaction
            if not transaction.committed:
                complete(self.commit_implicit(transaction))

    def commit_implicit(self, transaction: Transaction) -> Task[None]:
        """Commit a statement's autocommit transaction, with its buffered writes, as a task. Raises errors.Error."""
        if transaction.has_written:
            self.write_sets.finish()
            self._reserve_sequences(transaction)
        yield from self._commit(transaction)

    @contextmanager
    def implicit(self, statement: str, *, waits: bool) -> Iterator[Transaction]:
        """Begin a transaction for one statement, and roll it back unless the block has committed it."""
        interruption.allow_cancel()
        transaction = self.current = self.shared.begin(
            self.session, read_only=self.default_read_only, implicit=True, statement=statement, waits=waits
        )
        try:
            yield transaction
        finally:
            self.current = None
            if transaction.state is State.ACTIVE:
                self.shared.roll_back(transaction)

    @contextmanager
    def atomic(self, numbers: Sequence[int], *, is_certain: bool = False) -> Iterator[dict[int, ShardWriter]]:
        """Yield a `ShardWriter` for each of these shards, in the open transaction or one that commits afterwards.

        `is_certain` means that the statement reads only rows whose keys are locked.
        """
        with self.changing("") as transaction:
            yield {number: self._writer(transaction, number, is_certain=is_certain) for number in numbers}

    def writers(self) -> dict[int, duck.Connection]:
        """Return the connection that sees the uncommitted writes, for each shard that the transaction has written."""
        found = self.current.writers if self.current is not None else {}
        return {number: writer.connection for number, writer in found.items() if writer.changed}

    def overlay(
        self, gateway: Definitions, *, has_own_names: bool, is_collated: Callable[[Table], bool]
    ) -> Overlay:
        """Return an overlay of the transaction's writes on the gateway connection, for one statement."""
        from .overlay import Overlay

        return Overlay(
            gateway,
            self._connections.gateway,
            self.writers(),
            self.may_have_changed,
            has_own_names=has_own_names,
            is_collated=is_collated,
        )

    def overlay_own_writes(self, text: str) -> None:
        """Make the transaction's earlier writes visible to SQL that a write runs at the gateway.

        Raises errors.Error.
        """
        if self.own is not None:
            self.own.overlay_tables(text)

    def numbered(self, table: Table, shard: int) -> tuple[str, str]:
        """Return the relation through which a write reads a table's shard at the gateway, and its rowid column."""
        if table.is_distributed:
            return rowid_view(table), "rowid"
        return (shard_table(table, shard), "rowid") if self.own is None else self.own.numbered(table, shard)

    def may_have_changed(self, table: Table, number: int) -> bool:
        """Return whether the transaction may have written a table on a database shard."""
        whole = rows_of(table, number)
        return self.current is not None and any(known == whole for known, _ in self.current.locked)

    def nondefault_settings(self) -> Settings:
        """Return the session's non-default DuckDB settings that are logged with writes."""
        return self._connections.nondefault_settings()

    def _writer(self, transaction: Transaction, number: int, *, is_certain: bool) -> ShardWriter:
        """Return the transaction's writer for a shard, creating it and its DuckDB transaction on first use."""
        writer = transaction.writers.get(number)
        if writer is None:
            self.shared.admit_writer(transaction, number)
            store = self.shared.stores[number]
            store.check()
            connection = self._connections.shard(number)
            writer = ShardWriter(store, connection, transaction.log_id, rebuilds=not transaction.implicit)
            transaction.writers[number] = writer
            if self._savepoints:
                writer.mark()
            if transaction.snapshot is not None:
                writer.is_open = True  # Its snapshot was taken with the others of the transaction.
            elif transaction.implicit:
                writer.begin()
            else:
                with self.shared.gate.snapshot((number, REFERENCE_SHARD)):
                    self.snapshots.begin_writer(writer, is_certain=is_certain)
        return writer

    def _release(self, verb: str) -> None:
        """Clear an ended transaction's savepoints, checks and snapshots. ROLLBACK also undoes its temporary objects."""
        self._savepoints.clear()
        self.keys.clear()
        self.write_sets.forget()
        self.snapshots.release(verb)
        if verb == "ROLLBACK":
            self.undo_log.undo(self._connections.gateway)
        self.undo_log.forget(self._connections.gateway)
