"""Applies DDL in all groups of a distributed table or in none, although any node may fail at any time.

1. Every group is reached, and the catalog has their definition of the table (`DistributedTable.made_by`).
2. The change is recorded in the catalog as pending. Statements on the table wait from here on.
3. Each group runs the statement.
4. The catalog gets the new definition, which ends the pending change.

If a group refuses, `is_undone` is recorded and the others run the inverse statement. DDL that rows can violate and that
has no inverse runs in a transaction (`needs_transaction`). After a crash, `finish` continues at step 3: a group has
applied a change if its definition differs from the catalog's.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from .... import crashpoints
from ....catalog.objects import DistributedDdl, DistributedTable, Table
from ....ddl.alter import keeps_type
from ....errors import Error, OperationalError, SerializationError
from ....executor.context import Context
from ....executor.layout_changes import MovedError
from ....executor.remote.group_sessions import GroupSessions
from ....executor.remote.stale_plans import is_compatible
from ....gateway.connections.table_locks import DdlScope
from ....gateway.shards.names import user_table
from ....parser.alter import CONSTRAINT_ACTIONS, Action, parse_alter
from ....parser.classify import StatementKind
from ....parser.constraints import column_list_offset, without_unique_keys
from ....parser.declared_types import as_duckdb
from ....parser.lexer import significant
from ....parser.names import object_name
from ....parser.sequences import mask_group_nextval
from ....parser.statement import Statement
from ....retry import Retry
from ....types import quote_identifier
from .catalog_sync import fetch_table_ddl, refresh
from .macros import is_macro_change, update_macro
from .replacement import finish_replacement, rename_change
from .tables import drop_leftovers

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway

_WAIT_S = 10.0
"""A statement waits at most this long for another session's schema change."""
_LOCKED_WAIT_S = 1.0
"""The wait is shorter for a transaction with locks in a group, because the schema change may be waiting for it."""
_FAILOVER_S = 10.0
"""A schema change is retried for this long while a group fails over."""
_POLL_S = 0.02


def alter(gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable, sql: str) -> None:
    """Record a schema change as pending, apply it in all of the table's groups, and update the catalog.

    If one group refuses, it is undone in the others. The caller holds the write lock. Raises errors.Error.
    """
    pending = replace(distributed, change=DistributedDdl(sql, _inverse(distributed.table, sql)))
    record(gateway, [pending])
    crashpoints.reach("ddl-recorded")
    if gateway.catalog.uncommitted is not None:  # If one group refuses, ROLLBACK undoes the others.
        for group in sorted(set(distributed.groups)):
            sessions.execute(group, mask_group_nextval(sql)).close()
        refresh(gateway, sessions, pending)
    elif (refusal := _finish(gateway, sessions, pending, is_new=True)) is not None:
        raise refusal


def record(gateway: Gateway, tables: Iterable[DistributedTable]) -> None:
    """Save the pending changes of these tables. No plan depends on them, so the catalog keeps its version."""
    grouped = {**gateway.catalog.grouped, **{distributed.table.key: distributed for distributed in tables}}
    gateway.catalogs.publish(replace(gateway.catalog, grouped=grouped))


def needs_transaction(table: Table, sql: str) -> bool:
    """Return whether an ALTER TABLE changes a type or a constraint, which no statement could undo exactly."""
    alteration = parse_alter(as_duckdb(sql)[0])
    if alteration.action is Action.SET_TYPE:
        return not keeps_type(table, alteration)
    return alteration.action in CONSTRAINT_ACTIONS or any(
        lexeme.upper == "CHECK" for lexeme in alteration.item
    )


def _inverse(table: Table, sql: str) -> str:
    """Return the statement that undoes DDL, or "" if rows cannot violate the DDL or it `needs_transaction`."""
    if Statement(sql).kind is StatementKind.CREATE_INDEX:
        name = quote_identifier(object_name(sql, "INDEX")[-1])
        return f"DROP INDEX IF EXISTS {quote_identifier(table.schema)}.{name}"
    alteration = parse_alter(sql)
    column = ".".join(map(quote_identifier, alteration.path))
    if alteration.action is Action.ADD_COLUMN:
        return f"ALTER TABLE {user_table(table)} DROP COLUMN IF EXISTS {column}"
    if alteration.action is Action.SET_NOT_NULL:
        return f"ALTER TABLE {user_table(table)} ALTER {column} DROP NOT NULL"
    return ""


def wait_until_applied(context: Context, tables: list[DistributedTable]) -> list[DistributedTable]:
    """Wait until distributed tables have no pending schema change, and return their current catalog entries.

    This node's views must be current too. A schema change waits for the transactions that have written to its groups.
    These continue with the old schema if the change is compatible with it. Raises errors.Error on a timeout.
    """
    gateway, sessions = context.gateway, context.nodes.groups
    has_locks = sessions is not None and bool(sessions.changed)
    retry = Retry(_LOCKED_WAIT_S if has_locks else _WAIT_S, _POLL_S)
    while unsettled := _first_pending(gateway, tables, has_locks=has_locks):
        if unsettled.change is not None and context.connections.transactions.explicit is None:
            finish(context)
        grouped = gateway.catalog.grouped
        if any(entry.change and entry.table.key not in grouped for entry in tables):
            raise MovedError  # The change was a rename, or the table is gone.
        tables = [grouped.get(entry.table.key, entry) for entry in tables]
        if unsettled := _first_pending(gateway, tables, has_locks=has_locks):
            if retry.is_over:
                raise _blocks_ddl_error(unsettled) if has_locks else _pending_change_error(unsettled)
            retry.pause()
    return tables


def _first_pending(
    gateway: Gateway, tables: list[DistributedTable], *, has_locks: bool
) -> DistributedTable | None:
    """Return the first table with a pending schema change or an outdated view to wait for, or None."""

    def is_changing(distributed: DistributedTable) -> bool:
        return distributed.change is not None and not (has_locks and is_compatible(distributed.change))

    return next(
        (
            distributed
            for distributed in tables
            if is_changing(distributed) or gateway.views.is_behind(distributed.table.key)
        ),
        None,
    )


def finish(context: Context) -> None:
    """Finish any interrupted schema changes, if this node is the primary. Raises errors.Error."""
    gateway = context.gateway
    if gateway.cluster is not None and not gateway.cluster.is_primary:
        return
    if gateway.catalog.uncommitted is not None:
        return  # The transaction with that DDL may be waiting for the caller to end it.
    if gateway.catalog.strays or any(
        distributed.change is not None for distributed in gateway.catalog.grouped.values()
    ):
        # No table is locked here: the groups wait for their users, and new statements wait in `wait_until_applied`.
        with context.connections.transactions.ddl_locks(DdlScope), gateway.write_lock:
            finish_all(gateway, context.nodes.in_groups())


def finish_all(gateway: Gateway, sessions: GroupSessions) -> None:
    """Finish interrupted schema changes, and drop leftover tables in groups. The caller holds the write lock."""
    if gateway.catalog.strays:
        drop_leftovers(gateway, sessions)
    for key in list(gateway.catalog.grouped):
        _finish(gateway, sessions, gateway.catalog.grouped[key], is_new=False)


def _finish(
    gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable, *, is_new: bool
) -> Error | None:
    """Apply a table's pending change in the remaining groups, update the catalog, and return None.

    If a group refuses, undo the change and return its error. `is_new` means that no group has applied it yet.
    """
    change = distributed.change
    if change is None:
        return None
    if change == rename_change(distributed.table):
        finish_replacement(gateway, sessions, distributed)
    elif is_macro_change(change):
        update_macro(gateway, sessions, distributed, change)
    elif change.is_undone:
        _undo(gateway, sessions, distributed, change)
    else:
        for number, group in enumerate(sorted(set(distributed.groups))):
            try:
                _apply(sessions, group, distributed, change.sql, is_new=is_new)
            except Error as error:
                if _is_unanswered(error) or (number and not change.undoing):
                    raise _unfinished_error(group, error) from None
                _undo(gateway, sessions, distributed, change)
                return error
            crashpoints.reach("ddl-forwarded")
        crashpoints.reach("ddl-concluding")
        refresh(gateway, sessions, distributed)
    return None


def _apply(
    sessions: GroupSessions, group: str, distributed: DistributedTable, sql: str, *, is_new: bool
) -> None:
    """Apply a schema change exactly once in a group, retrying after a failover. Raises errors.Error."""
    retry = None
    while True:
        try:
            if is_new or not _has_changed(sessions, group, distributed):
                sessions.execute(group, mask_group_nextval(sql)).close()
        except Error as error:
            retry = retry or Retry(_FAILOVER_S, _POLL_S)
            if error.outcome_known or retry.is_over:  # `execute` has waited out a refusal.
                raise
            is_new = False
            retry.pause()
        else:
            return


def _undo(
    gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable, change: DistributedDdl
) -> None:
    """Run a schema change's inverse in the groups that have applied it, and clear it from the catalog."""
    for group in sorted(set(distributed.groups)):
        try:
            if _has_changed(sessions, group, distributed):
                if not change.is_undone:
                    change = replace(change, is_undone=True)
                    record(gateway, [replace(distributed, change=change)])
                sessions.execute(group, change.undoing).close()
        except Error as error:
            raise _unfinished_error(group, error) from None
    record(gateway, [replace(distributed, change=None)])


def _has_changed(sessions: GroupSessions, group: str, distributed: DistributedTable) -> bool:
    """Return whether a group's table definition differs from the catalog's, ignoring idempotent COMMENTs."""
    there, here = (
        {_comparable(sql) for sql in statements if not sql.startswith("COMMENT")}
        for statements in (fetch_table_ddl(sessions, group, distributed.table), distributed.made_by)
    )
    return there != here


def _comparable(sql: str) -> tuple[str, ...]:
    """Return the tokens of DDL for comparison, without the primary and unique keys of a CREATE TABLE.

    The text of keys depends on whether DuckDB or duckraft enforces them. DDL that changes nothing but these keys runs
    in a transaction, and is never left pending.
    """
    if sql.startswith("CREATE TABLE"):
        start = column_list_offset(sql)
        sql = sql[:start] + without_unique_keys(sql[start:].rstrip("; "), lambda _: True)[0]
    return tuple(lexeme.text for lexeme in significant(sql))


def _is_unanswered(error: Error) -> bool:
    """Return whether an error means that a group did not answer, as opposed to refusing."""
    return not error.outcome_known or error.sqlstate.startswith("08") or error.sqlstate.startswith("57P")


def _unfinished_error(group: str, error: Error) -> OperationalError:
    """Return the error for a schema change that is committed but that a group has not applied yet."""
    return OperationalError(
        f'the schema change is committed, but replication group "{group}" could not apply it yet',
        sqlstate="40003",
        detail=error.message,
        hint="It completes when the group is reachable. Until then, statements on the table wait.",
        outcome_known=False,
    )


def _blocks_ddl_error(distributed: DistributedTable) -> SerializationError:
    """Return the serialization error that aborts a transaction for which a schema change is waiting."""
    return SerializationError(
        f'transaction aborted: a schema change of table "{distributed.table.name}" is waiting for it',
        hint="Retry the transaction.",
    )


def _pending_change_error(distributed: DistributedTable) -> OperationalError:
    """Return the retryable error for a statement that timed out waiting for a table's schema change."""
    name = distributed.table.name
    return OperationalError(
        f'a schema change of table "{name}" has not been applied in all replication groups yet',
        sqlstate="55006",
        hint="Retry when all groups are reachable. SHOW GROUPS shows their state.",
        retryable=True,
    )
