"""A statement that uses distributed tables runs on the node that coordinates it.

Queries are handled in this package. Writes, locks and DDL go to the common executor (`dml`, `ddl`),
for which this module provides a transaction that commits in the groups. A statement that was planned with an outdated
schema is retried if it has had no effect, and fails otherwise.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from ...commands.files.input_files import reading_files
from ...commands.transactions import own_transaction
from ...commands.utility import database_maintenance
from ...ddl import ddl
from ...ddl.column_backfill import backfill_steps
from ...dml.batch_routing import names_rows_by_value
from ...dml.listed_rows import unless_optional
from ...errors import Error, Notice, ProgrammingError, Reason, SerializationError
from ...executor.admission import admit, is_scan
from ...executor.context import Context, Handler
from ...executor.layout_changes import MovedError
from ...executor.queries.row_numbers import with_rowids
from ...executor.remote.failover_wait import no_primary_error
from ...executor.remote.group_sessions import GroupSessions, groups_of, is_node_unavailable
from ...executor.remote.session import unknown_outcome
from ...executor.remote.stale_plans import MovedPlanError, OutdatedPlanError
from ...executor.used_tables import lock_used
from ...gateway.results.result import Result
from ...gateway.schema.user_types import inline_user_types
from ...gateway.settings.setting_macros import as_written, rewrite_current_setting
from ...parser.classify import StatementKind
from ...parser.isolation import Isolation
from ...parser.parameters import parameters_in
from ...parser.statement import Statement
from ...tasks import complete
from ...types import Parameters
from ..forwarding.destination import CATALOG_CHANGES
from .connections.fan_out import run_in_parallel
from .connections.metadata_group import is_primary
from .ddl import schema_changes
from .ddl.fence import fenced, fenced_tables
from .ddl.group_ddl import DistributedDdl, affected_tables
from .ddl.pacing import paced
from .explain import explain
from .footprint import Footprint, footprint_of
from .names.named_tables import EXPLAINS, distributed_tables_of
from .queries import query_execution
from .queries.query_sinks import run_with_buffered_query
from .queries.remote_rows import localized, run_listing
from .routing import can_coordinate, runs_insert_query_here
from .serial_keys import with_serial_keys
from .transactions import commit_driver, transaction_control


def run(context: Context, statement: Statement, parameters: Parameters, run_here: Handler) -> Result | None:
    """Run a statement that uses distributed tables, or return None if it uses none.

    `run_here` passes a statement to the local executor.
    """
    if statement.kind is StatementKind.TRANSACTION:
        is_ours = parameters is None and transaction_control.involves_groups(context, statement)
        return transaction_control.transact(context, statement) if is_ours else None
    if not context.gateway.catalog.grouped:
        return None
    if (footprint := footprint_of(context, statement)) is not None:
        return _write(context, statement, parameters, footprint, run_here) if footprint.distributed else None
    if (
        statement.kind in CATALOG_CHANGES
        and (result := _run_ddl(context, statement, parameters, run_here)) is not None
    ):
        return result
    if (verb := database_maintenance(statement)) in ("VACUUM", "CHECKPOINT"):
        result = run_here(context, statement, parameters)
        _maintain_groups(context, verb)
        return result
    reading = statement.with_text(rewrite_current_setting(statement.text))
    if (result := _read(context, reading, parameters, run_here)) is not None and reading is not statement:
        result.columns = as_written(result.columns)
    return result


def _maintain_groups(context: Context, verb: str) -> None:
    """Run CHECKPOINT or VACUUM on each group's primary. No commit depends on it, so an unreachable one is skipped."""
    sessions = context.nodes.in_groups()

    def maintain(group: str) -> None:
        try:
            sessions.execute(group, verb, is_harmless=True).close()
        except Error as error:
            if not is_node_unavailable(error) or group in sessions.begun:
                raise
            message = f'skipped the {verb.lower()} of replication group "{group}", which is unreachable'
            context.notices.append(Notice(message, "01000", detail=error.message, severity="WARNING"))

    run_in_parallel(maintain, groups_of(context.session))


def _read(context: Context, statement: Statement, parameters: Parameters, run_here: Handler) -> Result | None:
    """Run a query or other non-writing statement on distributed tables; return None if it uses none."""
    found = distributed_tables_of(context, statement)
    if not found:
        return None
    context.connections.transactions.check_usable()
    admit(context, statement)
    statement = statement.with_text(inline_user_types(context.gateway, statement.text))
    transactions = context.connections.transactions
    if locks_tables_here(context) and not transactions.open().isolation.has_statement_snapshots:
        lock_used(context, statement, reads=True)
        if context.gateway.catalog.version != transactions.definitions.admitted_version:
            raise MovedError  # The statement may name other tables by now.
    found, sessions = schema_changes.wait_until_applied(context, found), context.nodes.in_groups()
    sessions.planned.add(found)
    if statement.kind is StatementKind.CHECKPOINT:
        groups = sorted(set(found[0].groups))
        with context.connections.reporting_progress() as report:
            for done, group in enumerate(groups):
                report(done / len(groups))
                sessions.execute(group, statement.text, parameters).close()
        return Result((), statement.verb)
    if statement.kind in (StatementKind.COPY_TO, StatementKind.CREATE_TABLE):
        return run_with_buffered_query(context, statement, parameters)
    with handling_group_errors(context, sessions, statement, writes=False):
        if statement.kind in EXPLAINS:
            return explain(context, sessions, found, statement, parameters)
        if (listed := run_listing(context, statement.text, parameters)) is not None:
            return listed
        if statement.kind is not StatementKind.QUERY:
            with localized(context, statement, parameters, None) as text:
                return run_here(context, statement.with_text(text), parameters_in(text, parameters))
        statement = statement.with_text(with_rowids(context, statement.text))
        if not statement.may_read_text_files:
            return query_execution.run_query(context, sessions, found, statement.text, parameters)
        with reading_files(context, statement, parameters) as (readable, given):
            return query_execution.run_query(context, sessions, found, readable.text, given)


def _write(
    context: Context, statement: Statement, parameters: Parameters, footprint: Footprint, run_here: Handler
) -> Result:
    """Coordinate DML or a locking statement, and commit in the groups if no transaction was open.

    It first waits for pending schema changes, and raises MovedError if the catalog has changed.
    """
    transactions, sessions = context.connections.transactions, context.nodes.in_groups()
    transactions.check_usable()
    is_remote = footprint.locks_remote and not (footprint.locks_local or footprint.has_steps)
    is_one_step = is_remote and context.settings.default_isolation is not Isolation.SERIALIZABLE
    if not is_one_step and (declined := unless_optional(context)) is not None:
        return declined
    if is_one_step and is_scan(context, statement) and names_rows_by_value(context, statement, parameters):
        context.session.activity.pass_admission()  # As on one server, a change batch does not queue behind scans.
    admit(context, statement)
    if runs_insert_query_here(context, statement, footprint):
        return run_with_buffered_query(context, statement, parameters)
    if not can_coordinate(context, statement, footprint):  # The primary or the schema has just changed.
        raise no_primary_error("this write to a distributed table must run on the primary")
    if transactions.current is None and _needs_transaction_block(context, statement, footprint):
        return _run_in_block(context, statement, parameters)
    # Finishing a schema change takes the lock.
    found = schema_changes.wait_until_applied(context, list(footprint.distributed))
    if locks_tables_here(context):
        lock_used(context, statement)  # DDL waits for the transaction, as on one server.
        found = schema_changes.wait_until_applied(context, found)
    if context.gateway.catalog.version != transactions.definitions.admitted_version:
        raise MovedError  # The footprint may have changed in the meantime.
    sessions.planned.add(found, writes=True)
    was_remote, is_outermost = transactions.is_remote, transactions.current is None
    transactions.is_remote = is_remote
    try:
        with (
            handling_group_errors(context, sessions, statement, writes=True),
            transactions.changing(statement.text) as transaction,
        ):
            if statement.kind is not StatementKind.INSERT or not (
                is_remote and context.gateway.catalog.sequences
            ):
                result = run_here(context, statement, parameters)
            else:
                transaction.check_may_write("INSERT")
                result = with_serial_keys(
                    context, statement, lambda keyed: run_here(context, keyed, parameters)
                )
            if is_outermost:
                complete(commit_driver.commit_groups(context, sessions, transaction))
            return result
    finally:
        transactions.is_remote = was_remote


def locks_tables_here(context: Context) -> bool:
    """Return whether the transaction locks distributed tables on this node as well as in their groups.

    A transaction that began on a replica does not: DDL that has locked them here may be waiting for it in a group.
    """
    transaction = context.connections.transactions.explicit
    if transaction is None or not is_primary(context):
        return False
    return transaction.keeps_definitions or not context.nodes.in_groups().changed


def _needs_transaction_block(context: Context, statement: Statement, footprint: Footprint) -> bool:
    """Return whether a write needs a transaction block.

    It does if it must see its own earlier steps, also commit locally, or lock what it reads.
    """
    if statement.kind is StatementKind.LOCK or footprint.is_known:
        return False
    return (
        footprint.has_steps
        or (footprint.locks_local and footprint.locks_remote)
        or context.settings.default_isolation is Isolation.SERIALIZABLE
        or (statement.kind is StatementKind.TRUNCATE and statement.restarts_identity)
    )


def _run_in_block(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run an autocommit statement inside a transaction block of its own, which spans the groups."""
    is_serializable = context.settings.default_isolation is Isolation.SERIALIZABLE
    with own_transaction(context, Isolation.SERIALIZABLE if is_serializable else Isolation.READ_COMMITTED):
        context.nodes.in_groups().adopted = context.connections.transactions.current
        return context.run(statement.written, parameters)


@contextmanager
def handling_group_errors(
    context: Context, sessions: GroupSessions, statement: Statement, *, writes: bool
) -> Iterator[None]:
    """Wrap a statement so that an error rolls back its work in the groups and is translated for the client.

    Nothing is rolled back if a savepoint can recover. Raises MovedError if the statement should be planned again.
    """
    transactions = context.connections.transactions
    try:
        with _blaming_ddl(sessions) if writes else nullcontext():
            yield
    except BaseException as error:
        if _can_retry(context, sessions, statement, error):
            raise MovedError from None
        if not transactions.can_roll_back_to_savepoint(error):
            sessions.roll_back()  # The local transaction can only be rolled back now, too.
        if isinstance(error, Error) and error.sqlstate == "08006":
            raise _connection_loss_error(
                error, may_have_committed=writes and transactions.explicit is None
            ) from None
        if (
            isinstance(error, OutdatedPlanError)
            and transactions.current is None
            and not context.connections.reads_once(statement.text)
        ):
            sessions.planned.forget()
            raise MovedError from None
        raise


@contextmanager
def _blaming_ddl(sessions: GroupSessions) -> Iterator[None]:
    """Report a write's bind error as a serialization failure if DDL has changed its table in the meantime.

    A group cannot refuse uploaded rows that have waited behind DDL. The error aborts its part of the transaction, so
    the statement can be replanned only if no earlier one has used a group.
    """
    is_first = not sessions.begun
    try:
        yield
    except ProgrammingError:
        try:
            sessions.planned.check()
        except OutdatedPlanError as outdated:
            if not is_first:
                raise SerializationError(outdated.message, hint=outdated.hint) from None
            sessions.roll_back()
            raise
        raise


def _can_retry(context: Context, sessions: GroupSessions, statement: Statement, error: BaseException) -> bool:
    """Return whether a statement can be retried because its tables have moved, and if so, clean up after it."""
    # A group refuses a table that DDL has changed since the snapshot, which may be that of this statement alone.
    is_redefined = isinstance(error, Error) and error.reason_code is Reason.CONCURRENT_DDL
    if not isinstance(error, MovedError | MovedPlanError) and (not is_redefined or sessions.holds_snapshot):
        return False
    transaction = context.connections.transactions.current
    has_taken_rows = not isinstance(error, MovedError) and context.connections.reads_once(statement.text)
    is_untouched = transaction is None or (
        transaction.isolation.has_statement_snapshots and not sessions.planned.has_changed_rows
    )
    if has_taken_rows or not is_untouched:
        if isinstance(error, MovedError):
            sessions.roll_back()
            raise SerializationError(error.message, hint="Retry the transaction.")
        return False
    if transaction is None:
        sessions.roll_back()
    sessions.planned.forget()
    return True


def _connection_loss_error(error: Error, *, may_have_committed: bool) -> Error:
    """Return the client's error for a lost connection to a group. The client's own connection is intact."""
    if may_have_committed:
        return unknown_outcome(error, "40003")
    return SerializationError(
        "transaction aborted: lost the connection to a replication group",
        hint="Nothing was committed. Retry the transaction.",
    )


def _run_ddl(
    context: Context, statement: Statement, parameters: Parameters, run_here: Handler
) -> Result | None:
    """Run DDL that affects distributed tables, their constraints or triggers. Return None for other DDL."""
    found, to_fence = affected_tables(context, statement), fenced_tables(context, statement)
    if not found and not to_fence:
        return None
    context.connections.transactions.check_usable()
    context.nodes.in_groups().planned.forget()
    steps = backfill_steps(context, statement) if statement.kind is StatementKind.ALTER else None
    is_autocommit = context.connections.transactions.explicit is None
    keys = [distributed.table.key for distributed in (*found, *to_fence)]
    with paced(context.gateway.coordinator, keys) if is_autocommit else nullcontext():
        if is_autocommit and (
            to_fence or steps or schema_changes.needs_transaction(found[0].table, statement.text)
        ):
            if steps is None:
                ddl.check(context, statement, parameters)
            return _run_in_block(context, statement, parameters)
        if steps is not None:
            return steps()
        with fenced(context, statement, to_fence):
            in_groups = DistributedDdl(context, statement, found, is_fenced=bool(to_fence)) if found else None
            return run_here(context.with_group_ddl(in_groups), statement, parameters)
