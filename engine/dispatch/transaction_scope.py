"""This stage makes a statement a part of its session's transaction, which any error aborts."""

from __future__ import annotations

from contextlib import suppress

from ..commands import admin_commands
from ..dml import temporary
from ..errors import Error, IntegrityError, OperationalError, ProgrammingError, SerializationError
from ..executor import layout_changes
from ..executor.context import Context, Handler
from ..executor.privileges import permission
from ..executor.remote.failover_wait import ATTEMPT_WAIT_S
from ..gateway.results.result import Result
from ..gateway.services.access_control import LOGIN_REVOKED
from ..parser.consistency import Consistency
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..transactions.transaction import State
from ..types import Parameters


def join_transaction(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement in the session's transaction, which is marked as failed if the statement or its result fails.

    The transaction's snapshot is taken or checked first.
    """
    own = context.connections.transactions
    try:
        temporary.refresh_temporaries(context)
        if own.explicit is None or own.explicit.state is State.ACTIVE:
            context.session.variables.prepare_for(statement.written)
        _take_group_snapshot(context, statement)
        if own.snapshots.is_held:
            layout_changes.check_snapshot(context, statement)
        result = proceed(context, statement, parameters)
    except layout_changes.MovedError:
        raise
    except BaseException as error:
        if (clearer := abort_for(context, statement, error)) is not None:
            raise clearer from None
        raise
    abort_on_error(context, result)
    return result


def abort_on_error(context: Context, result: Result) -> None:
    """Have the open transaction marked as failed if fetching a statement's rows fails before it ends."""
    own = context.connections.transactions
    if (transaction := own.explicit) is not None and result.streaming:
        result.on_error = lambda error: _abort(context, error) if own.explicit is transaction else None


def abort_for(context: Context, statement: Statement, error: BaseException) -> Error | None:
    """Mark the open transaction as failed after a statement's error, and return a clearer error or None.

    The transaction is also rolled back, unless a savepoint can still recover it.
    """
    _abort(context, error)
    return _clarify_error(context, statement, error)


def _take_group_snapshot(context: Context, statement: Statement) -> None:
    """Give a REPEATABLE READ transaction its snapshot of the groups at its first statement, whatever that reads."""
    transaction, gateway = context.connections.transactions.explicit, context.gateway
    if transaction is None or not transaction.is_open:
        return
    is_held = context.nodes.groups is not None and context.nodes.groups.holds_snapshot
    if not (is_held or transaction.isolation is Isolation.REPEATABLE_READ) or statement.reads_nothing:
        return
    if is_held:
        # Imported lazily: few databases have groups.
        from ..cluster.distributed.routing import release_snapshot_for

        release_snapshot_for(context, statement)
    elif gateway.catalog.grouped and gateway.groups is not None and not context.client.node:
        from ..cluster.distributed.transactions.transaction_control import before_statement

        before_statement(context, transaction, statement)
    else:
        transaction.left_out = frozenset()


def _abort(context: Context, error: BaseException) -> None:
    """Mark the open transaction as failed, and roll it back everywhere unless a savepoint can still recover it."""
    context.connections.transactions.fail(error)
    if context.nodes.groups is not None:
        from ..cluster.distributed.transactions.transaction_control import after_failure

        after_failure(context)


def _clarify_error(context: Context, statement: Statement, error: BaseException) -> Error | None:
    """Return a clearer error for a failed statement, or None to keep the original.

    The original may gain details in place, such as the violated constraint or the unavailable shards.
    """
    if isinstance(error, IntegrityError) and error.violated is None:
        from ..gateway.constraints import violations  # Imported lazily: constraint violations are rare.

        with suppress(Error):
            violations.annotate_violation(context.gateway, statement.written, error)
    if isinstance(error, IntegrityError):
        permission.hide_values(context, error)
    if isinstance(error, Error) and error.sqlstate == "57P03" and context.gateway.catalog.grouped:
        from ..cluster.distributed.names.unavailable_shards import add_missing_shards

        add_missing_shards(context, statement, error)
    if isinstance(error, SerializationError) and _was_user_dropped(context):
        return OperationalError(LOGIN_REVOKED, sqlstate="57P01")
    if isinstance(error, RecursionError):
        return ProgrammingError(
            "statement is too deeply nested",
            sqlstate="54001",
            hint="Put long lists into a table, or split the statement.",
        )
    clearer = admin_commands.suggest_command(statement.written, error)
    if clearer is None and isinstance(error, Error) and error.sqlstate == "42P01":
        from .suggestions import suggest_table  # Imported lazily: it loads difflib.

        return suggest_table(context, error)
    return clearer


def _was_user_dropped(context: Context) -> bool:
    """Return whether the session's user was dropped. The primary may disconnect it before this replica knows why."""
    cluster = context.gateway.cluster
    if cluster is None or cluster.is_primary or not context.client.identity:
        return False
    with suppress(Error):
        cluster.wait_readable(Consistency.STRONG, ATTEMPT_WAIT_S, only_definitions=True)
    return context.gateway.access.is_lost(context.client)
