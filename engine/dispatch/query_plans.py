"""This module makes the cached plan of a query that one shard answers, such as a tenant's dashboard.

The plan has the checked privileges, the rewrite for policies, the route and the class for admission control. A run only
selects the shard, waits for its slot, and starts DuckDB.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any

from ..errors import Error, QueryCanceledError
from ..executor import admission
from ..executor.context import Context, parsed_statement
from ..executor.dml.point.plans import find_plan
from ..executor.handles import CachedPlan, Handle, Stamp
from ..executor.queries.plan_cache import ROUTE
from ..executor.queries.routed_queries import may_route, run_on_route
from ..executor.settings.security_settings import ROW_SECURITY
from ..executor.used_tables import reach_of
from ..gateway.composed import at_position
from ..gateway.results.result import Result
from ..gateway.services.access_control import EMBEDDED
from ..lazy import dataclass
from ..parser.fingerprint import without_terminator
from ..storage.error_monitor import OUT_OF_MEMORY
from ..storage_engine.failures import MemtablePinnedError
from .transaction_scope import abort_on_error

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..commands.row_security.enforcement import Rewrite
    from ..planner.planner import RoutedShape


@dataclass(frozen=True, slots=True)
class _Secured:
    """This is a query's rewrite for row-level security, with its text and the literals of that text."""

    rewrite: Rewrite
    sql: str
    literals: Sequence[str]


@dataclass(frozen=True, slots=True)
class _RoutedQuery:
    """A `_RoutedQuery` was planned for `catalog`. `scan` is its shape and multiplier for admission control."""

    catalog: Catalog
    route: RoutedShape
    scan: tuple[int, int]
    may_read_files: bool | None
    secured: _Secured | None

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
            with nullcontext() if self.secured is None else at_position(None):
                result = self._start(context, handle, parameters)
        except MemtablePinnedError:
            return None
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
        sql, security = without_terminator(handle.sql), context.security
        literals: Sequence[str] = handle.literals
        if (secured := self.secured) is not None:
            if security.get(ROW_SECURITY) == "off" or not secured.rewrite.suits(parameters):
                return None
            sql, literals = secured.sql, secured.literals
            parameters = [*parameters, *secured.rewrite.session_values(security)]
            context.execution.has_policies = True
        if (selected := self.route.bind(parameters or None, literals)) is None:
            return None
        security.prepare_for(handle.sql)
        if self.may_read_files is not None:
            context.connections.permit_files(is_permitted=self.may_read_files)
        if context.session.activity.pass_admission():
            admission.wait_for_slot(context, self.catalog.version, *self.scan)
        context.connections.transactions.lock_tables(reads=True)
        return run_on_route(context, *selected, sql, parameters or None)


def query_plan(
    context: Context, stamp: Stamp, handle: Handle, parameters: Sequence[Any]
) -> CachedPlan | None:
    """Return the plan of a query that has just run on a cached route, or None if more was done. Raises errors.Error."""
    gateway, statement, rewrite = context.gateway, parsed_statement(handle.sql), None
    if context.execution.has_policies:
        from ..commands.row_security.enforcement import (
            cached_rewrite,  # Imported lazily: it is rarely needed.
        )

        rewrite = cached_rewrite(context, statement, parameters)
        if rewrite is None or rewrite.numbered is None or rewrite.count != len(parameters) or rewrite.guards:
            return None
        if context.execution.has_renamed_columns:
            return None
        statement = rewrite.numbered
    sql = without_terminator(statement.written)
    route, literals = ROUTE.find(gateway, sql) or (None, ())
    if route is None or route.unique is not None or sql != context.execution.routed_sql:
        return None
    if find_plan(gateway, sql) is not None:
        return None  # It may yet be answered from the row cache.
    # With other values, an incremental view might answer the query.
    if gateway.sequences.may_advance(sql) or any(
        reach_of(gateway, one.table.key).has_views for one in route.routers
    ):
        return None
    query = _RoutedQuery(
        stamp.catalog,
        route,
        admission.classify_scan(context, statement),
        None if context.client.protocol == EMBEDDED else context.security.may_read_files,
        None if rewrite is None else _Secured(rewrite, sql, literals),
    )
    fixed = {} if rewrite is None else dict(enumerate(handle.literals))  # The rewrite has them in its text.
    return CachedPlan(stamp, start=query.start, parameter_count=len(parameters), fixed=fixed, is_query=True)
