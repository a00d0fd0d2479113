"""A transaction that is open in groups is managed from its first statement to its end or failure.

Savepoints are the same in all groups. A transaction that can only be rolled back holds no locks anywhere.
`commit_driver.py` runs the commit, and `connections/metadata_group.py` runs these statements in the metadata group.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from .... import interruption
from ....commands.transactions import may_end, snapshot_with_locks_error
from ....errors import Error, ProgrammingError
from ....gateway.results.result import Result
from ....parser.isolation import Isolation
from ....parser.statement import Statement
from ....parser.transaction import (
    Commit,
    EndPrepared,
    HoldSnapshot,
    Prepare,
    Release,
    Rollback,
    RollbackTo,
    Savepoint,
)
from ....tasks import BLOCKING, Task, complete
from ....transactions.distributed.names import PREFIX, others_of, public_name
from ....transactions.distributed.steps import HOME
from ....transactions.transaction import State
from ..connections.metadata_group import transact_in_metadata_group
from .commit_driver import commit_groups, end_prepared_groups, prepare_groups
from .consistent_snapshots import hold_snapshot, no_snapshot_error, take_transaction_snapshot
from .local_tables import local_tables_in

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....executor.remote.group_sessions import GroupSessions
    from ....transactions.transaction import Transaction


def involves_groups(context: Context, statement: Statement) -> bool:
    """Return whether a transaction control statement involves groups, so that `transact` must run it."""
    sessions = context.nodes.groups
    if sessions is not None and sessions.begun:
        return True
    if sessions is not None and context.connections.transactions.keys.state().waiting:
        return True  # A deferred check may still begin the transaction in a group.
    if _prepared_name(context, statement) is not None:
        return True
    if not context.gateway.catalog.grouped or context.client.node:
        return False
    return isinstance(statement.control, Prepare | HoldSnapshot)


def _prepared_name(context: Context, statement: Statement) -> str | None:
    """Return the internal name of the prepared distributed transaction that a statement ends, or None.

    Only the primary knows the name.
    """
    names = {
        public_name(name): name for name in context.gateway.transactions.prepared.names if others_of(name)
    }
    command = statement.control if names else None
    return names.get(command.name) if isinstance(command, EndPrepared) else None


def transact(context: Context, statement: Statement) -> Result:
    """Run a transaction control statement wherever the transaction is open. Raises errors.Error."""
    sessions, transaction = context.nodes.in_groups(), context.connections.transactions.explicit
    is_active = transaction is not None and transaction.state is State.ACTIVE and transaction.failure is None
    match statement.control:
        case Commit(chain) if transaction is not None and is_active:
            complete(commit(context, sessions, transaction))
            if chain:
                context.connections.transactions.begin(
                    transaction.isolation, read_only=transaction.read_only, waits=False
                )
            return Result((), "COMMIT")
        case Prepare(name) if transaction is not None and is_active:
            _check_name(name)
            complete(
                _end(context, sessions, transaction, prepare_groups(context, sessions, transaction, name))
            )
            return Result((), "PREPARE TRANSACTION")
        case EndPrepared(_, commits) if transaction is None and (known := _prepared_name(context, statement)):
            context.gateway.transactions.prepared.check_owner(known, partial(may_end, context))
            end_prepared_groups(context, sessions, known, commits=commits)
            return Result((), f"{'COMMIT' if commits else 'ROLLBACK'} PREPARED")
        case Commit() | Rollback() | Prepare():
            sessions.roll_back()
        case Savepoint() | Release() | RollbackTo() as command if transaction is not None:
            if isinstance(command, RollbackTo):
                sessions.snapshot_of = None
            return _savepoint(context, sessions, transaction, statement.text)
        case HoldSnapshot(is_on) if transaction is not None and not context.nodes.at_primary.has_groups:
            if is_on and sessions.changed and transaction.isolation is Isolation.REPEATABLE_READ:
                raise snapshot_with_locks_error()
            sessions.snapshot_of = None
            result = transact_in_metadata_group(context, statement.text)
            if is_on:
                hold_snapshot(context, sessions, transaction)
            return result
    return transact_in_metadata_group(context, statement.text)


def _savepoint(context: Context, sessions: GroupSessions, transaction: Transaction, sql: str) -> Result:
    """Run a savepoint statement everywhere. A group that joined late has already received the earlier savepoints."""
    snapshot, result = transaction.snapshot, transact_in_metadata_group(context, sql)
    if transaction.snapshot != snapshot:
        context.nodes.at_primary.has_only_read = (
            False  # Only the primary knows which tables differ in the new one.
        )
    for group in sorted(sessions.begun):
        sessions.execute(group, sql).close()
    return result


def commit(context: Context, sessions: GroupSessions, transaction: Transaction) -> Task[None]:
    """Commit the session's transaction in all groups and locally, or roll it back on an error.

    This must run in a thread unless the local part `is_in_memory`. Raises errors.Error.
    """
    return _end(context, sessions, transaction, commit_groups(context, sessions, transaction))


def _end(context: Context, sessions: GroupSessions, transaction: Transaction, end: Task[None]) -> Task[None]:
    """Check deferred constraints, commit or prepare by `end`, and finish the local transaction.

    An error rolls back the parts that are still open, wherever they are.
    """
    own = context.connections.transactions
    try:
        own.keys.finish()
        yield from end
    except BaseException as error:
        if isinstance(error, Error):
            yield BLOCKING
        sessions.roll_back()  # Else the next statement would go on where this one was stopped.
        context.nodes.at_primary.roll_back(context.session)
        with suppress(Error):
            own.roll_back()
        transaction.committed = False  # It may have been prepared.
        raise
    # The remaining parts have only read, so how they end cannot change the outcome.
    with interruption.uninterruptible():
        context.nodes.at_primary.roll_back(context.session)
        with suppress(Error):
            own.commit()


def _check_name(name: str) -> None:
    """Reject a name for PREPARE TRANSACTION that has the prefix reserved for distributed commits."""
    if name.startswith(PREFIX):
        raise ProgrammingError(
            f'transaction identifier "{name}" is reserved',
            sqlstate="42939",
            hint=f'Identifiers that begin with "{PREFIX}" are reserved for distributed commits.',
        )


def before_statement(context: Context, transaction: Transaction, statement: Statement) -> None:
    """Take or check a REPEATABLE READ transaction's snapshot before any statement runs. Raises errors.Error."""
    if transaction.left_out is None:
        take_transaction_snapshot(context, transaction)
    if HOME in (transaction.left_out or ()) and local_tables_in(context, statement.text):
        raise no_snapshot_error(HOME)


def after_failure(context: Context) -> None:
    """Roll back the remote parts of a transaction that a failed statement has aborted. Never raises."""
    sessions, transaction = context.nodes.groups, context.connections.transactions.explicit
    if sessions is not None and transaction is not None and not transaction.is_open:
        sessions.roll_back()
        context.nodes.at_primary.roll_back(context.session)
