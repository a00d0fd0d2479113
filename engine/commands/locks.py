"""Explicit locks are managed by LOCK and UNLOCK RESOURCE, LOCK TABLE, and `SELECT pg_advisory_lock(…)`.

An advisory lock is a name or a number that programs agree on; it locks no data. It belongs to the session until it is
unlocked or the session ends, or to the transaction (`pg_advisory_xact_lock`) until that ends. A lock with a TTL belongs
to the role that took it, and a session remembers the tokens that it got. LOCK TABLE locks a table on all its shards for
the transaction, using the same locks as DML.
"""

from __future__ import annotations

from functools import partial

from ..adapter import composed_sql, duck
from ..adapter.composed_sql import ComposedSql
from ..errors import ProgrammingError
from ..executor.context import Context
from ..executor.queries import queries
from ..executor.remote.failover_wait import no_primary_error
from ..executor.used_tables import uses_of
from ..gateway.connections.table_locks import DdlScope, FindUses
from ..gateway.results.result import Result
from ..node_requests import Hint
from ..parser.advisory import AdvisoryAction, AdvisoryCall, Scope
from ..parser.locks import LockResource, LockTable, TableMode, UnlockResource, parse_lock
from ..parser.reader import Piece
from ..parser.statement import Statement
from ..transactions.locks import Mode, Resource
from ..types import Column, Parameters, quote_string

TOKEN = Column("token", "BIGINT")
"""LOCK RESOURCE returns this column for a lock with a TTL."""

_MODES = {
    TableMode.ACCESS_SHARE: Mode.INTENTION_SHARED,
    TableMode.ROW_SHARE: Mode.INTENTION_SHARED,
    TableMode.ROW_EXCLUSIVE: Mode.INTENTION_EXCLUSIVE,
    TableMode.SHARE_UPDATE_EXCLUSIVE: Mode.SHARED_INTENTION_EXCLUSIVE,
    TableMode.SHARE: Mode.SHARED,
    TableMode.SHARE_ROW_EXCLUSIVE: Mode.SHARED_INTENTION_EXCLUSIVE,
    TableMode.EXCLUSIVE: Mode.EXCLUSIVE,
    TableMode.ACCESS_EXCLUSIVE: Mode.EXCLUSIVE,
}
"""This maps each PostgreSQL lock mode to the weakest internal mode that blocks the same writes."""


def lock(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run LOCK RESOURCE, UNLOCK RESOURCE or LOCK TABLE. Raises errors.Error."""
    if parameters is not None:
        raise ProgrammingError("lock statements take no parameters", sqlstate="42P02")
    command = statement.lock
    match command:
        case LockResource():
            token = _lock_resource(context, command)
            if token is not None:
                context.session.lock_tokens[command.name] = token
                return Result((TOKEN,), "LOCK", rows=[(token,)], rowcount=1)
        case UnlockResource():
            _unlock_resource(context, command)
        case LockTable() if Hint.FOR_DDL in context.call.request.hints:
            tables, is_frozen = uses_of(context, statement).written, Hint.FROZEN in context.call.request.hints
            _lock_for_ddl(context, DdlScope(frozen=tables) if is_frozen else DdlScope(tables))
        case LockTable():
            _lock_table(context, command, partial(uses_of, context, statement))
    return Result((), "UNLOCK" if isinstance(command, UnlockResource) else "LOCK")


def with_token(context: Context, sql: str) -> str:
    """Return LOCK or UNLOCK RESOURCE with the session's token for that TTL lock added, for forwarding.

    Other SQL is returned unchanged.
    """
    statement = parse_lock(sql)
    if isinstance(statement, LockTable) or statement.token is not None:
        return sql
    token = context.session.lock_tokens.get(statement.name)
    if token is None:
        return sql
    name = quote_string(statement.name)
    if isinstance(statement, UnlockResource):
        return f"UNLOCK RESOURCE {name} TOKEN {token}"
    if statement.ttl_ms is None:
        return sql
    waits = "" if statement.timeout_ms is None else f" TIMEOUT {statement.timeout_ms}"
    return (
        f"LOCK RESOURCE {name} TTL {statement.ttl_ms} TOKEN {token}{' NOWAIT' if statement.nowait else waits}"
    )


def advisory(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run `SELECT pg_advisory_lock(42)` or a related function. Raises errors.Error."""
    call = statement.numbered.advisory
    if call is None:
        return queries.run_query(context, statement, parameters)
    if call.action is AdvisoryAction.UNLOCK_ALL:
        _unlock_all(context)
        return _advisory_result(call, "")
    with composed_sql.numbered_from(statement.text):
        key = _key(context, call, parameters)
    if None in key:
        return _advisory_result(call, None)  # A NULL argument gives NULL, as for any function.
    return _advisory_result(call, _run_advisory_call(context, call, ("advisory", *key)))


def release_after_failover(context: Context) -> None:
    """Release the session's local locks and cancel its lock waits, because this node is not the primary.

    Other sessions may hold these locks by now. The session's next statement reports the loss. Any thread may call this.
    """
    transactions = context.connections.transactions
    locks = transactions.shared.locks
    locks.kill(transactions.session, no_primary_error("this node is no longer the primary"))
    if locks.held(transactions.session):
        locks.release_all(transactions.session)
        context.nodes.at_primary.has_lost_locks = True


def _lock_resource(context: Context, statement: LockResource) -> int | None:
    """Run LOCK RESOURCE, and return the lock's token if it has a TTL, or else None."""
    from ..admin.coordination import LockMode, ResourceLocks

    transactions = context.connections.transactions
    timeout_s = transactions.lock_timeout_s
    if statement.timeout_ms is not None:
        timeout_s = statement.timeout_ms / 1000 or None
    known = context.session.lock_tokens.get(statement.name)
    taken = ResourceLocks(context.gateway, context.client).acquire(
        statement.name,
        timeout_s=0 if statement.nowait else timeout_s,
        mode=LockMode.SHARED if statement.shared else LockMode.EXCLUSIVE,
        owner=transactions.session,
        ttl_s=None if statement.ttl_ms is None else statement.ttl_ms / 1000,
        token=known if statement.token is None else statement.token,
    )
    return taken.token


def _unlock_resource(context: Context, statement: UnlockResource) -> None:
    """Run UNLOCK RESOURCE, with the statement's token or else the one that the session remembers."""
    from ..admin.coordination import ResourceLocks

    known = context.session.lock_tokens.pop(statement.name, None)
    ResourceLocks(context.gateway, context.client).release(
        statement.name,
        owner=context.connections.transactions.session,
        token=known if statement.token is None else statement.token,
    )


def _lock_for_ddl(context: Context, scope: DdlScope) -> None:
    """Wait for the users of tables that a coordinator is about to change. A transaction block keeps the locks."""
    transactions = context.connections.transactions
    with transactions.changing("") as transaction:
        transaction.is_counted &= not transaction.implicit
        transactions.definitions.acquire(transaction, scope.locks)
        if not transaction.implicit:
            # The DDL may add a constraint that only the metadata group knows, and that an old snapshot cannot check.
            transactions.shared.note_ddl(scope.changed, transaction)


def _lock_table(context: Context, statement: LockTable, uses: FindUses) -> None:
    """Run LOCK TABLE: lock each named table on all its shards until the open transaction block ends."""
    from ..gateway.participants.lookup import participant_of  # Imported lazily: it needs the planner.

    transactions = context.connections.transactions
    transaction = transactions.explicit
    if transaction is None:
        raise ProgrammingError(
            "LOCK TABLE can only be used in transaction blocks",
            sqlstate="25P01",
            hint="Run BEGIN first. The lock is held until the end of the transaction.",
        )
    if statement.mode is not TableMode.ACCESS_SHARE and not transactions.is_remote:
        transactions.shared.check_accepts_writes(transaction)
    transactions.lock_tables(uses)
    for name, position in zip(statement.tables, statement.positions, strict=True):
        table = context.gateway.find_placed(name)
        if table is None:
            raise ProgrammingError(
                f'''sharded table "{".".join(name)}" does not exist''', sqlstate="42P01", position=position
            )
        participant = participant_of(context.gateway, context.connections, table)
        participant.lock_table(table, _MODES[statement.mode], "nowait" if statement.nowait else "wait")


def _key(context: Context, call: AdvisoryCall, parameters: Parameters) -> tuple[int | None, ...]:
    """Evaluate an advisory lock function's arguments, and return its key: one BIGINT or two INTEGERs.

    The two forms never identify the same lock.
    """
    kind = "BIGINT" if len(call.arguments) == 1 else "INTEGER"
    pieces: list[tuple[str, int | None]] = [("SELECT ", None)]
    for argument in call.arguments:
        pieces += _cast(argument, kind)
    pieces[-1] = (f" AS {kind})", None)
    # An argument may be a subquery, which runs here unchanged.
    context.gateway.transactions.flush_memtables(context.connections.snapshots.used_shards())
    connection = composed_sql.execute(context.connections.gateway, ComposedSql(tuple(pieces)), parameters)
    return tuple(duck.guarded(connection.fetchall)[0])


def _cast(argument: Piece, kind: str) -> list[tuple[str, int | None]]:
    """Return the SQL pieces of `CAST(argument AS kind), `, keeping the argument's position for errors."""
    return [("CAST(", None), (argument.text, argument.offset), (f" AS {kind}), ", None)]


def _run_advisory_call(context: Context, call: AdvisoryCall, resource: Resource) -> bool | str:
    """Take or release an advisory lock, and return the function's result."""
    transactions = context.connections.transactions
    locks = transactions.shared.locks
    mode = Mode.SHARED if call.shared else Mode.EXCLUSIVE
    if call.action is AdvisoryAction.UNLOCK:
        return locks.release(transactions.session, resource, mode)
    owner, ends_with_statement = transactions.session, False
    if call.scope is Scope.TRANSACTION:
        transaction = transactions.explicit
        ends_with_statement = transaction is None
        owner = transactions.session if transaction is None else transaction.id
    taken = locks.acquire(
        owner,
        resource,
        mode,
        timeout_s=transactions.lock_timeout_s,
        wait="skip" if call.action is AdvisoryAction.TRY else "wait",
    )
    if ends_with_statement and taken:
        locks.release(owner, resource, mode)
    return taken if call.action is AdvisoryAction.TRY else ""


def _unlock_all(context: Context) -> None:
    """Release all session-level advisory locks of the session, as `pg_advisory_unlock_all` does."""
    transactions = context.connections.transactions
    locks = transactions.shared.locks
    for resource in locks.held(transactions.session):
        if resource[0] == "advisory":
            locks.release(transactions.session, resource)


def _advisory_result(call: AdvisoryCall, value: bool | str | None) -> Result:
    """Return the value of an advisory lock function as a result of one row and one column."""
    return Result((call.result,), "SELECT", rows=[(value,)], rowcount=1)
