"""BEGIN, COMMIT, ROLLBACK, savepoints, SET TRANSACTION/CONSTRAINTS, HOLD and 2PC commands control transactions.

`parser/transaction.py` parses them. `gateway/connections/transactions.py` and
`gateway/connections/prepared_transactions.py` implement the transactions, and `dispatch/execution.py` rejects
statements in a failed transaction.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from .. import interruption
from ..catalog.standby import standby_write_error
from ..dml.temporary import record_temporaries
from ..errors import LockTimeoutError, Notice, NotSupportedError, OperationalError, ProgrammingError, Reason
from ..executor.context import Context
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..node_requests import Hint, Snapshot
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..parser.transaction import (
    Begin,
    Commit,
    EndPrepared,
    HoldCommits,
    HoldSnapshot,
    Modes,
    Prepare,
    Release,
    Rollback,
    RollbackTo,
    Savepoint,
    SetConstraints,
    SetSession,
    SetTransaction,
)
from ..tasks import BLOCKING, Task, complete
from ..transactions.distributed.names import PREFIX
from ..transactions.prepared import Owner
from ..transactions.transaction import State, Transaction
from ..types import Column, Parameters, fold
from . import settings

_VERBS = {Savepoint: "SAVEPOINT", Release: "RELEASE", RollbackTo: "ROLLBACK TO"}


def transact(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run BEGIN, COMMIT, SAVEPOINT or another transaction control statement. Raises errors.Error."""
    if parameters is not None:
        raise ProgrammingError("transaction control statements take no parameters", sqlstate="42P02")
    command = statement.control
    match command:
        case Begin(modes):
            return _begin(context, modes)
        case Commit(chain):
            return _end(context, chain, "COMMIT")
        case Rollback(chain):
            return _end(context, chain, "ROLLBACK")
        case Savepoint() | Release() | RollbackTo():
            return _savepoint(context, command)
        case SetTransaction(modes):
            return _set_transaction(context, modes)
        case SetSession(modes):
            return _set_session(context, modes)
        case SetConstraints(names, deferred):
            return _set_constraints(context, names, deferred=deferred)
        case Prepare(name):
            return complete(prepare(context, name))
        case EndPrepared(name, commits):
            return complete(end_prepared(context, name, commits=commits))
        case HoldCommits(duration_ms):
            return _hold_commits(context, duration_ms / 1000) if duration_ms else release_commits(context)
        case HoldSnapshot(is_on):
            return _hold_snapshot(
                context, is_on=is_on, is_for_fragments=Hint.PLANNED in context.call.request.hints
            )


def try_begin(context: Context, statement: Statement) -> Result | None:
    """Run a valid BEGIN, or return None if it would fail or wait because the database is quiescing."""
    transactions, command = context.connections.transactions, statement.control
    can_begin = transactions.current is None and not transactions.shared.quiescer
    return _begin(context, command.modes, waits=False) if can_begin and isinstance(command, Begin) else None


def _begin(context: Context, modes: Modes, *, waits: bool = True) -> Result:
    """Run BEGIN with the given modes or the session's defaults. It fails inside a transaction block."""
    transactions = context.connections.transactions
    if transactions.explicit is not None:
        raise ProgrammingError(
            "there is already a transaction in progress",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK it first.",
        )
    isolation = modes.isolation or context.settings.default_isolation
    read_only = transactions.default_read_only if modes.read_only is None else modes.read_only
    transactions.begin(isolation, read_only=read_only, waits=waits)
    return Result((), "BEGIN")


_NOT_COMMITTED = Notice(
    "nothing was committed: the transaction had failed and was rolled back",
    sqlstate="01000",
    severity="WARNING",
)


_NOT_ROLLED_BACK = Notice(
    "writes to attached databases were not rolled back because they are not part of the transaction",
    sqlstate="01000",
    severity="WARNING",
)


def _end(context: Context, chain: bool, verb: str) -> Result:
    """Run COMMIT or ROLLBACK. Committing a failed transaction rolls it back, with a warning.

    If the transaction was aborted externally, the client may not have seen the error yet, so COMMIT raises it.
    """
    transactions = context.connections.transactions
    transaction = _require_transaction(context, verb)
    if verb == "ROLLBACK" or transaction.failure is not None:
        transactions.roll_back()
        if verb == "COMMIT" and transaction.failure is not None:
            raise transaction.failure
        tag = verb
    else:
        tag = "COMMIT" if transactions.commit() else "ROLLBACK"
        if tag == "ROLLBACK":  # Few programs check the command tag.
            context.notices.append(_NOT_COMMITTED)
    if (
        tag == "ROLLBACK"
        and transactions.undo_log.has_attached_writes
        and transaction.isolation is not Isolation.REPEATABLE_READ
    ):
        context.notices.append(_NOT_ROLLED_BACK)
    if chain:
        transactions.begin(transaction.isolation, read_only=transaction.read_only, waits=False)
    return Result((), tag)


def prepare(context: Context, name: str) -> Task[Result]:
    """Run PREPARE TRANSACTION. A failed transaction is rolled back, as by COMMIT."""
    transactions, verb = context.connections.transactions, "PREPARE TRANSACTION"
    transaction = _require_transaction(context, verb)
    if transaction.failure is not None:
        transactions.roll_back()
        raise transaction.failure
    if transaction.state is State.ACTIVE:
        context.gateway.transactions.check_accepts_writes(transaction)
        yield from _enable_prepared(context.gateway)
    client = context.client
    if (yield from transactions.preparer.prepare(name, Owner(client.user, client.identity))):
        return Result((), verb)
    context.notices.append(_NOT_COMMITTED)
    return Result((), "ROLLBACK")


def _enable_prepared(gateway: Gateway) -> Task[None]:
    """Record in the catalog, once, that the shards may have prepared transactions. Raises errors.Error."""
    if not gateway.catalog.prepares:
        yield BLOCKING
        with gateway.write_lock:
            gateway.shard_files.ensure([])  # The reference shard stores prepared transactions without writes.
            gateway.catalogs.publish(replace(gateway.catalog, prepares=True))


def end_prepared(context: Context, name: str, *, commits: bool) -> Task[Result]:
    """Run COMMIT PREPARED or ROLLBACK PREPARED. Raises errors.Error."""
    transactions, verb = context.connections.transactions, f"{'COMMIT' if commits else 'ROLLBACK'} PREPARED"
    if context.gateway.catalog.standby is not None:
        raise standby_write_error()
    if transactions.explicit is not None:
        transactions.check_usable()
        raise ProgrammingError(
            f"{verb} cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    # Its owner must not end one part of a distributed transaction alone.
    is_part = name.startswith(PREFIX) and context.gateway.groups is not None
    yield from transactions.preparer.end(
        name, lambda owner: may_end(context, None if is_part else owner), commits=commits
    )
    return Result((), verb)


def may_end(context: Context, owner: Owner | None) -> bool:
    """Return whether the session may end a prepared transaction of `owner`, or of any owner if that is None."""
    client = context.client
    return owner == Owner(client.user, client.identity) or (context.gateway.access.is_unrestricted(client))


def _savepoint(context: Context, statement: Savepoint | Release | RollbackTo) -> Result:
    """Run SAVEPOINT, RELEASE or ROLLBACK TO in the open transaction block."""
    transactions = context.connections.transactions
    transaction = _require_transaction(context, _VERBS[type(statement)])
    if not transaction.is_open:
        transactions.check_usable()
    match statement:
        case RollbackTo(name):
            transactions.roll_back_to(name)
            if context.temporaries.names:
                record_temporaries(context)
            return Result((), "ROLLBACK")
        case Savepoint(name):
            transactions.check_usable()
            _check_savepoint_allowed(context, transaction)
            transactions.savepoint(name)
            return Result((), "SAVEPOINT")
        case Release(name):
            transactions.check_usable()
            transactions.release_savepoint(name)
            return Result((), "RELEASE")


def _check_savepoint_allowed(context: Context, transaction: Transaction) -> None:
    """Reject a savepoint if ROLLBACK TO would lose temporary rows, as it replaces REPEATABLE READ snapshots."""
    if transaction.isolation is Isolation.REPEATABLE_READ and context.temporaries.names:
        raise NotSupportedError(
            "savepoints are not supported at REPEATABLE READ when temporary tables exist",
            hint="Use READ COMMITTED or SERIALIZABLE.",
        )


def _set_transaction(context: Context, modes: Modes) -> Result:
    """Run SET TRANSACTION, which must precede the first query unless it only sets READ ONLY."""
    transaction = _require_transaction(context, "SET TRANSACTION")
    weaker = modes.isolation not in (None, transaction.isolation) or modes.read_only is False
    if weaker and context.connections.transactions.has_looked:
        raise ProgrammingError(
            "SET TRANSACTION must be called before any query",
            sqlstate="25001",
            hint="Specify the transaction mode in BEGIN.",
        )
    if modes.isolation is not None:
        transaction.isolation = modes.isolation
    if modes.read_only is not None:
        transaction.read_only = modes.read_only
    return Result((), "SET")


def _set_session(context: Context, modes: Modes) -> Result:
    """Set the session's default isolation level and read-only mode for later transactions."""
    if modes.isolation is not None:
        settings.assign_setting(context, "default_transaction_isolation", modes.isolation.value)
    if modes.read_only is not None:
        settings.assign_setting(context, "default_transaction_read_only", settings.on_or_off(modes.read_only))
    return Result((), "SET")


def _set_constraints(context: Context, names: tuple[str, ...], *, deferred: bool) -> Result:
    """Run SET CONSTRAINTS, which has no effect outside a transaction."""
    keys = (key for table in context.gateway.catalog.listed_tables() for key in table.enforced_keys)
    known = {fold(key.name): key for key in sorted(keys, key=lambda key: key.deferrable)}
    for name in names:
        if name not in known:
            raise ProgrammingError(f'constraint "{name}" does not exist', sqlstate="42704")
        if not known[name].deferrable:
            raise ProgrammingError(
                f'constraint "{name}" is not deferrable',
                sqlstate="42809",
                hint="Declare the constraint DEFERRABLE.",
            )
    transactions = context.connections.transactions
    if transactions.explicit is not None:
        transactions.check_usable()
        transactions.snapshots.release_held()
        transactions.keys.set_modes(names, deferred=deferred)
    return Result((), "SET CONSTRAINTS")


def _require_transaction(context: Context, verb: str) -> Transaction:
    """Return the open transaction block. Raises ProgrammingError (25P01) if there is none."""
    transaction = context.connections.transactions.explicit
    if transaction is None:
        raise ProgrammingError(
            f"{verb}: there is no transaction in progress",
            sqlstate="25P01",
            hint="Without BEGIN, each statement runs in its own transaction.",
        )
    return transaction


def data_version(context: Context) -> Result:
    """Return a one-row result with a token that changes with the data, for a coordinator's result cache.

    It is NULL after a failure, and while a transaction is prepared, which may already be committed in another group.
    """
    gateway = context.gateway
    is_settled = not gateway.transactions.prepared.unresolved and gateway.transactions.failure is None
    version = gateway.versions.token if is_settled else None
    return Result((Column("data_version", "VARCHAR"),), "SELECT", rows=[(version,)])


def release_commits(context: Context) -> Result:
    """End the session's HOLD COMMITS pause, and return a row that says whether no commit has begun during it."""
    held = context.transaction.replace_pause(None)
    is_whole = held is not None and context.gateway.transactions.holds.release_held(held)
    return Result((Column("is_whole", "BOOLEAN"),), "HOLD COMMITS", rows=[(is_whole,)])


def _hold_commits(context: Context, duration_s: float) -> Result:
    """Run HOLD COMMITS: pause commits, and begin a transaction on a snapshot taken during the pause.

    The result lists the prepared transactions, which may end at any time. Raises errors.Error.
    """
    transactions, held = context.connections.transactions, context.transaction.commit_pause
    holds = transactions.shared.holds
    access = context.gateway.access
    if access.has_users and not access.is_unrestricted(context.client):
        raise ProgrammingError(
            "permission denied to run HOLD COMMITS",
            sqlstate="42501",
            hint="Only superusers can pause commits.",
        )
    if transactions.explicit is not None:
        raise ProgrammingError(
            "HOLD COMMITS cannot run inside a transaction block",
            sqlstate="25001",
            hint="HOLD COMMITS starts its own transaction. COMMIT or ROLLBACK first.",
        )
    if isinstance(context.call.request, Snapshot) and not context.call.request.pause_ms:
        release_commits(context)
        context.transaction.replace_pause(holds.watch())
    elif held is None:
        context.transaction.replace_pause(holds.hold(duration_s))
    elif not holds.renew(held, duration_s) and isinstance(context.call.request, Snapshot):
        raise LockTimeoutError("could not take a snapshot before the pause of commits ended")
    is_for_fragments = Hint.PLANNED in context.call.request.hints
    is_over_views = Hint.OVER_VIEWS in context.call.request.hints
    if context.client.node and not is_over_views and transactions.shared.is_flush_blocked():
        # The coordinator must not wait here, since it may have paused other groups, too.
        raise OperationalError(
            "cannot take a snapshot until a checkpoint has ended", sqlstate="55006", retryable=True
        ).because(Reason.CHECKPOINTING)
    # List them before the snapshot, so that one that commits now appears in both rather than in neither.
    names = transactions.shared.prepared.unresolved
    begun = transactions.begin(
        Isolation.REPEATABLE_READ, read_only=transactions.default_read_only, waits=False
    )
    begun.left_out = frozenset()  # This is the transaction's snapshot, regardless of any groups.
    if is_over_views:
        transactions.snapshots.hold_for_views(begun)
    elif is_for_fragments:
        transactions.snapshots.hold_for_gateway(begun)
    else:
        transactions.snapshots.start_statement()
    return Result((Column("prepared", "VARCHAR"),), "HOLD COMMITS", rows=[(name,) for name in names])


def _hold_snapshot(context: Context, *, is_on: bool, is_for_fragments: bool) -> Result:
    """Run HOLD SNAPSHOT, which pins the open transaction's queries to the current commits. Raises errors.Error."""
    transactions, verb = context.connections.transactions, "HOLD SNAPSHOT"
    transaction = _require_transaction(context, verb)
    transactions.check_usable()
    if not is_on:
        transactions.snapshots.release_held()
    elif transaction.isolation is Isolation.REPEATABLE_READ and transactions.shared.is_tied_to_node(
        transaction
    ):
        raise snapshot_with_locks_error()
    elif transaction.isolation is not Isolation.SERIALIZABLE:
        # SERIALIZABLE protects its reads with locks instead.
        transactions.lock_tables(reads=True)
        transactions.write_sets.spill()
        transactions.snapshots.hold_new_snapshot(transaction, is_gateway_only=is_for_fragments)
    return Result((), verb)


def snapshot_with_locks_error() -> ProgrammingError:
    """Return the error for a HOLD SNAPSHOT that would replace the snapshot on which locks were taken."""
    return ProgrammingError(
        "HOLD SNAPSHOT cannot run in a REPEATABLE READ transaction that holds locks",
        sqlstate="25001",
        hint="Run it before acquiring locks, or use READ COMMITTED.",
    )


@contextmanager
def own_transaction(context: Context, isolation: Isolation | None = None) -> Iterator[None]:
    """Wrap the block in BEGIN and COMMIT, or ROLLBACK if it fails. Raises errors.Error.

    No transaction may be open yet. The isolation level defaults to the session's.
    """
    context.run("BEGIN" if isolation is None else f"BEGIN ISOLATION LEVEL {isolation.value.upper()}").close()
    try:
        yield
        context.run("COMMIT").close()
    except BaseException:
        if context.connections.transactions.explicit is not None:
            with interruption.uninterruptible():
                context.run("ROLLBACK").close()
        raise
