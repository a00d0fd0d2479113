"""Decides whether a statement that has run out of memory is retried.

DuckDB fails whichever statement allocates next once its pool is full, which need not be the one that has filled it. An
autocommit statement is therefore retried for a short time while other statements are running.
"""

from __future__ import annotations

import time

from .. import interruption
from ..adapter.error_monitor import OUT_OF_MEMORY
from ..errors import Error, QueryCanceledError
from ..executor.context import Context
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.statement import Statement

RETRY_S, RETRY_CPU_S = 30.0, 0.5
"""Retries stop after this much elapsed or CPU time, since a statement that has worked longer may be the cause."""
_PAUSE_S, _MAX_PAUSE_S = 0.05, 1.0
REPEATABLE = ROW_WRITES | {StatementKind.QUERY}


def may_retry(context: Context, statement: Statement, error: Error) -> bool:
    """Return whether to retry a statement that ran out of memory.

    If concurrent statements may free some, this pauses first. Raises errors.Error.
    """
    if error.sqlstate != OUT_OF_MEMORY or isinstance(error, QueryCanceledError):
        return False
    gateway, running = context.gateway, interruption.current()
    # The statement may have left index blocks in the pool.
    has_more_memory = gateway.transactions.memory.adjust()
    if (
        running is None
        or running.was_decided
        or not error.is_undone
        or not (is_repeatable(context, statement) or _is_cheap_setting(context, statement))
    ):
        return False
    if has_more_memory:
        return True
    # A coordinator does not see what else runs in the groups that get its rows.
    is_distributed_load = gateway.catalog.grouped and context.connections.uploaded_rows is not None
    has_concurrent = is_distributed_load or any(
        other is not running and other.is_executing for other in gateway.sessions.statements()
    )
    if not has_concurrent or running.cpu_s > RETRY_CPU_S or time.monotonic() - running.began_s > RETRY_S:
        return False
    # Each attempt of a distributed load is costly, so short pauses would use up its CPU time within two seconds.
    backoff_s = min(time.monotonic() - running.began_s, _MAX_PAUSE_S) if is_distributed_load else 0
    time.sleep(max(_PAUSE_S, backoff_s))
    running.check()
    return True


def _is_cheap_setting(context: Context, statement: Statement) -> bool:
    """Return whether a statement is an autocommit SET that may be retried after running out of memory.

    Logins run such statements. A SET of `memory_limit` does not qualify, since its value may be unreachable.
    """
    is_autocommit = context.connections.transactions.current is None
    return (
        is_autocommit and statement.kind is StatementKind.SETTING and "memory" not in statement.text.lower()
    )


def is_repeatable(context: Context, statement: Statement) -> bool:
    """Return whether a statement can be rerun: it is an autocommit query or DML, and reads no one-shot input."""
    is_autocommit = context.connections.transactions.current is None
    return statement.kind in REPEATABLE and is_autocommit and not reads_once(context, statement)


def reads_once(context: Context, statement: Statement) -> bool:
    """Return whether a statement may consume its input: uploaded rows, a Python stream or a pipe."""
    return (
        context.connections.reads_once(statement.written)
        or bool(context.temporaries.frames)
        or statement.may_read_text_files
    )
