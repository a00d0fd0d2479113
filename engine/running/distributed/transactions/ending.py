"""Statements about a transaction that is open in groups, too, and what its first statement and its failure mean there.

Promises: savepoints are the same everywhere. A transaction that can only be rolled back keeps no locks anywhere.
Leaves to others: the commit (`committing.py`), what these statements do at home (`connections/home.py`).
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from ....errors import Error, NotSupportedError, ProgrammingError
from ....groups.commits import PREFIX
from ....groups.steps import HOME
from ....results.result import Result
from ....sql.isolation import Isolation
from ....sql.transaction import (
    Commit,
    HoldSnapshot,
    Prepare,
    Release,
    Rollback,
    RollbackTo,
    Savepoint,
    parse_transaction,
)
from ....storage import interruption
from ....transactions.transaction import State
from ...transactions import snapshot_under_locks
from ..connections.home import transact_at_home
from ..connections.sessions import sessions_of
from .beside import tables_at_home
from .committing import commit_groups
from .moments import left_out, settle_moment

if TYPE_CHECKING:
    from ....sql.statement import Statement
    from ....transactions.transaction import Transaction
    from ...context import Context
    from ..connections.sessions import GroupSessions


def is_about_groups(context: Context, statement: Statement) -> bool:
    """Whether a statement about transactions is one for `transact`."""
    sessions = context.group_sessions
    if sessions is not None and sessions.begun:
        return True
    if sessions is not None and context.connections.transactions.keys.state().waiting:
        return True  # A deferred check may still begin the transaction in a group.
    if not context.gateway.catalog.grouped or context.client.node:
        return False
    return PREFIX in statement.text or "SNAPSHOT" in statement.text.upper()


def transact(context: Context, statement: Statement) -> Result:
    """Run a statement about the session's transaction, wherever that is. Raises errors.Error."""
    sessions, transaction = sessions_of(context), context.connections.transactions.explicit
    is_active = transaction is not None and transaction.state is State.ACTIVE and transaction.failure is None
    match parse_transaction(statement.text):
        case Commit(chain) if transaction is not None and is_active:
            return _commit(context, sessions, transaction, chain=chain)
        case Prepare(name) if transaction is not None and is_active:
            context.connections.transactions.keys.finish()
            _check_prepares(sessions, transaction, name)
            sessions.roll_back()
        case Commit() | Rollback() | Prepare():
            sessions.roll_back()
        case Savepoint() | Release() | RollbackTo():
            # A group that has come later has got all savepoints that there were.
            result = transact_at_home(context, statement.text)
            for group in sorted(sessions.begun):
                sessions.execute(group, statement.text).close()
            return result
        case HoldSnapshot(is_on) if transaction is not None:
            if is_on and sessions.changed and transaction.isolation is Isolation.REPEATABLE_READ:
                raise snapshot_under_locks()
            is_held = is_on and transaction.isolation is not Isolation.SERIALIZABLE
            sessions.snapshot_of = transaction if is_held else None
    return transact_at_home(context, statement.text)


def check_holds_no_snapshot(context: Context, sessions: GroupSessions) -> None:
    """Refuse a query of distributed tables after HOLD SNAPSHOT, which the groups take no part in."""
    if sessions.snapshot_of is not None and sessions.snapshot_of is context.connections.transactions.explicit:
        raise NotSupportedError(
            "distributed tables cannot be read after HOLD SNAPSHOT",
            hint="A REPEATABLE READ transaction sees all groups as of its first statement.",
        )


def _commit(context: Context, sessions: GroupSessions, transaction: Transaction, *, chain: bool) -> Result:
    own = context.connections.transactions
    try:
        own.keys.finish()
        commit_groups(context, sessions, transaction)
    except BaseException:
        sessions.roll_back()  # Else the next statement would go on where this one was stopped.
        context.at_primary.roll_back(context)
        with suppress(Error):
            own.roll_back()
        transaction.committed = False  # It may have been prepared.
        raise
    # What is left of it has only read, and nothing that becomes of that changes the outcome.
    with interruption.undisturbed():
        context.at_primary.roll_back(context)
        with suppress(Error):
            own.commit()
    if chain:
        own.begin(transaction.isolation, read_only=transaction.read_only)
    return Result((), "COMMIT")


def _check_prepares(sessions: GroupSessions, transaction: Transaction, name: str) -> None:
    if name.startswith(PREFIX):
        raise ProgrammingError(
            f'transaction identifier "{name}" is reserved',
            sqlstate="42939",
            hint=f'Identifiers that begin with "{PREFIX}" are reserved for distributed commits.',
        )
    if sessions.changed or (sessions.begun and transaction.isolation is Isolation.SERIALIZABLE):
        raise NotSupportedError(
            "cannot PREPARE a transaction that has modified or locked distributed tables",
            hint="Use COMMIT instead.",
        )


def before_statement(context: Context, transaction: Transaction, statement: Statement) -> None:
    """A statement of a REPEATABLE READ transaction is about to run, wherever. Raises errors.Error."""
    if transaction.left_out is None:
        settle_moment(context, transaction)
    if HOME in (transaction.left_out or ()) and tables_at_home(context, statement.text):
        raise left_out(HOME)


def after_failure(context: Context) -> None:
    """A statement has failed, wherever. Never raises."""
    sessions, transaction = context.group_sessions, context.connections.transactions.explicit
    if sessions is not None and transaction is not None and not transaction.is_open:
        sessions.roll_back()
        context.at_primary.roll_back(context)
