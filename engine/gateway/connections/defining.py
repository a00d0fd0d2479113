"""The locks of a session's DDL, and the rows that its transaction has written before.

A change of definitions reads and writes the shards by several connections, which see only what is committed. So what
the transaction has written until then is committed for it, and is undone with the definitions. A *level* begins with
the first change, and with the first behind each savepoint; going back to a savepoint is undoing its level, and making
again what the writers had done by then.
Promises: from its first change to its end nobody else changes definitions. Nobody else writes the tables that
it has changed, or has written before a change.
Leaves to others: the way back (`Undo`), and that nobody uses what is not committed (`executor/uncommitted_ddl.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import field
from typing import TYPE_CHECKING

from ... import interruption
from ...catalog.model import REFERENCE_SHARD
from ...errors import DeadlockError, Error, InternalError
from ...lazy import dataclass
from ...storage.operations import Operation
from ...threads import start_thread
from ...transactions.locks import Mode
from ...transactions.snapshots import Locked
from ...transactions.transaction import Transaction
from ...transactions.transactions import CATALOG, DEFINITIONS, Undo, tables_of
from .savepoints import Savepoint, Savepoints
from .table_locks import DdlScope, Lock, Uses

if TYPE_CHECKING:
    from .transactions import SessionTransactions

_DEADLOCK_RETRIES = 16
_TURN: Lock = (DEFINITIONS, Mode.EXCLUSIVE)


@dataclass(frozen=True, slots=True)
class _Written:
    """What the writers had done when a level began, by shard, and what was locked for it."""

    operations: Mapping[int, Sequence[Operation]] = field(default_factory=dict)
    locked: Sequence[Locked] = ()


class Defining:
    """That of one session. Used by its thread. before_commit: as in `SessionTransactions`."""

    def __init__(
        self, transactions: SessionTransactions, savepoints: Savepoints, before_commit: Callable[[], None]
    ) -> None:
        self._transactions = transactions
        self._savepoints = savepoints
        self._before_commit = before_commit
        self._levels: list[_Written] = []
        self.transaction: Transaction | None = None
        """The one that has changed definitions, until they are kept or undone."""
        self.temporary_texts: dict[str, str] = {}
        """By name, what has defined the session's temporary views and macros, through which it may read."""
        self.admitted_version = 0
        """That of the catalog by which the running statement was found to use nothing that is uncommitted."""

    @property
    def level(self) -> int:
        """How many levels the open transaction has begun."""
        return len(self._levels)

    @property
    def _undo(self) -> Undo:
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

        Only one transaction runs DDL at a time. Unless it has already run some, it gives that turn up while it waits
        for tables, and gives the tables up while it waits for the turn. So neither wait delays unrelated statements.
        wait: waits for the transactions that other processes have open on the tables.
        """
        own, owner = self._transactions, transaction.id
        locks, taken, has_waited = own.shared.locks, list[Lock](), False
        transaction.check_may_write("DDL")
        self._acquire(transaction, _TURN)
        while True:
            if own.shared.definitions is not None:
                own.shared.definitions.settle()
            scope = find_scope()
            missing = locks.missing(owner, scope.locks)
            if (has_waited or wait is None) and locks.try_all(owner, missing):
                break
            locks.release(owner, *_TURN)
            self.acquire(transaction, missing)
            taken += missing
            if wait is not None:
                wait(scope)
            if not (has_waited := locks.try_all(owner, [_TURN])):
                while taken:
                    locks.release(owner, *taken.pop())
                self._acquire(transaction, _TURN)
        transaction.keeps_definitions = transaction.has_looked = True
        own.shared.show()  # What waits in memtables fits only the present definitions.
        own.check_layout()
        return scope

    def acquire(self, transaction: Transaction, wanted: Sequence[Lock]) -> None:
        """Wait for locks of a `DdlScope`. Raises errors.Error.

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
        """Return when the transaction has ended that has changed definitions, if there is one. Raises errors.Error."""
        own = self._transactions
        if own.shared.definitions is not None:
            own.shared.locks.acquire(own.session, DEFINITIONS, Mode.SHARED, timeout_s=own.lock_timeout_s)
            own.shared.locks.release(own.session, DEFINITIONS, Mode.SHARED)
            own.shared.definitions.settle()

    def _acquire(self, transaction: Transaction, lock: Lock) -> None:
        own = self._transactions
        # Every statement would queue behind this one, for as long as any transaction stays open.
        yields = lock == (CATALOG, Mode.EXCLUSIVE)
        own.shared.locks.acquire(transaction.id, *lock, timeout_s=own.lock_timeout_s, yields=yields)

    def prepare(self, transaction: Transaction, is_affected: Callable[[str], bool]) -> None:
        """Give the writers all that the transaction has written, once its DDL has the locks. Raises errors.Error.

        is_affected: tells by their names the tables whose deferred keys have to be checked now.
        """
        own = self._transactions
        if transaction.snapshot is not None:
            transaction.unseen |= tables_of(own.shared.snapshots.changed_since(transaction.snapshot))
        own.snapshots.let_go()
        own.write_sets.spill()
        own.keys.before_definition(is_affected)
        if transaction.has_written:
            self._before_commit()

    def written(self, transaction: Transaction) -> frozenset[tuple[str, str]]:
        """The keys of the tables of which it may have changed rows."""
        return tables_of((whole for whole, _ in transaction.locked), transaction.changed_shards)

    def begin_level(self, transaction: Transaction) -> bool:
        """Begin a level, if the change that comes needs one; whether it does. Raises errors.Error."""
        is_saved = self._savepoints.has_at(self.level)
        if is_saved:
            operations = {number: list(one.operations()) for number, one in transaction.writers.items()}
            self._levels.append(_Written(operations, list(transaction.locked)))
        elif not self._levels:
            self._levels.append(_Written())
        else:
            return False
        self.transaction, transaction.defines = transaction, True
        return True

    @contextmanager
    def alone(self, transaction: Transaction) -> Iterator[None]:
        """Commit what the transaction has written; while the block runs the session is in none. Raises errors.Error."""
        own = self._transactions
        own.shared.commit(own.shared.split_off(transaction))
        own.snapshots.release("COMMIT")
        own.current = None
        try:
            interruption.go_on()
            yield
        finally:
            own.current = transaction
            own.shared.locks.enlist(transaction.id, own.session)  # Others of the session have come and gone.

    def go_back(self, transaction: Transaction, savepoint: Savepoint) -> None:
        """Undo the definitions since a savepoint, if there are any. The writers have then recorded what they had at
        it, and are to begin anew. Raises errors.Error, and the transaction has failed."""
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
        """While the transaction commits, or is prepared: what it has defined stays if it does. Raises errors.Error."""
        return self._committing(transaction) if self._levels else nullcontext()

    @contextmanager
    def _committing(self, transaction: Transaction) -> Iterator[None]:
        self._transactions.snapshots.let_go()
        with (
            self._transactions.atomic([REFERENCE_SHARD]) as writers,
            self._undo.committing(transaction, writers[REFERENCE_SHARD]),
        ):
            yield

    def settle(self, *, waits: bool = True) -> None:
        """Keep or undo what the transaction has defined, unless it is prepared. What fails, the next change tries.

        waits: False if another thread than the session's has ended it, which has other things to do.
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
        with suppress(Error):
            self._undo.settle()
