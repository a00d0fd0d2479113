"""`CREATE OR REPLACE TABLE t SHARD BY … AS FROM t` runs as an online resharding task.

As with any CREATE TABLE AS, the new table has the columns and rows, but no keys, defaults or indexes.
`statement_timeout` and `lock_timeout` cancel the statement and leave the table unchanged.

`ddl/tables.py` handles every other CREATE TABLE, and this one if a task cannot.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING

from ... import interruption
from ...access.roles import RELATION
from ...catalog.resharding import UNDECIDED
from ...catalog.triggers import triggers_of
from ...ddl.tables import create_table_result
from ...errors import Error, LockTimeoutError, Notice, QueryCanceledError
from ...parser.clauses import CreateTable
from ...parser.lexer import significant
from ...parser.names import name_at
from ...types import fold, quote_identifier
from .tasks import BLOCKED_MESSAGE

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.results.result import Result
    from ...parser.statement import Statement

_REFUSED = ("0A", "22", "42")
"""Errors of these SQLSTATE classes occur before a task is created."""
_POLL_S = 0.02


def replace_online(context: Context, statement: Statement) -> Result | None:
    """Run `CREATE OR REPLACE TABLE t SHARD BY … AS FROM t` as online resharding, and wait for its result.

    Return None if the statement does not qualify. Raises errors.Error.
    """
    if (
        context.connections.transactions.explicit is not None
        or context.temporaries.names
        or statement.is_temporary
    ):
        return None
    create = statement.create_table
    if not _copies_itself(context, create) or _concerns_triggers(context, create):
        return None
    name = ".".join(map(quote_identifier, create.name))
    clauses = statement.text[create.clause.position - 1 : create.query_start]
    try:
        task_rows = context.run(f"ALTER TABLE {name} {clauses} NEW NOWAIT").fetchall()
    except Error as error:
        error.position = None
        if error.sqlstate.startswith(_REFUSED):
            return None  # The regular path runs it, or reports the error at its position in the user's SQL.
        raise
    if not task_rows:
        return None
    context.notices.append(
        Notice(
            f'only the columns and rows of table "{create.name[-1]}" are copied',
            hint=f"Use ALTER TABLE {name} SHARD BY … to also keep keys, constraints, defaults and indexes.",
        )
    )
    return create_table_result(_wait_for_cutover(context, task_rows[0][0]))


def _copies_itself(context: Context, create: CreateTable) -> bool:
    """Return whether a statement only copies a table onto itself with a new sharding strategy."""
    gateway, clause = context.gateway, create.clause
    if create.query is None or create.columns_sql or not create.with_data or clause.kind is None:
        return False
    lexemes = significant(create.query)
    words = [lexeme.upper or lexeme.text for lexeme in lexemes[:3]]
    found = name_at(lexemes, 3 if words == ["SELECT", "*", "FROM"] else 1) if "FROM" in words[::2] else None
    if found is None or found[1] != len(lexemes) or words[0] not in ("SELECT", "FROM"):
        return False
    source, target = (gateway.find_listed(name) for name in (found[0], create.name))
    return source is not None and source is target and not source.sort_key


def _concerns_triggers(context: Context, create: CreateTable) -> bool:
    """Return whether a trigger is defined on the table or depends on it."""
    schema, name = context.gateway.schema_and_name(create.name)
    table = (RELATION, fold(schema), fold(name))
    return any(
        table in (trigger.table, *trigger.definition.needs)
        for trigger in triggers_of(context.gateway.catalog)
    )


def _wait_for_cutover(context: Context, task: int) -> int:
    """Wait for a resharding task's cutover, and return its row count. Canceling the statement cancels the task."""
    try:
        _enforce_lock_timeout(context, task)
        rows: int = context.run(f"WAIT FOR TASK {task}").fetchall()[0][3]
    except QueryCanceledError as error:
        interruption.reset_cancel()
        with suppress(Error), interruption.uninterruptible():  # This fails if the task has already switched.
            context.run(f"CANCEL TASK {task} NOWAIT").close()
            error.hint = None
        raise
    return rows


def _enforce_lock_timeout(context: Context, number: int) -> None:
    """Wait for a resharding task's cutover, if `lock_timeout` is set.

    If locks block the task for longer than that, cancel it and raise LockTimeoutError.
    """
    timeout_s, free_at = context.connections.transactions.lock_timeout_s, time.monotonic()
    while timeout_s is not None:
        known = context.gateway.catalog.resharding
        task = known.task(number)
        if task is None and any(other.number > number for other in known.tasks):
            return
        if task is not None and task.stage not in UNDECIDED:
            return
        if task is None or not task.trouble.message.startswith(BLOCKED_MESSAGE):  # This node may be lagging.
            free_at = time.monotonic()
        elif time.monotonic() > free_at + timeout_s:
            try:
                context.run(f"CANCEL TASK {number} NOWAIT").close()
            except Error as error:
                if error.sqlstate != "55000":
                    raise
                return  # It has switched after all.
            raise LockTimeoutError(
                "canceling statement due to lock timeout",
                detail=f"Task {number} was canceled: {task.trouble.message}",
                hint="Retry the statement, or increase lock_timeout.",
            )
        interruption.allow_cancel()
        time.sleep(_POLL_S)
