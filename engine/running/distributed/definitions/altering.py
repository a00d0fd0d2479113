"""Changes of the definition of a table over groups: ALTER TABLE, CREATE INDEX, DROP INDEX, COMMENT ON.

The groups change one after the other, and each node may be lost at any moment. So these are the steps:

1. Every group is reached, and has the definition that the catalog tells (`GroupedTable.made_by`).
2. The change is noted in the catalog, beside the table. From here on it is decided.
3. Each group runs the statement.
4. The catalog gets the definition that the groups have now, and the note is gone.

If a group refuses its rows to be changed so, `is_undone` is noted, the others take the change back, and the note goes.
Who dies between two of these steps leaves the note. Whoever comes next (`finish`: the next statement about the table,
or the node's upkeep) goes on at step 3: a group has made a change if its definition is not that of before.
Promises: statements wait while a table is noted as changing. All groups have a change in the end, or none.
Leaves to others: what a group does with its shards (`defining/`), making and dropping tables (`tables.py`).
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.model import GroupedChange, GroupedTable
from ....errors import Error, NotSupportedError, OperationalError
from ....results.result import Result
from ....sql.classify import StatementKind
from ....sql.declared_types import as_duckdb
from ....sql.sequences import in_groups
from ....sql.statement import Statement
from ....storage import interruption
from ...context import Context
from ...defining.alter import with_columns
from ...defining.declaring import with_declared
from ...defining.kept_keys import with_column_renamed, with_table_renamed
from ...defining.sequences import with_owner_renamed
from ...defining.triggers import following_triggers
from ..connections.sessions import GroupSessions, sessions_of
from .alterations import check, renamed_column, renamed_table, undoing
from .replacing import finish_replacement, renaming
from .showing import made_by, shape_in
from .tables import sweep
from .taking_part import defining_in

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway

_WAIT_S = 10.0
"""How long a statement waits for a change that others make."""
_STEP_S = 0.02


def alter(context: Context, statement: Statement, table: GroupedTable) -> Result:
    """Run a statement that changes the definition of one table. Raises errors.Error."""
    check(context, table, statement)
    gateway, sessions = context.gateway, sessions_of(context)
    in_transaction = context.connections.transactions.explicit is not None
    with defining_in(context, statement, table.groups), following_triggers(gateway, statement):
        _finish_all(gateway, sessions)
        one = gateway.catalog.grouped.get(table.table.key, table)
        for group in one.groups:
            sessions.open(group)
        if not one.made_by:
            one = replace(one, made_by=made_by(sessions, one.groups[0], one.table))
        change = GroupedChange(statement.text, undoing(one, statement))
        noted = replace(one, change=change)
        gateway.catalogs.publish(gateway.catalog.with_grouped(noted))
        if in_transaction:  # Its end takes back what some groups have done, if another refuses.
            for group in sorted(set(one.groups)):
                sessions.execute(group, in_groups(change.sql)).close()
            _conclude(gateway, sessions, noted, change)
        else:
            _finish(gateway, sessions, noted, is_new=True)
    return Result((), _tag(statement))


def settled(context: Context, tables: list[GroupedTable]) -> list[GroupedTable]:
    """These tables when no change of them is left to be finished, and this node shows them as the catalog has them.

    Raises OperationalError if that takes too long.
    """
    gateway, ends_at = context.gateway, time.monotonic() + _WAIT_S
    while unsettled := _unsettled(gateway, tables):
        if unsettled.change is not None and context.connections.transactions.explicit is None:
            finish(context)
        tables = [gateway.catalog.grouped.get(one.table.key, one) for one in tables]
        if unsettled := _unsettled(gateway, tables):
            if time.monotonic() > ends_at:
                raise _changing(unsettled)
            interruption.check()
            time.sleep(_STEP_S)
    return tables


def _unsettled(gateway: Gateway, tables: list[GroupedTable]) -> GroupedTable | None:
    return next(
        (one for one in tables if one.change is not None or gateway.views.is_behind(one.table.key)), None
    )


def finish(context: Context) -> None:
    """Finish what somebody has begun and left, if this node may change definitions. Raises errors.Error."""
    gateway = context.gateway
    if gateway.cluster is not None and not gateway.cluster.is_primary:
        return
    if gateway.catalog.uncommitted is not None:
        return  # Its transaction may be one that waits for the caller to end it.
    if gateway.catalog.strays or any(one.change is not None for one in gateway.catalog.grouped.values()):
        with context.connections.transactions.defining(temporary=False), gateway.write_lock:
            _finish_all(gateway, sessions_of(context))


def _finish_all(gateway: Gateway, sessions: GroupSessions) -> None:
    if gateway.catalog.strays:
        sweep(gateway, sessions)
    for one in list(gateway.catalog.grouped.values()):
        if one.change is not None:
            with suppress(_RefusedError):
                _finish(gateway, sessions, one, is_new=False)


class _RefusedError(Exception):
    """A group has refused a change that another statement began: all is as before."""


def _finish(gateway: Gateway, sessions: GroupSessions, one: GroupedTable, *, is_new: bool) -> None:
    """Go on from step 3. is_new: no group has made the change yet. Raises errors.Error, _RefusedError if not new."""
    groups, change = sorted(set(one.groups)), one.change
    if change is None:
        return
    if change == renaming(one.table):
        finish_replacement(gateway, sessions, one)
        return
    refused: Error | None = None
    if not change.is_undone:
        for group in groups:
            try:
                if is_new or not _has_changed(sessions, group, one):
                    sessions.execute(group, in_groups(change.sql)).close()
            except Error as error:
                if _is_lost(error):
                    raise _unfinished(group, error) from None
                refused = error
                break
        else:
            _conclude(gateway, sessions, one, change)
            return
    _undo(gateway, sessions, one, change)
    if refused is not None and is_new:
        raise refused
    raise _RefusedError


def _undo(gateway: Gateway, sessions: GroupSessions, one: GroupedTable, change: GroupedChange) -> None:
    """Take a change back where a group has made it."""
    for group in sorted(set(one.groups)):
        try:
            if _has_changed(sessions, group, one):
                if not change.is_undone:
                    change = replace(change, is_undone=True)
                    gateway.catalogs.publish(gateway.catalog.with_grouped(replace(one, change=change)))
                sessions.execute(group, change.undoing).close()
        except Error as error:
            raise _unfinished(group, error) from None
    before = replace(one, change=None)
    gateway.catalogs.publish(gateway.catalog.with_grouped(before))
    gateway.views.show_over_groups([before])  # It may not have known what it was made by.


def _conclude(gateway: Gateway, sessions: GroupSessions, one: GroupedTable, change: GroupedChange) -> None:
    """Step 4. Raises errors.Error."""
    _, declared = as_duckdb(change.sql)
    renamed = renamed_column(change.sql)
    table = replace(one.table, name=renamed_table(change.sql) or one.table.name)
    group = one.groups[0]
    columns, primary_key = shape_in(sessions, group, table)
    columns = with_declared(columns, table.columns, declared, renamed)
    table = replace(with_columns(table, columns, primary_key, renamed), version=gateway.catalog.version + 1)
    after = replace(one, table=table, made_by=made_by(sessions, group, table), change=None)
    catalog = gateway.catalog.without_grouped(one).with_grouped(after)
    if renamed is not None:
        catalog = with_column_renamed(catalog, table, *renamed)
    gateway.views.publish(with_owner_renamed(with_table_renamed(catalog, one.table, table), one.table, table))
    if table.key != one.table.key:
        gateway.views.hide_over_groups(one)


def _has_changed(sessions: GroupSessions, group: str, one: GroupedTable) -> bool:
    """Whether the definition that a group has of a table is not that of before the change."""
    return made_by(sessions, group, one.table) != one.made_by


def _is_lost(error: Error) -> bool:
    """Whether a group has not answered, rather than refused."""
    return not error.outcome_known or error.sqlstate.startswith("08") or error.sqlstate.startswith("57P")


def _unfinished(group: str, error: Error) -> OperationalError:
    return OperationalError(
        f'the schema change is committed, but replication group "{group}" could not apply it yet',
        sqlstate="40003",
        detail=error.message,
        hint="It completes when the group is reachable. Until then, statements on the table wait.",
        outcome_known=False,
    )


def _changing(one: GroupedTable) -> OperationalError:
    name = one.table.name
    return OperationalError(
        f'a schema change of table "{name}" has not been applied in all replication groups yet',
        sqlstate="55006",
        hint="Retry when all groups are reachable. SHOW GROUPS shows their state.",
        retryable=True,
    )


def _tag(statement: Statement) -> str:
    match statement.kind:
        case StatementKind.ALTER:
            return "ALTER TABLE"
        case StatementKind.CREATE_INDEX:
            return "CREATE INDEX"
        case StatementKind.COMMENT:
            return "COMMENT"
        case StatementKind.DROP:
            return "DROP INDEX"
        case _:
            raise NotSupportedError(
                f"{statement.kind.value.upper()} is not supported for a distributed table"
            )
