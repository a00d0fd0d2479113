"""What follows when a statement runs out of memory.

DuckDB fails whichever statement allocates next once its pool is full, which need not be the one that has filled it. An
autocommit statement is therefore retried for a short time while other statements are running.
"""

from __future__ import annotations

import time

from .. import interruption
from ..errors import Error, QueryCanceledError
from ..executor.context import Context
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.statement import Statement
from ..storage.error_monitor import OUT_OF_MEMORY
from ..storage.rows import HANDED_IN

RETRY_S, RETRY_CPU_S = 30.0, 0.5
"""No attempt begins after so much time, or CPU time: a statement that has worked for longer may well be the cause."""
_PAUSE_S = 0.05
_REPEATABLE = ROW_WRITES | {StatementKind.QUERY}


def may_retry(context: Context, statement: Statement, error: Error) -> bool:
    """Whether a client's statement should run again after an error. If so, it has paused. Raises errors.Error."""
    if error.sqlstate != OUT_OF_MEMORY or isinstance(error, QueryCanceledError):
        return False
    gateway, running = context.gateway, interruption.current()
    has_more_room = gateway.transactions.memory.adjust()  # It may have left index blocks in the pool.
    if (
        running is None
        or running.was_decided
        or not error.is_undone
        or not (is_repeatable(context, statement) or _is_cheap_setting(context, statement))
    ):
        return False
    if has_more_room:
        return True
    has_rivals = any(one is not running and one.is_executing for one in gateway.sessions.statements())
    if not has_rivals or running.cpu_s > RETRY_CPU_S or time.monotonic() - running.began_s > RETRY_S:
        return False
    time.sleep(_PAUSE_S)
    running.check()
    return True


def _is_cheap_setting(context: Context, statement: Statement) -> bool:
    """Logins run these. A lower `memory_limit` that cannot be met is refused at once."""
    is_alone = context.connections.transactions.current is None
    return is_alone and statement.kind is StatementKind.SETTING and "memory" not in statement.text.lower()


def is_repeatable(context: Context, statement: Statement) -> bool:
    """Whether a statement that failed without effect can run again: a query or DML in autocommit, with no stream."""
    reads_once = HANDED_IN in statement.written or bool(context.borrowed) or statement.names_files
    return (
        statement.kind in _REPEATABLE and not reads_once and context.connections.transactions.current is None
    )
