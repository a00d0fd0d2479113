"""Takes the locks for a session's DDL, and handles the rows that its transaction wrote earlier.

DDL accesses the shards through several connections, which see only committed rows. The transaction's earlier writes are
therefore committed first, and are undone together with the DDL. A *level* begins with the first DDL statement, and with
the first one after each savepoint. Rolling back to a savepoint undoes its level, and replays what the writers had done
up to the savepoint.

From a transaction's first DDL to its end, no other transaction runs DDL, or writes the tables that it has altered or
has written before DDL. `Undo` implements the rollback, and `executor/uncommitted_ddl.py` keeps other sessions from
using uncommitted DDL.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import field
from typing import Protocol

from ... import interruption
from ...catalog.objects import REFERENCE_SHARD
from ...errors import DeadlockError, Error, InternalError
from ...lazy import dataclass
from ...storage.operations import Operation
from ...threads import start_thread
from ...transactions.lock_resources import CATALOG, DDL_RESOURCE, tables_of
from ...transactions.locks import Mode
from ...transactions.snapshots import LockTarget
from ...transactions.transaction import Transaction
from ...transactions.transactions import Undo
from .interfaces import Scope
from .savepoints import Savepoint, Savepoints
from .snapshots import SessionSnapshots
from .table_locks import DdlScope, Lock, Uses
from .write_sets import SessionWriteSets

_DEADLOCK_RETRIES = 16
_DDL_LOCK: Lock = (DDL_RESOURCE, Mode.EXCLUSIVE)


class _Owner(Scope, Protocol):
    """This is the session's transaction, with the parts that DDL must reset."""

    snapshots: SessionSnapshots
    write_sets: SessionWriteSets


@dataclass(frozen=True, slots=True)
class _Written:
    """This records the operations of each shard's writer at the start of a level, and the rows locked for them."""

    operations: Mapping[int, Sequence[Operation]] = field(default_factory=dict)
    locked: Sequence[LockTarget] = ()


class SessionDdl:
    """A `SessionDdl` takes one session's DDL locks, and commits or undoes its DDL. Only its thread uses it.

    `before_commit` is called before a write commits, and rolls it back by raising.
    """

    def __init__(
        self, transactions: _Owner, savepoints: Savepoints, before_commit: Callable[[], None]
    ) -> None:
        self._transactions = transactions
        self._savepoints = savepoints
        self._before_commit = before_commit
        self._levels: list[_Written] = []
        self.transaction: Transaction | None = None
        """This transaction has run DDL that has not yet been finalized or undone."""
        self.temporary_texts: dict[str, str] = {}
        """This maps the names of the session's temporary views and macros, which may read tables, to their SQL."""
        self.admitted_version = 0
        """At this catalog version, the running statement was found to use no uncommitted DDL."""

    @property
    def level(self) -> int:
        """Return how many undo points the transaction's DDL has: one at its first DDL, and one after each savepoint."""
        return len(self._levels)

    @property
    def _undo(self) -> Undo:
        """Return the database's service that rolls back uncommitted DDL. Raises InternalError if it has none."""
        undo = self._transactions.shared.definitions
        if undo is None:
            raise InternalError("DDL ran in a transaction without rollback state")
        return undo

    def check_committed(self, uses: Uses) -> None:
        """Check that a statement that has just got table locks meets no uncommitted DDL. Raises errors.Error."""
        undo = self._transactions.shared.definitions
        if undo is not None and self.transaction is None:
            undo.admit(uses.keys, self.admitted_version)

    def lock(
        self,
        transaction: Transaction,
        find_scope: Callable[[], DdlScope],
        wait: Callable[[DdlScope], object] | None = None,
    ) -> DdlScope:
        """Take the locks for a DDL statement, and return its scope. Raises errors.Error.

        The DDL lock lets only one transaction run DDL at a time. Unless the transaction has already run DDL, it
        releases that lock while it waits for tables, and releases the tables while it waits for that lock. Neither wait
        thus delays unrelated statements. `wait` waits for the transactions that other processes have open on the
        tables.
        """
        own, owner = self._transactions, transaction.id
        locks, taken, has_waited = own.shared.locks, list[Lock](), False
        transaction.check_may_write("DDL")
        self._acquire(transaction, _DDL_LOCK)
        while True:
            if own.shared.definitions is not None:
                own.shared.definitions.settle()
            scope = find_scope()
            missing = locks.missing(owner, scope.locks)
            if (has_waited or wait is None) and locks.try_acquire_all(owner, missing):
                break
            locks.release(owner, *_DDL_LOCK)
            self.acquire(transaction, missing)
            taken += missing
            if wait is not None:
                wait(scope)
            if not (has_waited := locks.try_acquire_all(owner, [_DDL_LOCK])):
                while taken:
                    locks.release(owner, *taken.pop())
                self._acquire(transaction, _DDL_LOCK)
        transaction.keeps_definitions = transaction.has_looked = True
        # Pending rows fit only the current schema, and the locks keep new ones away.
        own.shared.flush_memtables(scope.shards(own.shared.catalog()))
        own.check_layout()
        return scope

    def acquire(self, transaction: Transaction, wanted: Sequence[Lock]) -> None:
        """Acquire the catalog and table locks of a DDL statement in order, waiting for each. Raises errors.Error.

        The fragments of a distributed query lock its tables in any order, which can deadlock with this. Outside a
        transaction block, DDL has done nothing yet, so it gives its locks back and queues again.
        """
        taken, retries = list[Lock](), _DEADLOCK_RETRIES if transaction.implicit else 0
        while len(taken) < len(wanted):
            try:
                self._acquire(transaction, lock := wanted[len(taken)])
                taken.append(lock)
            except DeadlockError:
                if not retries:
                    raise
                retries -= 1
                while taken:
                    self._transactions.shared.locks.release(transaction.id, *taken.pop())

    def wait(self) -> None:
        """Wait for the end of the transaction that has uncommitted DDL, if there is one. Raises errors.Error."""
        own = self._transactions
        if own.shared.definitions is not None:
            own.shared.locks.acquire(own.session, DDL_RESOURCE, Mode.SHARED, timeout_s=own.lock_timeout_s)
            own.shared.locks.release(own.session, DDL_RESOURCE, Mode.SHARED)
            own.shared.definitions.settle()

    def _acquire(self, transaction: Transaction, lock: Lock) -> None:
        """Acquire one lock within `lock_timeout`. Other requests may overtake one for the exclusive catalog lock."""
        own = self._transactions
        # Every statement would queue behind this one, for as long as any transaction stays open.
        yields = lock == (CATALOG, Mode.EXCLUSIVE)
        own.shared.locks.acquire(transaction.id, *lock, timeout_s=own.lock_timeout_s, yields=yields)

    def prepare(self, transaction: Transaction, is_affected: Callable[[str], bool]) -> None:
        """Before DDL runs, apply the transaction's buffered writes to DuckDB, and run the affected deferred checks.

        The DDL must have its locks. `is_affected` selects the tables to check by name. Raises errors.Error.
        """
        own = self._transactions
        if transaction.snapshot is not None:
            transaction.unseen |= tables_of(own.shared.snapshots.changed_since(transaction.snapshot))
        own.snapshots.release_held()
        own.write_sets.spill()
        own.keys.before_ddl(is_affected)
        if transaction.has_written:
            self._before_commit()

    def written(self, transaction: Transaction) -> frozenset[tuple[str, str]]:
        """Return the (schema, name) pairs of the tables that the transaction may have written."""
        return tables_of((whole for whole, _ in transaction.locked), transaction.changed_shards)

    def begin_level(self, transaction: Transaction) -> bool:
        """Record an undo point before a transaction's first DDL, or its first since a savepoint.

        Return whether one was needed. Raises errors.Error.
        """
        is_saved = self._savepoints.has_at(self.level)
        if is_saved:
            operations = {number: list(writer.operations()) for number, writer in transaction.writers.items()}
            self._levels.append(_Written(operations, list(transaction.locked)))
        elif not self._levels:
            self._levels.append(_Written())
        else:
            return False
        self.transaction, transaction.defines = transaction, True
        return True

    @contextmanager
    def alone(self, transaction: Transaction) -> Iterator[None]:
        """Commit the transaction's writes so far, and run the block outside the transaction. Raises errors.Error."""
        own = self._transactions
        own.shared.commit(own.shared.split_off(transaction))
        own.snapshots.release("COMMIT")
        own.current = None
        try:
            interruption.allow_cancel()
            yield
        finally:
            own.current = transaction
            # The session has run other transactions meanwhile.
            own.shared.locks.enlist(transaction.id, own.session)

    def go_back(self, transaction: Transaction, savepoint: Savepoint) -> None:
        """Undo any DDL since a savepoint. Raises errors.Error, in which case the transaction has failed.

        The writers are left with the operations that they had recorded at the savepoint, and must be restarted.
        """
        if savepoint.level == self.level:
            return
        own, written = self._transactions, self._levels[savepoint.level]
        try:
            own.shared.roll_back(own.shared.split_off(transaction))
            own.snapshots.release("ROLLBACK")
            self._undo.go_back(transaction, savepoint.level)
        except BaseException:
            self._savepoints.clear()
            own.fail()
            raise
        del self._levels[savepoint.level :]
        transaction.locked = list(written.locked)
        with own.atomic(sorted(savepoint.marks)) as writers:
            for number, writer in writers.items():
                for operation in written.operations[number][: savepoint.marks[number]]:
                    writer.record(operation)

    def committing(self, transaction: Transaction) -> AbstractContextManager[None]:
        """Wrap a commit or prepare, so that the transaction's DDL shares its outcome. Raises errors.Error."""
        return self._committing(transaction) if self._levels else nullcontext()

    @contextmanager
    def _committing(self, transaction: Transaction) -> Iterator[None]:
        """Tie the DDL to the block's commit or prepare, by a write on the reference shard in the same transaction."""
        self._transactions.snapshots.release_held()
        with (
            self._transactions.atomic([REFERENCE_SHARD]) as writers,
            self._undo.committing(transaction, writers[REFERENCE_SHARD]),
        ):
            yield

    def settle(self, *, waits: bool = True) -> None:
        """Finalize or undo the transaction's DDL, unless it is prepared. The next DDL retries whatever fails.

        If another thread has ended the transaction, it passes `waits=False` so that this runs in the background.
        """
        if self.transaction is None:
            return
        self._levels.clear()
        if waits:
            self.transaction = None
            self._settle()
        else:
            with suppress(Error):
                start_thread(self._settle, name="duckraft-undo")

    def _settle(self) -> None:
        """Finalize or undo the DDL of an ended transaction, ignoring errors, since the next DDL retries that."""
        with suppress(Error):
            self._undo.settle()
