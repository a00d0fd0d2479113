"""Implements PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED by internal commits.

`prepare` always leaves the session without a transaction. `end` either completes the whole transaction, or raises and
leaves it prepared. `transactions/prepared.py` keeps the prepared state, and `commands/transactions.py` decides who may
end a transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from typing import Protocol

from ... import interruption
from ...adapter.settings import Settings
from ...catalog.capture import PREPARED_TABLE
from ...errors import Error, SerializationError
from ...storage.operations import CAPTURED, RUN_PREPARED, Operation, decode, merge_operations
from ...storage.pinned_parts import Bodies
from ...tasks import BLOCKING, Task
from ...transactions import prepared as stored
from ...transactions.distributed.names import PREFIX
from ...transactions.prepared import Head, Owner, Prepared
from ...transactions.transaction import State, Transaction
from ...transactions.writer import ShardWriter
from .interfaces import Connections, Scope
from .session_ddl import SessionDdl
from .snapshots import SessionSnapshots


class _Owner(Scope, Protocol):
    """This is the session's transaction, with all that preparing and ending it needs."""

    snapshots: SessionSnapshots
    definitions: SessionDdl

    @property
    def explicit(self) -> Transaction | None:
        """Return the open transaction if it was started by BEGIN."""

    @property
    def is_in_memory(self) -> bool:
        """Return whether the open transaction can commit or be prepared without DuckDB."""

    def implicit(self, statement: str, *, waits: bool) -> AbstractContextManager[Transaction]:
        """Begin a transaction for one statement, and roll it back unless the block has committed it."""

    def commit_implicit(self, transaction: Transaction) -> Task[None]:
        """Commit a statement's autocommit transaction, with its buffered writes, as a task. Raises errors.Error."""

    def leave(self) -> None:
        """Detach the open transaction from the session, in order to prepare it. Raises errors.Error."""

    def roll_back(self) -> None:
        """Roll back the current transaction, in whatever state it is. Raises errors.Error."""

    def nondefault_settings(self) -> Settings:
        """Return the session's non-default DuckDB settings that are logged with writes."""


class TransactionPreparer:
    """This class prepares transactions and ends prepared ones for one session. Only the session's thread uses it."""

    def __init__(self, transactions: _Owner) -> None:
        self._transactions = transactions

    def prepare(self, name: str, owner: Owner) -> Task[bool]:
        """Run PREPARE TRANSACTION: store the open transaction durably, detach it from the session, and return True.

        A failed transaction is rolled back, and gives False. Raises errors.Error, which also rolls it back.
        """
        own = self._transactions
        if not own.is_in_memory or not own.open().keeps_definitions:
            yield BLOCKING
        transaction = own.explicit
        if transaction is None or transaction.state is not State.ACTIVE:
            own.roll_back()
            return False
        prepared: Prepared | None = None
        try:
            prepared = own.shared.prepared.reserve(name, transaction)
            with own.definitions.committing(transaction):
                own.leave()
        except BaseException:
            own.shared.staged.discard(transaction.id)
            with suppress(Error):
                own.roll_back()
            if prepared is not None:
                own.shared.prepared.give_up(prepared)
            raise
        try:
            yield from self._persist(prepared, owner)
        finally:
            own.definitions.settle()
        return True

    def stage(self, transaction: Transaction, writer: ShardWriter, connections: Connections) -> None:
        """Detach a shard's open DuckDB transaction at PREPARE, and keep it so that COMMIT PREPARED needs no replay.

        It is rolled back instead if it has no writes, or the database is in memory. Raises errors.Error.
        """
        # An in-memory database has no checkpoints, so nothing would ever end the old snapshot.
        if not (writer.changed and writer.is_open) or writer.store.log is None:
            writer.roll_back()
            return
        own = self._transactions
        own.snapshots.disown(writer.connection)
        connection = connections.detach_connection(writer.connection)
        writer.is_open = False
        own.shared.staged.add(transaction.id, writer.number, connection, is_large=writer.is_large)

    def _persist(self, prepared: Prepared, owner: Owner) -> Task[None]:
        """Durably store the prepared state of a transaction that has left its session. Raises errors.Error."""
        own, transaction = self._transactions, prepared.transaction
        registry = own.shared.prepared
        writers = list(transaction.writers.values())
        internal: Transaction | None = None
        try:
            head = registry.detach(prepared, owner)
            changed = [writer for writer in writers if writer.changed]
            is_large = any(writer.is_large for writer in changed)
            by_reference = is_large and own.shared.wal is not None and registry.may_log_by_reference()
            numbers = head.shards if by_reference else (head.home,)
            if is_large or not registry.has_tables(numbers):
                yield BLOCKING
            with (
                registry.ensuring_tables(numbers) as lacking,
                own.implicit("PREPARE TRANSACTION", waits=False) as internal,
            ):
                internal.is_counted = False
                internal.modes = {*head.modes, stored.MAJORITY_MODE}
                if by_reference:
                    internal.log_id = transaction.log_id  # Its commit includes the records logged so far.
                with own.atomic(numbers if is_large else sorted(lacking)) as targets:
                    for number in lacking:
                        stored.create_table(targets[number])
                    if by_reference:
                        head = stored.write_by_reference(head, changed, targets)
                    elif is_large:
                        head = stored.write_by_value(head, changed, targets[head.home])
                    else:
                        head = stored.with_operations(head, changed)
                internal.write_sets[head.home] = stored.head_rows(head)
                # Check only once `internal` has writes: from then on, a failover aborts `internal` itself.
                if prepared.is_lost:
                    raise SerializationError("transaction aborted: another node has become the primary")
                yield from own.commit_implicit(internal)
            if not is_large and all(writer.rows for writer in changed):
                prepared.write_sets = {writer.number: writer.rows for writer in changed if writer.rows}
        except BaseException as error:
            own.shared.staged.discard(transaction.id)
            if own.shared.cluster_log is None and not _is_undone(error, internal):
                # The transaction keeps its locks until recovery at the next open determines the outcome.
                transaction.state = State.IN_DOUBT
                raise
            _forget_operations(writers)
            # If it was stored after all, the next primary, which may be this node, loads it.
            registry.give_up(prepared)
            own.shared.count("rolled back")
            raise
        _forget_operations(writers)
        transaction.writers = {}
        # For the session this counts as a commit: settings made in the transaction persist, whatever its outcome.
        transaction.committed = True
        registry.keep(prepared, head)

    def end(self, name: str, may_end: Callable[[Owner], bool], *, commits: bool) -> Task[None]:
        """Commit or roll back a prepared transaction. Raises errors.Error."""
        own = self._transactions
        registry = own.shared.prepared
        with registry.ending(name, may_end) as (prepared, head):
            try:
                yield from self._end(prepared, head, commits=commits)
            except Error as error:
                # In a cluster, replay applies the outcome if it was committed after all.
                prepared.is_lost = own.shared.cluster_log is not None and not error.outcome_known
                raise
        catalog = own.shared.catalog()
        if own.shared.definitions is not None and catalog is not None and catalog.uncommitted is not None:
            yield BLOCKING
            with suppress(Error):  # The next DDL retries this.
                own.shared.definitions.settle()
        if not commits:
            own.shared.count("rolled back")

    def _end(self, prepared: Prepared, head: Head, *, commits: bool) -> Task[None]:
        """Commit an internal transaction that erases the prepared state and, if `commits`, applies its writes."""
        own = self._transactions
        registry = own.shared.prepared
        # A change stream finds the parts of a distributed transaction by its name.
        is_marked = commits and head.name.startswith(PREFIX) and own.shared.has_subscribers()
        marks = [Operation(CAPTURED, [*PREPARED_TABLE, [(-1, head.name)]])] if is_marked else []
        if prepared.write_sets is None:
            yield BLOCKING
        with self._pinned(head) as pinned, own.implicit("", waits=False) as ending:
            ending.on_committed = partial(registry.end, prepared)
            ending.modes = {*head.modes, stored.MAJORITY_MODE}
            ending.is_counted = commits
            ending.is_decided = True
            if commits:
                ending.locked = head.changes
            if prepared.write_sets is not None:
                ending.write_sets = stored.ending_rows(head, prepared.write_sets if commits else {})
                ending.write_sets[head.home].captured += marks
            else:
                with own.atomic(sorted({*head.stored_on, *(head.shards if commits else ())})) as writers:
                    if commits:
                        self._apply(head, writers, pinned)
                    stored.erase(head, writers)
                    for mark in marks:
                        writers[head.home].record(mark)
            registry.check(prepared)
            yield from own.commit_implicit(ending)

    @contextmanager
    def _pinned(self, head: Head) -> Iterator[Mapping[int, Bodies | None]]:
        """Yield a prepared transaction's WAL operations by shard, and keep checkpoints from moving them meanwhile.

        None means that a shard already stores them as rows.
        """
        stores = self._transactions.shared.stores
        with ExitStack() as stack:
            yield {
                parts.shard: stack.enter_context(stores[parts.shard].pinned.ending(head.transaction))
                for parts in head.references
            }

    def _apply(
        self, head: Head, writers: Mapping[int, ShardWriter], pinned: Mapping[int, Bodies | None]
    ) -> None:
        """Apply and log a prepared transaction's writes in the internal transaction of COMMIT PREPARED.

        A shard's DuckDB transaction is reused if it is still open, and otherwise its writes are replayed. What is
        logged is the same.
        """
        shared = self._transactions.shared
        for number in head.shards:
            writers[number].staged = shared.staged.take(head.transaction, number)
        unstaged = [number for number in head.shards if writers[number].staged is None]
        by_reference = bool(head.references) and shared.prepared.may_log_by_reference()
        if by_reference:
            for parts in head.references:
                writers[parts.shard].record(parts.directive(RUN_PREPARED))
        settings = self._transactions.nondefault_settings()
        # Captured rows are logged again with this commit: a subscriber may not have the earlier WAL.
        captures = any(CAPTURED in parts.summary for parts in head.references)
        for number, body in stored.operations(
            head, writers, unstaged if by_reference and not captures else head.shards, pinned
        ):
            operations = decode(body)
            captured = [operation for operation in operations if operation.sql == CAPTURED]
            for operation in [*merge_operations(operations), *captured] if head.references else operations:
                interruption.check()
                if number in unstaged:
                    writers[number].keyed.apply(operation, settings)
                if not by_reference or operation.sql == CAPTURED:
                    writers[number].record(operation)


def _is_undone(error: BaseException, internal: Transaction | None) -> bool:
    """Return whether a commit that raised an error has certainly not taken effect, and never will."""
    if isinstance(error, Error) and not error.is_undone:
        return False
    return internal is None or internal.state is State.ENDED


def _forget_operations(writers: Iterable[ShardWriter]) -> None:
    """Let the WAL discard the records that the transaction has logged ahead of its commit."""
    for writer in writers:
        writer.store.abort(writer.transaction)
