"""Retries a statement after certain failures, provided that it has had no effect.

The stage `retry` repeats it after a change of layout, a deadlock or a lack of memory. A cached plan never retries, but
leaves the statement to the pipeline. Only a restart of DuckDB needs a new statement, since the session must reconnect.
"""

from __future__ import annotations

from functools import partial

from .. import interruption
from ..errors import DeadlockError, Error, OperationalError, QueryCanceledError
from ..executor import admission, fencing, layout_changes
from ..executor.context import Context, Handler
from ..executor.statement_state import Attempt
from ..gateway.results.result import Result
from ..interruption import RetryCost, Running
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import Parameters
from . import out_of_memory
from .routing import check_is_local

_VOLUNTARY_RETRIES, _DEADLOCK_RETRIES = 4, 8
"""After so many lost deadlocks, a statement is no longer the preferred victim, and no longer retried."""
_REPEATABLE_TOO = frozenset({StatementKind.TRUNCATE, StatementKind.ROW_LOCKS, StatementKind.EXPLAIN})


def retry(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run the later stages, repeating a statement that a concurrent event has ended without effect."""
    activity = context.session.activity
    outer, deadlocks = activity.attempt, 0
    if outer is not None:
        admission.enter_nested(context, outer.statement)
    running = (
        interruption.current() if outer is None and context.connections.transactions.current is None else None
    )
    if running is not None:
        running.retry_cost = partial(_retry_cost, context, statement, running)
    try:
        while True:
            try:
                _begin_attempt(context, statement)
                return proceed(context, statement, parameters)
            except layout_changes.OutdatedTranslationError:
                raise
            except layout_changes.MovedError:
                interruption.allow_cancel()
            except OperationalError as error:
                if (
                    running is not None
                    and deadlocks < _DEADLOCK_RETRIES
                    and _is_silent_victim(context, statement, running, error)
                ):
                    running.reset_cancel(DeadlockError.sqlstate)
                    if context.nodes.groups is not None:
                        context.nodes.groups.planned.forget()
                    if (deadlocks := deadlocks + 1) == _VOLUNTARY_RETRIES:
                        running.retry_cost = None
                elif outer is not None or not out_of_memory.may_retry(context, statement, error):
                    raise
            if outer is None and context.connections.uploaded_rows is not None:
                context.connections.uploaded_rows.rewind()
    finally:
        activity.enter(outer)
        if running is not None:
            running.retry_cost = None


def is_left_to_pipeline(error: Error) -> bool:
    """Return whether a failover or a restart has ended the cached plan of an autocommit statement without effect."""
    return (
        error.is_undone
        and error.sqlstate in ("40001", "25P02", "57P03")
        and not isinstance(error, QueryCanceledError)
    )


def may_follow_restart(context: Context, sql: str, error: QueryCanceledError) -> bool:
    """Return whether an autocommit statement that a restart of DuckDB has canceled may run on the new instance."""
    return error.sqlstate == "40001" and out_of_memory.is_repeatable(context, Statement(sql))


def _retry_cost(context: Context, statement: Statement, running: Running) -> RetryCost:
    """Return what it would cost to abort an autocommit statement now."""
    if running.was_decided or out_of_memory.reads_once(context, statement):
        return RetryCost.CLIENT
    if statement.kind in out_of_memory.REPEATABLE or statement.kind in _REPEATABLE_TOO:
        return RetryCost.STATEMENT
    return RetryCost.DDL if statement.verb in ("CREATE", "ALTER", "DROP", "COMMENT") else RetryCost.CLIENT


def _is_silent_victim(context: Context, statement: Statement, running: Running, error: Error) -> bool:
    """Return whether an autocommit statement has lost a deadlock, has left no trace, and can run again."""
    # A group reports a cancel that the deadlock detector has caused like any other.
    is_deadlock = (running.error or error).sqlstate == DeadlockError.sqlstate
    return (
        is_deadlock
        and error.is_undone
        and context.connections.transactions.current is None
        and _retry_cost(context, statement, running) is not RetryCost.CLIENT
    )


def _begin_attempt(context: Context, statement: Statement) -> None:
    """Wait out any resharding cutover of a statement's tables, and record the shard layout's version.

    A request from a node with a stale catalog is refused. That does not abort the transaction.
    """
    resharding = context.gateway.catalog.resharding
    layout = layout_changes.wait(context, statement) if resharding.closed else resharding.layout
    context.session.activity.enter(Attempt(layout, statement, context.call))
    if context.settings.catalog_version is not None or context.settings.switches is not None:
        fencing.check(context.session, statement)
    if context.client.node and context.connections.transactions.explicit is not None:
        check_is_local(context, statement)
