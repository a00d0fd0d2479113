"""Plans and starts a query, and returns its streaming result."""

from __future__ import annotations

import time
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.composed_sql import at_position
from ...adapter.settings import without_time
from ...admin.system_tables.population import fill_system_tables
from ...catalog.objects import Table
from ...errors import DataError, Error, IntegrityError, ProgrammingError
from ...gateway.connections.referenced_names import reachable_tables
from ...gateway.introspection import table_inspection
from ...gateway.introspection.described_keys import with_key_marks
from ...gateway.results.query_start import QueryStart
from ...gateway.results.result import Result
from ...gateway.shards.binding import attached_sql
from ...node_requests import Hint
from ...parser.isolation import Isolation
from ...parser.statement import Statement
from ...planner.tier import Tier
from ...storage.row_writes import Filters, RowFilter
from ...transactions.transaction import Transaction
from ...types import Parameters
from ..context import Context
from ..used_tables import lock_queried
from .cardinality_feedback import learn_from_run
from .index_scans import run_index_scan
from .memory import run_within_memory
from .overlay_limits import flush_for_attached, may_overlay
from .own_writes import run_with_own_writes
from .plan_cache import ROUTE, keep_route, shared_plans
from .readers import choose_readers
from .row_numbers import with_rowids
from .short_top_n import short_top_n
from .snapshot_reads import SnapshotRead
from .table_bindings import Binding, Reference, bind_plan, bind_shard, bind_views, references_on_shard

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from ...gateway.connections.overlay import Overlay
    from ...gateway.connections.pending_overlay import PendingOverlay
    from ...planner.plan import Plan
    from ...planner.planner import Planned
    from .replica_scan import ReplicaScan


def run_query(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Plan a query and start it. Raises errors.Error."""
    sql = statement.text
    fill_system_tables(context.gateway, sql)
    connection = context.connections.gateway
    listed = table_inspection.inspection_sql(context.gateway, sql)
    if listed is None and not context.temporaries.names:
        listed = with_key_marks(context.gateway, context.connections, sql, parameters)
    if listed is not None:
        return stream(context, connection, listed, parameters)
    if not context.gateway.catalog.tables:
        # Skip the planner, which is slow to import.
        return stream(context, connection, sql, parameters)
    flush_for_attached(context, sql)
    transaction = context.connections.transactions.explicit
    text = with_rowids(context, sql)
    if text is not sql:
        with at_position(None):
            return _run_with_rowids(context, sql, text, parameters)
    if transaction is not None:
        return _run_in_transaction(context, transaction, sql, parameters)
    query_plan = plan(context, sql, parameters)
    _record_plan(context, query_plan, sql)
    result = _run(context, query_plan, sql, parameters)
    if not context.gateway.versions.unchanged(query_plan.left_out):
        # A shard was pruned by statistics from before a write that the other shards may already show.
        result.close()
        result = _run(context, plan_uncached(context, sql, parameters, prune=False), sql, parameters)
    return result


def _run_with_rowids(context: Context, sql: str, text: str, parameters: Parameters) -> Result:
    """Run a query that references rowid. `text` is its rewritten form over the committed rows."""
    from ...planner.gather import over_views

    transactions = context.connections.transactions
    lock_queried(context, sql)
    query_plan = over_views(text, context.gateway.catalog.version, "it references rowid")
    _record_plan(context, query_plan, text)
    if transactions.explicit is not None and transactions.explicit.isolation is Isolation.SERIALIZABLE:
        transactions.lock_read(_tables_read(context, query_plan, text))
    if not transactions.writers():
        return _run_attached(context, query_plan, text, parameters)

    def run() -> Result:
        own = with_rowids(context, sql)
        return stream(context, context.connections.gateway, own, parameters)

    return run_with_own_writes(context, sql, run)


def _run_in_transaction(
    context: Context, transaction: Transaction, sql: str, parameters: Parameters
) -> Result:
    """Run a query in an explicit transaction, without pruning shards by statistics of committed rows."""
    transactions = context.connections.transactions
    lock_queried(context, sql)
    candidate = _plan_in_transaction(context, sql, parameters)
    query_plan = _bindable_plan(context, transaction, candidate, sql, parameters)
    _record_plan(context, query_plan, sql)
    if transaction.isolation is Isolation.SERIALIZABLE:
        transactions.lock_read(_tables_read(context, query_plan, sql))
    if not transactions.writers() or not _tables_read(context, query_plan, sql):
        return _run(context, query_plan, sql, parameters)
    if query_plan.tier is Tier.ROUTE:
        if _sees_own_writes(context, query_plan, sql):
            return _run(context, query_plan, sql, parameters)
        split = _run_planner(context, sql, parameters, prune=False, without=Tier.ROUTE).plan
        query_plan = _bindable_plan(context, transaction, split, sql, parameters)
    return _run_over_writes(context, query_plan, sql, parameters)


def _plan_in_transaction(context: Context, sql: str, parameters: Parameters) -> Plan:
    """Plan a query in a transaction. A cached plan is used only if statistics have pruned none of its shards."""
    if not context.connections.transactions.writers():
        query_plan = plan(context, sql, parameters)
        if not query_plan.left_out:
            return query_plan
    return plan_uncached(context, sql, parameters, prune=False)


def _bindable_plan(
    context: Context, transaction: Transaction, plan: Plan, sql: str, parameters: Parameters
) -> Plan:
    """Return the plan, or one for the original SQL if it does not bind and that error would end a held snapshot."""
    is_held = transaction.isolation is Isolation.REPEATABLE_READ or context.connections.snapshots.is_held
    if not is_held or not plan.fragments():
        return plan
    # Other nodes name their temporary tables after the columns, so a plan binds the same for all of them.
    may_be_known = bool(context.client.node) or not context.temporaries.names
    if may_be_known and context.session.bound_plans.get(sql) is plan:
        return plan
    with context.binder.given(parameters) as binder:
        if binder.describe(attached_sql(plan)) is not None:
            context.session.bound_plans[sql] = plan
            return plan
    from ...planner.gather import over_views

    return over_views(sql, plan.catalog_version, "DuckDB does not accept the rewritten query")


def _record_plan(context: Context, plan: Plan, sql: str) -> None:
    """Record a query's plan for monitoring."""
    execution = context.execution
    execution.plan, execution.tier, execution.shards = plan, plan.tier, shards_read(context, plan, sql)
    execution.planning_s = time.time() - execution.started_at


def _tables_read(context: Context, plan: Plan, sql: str) -> list[tuple[Table, int]]:
    """Return the (table, database shard) pairs that a plan may read, also through views and macros."""
    routes = [(route.table, route.shards) for route in plan.routes]
    if _reads_beyond_routes(context, plan, sql):
        catalog = context.gateway.catalog
        tables = catalog.ready_tables()
        routes = [
            (table, tuple(range(table.strategy.shard_count)))
            for table in (tables if context.temporaries.has_state else reachable_tables(sql, catalog, tables))
        ]
    return [
        (table, table.placements[0 if table.is_reference else shard])
        for table, shards in routes
        for shard in shards
    ]


def _reads_beyond_routes(context: Context, plan: Plan, sql: str) -> bool:
    """Return whether a query may read tables that its plan does not list, as through views or macros."""
    is_over_views = plan.tier is Tier.GATHER and not plan.routes
    may_call = plan.tier is not Tier.ROUTE and (
        context.temporaries.has_state or context.gateway.calls_macro(sql)
    )
    return is_over_views or plan.reads_more or may_call


def _through_temporaries(context: Context, bind: Binding) -> Binding:
    """Extend a binding at the gateway to the tables of temporary views and macros, which the SQL does not name."""

    def bind_all(overlay: PendingOverlay | None) -> str:
        if overlay is not None:
            overlay.shadow()
        return bind(overlay)

    return bind_all if context.temporaries.has_state else bind


def _filters(context: Context, plan: Plan, sql: str, parameters: Parameters) -> Filters:
    """Return filters for the rows that a plan may read, or None if it cannot use an overlay of pending rows."""
    if not may_overlay(context, sql):
        return None
    if context.call.filters:
        return context.call.filters
    if _reads_beyond_routes(context, plan, sql):
        return [RowFilter(key, {}) for key in {table.key for table, _ in _tables_read(context, plan, sql)}]
    return [table_filter.bind(parameters) for table_filter in plan.filters]


def shards_read(context: Context, plan: Plan, sql: str) -> set[int]:
    """Return the database shards that a plan may read."""
    read = {shard for _, shard in _tables_read(context, plan, sql)}
    return read | plan.places() if plan.is_bound else read


def _sees_own_writes(context: Context, plan: Plan, sql: str) -> bool:
    """Return whether the routed shard's connection sees all of the transaction's writes that the query may read."""
    written = set(context.connections.transactions.writers())
    return not written & (shards_read(context, plan, sql) - {plan.shard})


def _run_over_writes(context: Context, plan: Plan, sql: str, parameters: Parameters) -> Result:
    """Start a multi-shard query so that it sees the transaction's uncommitted writes, and return its result."""
    snapshots = context.connections.snapshots
    shards = shards_read(context, plan, sql)
    try:
        with at_position(None):
            return _start_on_overlay(
                context, shards, lambda overlay: overlay.bind(plan, sql, parameters), plan
            )
    except (ProgrammingError, DataError, IntegrityError) as error:
        if snapshots.is_held:
            raise _original_error(context, sql, parameters, error) from None
        try:
            return _start_on_overlay(
                context, shards, lambda overlay: overlay.over_views(sql, parameters), None, sql
            )
        except Error as again:
            # A writer whose transaction was aborted by the first error reports only that it is aborted.
            raise (error if again.sqlstate == "25P02" else again) from None


def _start_on_overlay(
    context: Context,
    shards: set[int],
    bind: Callable[[Overlay], tuple[str, Parameters]],
    plan: Plan | None,
    text: str = "",
) -> Result:
    """Start the query that `bind` builds, on a consistent snapshot plus the transaction's uncommitted writes.

    `text` is the user's SQL if that runs.
    """
    transactions = context.connections.transactions
    connection = context.connections.gateway
    overlay = transactions.overlay(
        context.gateway,
        has_own_names=context.temporaries.has_state,
        is_collated=context.session.collations.has,
    )

    def close() -> None:
        overlay.close()
        context.connections.snapshots.end_reading(connection)

    starters: list[QueryStart] = []

    def run() -> None:
        starters.append(_query_start(context, connection, *bind(overlay), plan=plan))
        starters[-1].run()

    def give_up() -> None:
        for starter in starters:
            starter.give_up()

    try:
        context.connections.snapshots.read_on_snapshot(shards, run, give_up=give_up)
    except BaseException:
        give_up()
        close()
        raise
    return starters[-1].result(text=text, on_close=close)


def cache_key(context: Context, sql: str, parameters: Parameters) -> str | None:
    """Return the key of a query in the shared plan cache, or None if its plan cannot be shared."""
    from ...planner.cache import plan_key

    key = plan_key(sql, parameters) if context.plans_are_shared else None
    if key is not None and context.connections.settings_version:
        # A plan contains types, which depend on settings such as `integer_division`.
        deviating = context.connections.nondefault_settings()
        key += "".join(f"\0{name}={value}" for name, value in without_time(deviating))
    return key


def plan(context: Context, sql: str, parameters: Parameters) -> Plan:
    """Return the plan of a query, from the cache if possible."""
    key = cache_key(context, sql, parameters)
    cached = (
        None
        if key is None
        else shared_plans(context.gateway).plan(key, parameters, context.gateway.catalog.version)
    )
    if cached is not None and context.gateway.versions.unchanged(cached.left_out):
        context.execution.was_known = True
        return cached
    planned = _run_planner(context, sql, parameters)
    if key is not None and not planned.plan.provisional:
        shared_plans(context.gateway).store_plan(key, parameters, planned)
    return planned.plan


def plan_uncached(context: Context, sql: str, parameters: Parameters, *, prune: bool = True) -> Plan:
    """Plan a query without consulting the cache.

    With `prune`, statistics may exclude shards. Such a plan is valid only while those shards are unchanged.
    """
    return _run_planner(context, sql, parameters, prune=prune).plan


def _run_planner(
    context: Context,
    sql: str,
    parameters: Parameters,
    *,
    prune: bool = True,
    without: Tier | None = None,
    on_replicas: bool = False,
) -> Planned:
    """Run the planner on a query, and cache its route for the same SQL with other literals.

    `without` is a tier that must not be used. `on_replicas` means that other nodes read some of the shards.
    """
    from ...planner.gather import over_views
    from ...planner.planner import Planned, Shards, plan_query

    if Hint.PLANNED in context.call.request.hints:
        version = context.gateway.catalog.version
        return Planned(over_views(sql, version, "it was planned by the coordinator"), sql, None)
    allow = frozenset(Tier) if context.settings.allowed_tiers is None else context.settings.allowed_tiers
    if context.session.calls_macro(sql):
        # A shard lacks the session's macros, and would show only its own rows to any other macro.
        allow -= {Tier.ROUTE}
    allow -= {without}
    gateway = context.gateway
    statistics = gateway.statistics if prune else None
    copies_rows, exchanges = bool(context.connections.transactions.writers()), None
    if not copies_rows and (on_replicas or context.settings.binding == "streamed"):
        from .planner_environment import local_exchanges

        copies_rows, exchanges = True, local_exchanges(context, sql, on_replicas=on_replicas)
    with context.binder.given(parameters) as binder:
        shards = Shards(gateway.catalog, binder, allow, statistics, copies_rows, exchanges)
        planned = binder.with_estimate(plan_query(sql, parameters, shards))
    if planned.shape is not None and context.plans_are_shared:
        keep_route(gateway, ROUTE, sql, planned.shape)
    return planned


def plan_replica_scan(
    context: Context, plan: Plan, sql: str, parameters: Parameters
) -> tuple[Plan, ReplicaScan | None, str | None]:
    """Decide whether replicas share a query's scans, and return the plan, their assignment or None, and the reason."""

    def split() -> Plan:
        return _run_planner(context, sql, parameters, prune=False, on_replicas=True).plan

    return choose_readers(context, plan, lambda found: shards_read(context, found, sql), split)


def stream(context: Context, connection: duck.Connection, sql: str, parameters: Parameters) -> Result:
    """Start a query on a connection, and return a result that fetches its rows on demand."""
    context.connections.watch(connection)
    starter = _query_start(context, connection, sql, parameters)
    starter.run()
    return starter.result(text=sql)


def _run(context: Context, plan: Plan, sql: str, parameters: Parameters) -> Result:
    """Start a planned query on one shard or several, and return its result. If the plan fails, try the original SQL."""
    if plan.tier is Tier.LOCAL and not _tables_read(context, plan, sql):
        return stream(context, context.connections.gateway, sql, parameters)
    snapshots = context.connections.snapshots
    if snapshots.is_held and snapshots.overlay is not None:
        return _run_over_views(context, sql, parameters)
    filters = _filters(context, plan, sql, parameters)
    try:
        if plan.tier is Tier.ROUTE and plan.shard is not None:
            numbers = {plan.shard, *shards_read(context, plan, sql)}
            return run_on_shard(context, plan.shard, numbers, sql, parameters, filters)
        start = partial(_run_over_views, context, sql, parameters, filters)
        if not context.call.filters and (narrowed := run_index_scan(context, sql, parameters, None, start)):
            return narrowed
        with at_position(None):
            plan, replica_scan, _ = plan_replica_scan(context, plan, sql, parameters)
            if replica_scan is None and (context.settings.binding != "streamed" or not plan.fragments()):
                return run_within_memory(
                    context,
                    plan,
                    sql,
                    parameters,
                    lambda: learn_from_run(
                        context, plan, _run_attached(context, plan, sql, parameters, filters)
                    ),
                )
            from . import streamed_binding

            result = streamed_binding.start(
                context.connections,
                plan,
                parameters,
                context.session.collations.has,
                shards_read(context, plan, sql),
                context.call.wants_arrow,
                replica_scan,
            )
            return learn_from_run(context, plan, result)
    except (ProgrammingError, DataError, IntegrityError) as error:
        if plan.tier is Tier.ROUTE and not isinstance(error, ProgrammingError):
            raise
        return _run_original(context, sql, parameters, filters, error)


def run_profiled(context: Context, plan: Plan, sql: str, parameters: Parameters) -> Result:
    """Run a plan over the attached shards, and return DuckDB's profile instead of its rows. Raises errors.Error."""
    context = context.with_call(context.call._replace(is_profiled=True))
    filters = None if "rowid" in sql.lower() else _filters(context, plan, sql, parameters)
    start = partial(_run_over_views, context, sql, parameters, filters)
    try:
        with at_position(None):
            if plan.tier is Tier.ROUTE and plan.shard is not None:
                numbers = {plan.shard, *shards_read(context, plan, sql)}
                return run_on_shard(context, plan.shard, numbers, sql, parameters, filters)
            narrowed = run_index_scan(context, sql, parameters, None, start)
            return narrowed or _run_attached(context, plan, sql, parameters, filters)
    except (ProgrammingError, DataError, IntegrityError) as error:
        return _run_original(context, sql, parameters, filters, error)


def _run_attached(
    context: Context, plan: Plan, sql: str, parameters: Parameters, filters: Filters = None
) -> Result:
    """Run a plan as one query of the gateway's DuckDB, to which the shards are attached."""
    connection = context.connections.gateway
    context.connections.watch(connection)
    is_measured = not context.call.is_profiled and context.gateway.monitor.slow_queries.was_slow(
        context.execution.statement
    )
    context.connections.set_profiling(is_wanted=is_measured)
    if is_measured:
        from .profile import last_costs  # Imported lazily: few queries are profiled.

        context.execution.measure = partial(last_costs, connection, plan)

    def prepare(text: str) -> QueryStart:
        parsed = context.session.parsed.statement(connection, text)
        return _query_start(context, connection, text, parameters, parsed, plan)

    bind = partial(bind_plan, plan, sql, reads_views=_reads_beyond_routes(context, plan, sql))
    read = SnapshotRead(context, sql, _through_temporaries(context, bind), prepare)
    return read.start(connection, shards_read(context, plan, sql), filters)


def run_on_shard(
    context: Context,
    shard: int,
    numbers: Collection[int],
    sql: str,
    parameters: Parameters,
    filters: Filters,
    prepare: Callable[[duck.Connection, str], QueryStart] | None = None,
) -> Result:
    """Start the user's SQL on one shard, by an index scan if possible. Raises errors.Error.

    `numbers` also has the reference shard, if that is read. `prepare` sets up DuckDB's run of a text.
    """
    gateway = context.gateway
    is_overlaid = filters is not None and gateway.transactions.has_pending(numbers, filters)
    # On two shards, pending rows must be found at the time of the snapshot.
    is_plain = not is_overlaid and len(numbers) == 1
    references = [] if is_plain or filters is None else references_on_shard(gateway, sql, shard, filters)
    if references is None:
        return _run_over_views(context, sql, parameters, filters, numbers=numbers)
    connection = context.connections.snapshots.on_shard(shard, flushes=filters is None)
    if prepare is None:
        context.connections.watch(connection)
        prepare = partial(_query_start, context, parameters=parameters)

    def start(narrowed: Sequence[Reference] = ()) -> Result:
        bind = partial(bind_shard, sql, references, narrowed)
        if not is_plain:
            return SnapshotRead(context, sql, bind, partial(prepare, connection)).start(
                connection, numbers, filters
            )
        starter = prepare(connection, bind(None) if narrowed else sql)
        starter.run()
        return starter.result(text="" if narrowed else sql)

    def scan() -> Result:
        if is_plain and filters and (first := short_top_n(gateway, sql, parameters, shard, filters)):
            with suppress(ProgrammingError, DataError):  # DuckDB words the error for the user's own text.
                return start(first)
        return start()

    try:
        return run_index_scan(context, sql, parameters, shard, start) or scan()
    except ProgrammingError, DataError:
        if not is_overlaid or context.connections.reads_once(sql):
            raise
    # DuckDB words the error for the user's own text.
    return _run_over_views(context, sql, parameters, filters, numbers=numbers)


def _query_start(
    context: Context,
    connection: duck.Connection,
    sql: str,
    parameters: Parameters,
    parsed: duck.Statement | None = None,
    plan: Plan | None = None,
) -> QueryStart:
    """Return an object that will start a query in the session's result format. `plan` names the columns."""
    if context.call.is_profiled:
        return QueryStart(connection, f"EXPLAIN (ANALYZE, FORMAT json) {sql}", parameters)
    names = None if plan is None else plan.names
    return QueryStart(connection, sql, parameters, parsed, context.call.wants_arrow, names)


def _run_original(
    context: Context, sql: str, parameters: Parameters, filters: Filters, error: Error
) -> Result:
    """Fall back to the user's original SQL, which either runs or fails with the right message and position."""
    snapshots = context.connections.snapshots
    if snapshots.is_held:
        raise _original_error(context, sql, parameters, error) from None
    snapshots.end_reading()
    if context.connections.reads_once(sql) and not isinstance(error, ProgrammingError):
        raise error
    context.execution.measure = None  # The SQL that runs is not the plan's.
    return _run_over_views(context, sql, parameters, filters)


def _run_over_views(
    context: Context,
    sql: str,
    parameters: Parameters,
    filters: Filters = None,
    narrowed: Sequence[Reference] = (),
    *,
    numbers: Collection[int] | None = None,
) -> Result:
    """Start SQL without a plan, over the gateway's views and on a consistent snapshot of the shards that it uses."""
    connection, snapshots = context.connections.gateway, context.connections.snapshots
    prepare = partial(_query_start, context, connection, parameters=parameters)
    bind = _through_temporaries(context, partial(bind_views, sql, narrowed))
    read = SnapshotRead(context, sql, bind, prepare)
    if numbers is None:
        numbers = snapshots.used_shards() if filters is None else list(context.gateway.transactions.stores)
    return read.start(connection, numbers, filters)


def _original_error(context: Context, sql: str, parameters: Parameters, error: Error) -> Error:
    """Return DuckDB's bind error for the original SQL, or else `error`, which has aborted the transaction."""
    with context.connections.reader(None) as connection:
        try:
            duck.rows(connection, f"DESCRIBE {sql}", parameters)
        except Error as judged:
            # Other connections cannot see a temporary table that this transaction has created.
            return error if judged.sqlstate == "42P01" != error.sqlstate else judged
    return error
