"""Statements of a node of a cluster: which run here, which at the primary, and what they wait for.

On the primary all run here. On every other node reads do, once it shows what they must include; what changes something
goes to the primary, and with it the whole of a transaction that may write. The session looks the same either way: the
transaction that runs there has a twin here, without rows, which opens, fails and ends with it.
Promises: without a primary a statement waits (`SET failover_timeout`) and runs when there is one, wherever that is. It
never runs twice. While most nodes are gone, it is refused. A transaction whose primary is gone ends with 40001, and the
session goes on.
Leaves to others: who the primary is (`Cluster`), where each kind of statement belongs (`destination.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from ... import interruption
from ...access.hashing import with_verifiers
from ...admin.system_tables.population import fill_system_tables
from ...catalog.uncommitted import changed_over_groups
from ...commands import locks
from ...commands.files.input_files import reading_files
from ...errors import NotSupportedError, OperationalError
from ...executor import prepared_statements
from ...executor.context import Context, Handler
from ...executor.dml.uploaded_rows import handed_in
from ...executor.privileges import permission
from ...executor.remote.failover_wait import TURN_S, held, is_refusal, refusal
from ...executor.remote.session import primary_changed
from ...executor.row_security.enforcement import secure
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ...gateway.services.cluster import Cluster
from ...gateway.setting_macros import reading_own
from ...node_requests import Call
from ...parser.advisory import AdvisoryAction, Scope
from ...parser.classify import ADMIN_WORDS, BY_NAMES, OF_THE_MOMENT, StatementKind
from ...parser.consistency import Consistency
from ...parser.isolation import Isolation
from ...parser.locking import LockResource, UnlockResource
from ...parser.statement import Statement
from ...parser.transaction import (
    Commit,
    EndPrepared,
    HoldSnapshot,
    Prepare,
    Release,
    Rollback,
    RollbackTo,
    Savepoint,
    SetConstraints,
    SetTransaction,
)
from ...storage.rows import HANDED_IN
from ...transactions.transaction import State, Transaction
from ...types import Parameters
from .carried_rows import Source, carried, sources_of
from .destination import DEFINITIONS, Destination
from .fed_statements import collated_rest, reads_only_here, take_apart
from .replica_lag import can_read_there, placed

_WITHOUT_READS = ADMIN_WORDS | {
    *("INSERT", "UPDATE", "DELETE", "COPY", "MERGE", "TRUNCATE", "CREATE", "DROP", "ALTER", "COMMENT"),
    *("BEGIN", "START", "COMMIT", "END", "ROLLBACK", "ABORT", "SAVEPOINT", "RELEASE", "SET", "RESET"),
    *("GRANT", "REVOKE", "LOCK", "UNLOCK", "PREPARE", "DEALLOCATE", "PARTITIONS"),
}

_UNDONE = frozenset({"40001", "25P02"})
"""What a change says whose transaction was ended from outside; the second if it finds that out by itself."""

_HARMLESS = frozenset(
    {StatementKind.QUERY, StatementKind.ROW_LOCKS, StatementKind.ADVISORY, StatementKind.LOCK}
)
"""Kinds that leave nothing behind when the connection is lost on which they ran."""

_READABLE_THERE = _HARMLESS | {StatementKind.EXPLAIN}
"""Kinds of reads that a transaction at the primary can have run there."""

_ONLY_READS = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
"""Kinds behind which nobody would miss their transaction, if it ended there and another went on."""

_FED = frozenset({StatementKind.INSERT, StatementKind.CREATE_TABLE, StatementKind.COPY_FROM})
"""Kinds that may take the rows of a query."""

_DRAWS_NOTHING_HERE = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.EXPLAIN,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.SHOW_CATALOG,
        StatementKind.FILES,
        StatementKind.ADMIN,
        StatementKind.EMPTY,
        StatementKind.CHECKPOINT,
        StatementKind.PARTITIONS,
        StatementKind.SUBSCRIBE,
        StatementKind.MATERIALIZED,
    }
)


def run(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run one statement where it belongs. run_here: runs it on this node. Raises errors.Error."""
    ends_at = time.monotonic() + context.at_primary.failover_timeout_s
    attempt = partial(_attempt, context, cluster, statement, parameters, run_here)
    if context.client.node:
        return attempt()  # The node that has sent it holds it, and knows better where to go.
    if HANDED_IN in statement.written:
        # They can be read only once: whoever they go to must be there before.
        held(partial(_find_primary, context, cluster), context.at_primary.failover_timeout_s, cluster)
        return attempt()
    try:
        return attempt()
    except OperationalError as error:
        if not is_refusal(error):
            raise
    return held(attempt, ends_at - time.monotonic(), cluster)


def begin_at_primary(context: Context, cluster: Cluster, transaction: Transaction) -> None:
    """Have the session's transaction be one at the primary, once there is one. Raises errors.Error."""
    held(
        partial(context.at_primary.begin, context, cluster, transaction),
        context.at_primary.failover_timeout_s,
        cluster,
    )


def _find_primary(context: Context, cluster: Cluster) -> None:
    if not cluster.is_primary:
        context.at_primary.open(context, cluster)


def _attempt(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    own = context.connections.transactions
    transaction = own.explicit
    try:
        if context.client.is_reader:
            return _read_for_other(context, cluster, statement, parameters, run_here)
        if cluster.is_primary and context.at_primary.is_idle:
            return _run_on_primary(context, cluster, statement, parameters, run_here)
        if context.client.node:
            raise refusal("this node is not the primary")
        return _run_on_replica(context, cluster, statement, parameters, run_here)
    except OperationalError as error:
        if transaction is None or not is_refusal(error):
            raise
        is_as_before = own.explicit is transaction and transaction.state is State.ACTIVE
        if is_as_before and not transaction.has_written:
            raise
        raise primary_changed() from None


def _is_read(statement: Statement) -> bool:
    """Return whether a statement must wait for what its consistency level requires."""
    if statement.verb == "SHOW":
        return BY_NAMES.get(statement.object_kind, statement.object_kind) not in OF_THE_MOMENT
    return statement.verb not in _WITHOUT_READS


def _read_for_other(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run what another node has chosen this one for. Its transactions begin with HOLD SNAPSHOT."""
    is_alone = context.connections.transactions.explicit is None
    takes_moment = is_alone or statement.kind is StatementKind.TRANSACTION
    if takes_moment and _is_read(statement):
        context.reads.wait(cluster)
    return run_here(context, statement, parameters)


def _run_on_primary(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    is_alone = context.connections.transactions.explicit is None
    if context.at_primary.has_lost_locks and statement.kind is not StatementKind.TRANSACTION:
        context.at_primary.check()
    if isinstance(context.request, Call) and not is_alone and not cluster.is_primary_still(TURN_S):
        # A commit with an unknown outcome has released its locks, so a constraint check could miss its rows.
        raise primary_changed()
    if _is_read(statement):
        context.reads.wait(cluster)
    elif statement.kind is StatementKind.TRANSACTION:
        _check_read_locks(context, cluster, statement)
    try:
        result = run_here(context, statement, parameters)
    except OperationalError as error:
        if not is_alone or cluster.is_primary or error.sqlstate not in _UNDONE or not error.outcome_known:
            raise
        # Another has become the primary meanwhile: there the statement begins anew.
        interruption.renew()
        raise refusal("this node is no longer the primary", detail=error.message) from None
    if is_alone and result.tag == "BEGIN" and context.client.node and not cluster.is_primary:
        context.connections.transactions.roll_back()  # It has waited out a planned failover.
        raise refusal("this node is no longer the primary")
    return result


def _check_read_locks(context: Context, cluster: Cluster, statement: Statement) -> None:
    """Refuse the COMMIT of what is SERIALIZABLE and has only read, if another primary may have changed that.

    The log tells it to those that have written. Groups of nodes rely on it for their votes.
    """
    own = context.connections.transactions
    transaction = own.explicit
    if (
        transaction is not None
        and transaction.isolation is Isolation.SERIALIZABLE
        and not transaction.has_written
        and own.shared.binds(transaction)
        and isinstance(statement.control, Commit)
        and not cluster.is_primary_still(TURN_S)
    ):
        own.roll_back()
        raise primary_changed()


def _run_on_replica(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    if statement.kind is StatementKind.TRANSACTION:
        return _transact(context, cluster, statement, parameters, run_here)
    own = context.connections.transactions
    own.check_usable()
    locks.lose(context)
    context.at_primary.check()
    if statement.kind is StatementKind.EXPLAIN:
        start = statement.explain.body_start
        executed = prepared_statements.unfolded(context, statement.text, start, parameters)
        if executed is not None:
            statement, parameters = statement.in_words(executed[0]), executed[1]
    transaction = own.explicit
    is_there = transaction is not None and (
        _belongs_there(transaction) or context.at_primary.transaction is transaction
    )
    try:
        place = placed(context, cluster, statement, is_there=is_there)
    except OperationalError as error:
        if not is_refusal(error) or not can_read_there(context, cluster, statement):
            raise
        return _run_there(context, cluster, statement, parameters)
    if place is Destination.PRIMARY:
        if transaction is not None and not is_there:
            transaction.check_may_write(statement.kind.value.upper())
        return _change(context, cluster, statement, parameters)
    _check_draws_nothing(context, statement)
    if is_there and place is Destination.READ:
        if statement.kind in _READABLE_THERE:
            return _run_there(context, cluster, statement, parameters)
        return _fill_here(context, cluster, statement, parameters, run_here)
    if transaction is not None and is_there and transaction.isolation is not Isolation.READ_COMMITTED:
        # What it sees is settled by its first statement.
        context.at_primary.begin(context, cluster, transaction)
    return run_here(context, statement, parameters)


def _belongs_there(transaction: Transaction) -> bool:
    """Whether a transaction needs locks, which keep nobody out but at the primary."""
    return not transaction.read_only or transaction.isolation is Isolation.SERIALIZABLE


def _change(context: Context, cluster: Cluster, statement: Statement, parameters: Parameters) -> Result:
    """Run a change at the primary. What it takes from files and the like of this node, it is brought."""
    if statement.kind is StatementKind.COPY_FROM:
        context.reads.wait(cluster)  # Which columns a file fills is told by the table.
    fed: Result | None = None
    if statement.kind in _FED and statement.names_files:
        permission.admit(context, statement)
        with reading_files(context, statement, parameters) as (readable, given):
            fed = _feed(context, cluster, readable, given)
    elif statement.kind in _FED:
        fed = _feed(context, cluster, statement, parameters)
    return fed if fed is not None else _run_there(context, cluster, statement, parameters)


def _feed(context: Context, cluster: Cluster, statement: Statement, parameters: Parameters) -> Result | None:
    """Run a change at the primary with rows that only this node has; None if it can read them all itself."""
    is_file = statement.kind is StatementKind.COPY_FROM
    fed = take_apart(context, statement, parameters)
    if fed is None or not (is_file or _reads_only_here(context, cluster, fed.query)):
        return None
    permission.admit(context, statement)  # The primary sees no more than that there are rows.
    fill_system_tables(context.gateway, fed.query)
    query, values = fed.query, fed.query_parameters
    if not context.is_secured and (secured := secure(context, Statement(query), values)) is not None:
        query, values = secured.statement.text, secured.parameters
    rows = Source(HANDED_IN, reading_own(query), values)
    rest = statement.in_words(collated_rest(context, statement, fed))
    result = _run_there(context, cluster, rest, fed.rest_parameters, [rows])
    if is_file:
        result.tag = f"COPY {result.rowcount}"
    return result


def _reads_only_here(context: Context, cluster: Cluster, query: str) -> bool:
    """As `reads_only_here`. What others have defined meanwhile is waited for only if it could tell otherwise: so the
    primary gets what it can read itself, though this node, with a full disk, cannot follow it."""
    if not reads_only_here(context, query):
        return False
    context.reads.wait(cluster)
    return reads_only_here(context, query)


def _fill_here(
    context: Context,
    cluster: Cluster,
    statement: Statement,
    parameters: Parameters,
    run_here: Handler,
) -> Result:
    """Fill a table that only this node has with rows that only the transaction at the primary sees."""
    fed = take_apart(context, statement, parameters) if statement.kind in _FED else None
    if fed is None or statement.kind is StatementKind.COPY_FROM:
        raise _cannot_read(statement)
    rest = statement.in_words(collated_rest(context, statement, fed))
    read = _run_there(context, cluster, Statement(fed.query), fed.query_parameters)
    with read.fetch_record_batch() as rows:
        return handed_in(context, rows, partial(run_here, context, rest, fed.rest_parameters))


def _run_there(
    context: Context,
    cluster: Cluster,
    statement: Statement,
    parameters: Parameters,
    sources: list[Source] | None = None,
) -> Result:
    """Run a statement at the primary, in the session's transaction if it has one.

    sources: the rows of this node that it reads; None for those that its text names.
    """
    sql = statement.text
    at_primary, transaction = context.at_primary, context.connections.transactions.explicit
    if statement.kind is StatementKind.ACCESS:
        sql = with_verifiers(sql)
    if statement.kind is StatementKind.LOCK:
        sql = locks.with_token(context, sql)
    if transaction is not None:
        at_primary.begin(context, cluster, transaction)
        at_primary.has_only_read &= statement.kind in _ONLY_READS
        at_primary.has_defined |= statement.kind in DEFINITIONS
    execute = partial(at_primary.execute, context, cluster)
    is_harmless = statement.kind in _HARMLESS
    sources = sources_of(context, sql) if sources is None else sources
    with carried(context, cluster, sources):
        if not is_harmless:
            at_primary.open(context, cluster)
            context.reads.notice_change()
        result = execute(sql, parameters, is_harmless=is_harmless)
        if result.streaming and transaction is None:
            if not result.keep(BATCH_ROWS):
                result.move(context.gateway.scratch.path)  # The next statement need not go there at all.
            result.check()  # Nobody has seen a row yet, so that it can still be run again.
    if statement.kind in (StatementKind.LOCK, StatementKind.ADVISORY):
        return _with_locks_counted(context, statement.in_words(sql), result)
    if statement.kind in DEFINITIONS or statement.kind is StatementKind.ADMIN:
        _follow_definitions(context, cluster)
        if at_primary.has_defined and changed_over_groups(context.gateway.catalog):
            at_primary.handed_over = transaction
    return result


def _follow_definitions(context: Context, cluster: Cluster) -> None:
    """Have what looks at the definitions here, such as a client's driver, find them whatever it waits for."""
    with suppress(OperationalError):
        held(
            partial(cluster.wait_readable, Consistency.STRONG, TURN_S),
            context.at_primary.failover_timeout_s,
            cluster,
        )


def _transact(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """A statement about transactions. One that may write begins at the primary with its first statement there."""
    own, at_primary = context.connections.transactions, context.at_primary
    transaction = own.explicit
    here = partial(run_here, context, statement, parameters)
    if parameters is not None:
        return here()
    command = statement.control
    if transaction is None:
        ends_prepared = isinstance(command, EndPrepared)
        return _run_there(context, cluster, statement, None) if ends_prepared else here()
    if isinstance(command, Prepare) and transaction.state is State.ACTIVE and transaction.failure is None:
        return _prepare(context, cluster, statement, transaction)
    if isinstance(command, HoldSnapshot) and command.is_on:
        context.reads.wait(cluster)
    if (
        isinstance(command, SetConstraints | HoldSnapshot)
        and transaction.is_open
        and _belongs_there(transaction)
    ):
        at_primary.begin(context, cluster, transaction)
        at_primary.has_only_read &= isinstance(command, HoldSnapshot)
    if at_primary.transaction is not transaction:
        return here()
    match command:
        case Commit() if transaction.state is State.ACTIVE and transaction.failure is None:
            return _commit(context, cluster, here)
        case Commit() | Rollback() | Prepare():
            at_primary.roll_back(context)
        case Savepoint() | Release() | RollbackTo() | SetTransaction() | SetConstraints() | HoldSnapshot():
            if not (isinstance(command, RollbackTo) and transaction.is_open):
                own.check_usable()
            at_primary.execute(context, cluster, statement.text).close()
    if at_primary.has_defined and isinstance(command, Commit | Rollback | Prepare | RollbackTo):
        _follow_definitions(context, cluster)
    return here()


def _commit(context: Context, cluster: Cluster, here: Callable[[], Result]) -> Result:
    """COMMIT at the primary, then of the transaction's twin here. Its outcome is the primary's."""
    own = context.connections.transactions
    context.reads.notice_change()
    try:
        is_committed = context.at_primary.end(context, cluster, "COMMIT") == "COMMIT"
    except BaseException:
        own.roll_back()
        raise
    if not is_committed:
        own.fail()
    with interruption.undisturbed():  # What is committed there cannot be cancelled here.
        return here()


def _prepare(context: Context, cluster: Cluster, statement: Statement, transaction: Transaction) -> Result:
    """PREPARE TRANSACTION at the primary. Its twin here is over, whatever comes of it."""
    own, at_primary = context.connections.transactions, context.at_primary
    try:
        if at_primary.transaction is not transaction:
            if own.shared.binds(transaction):
                raise primary_changed()  # It was begun while this node was the primary.
            # It has only read, and on this node: the primary prepares another one like it.
            own.roll_back()
            twin = own.begin(transaction.isolation, read_only=transaction.read_only)
            at_primary.begin(context, cluster, twin)
        context.reads.notice_change()
        tag = at_primary.end(context, cluster, statement.text)
        if tag != "ROLLBACK":
            own.commit()  # It has changed nothing here.
        return Result((), tag)
    finally:
        own.roll_back()


def _with_locks_counted(context: Context, statement: Statement, result: Result) -> Result:
    """The same result, after taking note of the locks that the session, not a transaction, now has there."""
    at_primary = context.at_primary
    if statement.kind is StatementKind.LOCK:
        lock = statement.lock
        if isinstance(lock, LockResource) and lock.ttl_ms is not None:
            rows = result.fetchall()
            context.lock_tokens[lock.name] = rows[0][0]
            return Result(result.columns, result.tag, rows=rows, rowcount=1)
        if isinstance(lock, UnlockResource) and lock.token is not None:
            context.lock_tokens.pop(lock.name, None)
        else:
            at_primary.locks += isinstance(lock, LockResource) - isinstance(lock, UnlockResource)
        return result
    call = statement.numbered.advisory
    rows = result.fetchall()
    if call is not None and call.scope is Scope.SESSION and rows != [(None,)]:
        match call.action:
            case AdvisoryAction.UNLOCK_ALL:
                at_primary.locks = 0
            case AdvisoryAction.UNLOCK:
                at_primary.locks -= rows == [(True,)]
            case _:
                at_primary.locks += rows != [(False,)]
    return Result(result.columns, result.tag, rows=rows, rowcount=len(rows))


def _check_draws_nothing(context: Context, statement: Statement) -> None:
    """Refuse what would draw from a sequence on this node: the next value is known at the primary alone."""
    if statement.kind in _DRAWS_NOTHING_HERE or not context.names.may_draw(statement.text):
        return
    if statement.kind is StatementKind.PREPARED and statement.verb != "EXECUTE":
        return
    raise NotSupportedError(
        "cannot allocate sequence values in this statement on a replica",
        hint="Fetch the value first with SELECT nextval('name'), which works on every node.",
    )


def _cannot_read(statement: Statement) -> NotSupportedError:
    return NotSupportedError(
        f"{statement.kind.value.upper()} cannot read tables on this node because the transaction runs on the "
        "primary",
        hint="Run it before BEGIN, or use a READ ONLY transaction, which runs on this node.",
    )
