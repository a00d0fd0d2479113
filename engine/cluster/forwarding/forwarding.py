"""A cluster node runs statements locally, or forwards them to the primary.

The primary runs everything locally. A replica runs reads once it has caught up as far as they require. It forwards
writes, and the whole of any transaction that may write. The session looks the same either way: a forwarded transaction
has a local counterpart without rows, which opens, fails and ends with it.

Without a primary, a statement waits (`SET failover_timeout`) until there is one, and it never runs twice. It is refused
while a majority of nodes is down. A transaction that loses its primary fails with 40001, and the session survives.

`Cluster` knows the primary, and `destination.py` decides where each statement belongs.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from ... import interruption
from ...access.passwords import with_verifiers
from ...admin.system_tables.population import fill_system_tables
from ...catalog.uncommitted import changed_distributed_tables
from ...commands import locks, prepared_statements
from ...commands.files.input_files import reading_files
from ...dml.listed_rows import unless_optional
from ...dml.temporary import used_defaults
from ...dml.uploaded_rows import with_uploaded_rows
from ...errors import NotSupportedError, OperationalError
from ...executor.catalog_names import catalog_names
from ...executor.context import Context, Handler
from ...executor.privileges import permission
from ...executor.remote.failover_wait import (
    ATTEMPT_WAIT_S,
    is_no_primary_error,
    no_primary_error,
    retry_during_failover,
)
from ...executor.remote.session import primary_changed
from ...gateway.connections.uploaded_rows import NO_BATCH, UploadedRows
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ...gateway.services.cluster import Cluster
from ...gateway.settings.setting_macros import rewrite_current_setting
from ...node_requests import Call, Execute
from ...parser.advisory import AdvisoryAction, Scope
from ...parser.classify import ADMIN_WORDS, LIST_ALIASES, LIVE_LISTS, StatementKind
from ...parser.consistency import Consistency
from ...parser.isolation import Isolation
from ...parser.locks import LockResource, UnlockResource
from ...parser.mentions import identifiers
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
from ...row_security.enforcement import apply_policies
from ...transactions.transaction import State, Transaction
from ...types import Parameters
from ...wal.rows import CHUNK_BYTES, INPUT_ROWS, slice_batch
from .destination import CATALOG_CHANGES, Destination
from .replica_lag import can_read_on_primary, resolve_destination
from .row_shipping import Source, shipped_to_primary, sources_of
from .source_queries import reads_only_client_data, reads_only_here, split_off_query, storing_sql

_WITHOUT_READS = ADMIN_WORDS | {
    *("INSERT", "UPDATE", "DELETE", "COPY", "MERGE", "TRUNCATE", "CREATE", "DROP", "ALTER", "COMMENT"),
    *("BEGIN", "START", "COMMIT", "END", "ROLLBACK", "ABORT", "SAVEPOINT", "RELEASE", "SET", "RESET"),
    *("GRANT", "REVOKE", "LOCK", "UNLOCK", "PREPARE", "DEALLOCATE", "PARTITIONS"),
}

_ABORTED_SQLSTATES = frozenset({"40001", "25P02"})
"""A write fails with these SQLSTATEs if its transaction was aborted externally; with 25P02 if it notices that itself.
"""

_SAFE_TO_RETRY = frozenset(
    {StatementKind.QUERY, StatementKind.ROW_LOCKS, StatementKind.ADVISORY, StatementKind.LOCK}
)
"""These kinds have no lasting effect if their connection is lost."""

_FORWARDABLE_READS = _SAFE_TO_RETRY | {StatementKind.EXPLAIN}
"""These kinds of reads can be forwarded to a transaction on the primary."""

_ONLY_READS = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
"""After only these kinds, a transaction on the primary can be replaced by a new one without losing anything."""

_WITH_SOURCE_QUERY = frozenset({StatementKind.INSERT, StatementKind.CREATE_TABLE, StatementKind.COPY_FROM})
"""These kinds may consume the rows of a query."""

_NO_LOCAL_SEQUENCE_USE = frozenset(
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
    """Run a statement here, by `run_here`, or forward it to the primary, retrying during a failover.

    Raises errors.Error.
    """
    ends_at = time.monotonic() + context.settings.failover_timeout_s
    attempt = partial(_attempt, context, cluster, statement, parameters, run_here)
    if context.client.node:
        return attempt()  # The forwarding node waits for a primary and retries.
    if context.connections.reads_once(statement.written):
        # The input rows can be read only once, so find the primary first.
        retry_during_failover(
            partial(_find_primary, context, cluster), context.settings.failover_timeout_s, cluster
        )
        return attempt()
    try:
        return attempt()
    except OperationalError as error:
        if not is_no_primary_error(error):
            raise
    return retry_during_failover(attempt, ends_at - time.monotonic(), cluster)


def begin_at_primary(context: Context, cluster: Cluster, transaction: Transaction) -> None:
    """Begin the session's transaction on the primary, waiting for a primary if necessary. Raises errors.Error."""
    retry_during_failover(
        partial(context.nodes.at_primary.begin, context.session, cluster, transaction),
        context.settings.failover_timeout_s,
        cluster,
    )


def _find_primary(context: Context, cluster: Cluster) -> None:
    """Open the session on the primary unless this node is the primary. It fails if there is none."""
    if not cluster.is_primary:
        context.nodes.at_primary.open(context.session, cluster)


def _attempt(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Try once to run a statement according to this node's role: as reader, primary or replica.

    The lack of a primary becomes a transaction failure if the open transaction has written or is no longer active.
    """
    transactions = context.connections.transactions
    transaction = transactions.explicit
    try:
        if context.client.is_reader:
            return _read_for_peer(context, cluster, statement, parameters, run_here)
        if cluster.is_primary and context.nodes.at_primary.is_idle:
            return _run_on_primary(context, cluster, statement, parameters, run_here)
        if context.client.node:
            raise no_primary_error("this node is not the primary")
        return _run_on_replica(context, cluster, statement, parameters, run_here)
    except OperationalError as error:
        if transaction is None or not is_no_primary_error(error):
            raise
        is_as_before = transactions.explicit is transaction and transaction.state is State.ACTIVE
        if is_as_before and not transaction.has_written:
            raise
        raise primary_changed() from None


def _is_read(statement: Statement) -> bool:
    """Return whether a statement reads replicated data, so that this node must be up to date before it runs."""
    if statement.verb == "SHOW":
        return LIST_ALIASES.get(statement.object_kind, statement.object_kind) not in LIVE_LISTS
    return statement.verb not in _WITHOUT_READS


def _read_for_peer(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run a read that another node has assigned to this one. Its transactions begin with HOLD SNAPSHOT."""
    is_autocommit = context.connections.transactions.explicit is None
    takes_snapshot = is_autocommit or statement.kind is StatementKind.TRANSACTION
    if takes_snapshot and _is_read(statement):
        context.nodes.reads.wait(cluster)
    return run_here(context, statement, parameters)


def _run_on_primary(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run a statement locally on the primary, checking that reads and locks are still valid here.

    An autocommit statement that a failover has aborted raises the error that has it retried on the new primary.
    """
    is_autocommit = context.connections.transactions.explicit is None
    if context.nodes.at_primary.has_lost_locks and statement.kind is not StatementKind.TRANSACTION:
        context.nodes.at_primary.check()
    if (
        isinstance(context.call.request, Call)
        and not is_autocommit
        and not cluster.confirm_primary(ATTEMPT_WAIT_S)
    ):
        # A commit with an unknown outcome has released its locks, so a constraint check could miss its rows.
        raise primary_changed()
    if _is_read(statement):
        context.nodes.reads.wait(cluster)
    elif statement.kind is StatementKind.TRANSACTION:
        _check_read_locks(context, cluster, statement)
    try:
        result = run_here(context, statement, parameters)
    except OperationalError as error:
        if (
            not is_autocommit
            or cluster.is_primary
            or error.sqlstate not in _ABORTED_SQLSTATES
            or not error.outcome_known
        ):
            raise
        # Another node has become the primary, and the statement is retried there.
        interruption.reset_cancel()
        raise no_primary_error("this node is no longer the primary", detail=error.message) from None
    if is_autocommit and result.tag == "BEGIN" and context.client.node and not cluster.is_primary:
        context.connections.transactions.roll_back()  # It has waited out a planned failover.
        raise no_primary_error("this node is no longer the primary")
    return result


def _check_read_locks(context: Context, cluster: Cluster, statement: Statement) -> None:
    """Refuse to commit a SERIALIZABLE transaction without writes if a new primary may have changed what it read.

    The Raft log detects this for transactions that have written. Replication groups rely on this check for their votes.
    """
    transactions = context.connections.transactions
    transaction = transactions.explicit
    if (
        transaction is not None
        and transaction.isolation is Isolation.SERIALIZABLE
        and not transaction.has_written
        and transactions.shared.is_tied_to_node(transaction)
        and isinstance(statement.control, Commit)
        and not cluster.confirm_primary(ATTEMPT_WAIT_S)
    ):
        transactions.roll_back()
        raise primary_changed()


def _run_on_replica(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run a replica's statement: forward writes and their transactions, and read locally once caught up."""
    if statement.kind is StatementKind.TRANSACTION:
        return _transact(context, cluster, statement, parameters, run_here)
    transactions = context.connections.transactions
    transactions.check_usable()
    locks.release_after_failover(context)
    context.nodes.at_primary.check()
    if statement.kind is StatementKind.EXPLAIN:
        start = statement.explain.body_start
        executed = prepared_statements.expand_explained_execute(context, statement.text, start, parameters)
        if executed is not None:
            statement, parameters = statement.with_text(executed[0]), executed[1]
    transaction = transactions.explicit
    is_on_primary = transaction is not None and (
        _needs_primary(transaction) or context.nodes.at_primary.transaction is transaction
    )
    try:
        destination = resolve_destination(context, cluster, statement, is_there=is_on_primary)
    except OperationalError as error:
        if not is_no_primary_error(error) or not can_read_on_primary(context, cluster, statement):
            raise
        return _forward(context, cluster, statement, parameters)
    if destination is Destination.PRIMARY:
        if transaction is not None and not is_on_primary:
            transaction.check_may_write(statement.kind.value.upper())
        return _forward_write(context, cluster, statement, parameters)
    if (declined := unless_optional(context)) is not None:
        return declined
    _reject_sequence_use(context, statement)
    if is_on_primary and destination is Destination.READ:
        if statement.kind in _FORWARDABLE_READS:
            return _forward(context, cluster, statement, parameters)
        return _fill_from_primary(context, cluster, statement, parameters, run_here)
    if transaction is not None and is_on_primary and transaction.isolation is not Isolation.READ_COMMITTED:
        # The transaction's first statement fixes its snapshot.
        context.nodes.at_primary.begin(context.session, cluster, transaction)
    return run_here(context, statement, parameters)


def _needs_primary(transaction: Transaction) -> bool:
    """Return whether a transaction needs locks, which are effective only on the primary."""
    return not transaction.read_only or transaction.isolation is Isolation.SERIALIZABLE


def _forward_write(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters
) -> Result:
    """Run a write on the primary, sending along any rows that it reads from local sources such as files."""
    if (uploaded := context.connections.uploaded_rows) is not None and uploaded.in_memory is not None:
        result = _forward_batch(context, cluster, statement, parameters, uploaded)
        if result.tag != NO_BATCH or uploaded.is_optional or statement.kind is not StatementKind.INSERT:
            return result
    if statement.kind is StatementKind.COPY_FROM:
        # The table's definition determines which columns the file fills.
        context.nodes.reads.wait_for_schema(cluster)
    fed: Result | None = None
    if statement.kind in _WITH_SOURCE_QUERY and statement.may_read_text_files:
        permission.authorize(context, statement)
        with reading_files(context, statement, parameters) as (readable, given):
            fed = _forward_with_local_rows(context, cluster, readable, given)
    elif statement.kind in _WITH_SOURCE_QUERY:
        fed = _forward_with_local_rows(context, cluster, statement, parameters)
    return fed if fed is not None else _forward(context, cluster, statement, parameters)


def _forward_batch(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, uploaded: UploadedRows
) -> Result:
    """Run a write on the primary with rows that are in memory, or return the tag `NO_BATCH` without an effect."""
    at_primary, transaction = context.nodes.at_primary, context.connections.transactions.explicit
    has_own_tables = context.temporaries.frames or not context.temporaries.names.isdisjoint(
        identifiers(statement.text)
    )
    if has_own_tables or not at_primary.open(context.session, cluster).has_batch_requests:
        return Result((), NO_BATCH)
    if transaction is not None:
        at_primary.begin(context.session, cluster, transaction)
        at_primary.has_only_read = False
    at_primary.upload_rows(context.session, cluster, slice_batch(uploaded.in_memory, CHUNK_BYTES))
    context.nodes.reads.record_write()
    result = at_primary.execute(
        context.session,
        cluster,
        Execute(statement.text, parameters, uploaded.hints),
        wants=context.returning_as_arrow,
    )
    if uploaded.row_counts is None:
        return result
    uploaded.row_counts += [count for (count,) in result.fetchall()]
    return Result((), result.tag, rowcount=sum(filter(None, uploaded.row_counts)))


def _forward_with_local_rows(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters
) -> Result | None:
    """Run a write on the primary with rows that only this node has, or return None if it needs no such rows."""
    is_file = statement.kind is StatementKind.COPY_FROM
    fed = split_off_query(context, statement, parameters)
    if fed is None or not (is_file or _reads_only_here(context, cluster, fed.query)):
        return None
    permission.authorize(context, statement)  # The primary cannot see where the rows come from.
    fill_system_tables(context.gateway, fed.query)
    query, values = fed.query, fed.query_parameters
    if (
        not context.call.is_secured
        and (secured := apply_policies(context, Statement(query), values)) is not None
    ):
        query, values = secured.statement.text, secured.parameters
    rows = Source(INPUT_ROWS, rewrite_current_setting(query), values)
    rest = statement.with_text(storing_sql(context, statement, fed))
    if not is_file:
        return _forward(context, cluster, rest, fed.rest_parameters, [rows])
    from ...dml.copy_from import reporting_rejects

    with reporting_rejects(context.gateway, context.connections, statement.numbered, parameters):
        result = _forward(context, cluster, rest, fed.rest_parameters, [rows])
    result.tag = f"COPY {result.rowcount}"
    return result


def _reads_only_here(context: Context, cluster: Cluster, query: str) -> bool:
    """Return whether a query reads only node-local data, waiting for recent DDL only if it seems to.

    A query that the primary can read itself is therefore forwarded even if a full disk keeps this replica from catching
    up. A load of the client's data does not wait for rows, of which its own earlier loads may have left many to replay.
    """
    if not reads_only_here(context, query):
        return False
    context.nodes.reads.wait_for_schema(cluster)
    if not reads_only_client_data(context, query):
        context.nodes.reads.wait(cluster)
    return reads_only_here(context, query)


def _fill_from_primary(
    context: Context,
    cluster: Cluster,
    statement: Statement,
    parameters: Parameters,
    run_here: Handler,
) -> Result:
    """Run a write's source query in the transaction on the primary, and store its rows on this node.

    The target is a temporary or attached table. Raises NotSupportedError unless this is INSERT … SELECT or CREATE TABLE
    AS.
    """
    fed = split_off_query(context, statement, parameters) if statement.kind in _WITH_SOURCE_QUERY else None
    if fed is None or statement.kind is StatementKind.COPY_FROM:
        raise _local_read_error(statement)
    rest = statement.with_text(storing_sql(context, statement, fed))
    read = _forward(context, cluster, Statement(fed.query), fed.query_parameters)
    with read.fetch_record_batch() as rows:
        return with_uploaded_rows(context, rows, partial(run_here, context, rest, fed.rest_parameters))


def _forward(
    context: Context,
    cluster: Cluster,
    statement: Statement,
    parameters: Parameters,
    sources: list[Source] | None = None,
) -> Result:
    """Run a statement on the primary, in the session's transaction if it has one.

    `sources` are the local rows that it reads. If it is None, they are found from the statement's text.
    """
    sql = statement.text
    at_primary, transaction = context.nodes.at_primary, context.connections.transactions.explicit
    if statement.kind is StatementKind.ACCESS:
        sql = with_verifiers(sql)
    if statement.kind is StatementKind.LOCK:
        sql = locks.with_token(context, sql)
    if transaction is not None:
        at_primary.begin(context.session, cluster, transaction)
        at_primary.has_only_read &= statement.kind in _ONLY_READS
        at_primary.has_run_ddl |= statement.kind in CATALOG_CHANGES
    execute = partial(at_primary.execute, context.session, cluster, wants=context.returning_as_arrow)
    is_harmless = statement.kind in _SAFE_TO_RETRY
    sources = sources_of(context, sql) if sources is None else sources
    with shipped_to_primary(context, cluster, sources):
        if not is_harmless:
            at_primary.open(context.session, cluster)
            context.nodes.reads.record_write()
        result = execute(sql, parameters, is_harmless=is_harmless)
        if result.streaming and transaction is None:
            if not result.keep(BATCH_ROWS):
                result.move(context.gateway.scratch.path)  # The next statement may not go to the primary.
            result.check()  # The client has seen no rows yet, so the statement can still be retried.
    if statement.kind in (StatementKind.LOCK, StatementKind.ADVISORY):
        return _with_locks_counted(context, statement.with_text(sql), result)
    if statement.kind in CATALOG_CHANGES or statement.kind is StatementKind.ADMIN:
        _wait_for_ddl(context, cluster)
        if at_primary.has_run_ddl and changed_distributed_tables(context.gateway.catalog):
            at_primary.handed_over = transaction
    return result


def _wait_for_ddl(context: Context, cluster: Cluster) -> None:
    """Wait until this replica has applied the DDL, so that local catalog reads see it at any consistency level."""
    with suppress(OperationalError):
        retry_during_failover(
            partial(cluster.wait_readable, Consistency.STRONG, ATTEMPT_WAIT_S),
            context.settings.failover_timeout_s,
            cluster,
        )


def _transact(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result:
    """Run transaction control on a replica. A transaction begins on the primary with its first statement there."""
    transactions, at_primary = context.connections.transactions, context.nodes.at_primary
    transaction = transactions.explicit
    here = partial(run_here, context, statement, parameters)
    if parameters is not None:
        return here()
    command = statement.control
    if transaction is None:
        ends_prepared = isinstance(command, EndPrepared)
        return _forward(context, cluster, statement, None) if ends_prepared else here()
    if isinstance(command, Prepare) and transaction.state is State.ACTIVE and transaction.failure is None:
        return _prepare(context, cluster, statement, transaction)
    if isinstance(command, HoldSnapshot) and command.is_on:
        context.nodes.reads.wait(cluster)
    if (
        isinstance(command, SetConstraints | HoldSnapshot)
        and transaction.is_open
        and _needs_primary(transaction)
    ):
        at_primary.begin(context.session, cluster, transaction)
        at_primary.has_only_read &= isinstance(command, HoldSnapshot)
    if at_primary.transaction is not transaction:
        return here()
    match command:
        case Commit() if transaction.state is State.ACTIVE and transaction.failure is None:
            return _commit(context, cluster, here)
        case Commit() | Rollback() | Prepare():
            at_primary.roll_back(context.session)
        case Savepoint() | Release() | RollbackTo() | SetTransaction() | SetConstraints() | HoldSnapshot():
            if not (isinstance(command, RollbackTo) and transaction.is_open):
                transactions.check_usable()
            at_primary.execute(
                context.session, cluster, statement.text, wants=context.returning_as_arrow
            ).close()
    if at_primary.has_run_ddl and isinstance(command, Commit | Rollback | Prepare | RollbackTo):
        _wait_for_ddl(context, cluster)
    return here()


def _commit(context: Context, cluster: Cluster, here: Callable[[], Result]) -> Result:
    """Commit on the primary, which decides the outcome, and then end the local counterpart."""
    transactions = context.connections.transactions
    context.nodes.reads.record_write()
    try:
        is_committed = context.nodes.at_primary.end(context.session, cluster, "COMMIT") == "COMMIT"
    except BaseException:
        transactions.roll_back()
        raise
    if not is_committed:
        transactions.fail()
    with interruption.uninterruptible():  # A commit on the primary can no longer be canceled.
        return here()


def _prepare(context: Context, cluster: Cluster, statement: Statement, transaction: Transaction) -> Result:
    """Run PREPARE TRANSACTION on the primary. The local counterpart ends whatever the outcome."""
    transactions, at_primary = context.connections.transactions, context.nodes.at_primary
    try:
        if at_primary.transaction is not transaction:
            if transactions.shared.is_tied_to_node(transaction):
                raise primary_changed()  # It was begun while this node was the primary.
            # It has only read, and on this node: the primary prepares another one like it.
            transactions.roll_back()
            twin = transactions.begin(transaction.isolation, read_only=transaction.read_only)
            at_primary.begin(context.session, cluster, twin)
        context.nodes.reads.record_write()
        tag = at_primary.end(context.session, cluster, statement.text)
        if tag != "ROLLBACK":
            transactions.commit()  # It has changed nothing here.
        return Result((), tag)
    finally:
        transactions.roll_back()


def _with_locks_counted(context: Context, statement: Statement, result: Result) -> Result:
    """Record the session-level locks that a statement took or released on the primary, and return its result."""
    at_primary = context.nodes.at_primary
    if statement.kind is StatementKind.LOCK:
        lock = statement.lock
        if isinstance(lock, LockResource) and lock.ttl_ms is not None:
            rows = result.fetchall()
            context.session.lock_tokens[lock.name] = rows[0][0]
            return Result(result.columns, result.tag, rows=rows, rowcount=1)
        if isinstance(lock, UnlockResource) and lock.token is not None:
            context.session.lock_tokens.pop(lock.name, None)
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


def _reject_sequence_use(context: Context, statement: Statement) -> None:
    """Reject a statement that would draw from a sequence on this replica. Only the primary knows the next value."""
    is_definition = statement.kind is StatementKind.CREATE_TABLE and statement.create_table.query is None
    may_advance = catalog_names(context.gateway).may_advance
    if statement.kind in _NO_LOCAL_SEQUENCE_USE or (is_definition and statement.is_temporary):
        return
    if not any(map(may_advance, (statement.text, *used_defaults(context, statement)))):
        return
    if statement.kind is StatementKind.PREPARED and statement.verb != "EXECUTE":
        return
    raise NotSupportedError(
        "cannot allocate sequence values in this statement on a replica",
        hint="Fetch the value first with SELECT nextval('name'), which works on every node.",
    )


def _local_read_error(statement: Statement) -> NotSupportedError:
    """Return the error for a statement that must read tables here while its transaction is on the primary."""
    return NotSupportedError(
        f"{statement.kind.value.upper()} cannot read tables on this node because the transaction runs on the "
        "primary",
        hint="Run it before BEGIN, or use a READ ONLY transaction, which runs on this node.",
    )
