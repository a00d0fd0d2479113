"""A routed query runs without planning, on the one shard that the cached route of its shape selects."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.returning import Texts
from ...catalog.objects import REFERENCE_SHARD
from ...gateway.results.query_start import AlwaysArrow, QueryStart
from ...gateway.results.result import Result
from ...node_requests import Hint
from ...parser.isolation import Isolation
from ...planner.tier import Tier
from ...storage.row_writes import Filters, RowFilter
from ...transactions.transaction import State, Transaction
from ...types import Parameters
from ..context import Context
from ..used_tables import lock_queried
from .overlay_limits import flush_for_attached, may_overlay
from .plan_cache import ROUTE
from .queries import plan, run_on_shard

if TYPE_CHECKING:
    from ...planner.plan import Plan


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
    if route is None:
        return _run_by_unique_key(context, sql, parameters)
    return run_on_route(context, *route, sql, parameters)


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
    flush_for_attached(context, sql)
    numbers, shared, tables = {shard}, context.gateway.transactions, context.gateway.catalog.tables
    if not may_overlay(context, sql):
        filters = None
    elif filters and filters[1:] and shared.has_pending((shard, REFERENCE_SHARD), filters):
        # The overlay may be older than DuckDB's own snapshot of a reference table.
        numbers.update(
            REFERENCE_SHARD for read in filters if read.table in tables and tables[read.table].is_reference
        )
    return run_on_shard(
        context, shard, numbers, sql, parameters, filters, partial(_prepare, context, sql, parameters)
    )


def _prepare(
    context: Context, sql: str, parameters: Parameters, connection: duck.Connection, text: str
) -> QueryStart:
    """Set up DuckDB's run of `text`, which is the user's `sql` or a rewrite of it."""
    parsed = None if parameters is None else context.session.parsed.statement(connection, text)
    wants = context.call.wants_arrow
    asks = isinstance(wants, AlwaysArrow | Texts) or context.session.was_rerun(sql)
    return QueryStart(connection, text, parameters, parsed, wants if asks else None, is_quick=True)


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
