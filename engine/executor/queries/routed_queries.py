"""A routed query runs without planning, on the one shard that the cached route of its shape selects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.composed_sql import at_position
from ...adapter.returning import Texts
from ...catalog.objects import REFERENCE_SHARD
from ...errors import DataError, ProgrammingError
from ...gateway.results.query_start import AlwaysArrow, QueryStart
from ...gateway.results.result import Result
from ...node_requests import Hint
from ...parser.isolation import Isolation
from ...planner.tier import Tier
from ...storage.failures import MemtablePinnedError
from ...storage.row_writes import Filters, RowFilter
from ...transactions.transaction import State, Transaction
from ...types import Parameters
from ..context import Context
from ..used_tables import lock_queried
from .index_scans import run_index_scan
from .plan_cache import ROUTE
from .queries import plan

if TYPE_CHECKING:
    from ...planner.plan import Plan
    from ...storage.memtable import Selection


def run_routed(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a query on the single shard that the plan cache routes it to, without planning, or else return None."""
    if Hint.PLANNED in context.call.request.hints:
        return None
    route = cached_route(context, sql, parameters)
    transaction = context.connections.transactions.explicit
    if route is not None and transaction is not None:
        if not may_route(transaction):
            return None
        lock_queried(context, sql)  # The table may change until it is locked.
        route = cached_route(context, sql, parameters)
    try:
        if route is None:
            return _run_by_unique_key(context, sql, parameters)
        return run_on_route(context, *route, sql, parameters)
    except MemtablePinnedError:
        return None


def _run_by_unique_key(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a query that selects rows by a unique key if one shard has them all. Return None otherwise."""
    transactions = context.connections.transactions
    route, literals = (context.plans_are_shared and ROUTE.find(context.gateway, sql)) or (None, ())
    named = None if route is None else route.unique_values(parameters, literals)
    if named is None or transactions.keys.work is not None:
        return None
    if (transaction := transactions.explicit) is not None:
        # A key map has neither the transaction's own rows, nor those that only an older snapshot shows.
        if (
            transaction.has_written
            or not may_route(transaction)
            or not transaction.isolation.has_statement_snapshots
            or transactions.snapshots.is_held
        ):
            return None
        lock_queried(context, sql)
    from ...gateway.constraints.locator import locate  # Imported lazily: few tables have such keys.

    located = locate(context.gateway, *named)
    if located is None or len(located.shards) > 1:
        return None
    shard = named[0].placements[min(located.shards, default=0)]
    result = run_on_route(context, shard, [RowFilter(named[0].key, {})], sql, parameters)
    if located.still_holds():
        return result
    result.close()
    return None


def run_on_route(context: Context, shard: int, filters: Filters, sql: str, parameters: Parameters) -> Result:
    """Start a query on the shard of its cached route, by an index scan if possible, and record it for monitoring."""
    execution = context.execution
    execution.tier, execution.shards, execution.was_known = Tier.ROUTE, (shard,), True
    execution.routed_sql = sql
    start = partial(_start_on_shard, context, shard, filters, parameters)
    if (result := run_index_scan(context, sql, parameters, shard, start)) is not None:
        return result
    snapshots, shared = context.connections.snapshots, context.gateway.transactions
    if filters is not None and snapshots.may_overlay:
        selection = shared.stores[shard].memtable.select(filters)
        if selection is not None and not selection.tables:
            return _start(context, snapshots.on_shard(shard, ()), sql, parameters)
        if selection is not None and (
            result := _start_overlaid(context, shard, filters, selection, sql, parameters)
        ):
            return result
    return start(sql)


def _start_on_shard(
    context: Context, shard: int, filters: Filters, parameters: Parameters, sql: str
) -> Result:
    """Start SQL on the session's connection to one shard, after flushing the writes that it may read."""
    snapshots = context.connections.snapshots
    return _start(
        context, snapshots.on_shard(shard, filters if snapshots.may_overlay else None), sql, parameters
    )


def _start_overlaid(
    context: Context,
    shard: int,
    filters: Sequence[RowFilter],
    selection: Selection,
    sql: str,
    parameters: Parameters,
) -> Result | None:
    """Start a query over a shard and the selected writes of its memtable, or return None if it needs a flush."""
    # Imported lazily: it may need Arrow.
    from ...adapter.arrow_queries import BoundBatches
    from .overlaid_queries import overlaid_query

    if context.gateway.sequences.may_advance(sql):  # The query may have to run again.
        return None
    connection = context.connections.snapshots.on_shard(shard, ())
    batches = BoundBatches(connection)
    try:
        if (query := overlaid_query(context, sql, parameters, filters, selection.tables, batches)) is None:
            return None
        with at_position(None):
            result = _start(context, connection, query[0], query[1] or None, sql, batches.release)
    except (ProgrammingError, DataError):  # DuckDB words the error for the user's own text.
        batches.release()
        return None
    if context.gateway.transactions.stores[shard].memtable.is_unflushed(selection):
        return result
    result.close()
    return None


def _start(
    context: Context,
    connection: duck.Connection,
    sql: str,
    parameters: Parameters,
    original: str | None = None,
    on_close: Callable[[], None] | None = None,
) -> Result:
    """Start SQL on a connection to a shard, and return its streaming result. It may be a rewrite of `original`."""
    parsed = context.session.parsed.statement(connection, sql) if parameters is not None or original else None
    wants = context.call.wants_arrow
    asks = isinstance(wants, AlwaysArrow | Texts) or context.session.was_rerun(original or sql)
    starter = QueryStart(connection, sql, parameters, parsed, wants if asks else None)
    starter.run(is_quick=True)
    return starter.result(text="" if original else sql, on_close=on_close)


def may_route(transaction: Transaction) -> bool:
    """Return whether a transaction lets a query skip planning and go straight to one shard.

    It must be active, not SERIALIZABLE, and must not have written a reference table.
    """
    if transaction.state is not State.ACTIVE or transaction.failure is not None:
        return False  # The transaction accepts only a statement that ends it.
    if transaction.isolation is Isolation.SERIALIZABLE:
        return False
    reference = transaction.writers.get(REFERENCE_SHARD)
    return reference is None or not reference.changed


def cached_shard(context: Context, sql: str, parameters: Parameters) -> int | None:
    """Return the single shard to which the plan cache routes a query, or None if it has no such route."""
    route = cached_route(context, sql, parameters)
    return None if route is None else route[0]


def route_or_plan(context: Context, sql: str, parameters: Parameters) -> Plan:
    """Return a single-shard plan if the plan cache has a route for the query, and otherwise its full plan."""
    from ...planner.plan import Plan

    if (shard := cached_shard(context, sql, parameters)) is None:
        return plan(context, sql, parameters)
    return Plan(Tier.ROUTE, "cached statement shape", (), context.gateway.catalog.version, shard)


def cached_route(context: Context, sql: str, parameters: Parameters) -> tuple[int, Filters] | None:
    """Return the shard and row filters that the plan cache has for a query's shape, or None."""
    route, literals = (context.plans_are_shared and ROUTE.find(context.gateway, sql)) or (None, ())
    return None if route is None else route.bind(parameters, literals)
