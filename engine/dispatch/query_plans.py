"""Builds the cached plan of a query that one shard or one group answers, such as a tenant's dashboard.

The plan has the checked privileges, the rewrites for policies and views, the route and the class for admission control.
A run only selects the shard, waits for its slot, and starts DuckDB. It is left to the pipeline if an incremental view
is cheaper.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ..adapter.composed_sql import at_position
from ..adapter.error_monitor import OUT_OF_MEMORY
from ..dml.point.plans import find_plan
from ..errors import Error, QueryCanceledError
from ..executor import admission
from ..executor.context import Context, parsed_statement
from ..executor.handles import CachedPlan, Handle, Stamp
from ..executor.queries.plan_cache import ROUTE
from ..executor.queries.routed_queries import may_route, run_on_route
from ..executor.queries.view_inlining import INLINING, Inlining
from ..executor.settings.security_settings import ROW_SECURITY
from ..executor.uncommitted_ddl import used_names
from ..gateway.results.result import Result
from ..gateway.services.access_control import EMBEDDED
from ..lazy import dataclass
from ..parser.fingerprint import fingerprint, number_parameters, without_terminator
from ..parser.statement import Statement
from ..tasks import BLOCKING, Task, complete
from .transaction_scope import abort_on_error

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..planner.planner import RoutedShape
    from ..row_security.enforcement import Rewrite


@dataclass(frozen=True, slots=True)
class _Secured:
    """This is a query's rewrite for row-level security, with its text and the literals of that text."""

    rewrite: Rewrite
    sql: str
    literals: Sequence[str]


_Bound = tuple[str, Sequence[str], list[Any]]


@dataclass(frozen=True, slots=True)
class _Rewrites:
    """`_Rewrites` stand for the stages that may change a query's text. `may_use_views` if its tables have any."""

    secured: _Secured | None
    inlining: Inlining | None
    may_use_views: bool

    def bind(self, context: Context, handle: Handle, parameters: Sequence[Any]) -> Task[_Bound | None]:
        """Return the text, literals and parameters to run, or None if the query needs the pipeline."""
        sql, security, values = without_terminator(handle.sql), context.security, [*parameters]
        literals: Sequence[str] = handle.literals
        if (secured := self.secured) is not None:
            if security.get(ROW_SECURITY) == "off" or not secured.rewrite.suits(parameters):
                return None
            sql, literals = secured.sql, secured.literals
            values += secured.rewrite.session_values(security)
            context.execution.has_policies = True
        if self.inlining is not None:
            sql = self.inlining.applied_to(sql)
            _, literals = fingerprint(sql) or ("", ())
        if self.may_use_views:
            # Imported lazily: few databases have such views.
            from ..views.substitution import Substitution, may_match

            if may_match(context, numbered := number_parameters(sql), values):
                yield BLOCKING
                if Substitution(context).with_matches(numbered, values or None) != numbered:
                    return None
        return sql, literals, values

    def positions(self) -> AbstractContextManager[object]:
        """Return a context that removes the position from an error if it is not one in the client's text."""
        return nullcontext() if self.secured is None and self.inlining is None else at_position(None)


@dataclass(frozen=True, slots=True)
class _RoutedQuery:
    """A `_RoutedQuery` was planned for `catalog`. `scan` is its shape and multiplier for admission control."""

    catalog: Catalog
    route: RoutedShape
    scan: tuple[int, int]
    may_read_files: bool | None
    rewrites: _Rewrites

    def start(self, context: Context, handle: Handle, parameters: Sequence[Any]) -> Result | None:
        """Start the query, or return None if it needs the pipeline. Raises errors.Error."""
        transactions = context.connections.transactions
        if (transaction := transactions.current) is not None and (
            transaction.implicit
            or transaction.writers
            or transaction.write_sets
            or transaction.unseen
            or transaction.redefined
            or not (may_route(transaction) and transaction.isolation.has_statement_snapshots)
            or transactions.snapshots.is_held
        ):
            return None
        if context.call.request.hints or not context.plans_are_shared:
            return None
        try:
            with self.rewrites.positions():
                result = self._start(context, handle, parameters)
        except Error as error:
            is_final = context.gateway.catalog is self.catalog and error.sqlstate != OUT_OF_MEMORY
            if is_final or isinstance(error, QueryCanceledError):
                raise
            return None
        if result is None:
            return None
        if context.gateway.catalog is not self.catalog:  # A query takes no lock that blocks DDL.
            result.close()
            return None
        abort_on_error(context, result)
        return result

    def _start(self, context: Context, handle: Handle, parameters: Sequence[Any]) -> Result | None:
        """Bind the session's values, select the shard, and start DuckDB once the query has a slot."""
        if (bound := complete(self.rewrites.bind(context, handle, parameters))) is None:
            return None
        sql, literals, parameters = bound
        if (selected := self.route.bind(parameters or None, literals)) is None:
            return None
        context.session.variables.prepare_for(handle.sql)
        if self.may_read_files is not None:
            context.connections.permit_files(is_permitted=self.may_read_files)
        if context.session.activity.pass_admission():
            admission.wait_for_slot(context, self.catalog.version, *self.scan)
        context.connections.transactions.lock_tables(reads=True)
        return run_on_route(context, *selected, sql, parameters or None)


def query_plan(
    context: Context, stamp: Stamp, handle: Handle, parameters: Sequence[Any], result: Result
) -> CachedPlan | None:
    """Return the plan of a query that has just run on a cached route, or None if more was done. Raises errors.Error."""
    gateway, statement, rewrite = context.gateway, parsed_statement(handle.sql), None
    if context.execution.has_policies:
        from ..row_security.enforcement import cached_rewrite  # Imported lazily: it is rarely needed.

        rewrite = cached_rewrite(context, statement, parameters)
        if rewrite is None or rewrite.numbered is None or rewrite.count != len(parameters) or rewrite.guards:
            return None
        if context.execution.has_renamed_columns:
            return None
        statement = rewrite.numbered
    sql = without_terminator(statement.written)
    secured = None if rewrite is None else _Secured(rewrite, sql, (fingerprint(sql) or ("", ()))[1])
    inlining, _ = INLINING.find(gateway, statement.text) or (None, ())
    if inlining is not None:
        statement = Statement(sql := inlining.applied_to(sql))
    if sql.strip() != without_terminator(
        context.execution.routed_sql
    ).strip() or gateway.sequences.may_advance(sql):
        return None
    views = [key for key, options in stamp.catalog.options.items() if options.is_incremental]
    if views and used_names(context, statement, {name for _, name in views}):
        return None
    rewrites = _Rewrites(secured, inlining, bool(views) and _may_aggregate(sql))
    fixed = {} if rewrite is None else dict(enumerate(handle.literals))  # The rewrite has them in its text.
    plan = CachedPlan(stamp, parameter_count=len(parameters), fixed=fixed, is_query=True)
    if not context.execution.shards:
        return _in_group(context, statement, rewrites, replace(plan, columns=result.columns))
    route, _ = ROUTE.find(gateway, sql) or (None, ())
    if route is None or route.unique is not None or find_plan(gateway, sql) is not None:
        return None  # It may yet be answered from the row cache.
    may_read_files = None if context.client.protocol == EMBEDDED else context.security.may_read_files
    query = _RoutedQuery(
        stamp.catalog, route, admission.classify_scan(context, statement), may_read_files, rewrites
    )
    return replace(plan, start=query.start)


def _may_aggregate(sql: str) -> bool:
    """Return whether a query is of a kind that incremental views answer."""
    from ..views.substitution import may_aggregate  # Imported lazily: it is rarely needed.

    return may_aggregate(sql)


def _in_group(
    context: Context, statement: Statement, rewrites: _Rewrites, plan: CachedPlan
) -> CachedPlan | None:
    """Complete the plan of a query that a replication group has answered."""
    from ..cluster.distributed.routed_plans import RoutedRead  # Imported lazily: few databases have groups.

    if (read := RoutedRead.of(context, plan.stamp.catalog, statement, plan.columns)) is None:
        return None

    def task(context: Context, handle: Handle, parameters: Sequence[Any]) -> Task[Result | None]:
        if read.scan is not None and not context.call.encoding:
            return None
        with rewrites.positions():
            bound = yield from rewrites.bind(context, handle, parameters)
            return bound and (yield from read.run(context, *bound))

    return replace(plan, task=task, is_exact=False, is_routed=True)
