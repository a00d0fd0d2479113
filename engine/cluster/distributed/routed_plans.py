"""These tasks send a repeated statement by key straight to its group (`executor/handles.py`).

Each does what `coordinator.py` would, in one round trip, or returns None without an effect. If the session's
transaction is not yet open in the group, its BEGIN travels with the statement.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from typing import Any

from ...catalog.model import Catalog
from ...catalog.objects import DistributedTable
from ...commands.ddl.user_types import inline_user_types
from ...errors import Error
from ...executor import derived_tables
from ...executor.admission import is_scan
from ...executor.context import Context
from ...executor.dml.pinned_keys import PinnedRows
from ...executor.dml.shapes import WriteShape, write_shape
from ...executor.remote.group_sessions import GroupSessions
from ...executor.used_tables import reach_of
from ...gateway.results.result import Result
from ...node_requests import MISSING_REFERENCE, Begin, Execute
from ...parser.classify import StatementKind
from ...parser.consistency import Consistency
from ...parser.statement import Statement
from ...planner.tier import Tier
from ...tasks import BLOCKING, Task
from ...transactions.transaction import State
from ...types import Column
from .coordinator import handling_group_errors, locks_tables_here
from .names.named_tables import distributed_tables_of
from .queries.group_plans import cached_shard_keys
from .remote import RemoteParticipant

Routed = Callable[[Context, Statement, Sequence[str], list[Any]], Task[Result | None]]
"""This runs a statement of the planned shape, given its literals and parameters."""


def routed_plan(
    context: Context, catalog: Catalog, statement: Statement, columns: Sequence[Column]
) -> Routed | None:
    """Return a fast path that sends a statement by key straight to its group.

    Return None if the statement does not qualify. Raises errors.Error.
    """
    gateway, sql = context.gateway, statement.text
    if context.client.node or is_scan(context, statement) or gateway.sequences.may_advance(sql):
        return None
    tables = distributed_tables_of(context, statement)
    if len(tables) != 1 or tables[0].change is not None or inline_user_types(gateway, sql) != sql:
        return None
    if statement.kind is StatementKind.QUERY:
        keys = cached_shard_keys(context, gateway.placed.tables[tables[0].table.key], sql)
        return keys and partial(_read, catalog, tables, keys[0], tuple(columns))
    shape, _ = write_shape(gateway, sql) or (None, ())
    if shape is None or shape.returning or shape.updates_several:
        return None
    if (
        not shape.table.is_distributed
        or shape.table.is_reference
        or not RemoteParticipant(context).can_evaluate(sql)
    ):
        return None
    parents = [catalog.grouped[link.parent.table.key] for link, _ in shape.keys.parents] if shape.keys else []
    if any(one.change is not None for one in parents):
        return None
    return partial(_write, catalog, [*tables, *parents], shape)


def _allows_fast_path(context: Context, sessions: GroupSessions) -> bool:
    """Return whether a group needs nothing but BEGIN to join the session's transaction, if that has one."""
    own = context.connections.transactions
    if (transaction := own.current) is None:
        return context.plans_are_shared
    return (
        context.plans_are_shared
        and transaction.state is State.ACTIVE
        and transaction.failure is None
        and transaction.isolation.has_statement_snapshots
        and not (own.savepoints or sessions.snapshot_groups or sessions.own_settings or own.snapshots.is_held)
    )


def _read(
    catalog: Catalog,
    tables: Sequence[DistributedTable],
    keys: PinnedRows,
    columns: tuple[Column, ...],
    context: Context,
    statement: Statement,
    literals: Sequence[str],
    parameters: list[Any],
) -> Task[Result | None]:
    """Run a cached query in the one group that has its keys. Return None if it needs the general path."""
    sessions = context.nodes.in_groups()
    if context.nodes.reads.consistency is not Consistency.STRONG or not _allows_fast_path(context, sessions):
        return None
    if len(shards := keys.shards(parameters, literals) or set()) != 1:
        return None
    group = keys.table.groups[keys.table.placements.index(shards.pop())]
    context.execution.tier, context.execution.was_known = Tier.ROUTE, True
    sessions.planned.add(tables)
    try:
        with closing(
            (yield from sessions.submit(group, Execute(statement.text, parameters or None), is_harmless=True))
        ) as result:
            rows = result.fetchall()
    except Error:
        yield BLOCKING
        with handling_group_errors(context, sessions, statement, writes=False):
            raise
    if result.columns != columns or context.gateway.catalog is not catalog:
        return None
    return Result(columns, result.tag, rows=rows, kept_rows=len(rows))


def _write(
    catalog: Catalog,
    tables: Sequence[DistributedTable],
    shape: WriteShape,
    context: Context,
    statement: Statement,
    literals: Sequence[str],
    parameters: list[Any],
) -> Task[Result | None]:
    """Run a cached write in the one group that has its keys. Return None if it needs the general path."""
    sessions, own, table = context.nodes.in_groups(), context.connections.transactions, shape.table
    transaction = own.current
    is_read_only = own.default_read_only if transaction is None else transaction.read_only
    if (
        is_read_only
        or not _allows_fast_path(context, sessions)
        or derived_tables.is_write_protected(context, table)
    ):
        return None
    if (known := shape.known(parameters, literals)) is None or (transaction is None and own.shared.quiescer):
        return None
    if locks_tables_here(context) and not own.try_lock_tables(
        reach_of(context.gateway, table.key).uses, lambda: context.gateway.catalog is catalog
    ):
        return None
    group, request = (
        table.groups[table.placements.index(known.shard)],
        Execute(statement.text, parameters or None),
    )
    if shape.keys is not None:
        if (
            transaction is not None
            or (references := shape.keys.references(group, parameters, literals)) is None
        ):
            return None
        request.references = references
    context.execution.was_known = True
    sessions.planned.add(tables, writes=True)
    try:
        if transaction is not None:
            transaction.has_looked = True
            return (yield from _send(sessions, group, request, Begin(transaction.isolation.value)))
        with own.implicit(statement.text, waits=False) as transaction:
            result = yield from _send(sessions, group, request, None)
            yield from own.commit_implicit(transaction)
        return result
    except Error:
        yield BLOCKING
        with handling_group_errors(context, sessions, statement, writes=True):
            raise


def _send(sessions: GroupSessions, group: str, request: Execute, begin: Begin | None) -> Task[Result | None]:
    """Run a write in a group, after `begin` if given. Return None if a referenced value is missing."""
    result = yield from sessions.submit(group, request, begin=begin)
    if result.rowcount:
        sessions.note_write(group)
    return None if result.tag == MISSING_REFERENCE else result
