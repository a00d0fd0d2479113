"""These tasks send a repeated query, or a write by key, straight to its group (`executor/handles.py`).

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
from ...dml.pinned_keys import PinnedRows
from ...dml.shapes import WriteShape, write_shape
from ...errors import Error
from ...executor import derived_tables
from ...executor.admission import classify_scan, is_scan, issue_ticket
from ...executor.context import Context
from ...executor.remote.group_sessions import GroupSessions
from ...executor.used_tables import reach_of
from ...gateway.results.encoded import EncodedResult
from ...gateway.results.result import Result
from ...gateway.schema.user_types import inline_user_types
from ...lazy import dataclass
from ...node_requests import MISSING_REFERENCE, Begin, Execute
from ...parser.consistency import Consistency
from ...parser.fingerprint import fingerprint
from ...parser.statement import Statement
from ...planner.tier import Tier
from ...tasks import BLOCKING, Task
from ...transactions.transaction import State
from ...types import Column
from .coordinator import handling_group_errors, locks_tables_here
from .names.named_tables import distributed_tables_of
from .queries.group_plans import cached_group, cached_shard_keys
from .remote import RemoteParticipant
from .serial_keys import KeyedInsert

Routed = Callable[[Context, Statement, Sequence[str], list[Any]], Task[Result | None]]
"""This runs a statement of the planned shape, given its literals and parameters."""


_MAX_SKIPPED_RUNS = 256


def routed_write(context: Context, catalog: Catalog, statement: Statement) -> Routed | None:
    """Return a task that sends a write by key straight to its group, or None. Raises errors.Error."""
    if (insert := KeyedInsert.of(context, statement)) is not None:
        send = routed_write(context, catalog, Statement("0".join(insert.around)))
        return None if send is None else partial(_with_serial_key, insert, send)
    gateway, sql = context.gateway, statement.text
    if context.client.node or is_scan(context, statement) or gateway.sequences.may_advance(sql):
        return None
    tables = distributed_tables_of(context, statement)
    if len(tables) != 1 or tables[0].change is not None or inline_user_types(gateway, sql) != sql:
        return None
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
    if any(parent.change is not None for parent in parents):
        return None
    return partial(_write, catalog, [*tables, *parents], shape)


def _with_serial_key(
    insert: KeyedInsert,
    send: Routed,
    context: Context,
    statement: Statement,
    _: Sequence[str],
    parameters: list[Any],
) -> Task[Result | None]:
    """Send an INSERT with a key that was drawn ahead, or return None. Without one, the general path draws more."""
    keyed = insert.with_next_key(context) if statement.text == insert.sql else None
    if keyed is None or (found := fingerprint(keyed.text)) is None:
        return None
    return (yield from send(context, keyed, found[1], parameters))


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


@dataclass(slots=True)
class RoutedRead:
    """A `RoutedRead` sends the queries of one shape to the group that answers them.

    `keys` find that group without blocking. `scan` is the shape for admission control, or None for a query by key. The
    result of a scan may be long, so only a short, encoded one is taken. After another, the next runs are `skipped`.
    """

    catalog: Catalog
    tables: Sequence[DistributedTable]
    keys: PinnedRows | None
    columns: tuple[Column, ...]
    scan: int | None
    skipped: int = 0

    @staticmethod
    def of(
        context: Context, catalog: Catalog, statement: Statement, columns: Sequence[Column]
    ) -> RoutedRead | None:
        """Return the plan of a query that has just run in one group by its cached route. Raises errors.Error."""
        tables, (shape, multiplier) = (
            distributed_tables_of(context, statement),
            classify_scan(context, statement),
        )
        if context.client.node or not tables or any(distributed.change is not None for distributed in tables):
            return None
        keys = cached_shard_keys(context, context.gateway.placed.tables[tables[0].table.key], statement.text)
        if not (keys or multiplier):
            return None
        return RoutedRead(catalog, tables, keys and keys[0], tuple(columns), shape if multiplier else None)

    def run(
        self, context: Context, sql: str, literals: Sequence[str], parameters: list[Any]
    ) -> Task[Result | None]:
        """Run a query in its group, or return None if it needs the general path. Raises errors.Error."""
        sessions, request = (
            context.nodes.in_groups(),
            Execute(sql, parameters or None, encoding=context.call.encoding),
        )
        if context.nodes.reads.consistency is not Consistency.STRONG or not _allows_fast_path(
            context, sessions
        ):
            return None
        self.skipped = max(self.skipped - 1, 0)
        if self.skipped or (group := (yield from self._group(context, sql, literals, parameters))) is None:
            return None
        sessions.planned.add(self.tables)
        if self.scan is not None:
            # Only the coordinator can hold a role to its limit.
            is_limited = context.gateway.access.quota(context.client).limit is not None
            if is_limited or not sessions.is_current(group):
                return None
            issue_ticket(context, self.scan)
            request.ticket = sessions.ticket
        context.execution.tier, context.execution.was_known = Tier.ROUTE, True
        try:
            with closing((yield from sessions.submit(group, request, is_harmless=True))) as result:
                rows = result.fetchall() if result.columns else []
        except Error:
            yield BLOCKING
            with handling_group_errors(context, sessions, Statement(sql), writes=False):
                raise
        if context.gateway.catalog is not self.catalog:
            return None
        if isinstance(result, EncodedResult):
            return result
        self.skipped = 0 if result.columns else _MAX_SKIPPED_RUNS
        return (
            Result(self.columns, result.tag, rows=rows, kept_rows=len(rows))
            if result.columns == self.columns
            else None
        )

    def _group(
        self, context: Context, sql: str, literals: Sequence[str], parameters: list[Any]
    ) -> Task[str | None]:
        """Return the one group that has the rows for these values, or None."""
        if self.keys is None:
            yield BLOCKING
            return cached_group(context, self.tables, sql, parameters or None)
        table, shards = self.keys.table, self.keys.shards(parameters, literals) or set()
        return table.groups[table.placements.index(shards.pop())] if len(shards) == 1 else None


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
