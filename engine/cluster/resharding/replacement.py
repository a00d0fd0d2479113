"""`CREATE OR REPLACE TABLE t SHARD BY … AS FROM t` is a task, too, so that nobody waits while its rows are copied.

Promises: the table is what the statement has always made of it: columns and rows, without keys, defaults or indexes.
It ends by `statement_timeout` and `lock_timeout`, with the table as it was.
Leaves to others: any other CREATE TABLE, and this one where a task could not do it (`commands/ddl/tables.py`).
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING

from ... import interruption
from ...access.roles import RELATION
from ...catalog.resharding import UNDECIDED
from ...catalog.triggers import triggers_of
from ...commands.ddl.tables import created
from ...errors import Error, LockTimeoutError, Notice, QueryCanceledError
from ...parser.clauses import CreateTable
from ...parser.lexer import significant
from ...parser.names import name_at
from ...types import quote_identifier
from .tasks import HELD_UP

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.results.result import Result
    from ...parser.statement import Statement

_REFUSED = ("0A", "22", "42")
"""Classes of errors that come before there is a task."""
_LOOK_S = 0.02


def replace_online(context: Context, statement: Statement) -> Result | None:
    """Run a CREATE OR REPLACE TABLE as a task; None if it is not one for that. Raises errors.Error."""
    if context.connections.transactions.explicit is not None or context.temporaries or statement.is_temporary:
        return None
    create = statement.create_table
    if not _copies_itself(context, create) or _concerns_triggers(context, create):
        return None
    name = ".".join(map(quote_identifier, create.name))
    clauses = statement.text[create.clause.position - 1 : create.query_start]
    try:
        told = context.run(f"ALTER TABLE {name} {clauses} NEW NOWAIT").fetchall()
    except Error as error:
        error.position = None
        if error.sqlstate.startswith(_REFUSED):
            return None  # The other road does it, or says at which place of the user's text it cannot.
        raise
    if not told:
        return None
    context.notices.append(
        Notice(
            f'only the columns and rows of table "{create.name[-1]}" are copied',
            hint=f"Use ALTER TABLE {name} SHARD BY … to also keep keys, constraints, defaults and indexes.",
        )
    )
    return created(_rows_of(context, told[0][0]))


def _copies_itself(context: Context, create: CreateTable) -> bool:
    """Whether it gives a table all of its own rows, and nothing new but a strategy."""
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
    """Whether one is on the table, and goes with it, or needs it as it is."""
    schema, name = context.gateway.schema_and_name(create.name)
    table = (RELATION, schema.lower(), name.lower())
    return any(table in (one.table, *one.definition.needs) for one in triggers_of(context.gateway.catalog))


def _rows_of(context: Context, task: int) -> int:
    """How many rows a task has copied, once it has switched. It ends with the statement that is cancelled."""
    try:
        _heed_lock_timeout(context, task)
        rows: int = context.run(f"WAIT FOR TASK {task}").fetchall()[0][3]
    except QueryCanceledError as error:
        interruption.renew()
        with suppress(Error), interruption.undisturbed():  # Else it has switched.
            context.run(f"CANCEL TASK {task} NOWAIT").close()
            error.hint = None
        raise
    return rows


def _heed_lock_timeout(context: Context, number: int) -> None:
    """Return when a task is decided, or at once without a timeout. Raises LockTimeoutError; it is cancelled then."""
    timeout_s, free_at = context.connections.transactions.lock_timeout_s, time.monotonic()
    while timeout_s is not None:
        known = context.gateway.catalog.resharding
        task = known.task(number)
        if task is None and any(other.number > number for other in known.tasks):
            return
        if task is not None and task.stage not in UNDECIDED:
            return
        if task is None or not task.trouble.message.startswith(HELD_UP):  # This node may be behind.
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
        interruption.go_on()
        time.sleep(_LOOK_S)
