"""This part of `Session` makes each statement cancelable and monitored, including those that run a cached plan."""

from __future__ import annotations

import time
from functools import partial
from typing import Any

from .. import interruption
from ..errors import QueryCanceledError, as_error, is_bug
from ..executor.context import Context
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..gateway.services.access_control import EMBEDDED
from ..gateway.services.sessions import Client
from ..interruption import Running
from ..monitoring.execution import Execution
from ..parser.dialect import Dialect
from ..tasks import BLOCKING, Task
from ..types import Parameters
from .cached_plans import CachedPlan, CachedPlans
from .open_results import OpenResults
from .reconnection import Reconnection


class StatementLifecycle:
    """This is a base class of `Session`, which sets these attributes."""

    context: Context
    client: Client
    name: str
    statement: str
    since: float
    is_counted: bool
    cached_plans: CachedPlans
    _running: Running | None
    _results: OpenResults
    _reconnection: Reconnection
    _closed: bool

    def try_cached(
        self, plan: CachedPlan, parameters: Parameters, arrow: WantsArrow | None = None
    ) -> Result | None:
        """Run a cached plan and return its result, or None, with no effect, if it cannot finish in memory.

        It never waits or raises, so an event loop may call it.
        """
        context = self.context
        if plan.run is None or (plan.task and context.connections.transactions.current is None):
            return None
        if (arguments := self._enter_cached(plan, parameters, None)) is None:
            return None
        began_at, began_s = time.time(), time.monotonic()
        execution = Execution(plan.shown, self.name, began_at, self.client.user, parameters)
        context.execution, context.wants_arrow = execution, arrow
        try:
            result = plan.run(arguments)
        finally:
            context.wants_arrow = None
            context.limits.leave()
        if plan.is_query and self._reconnection.is_due():
            return None
        if result is not None:
            self.statement, self.since = plan.shown, began_at
            execution.rows = max(result.rowcount, result.kept_rows)
            if self._is_monitored:
                context.gateway.monitor.finish(execution, time.monotonic() - began_s)
        return result

    def run_cached(
        self, plan: CachedPlan, parameters: Parameters, arrow: WantsArrow | None = None
    ) -> Task[Result | None]:
        """Run a cached plan as a cancelable, monitored task that may wait. Raises errors.Error.

        The result is None if the plan declines, and the statement must pass the pipeline.
        """
        if plan.task is None:
            return None
        context = self.context
        running = Running(context.connections.interrupt, context.timeout_s)
        if (arguments := self._enter_cached(plan, parameters, running)) is None:
            running.end()
            return None
        self._begin(running, plan.shown, parameters)
        execution, context.wants_arrow = context.execution, arrow
        try:
            running.enter(has_thread=False)
            result = yield from self.cached_plans.run_guarded(plan, plan.task(arguments))
            if result is None:
                running.on_end = None
            else:
                execution.rows = max(result.rowcount, result.kept_rows)
            if (transaction := context.connections.transactions.current) is not None and transaction.failure:
                yield BLOCKING  # The transaction is about to be rolled back.
            return result
        except BaseException as error:
            context.notices.clear()
            execution.fail(error)
            if (reported := self._client_error(running, error)) is error:
                raise
            raise reported from (error if is_bug(error) else None)
        finally:
            context.wants_arrow = None
            running.leave()
            running.end()
            context.limits.leave()

    def _enter_cached(
        self, plan: CachedPlan, parameters: Parameters, running: Running | None
    ) -> list[Any] | None:
        """Mark the session as busy and return a cached plan's arguments, or None if the plan cannot run right now."""
        limits = self.context.limits
        if (
            (self._results.may_occupy and not self._results.are_idle())
            or self._reconnection.is_due()
            or not limits.enter(running, waits=False)
        ):
            return None
        if self._closed or (arguments := self.cached_plans.arguments(plan, parameters)) is None:
            limits.leave()
            return None
        return arguments

    def _begin(self, running: Running, statement: str, parameters: Parameters) -> None:
        """Make a starting statement cancelable, and record it in the context's `execution`."""
        self._running = running
        self.statement, self.since = statement, time.time()
        execution = Execution(statement, self.name, self.since, self.client.user, parameters)
        self.context.execution = execution
        # A user-defined function may run statements in another session, while its caller holds a slot.
        self.context.may_queue = self.is_counted and interruption.current() is None
        if self._is_monitored:
            running.on_end = partial(self.context.gateway.monitor.finish, execution)

    @property
    def _translates(self) -> bool:
        """Return whether statements arrive in another dialect than DuckDB's. Another node has translated its own."""
        return self.context.dialect is not Dialect.DUCKDB and not self.client.node

    @property
    def _is_monitored(self) -> bool:
        """Return whether to record statement statistics. Forwarded statements are counted on the sending node."""
        return self.is_counted and self.context.gateway.monitor.is_on and not self.client.node

    def _client_error(self, running: Running, error: BaseException) -> BaseException:
        """Return the client's error for a failed statement, naming the cause of a cancellation or DuckDB outage."""
        if isinstance(error, QueryCanceledError):
            # Code that waits for a shard's rows does not know the reason for the cancellation.
            error = running.error or error
        if self._reconnection.is_due() and isinstance(error, Exception):
            error = self._reconnection.explain(running, error)
        is_direct = self.client.protocol == EMBEDDED and not self.client.node  # A server logs a bug first.
        return as_error(error) if is_direct and is_bug(error) else error
