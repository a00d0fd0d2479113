"""A session's transaction changes definitions: it has the catalog alone for each change, and its rows go before that.

A change of definitions reads and writes the shards by several connections, which see only what is committed. So what
the transaction has written until then is committed for it, and is undone with the definitions. A *level* begins with
the first change, and with the first behind each savepoint; going back to a savepoint is undoing its level, and making
again what the writers had done by then.
Promises: from its first change to its end nobody else changes definitions. Nobody else writes either, unless `share`
was called since its last change.
Leaves to others: the way back (`Undo`), and that nobody uses what is not committed (`running/uncommitted.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import field
from typing import TYPE_CHECKING

from ...catalog.model import REFERENCE_SHARD
from ...errors import Error, InternalError
from ...lazy import dataclass
from ...storage import interruption
from ...storage.operations import Operation
from ...threads import start_thread
from ...transactions.locks import Mode, Resource
from ...transactions.snapshots import Locked
from ...transactions.transaction import Transaction
from ...transactions.transactions import CATALOG, DEFINITIONS, Undo, tables_of
from .savepoints import Savepoint, Savepoints

if TYPE_CHECKING:
    from .transactions import SessionTransactions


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

    def keep_as_they_are(self, transaction: Transaction) -> None:
        """Have nobody else change definitions before a transaction ends. Raises errors.Error."""
        shared = self._transactions.shared
        if shared.definitions is not None and not transaction.implicit:
            shared.definitions.make_way()
        self._acquire(transaction, CATALOG, Mode.INTENTION_EXCLUSIVE)
        if shared.definitions is not None and self.transaction is None:
            try:
                shared.definitions.settle()
                shared.definitions.check_admitted(self.admitted_version)
            except BaseException:
                shared.locks.release(transaction.id, CATALOG, Mode.INTENTION_EXCLUSIVE)
                raise

    def have_alone(self, transaction: Transaction) -> None:
        """Have the catalog alone, with nothing uncommitted of others in it. Raises errors.Error."""
        if self.transaction is None:
            self.wait()  # First: all writers would queue behind a wait for the catalog.
        self._acquire(transaction, CATALOG, Mode.EXCLUSIVE)
        self._transactions.shared.show()  # What waits in memtables fits only the present definitions.
        if (undo := self._transactions.shared.definitions) is not None:
            undo.settle()

    def wait(self) -> None:
        """Return when the transaction has ended that has changed definitions, if there is one. Raises errors.Error."""
        own = self._transactions
        if own.shared.definitions is not None:
            own.shared.locks.acquire(own.session, DEFINITIONS, Mode.SHARED, timeout_s=own.lock_timeout_s)
            own.shared.locks.release(own.session, DEFINITIONS, Mode.SHARED)
            own.shared.definitions.settle()

    def share(self, transaction: Transaction) -> None:
        """Let others write until the transaction changes definitions again."""
        self._acquire(transaction, CATALOG, Mode.INTENTION_EXCLUSIVE)
        self._transactions.shared.locks.release(transaction.id, CATALOG, Mode.EXCLUSIVE)

    def _acquire(self, transaction: Transaction, resource: Resource, mode: Mode) -> None:
        own = self._transactions
        own.shared.locks.acquire(transaction.id, resource, mode, timeout_s=own.lock_timeout_s)

    def lock(self, transaction: Transaction, is_affected: Callable[[str], bool]) -> None:
        """Have the catalog alone, and all that the transaction has written at its writers. Raises errors.Error.

        is_affected: tells by their names the tables whose deferred keys have to be checked now.
        """
        own = self._transactions
        transaction.check_may_write("DDL")
        if own.shared.locks.held(transaction.id).get(CATALOG) is not Mode.EXCLUSIVE:
            self.have_alone(transaction)
            self._acquire(transaction, DEFINITIONS, Mode.EXCLUSIVE)
            transaction.keeps_definitions = transaction.has_looked = True
            own.check_layout()
        if transaction.snapshot is not None:
            transaction.unseen |= tables_of(own.shared.snapshots.changed_since(transaction.snapshot))
        own.snapshots.let_go()
        own.write_sets.spill()
        own.keys.before_definition(is_affected)
        if transaction.has_written:
            self._before_commit()

    def written(self, transaction: Transaction) -> frozenset[tuple[str, str]]:
        """The keys of the tables of which its writers may have changed rows."""
        return tables_of((whole for whole, _ in transaction.locked), self._transactions.writers().keys())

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
        self._let_go(transaction, "COMMIT")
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
            self._let_go(transaction, "ROLLBACK")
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

    def _let_go(self, transaction: Transaction, verb: str) -> None:
        """End its snapshots. The next ones show what it has done, and of others nothing but what is `unseen`."""
        own = self._transactions
        own.snapshots.release(verb)
        if transaction.snapshot is not None:
            own.shared.snapshots.let_go(transaction.snapshot)
            transaction.snapshot = None
