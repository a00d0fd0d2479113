"""A session's statement runs from its start to its last row through either a cached plan or the pipeline.

Either way a statement is cancelable, reported to the monitor, and fails with the same errors.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from .. import interruption
from ..commands import prepared_statements
from ..dml.default_columns import without_default_columns
from ..errors import Error, InterfaceError, QueryCanceledError, as_error, is_bug
from ..executor.context import Context, parsed_statement
from ..executor.handles import CachedPlan, Handle
from ..executor.layout_changes import MovedError
from ..executor.remote.failover_wait import is_no_primary_error
from ..executor.remote.session import primary_changed
from ..executor.settings import profiling
from ..executor.statement_state import Call
from ..gateway.results.query_start import AlwaysArrow
from ..gateway.results.result import Result
from ..gateway.services.access_control import EMBEDDED
from ..interruption import Running
from ..monitoring.execution import Execution
from ..monitoring.recorder import recording
from ..tasks import BLOCKING, Task, complete
from ..types import Parameters
from .cached_plans import CachedPlans
from .frontend import SqlFrontend
from .open_results import OpenResults
from .reconnection import Reconnection
from .retries import is_left_to_pipeline, may_follow_restart
from .transaction_scope import abort_for

if TYPE_CHECKING:
    import pyarrow as pa


class Lifecycle:
    """A `Lifecycle` belongs to one session. `generation` identifies the DuckDB instance that it is connected to."""

    def __init__(self, context: Context, frontend: SqlFrontend, generation: int) -> None:
        self._context = context
        self._frontend = frontend
        self.plans = CachedPlans(context)
        self.results = OpenResults(context)
        self.reconnection = Reconnection(context, self.results, generation)
        self.latest: Running | None = None
        self.statement = ""
        self.since = 0.0
        """These are the masked text of the current or last statement, and the Unix time of its start."""
        self.is_counted = True
        self.is_closed = False

    def resume(self) -> None:
        """Wait for any pending restart of DuckDB and reconnect, between statements. Raises errors.Error."""
        self._context.security.expire_local()
        if self.reconnection.is_due() and not (self.latest is not None and self.latest.busy):
            self.reconnection.reconnect()

    def run(
        self,
        handle: Handle,
        parameters: Parameters,
        rows: pa.RecordBatchReader | pa.RecordBatch | None,
        call: Call,
    ) -> Result:
        """Run a statement in this thread, and once more if a restart of DuckDB has aborted it. Raises errors.Error."""
        if self.is_closed:
            raise InterfaceError("the session is closed")
        self.resume()
        is_autocommit = rows is None and self._context.connections.transactions.current is None
        try:
            return self._run_once(handle, parameters, rows, call)
        except QueryCanceledError as error:
            if not (is_autocommit and self._may_run_again(handle, error)):
                raise
        self.resume()
        return self._run_once(handle, parameters, rows, call)

    def _run_once(
        self,
        handle: Handle,
        parameters: Parameters,
        rows: pa.RecordBatchReader | pa.RecordBatch | None,
        call: Call,
    ) -> Result:
        """Run a statement by its cached plan if possible, and otherwise through the pipeline."""
        plan = self._plan_of(handle, parameters, call) if rows is None else None
        if plan is not None and not plan.is_exact:
            plan = None
        if plan is not None and (result := self._run_in_memory(handle, plan, parameters, call)) is not None:
            return result
        return cast("Result", complete(self._live(handle, plan, parameters, rows, call, may_block=True)))

    def _plan_of(self, handle: Handle, parameters: Parameters, call: Call) -> CachedPlan | None:
        """Return the cached plan by which a statement may run now, or None."""
        if (handle.written is None and self._frontend.translates) or self.reconnection.has_lost_temporaries:
            return None
        plan = self.plans.find(handle, parameters)
        return plan if plan is not None and (plan.is_exact or call.wants_arrow is None) else None

    def try_run(self, handle: Handle, parameters: Parameters, call: Call) -> Result | None:
        """Run a statement by its cached plan, or return None, with no effect, if it cannot finish in memory."""
        plan = self._plan_of(handle, parameters, call)
        return None if plan is None else self._run_in_memory(handle, plan, parameters, call)

    def _run_in_memory(
        self, handle: Handle, plan: CachedPlan, parameters: Parameters, call: Call
    ) -> Result | None:
        """Try the form of a plan that never waits or raises. Nothing can cancel it, so it needs no `Running`."""
        context = self._context
        if plan.run is None or (plan.task and context.connections.transactions.current is None):
            return None
        if not self._enter_if_idle(None):
            return None
        began_at, began_s = time.time(), time.monotonic()
        execution = self._new_execution(handle, parameters, began_at)
        context.session.activity.begin(execution, may_queue=False)
        try:
            result = plan.run(context.with_call(call), handle, cast("Sequence[Any]", parameters or ()))
        finally:
            context.limits.leave()
        if result is None or (plan.is_query and self.reconnection.is_due()):
            return None
        self.statement, self.since = handle.shown, began_at
        execution.rows = max(result.rowcount, result.kept_rows)
        if self._is_monitored:
            context.gateway.monitor.finish(execution, time.monotonic() - began_s)
        return result

    def run_task(self, handle: Handle, parameters: Parameters, call: Call) -> Task[Result | None]:
        """Run a statement by the task of its cached plan, or return None if it needs `run`. Raises errors.Error."""
        if (plan := self._plan_of(handle, parameters, call)) is None or plan.task is None:
            return None
        is_autocommit = self._context.connections.transactions.current is None
        try:
            return (yield from self._live(handle, plan, parameters, None, call, may_block=False))
        except QueryCanceledError as error:
            if is_autocommit and self._may_run_again(handle, error):
                return None
            raise

    def _may_run_again(self, handle: Handle, error: QueryCanceledError) -> bool:
        """Return whether a restart of DuckDB has aborted an autocommit statement that can be repeated."""
        return self.reconnection.is_due() and may_follow_restart(self._context, handle.sql, error)

    def _live(
        self,
        handle: Handle,
        plan: CachedPlan | None,
        parameters: Parameters,
        rows: pa.RecordBatchReader | pa.RecordBatch | None,
        call: Call,
        *,
        may_block: bool,
    ) -> Task[Result | None]:
        """Begin a statement, run it, and end it or leave that to its result. Without `may_block`, only a task runs."""
        context = self._context.with_call(call)
        transactions = context.connections.transactions
        running = Running(context.connections.interrupt, context.timeout_s)
        # A concurrent `close` waits until `limits.leave`, so it finds the result and stops its reader.
        if not (context.limits.enter(running, waits=True) if may_block else self._enter_if_idle(running)):
            running.end()
            return None
        execution, was_autocommit = (
            self._begin(running, handle, parameters, call),
            transactions.explicit is None,
        )
        sql, result = handle.sql, None
        try:
            if self.is_closed:
                raise InterfaceError("the session was closed concurrently")
            running.enter(has_thread=may_block)
            if self.results.may_occupy:
                self.results.set_aside()
                if running.error is not None:
                    raise running.error  # The cancel was meant for the new statement.
            if plan is not None:
                result = yield from self._run_plan(context, handle, plan, parameters, may_block=may_block)
            if result is None and may_block:
                sql, parameters, result = self._run_pipeline(context, handle, parameters, rows)
            if (transaction := transactions.current) is not None and transaction.failure:
                yield BLOCKING  # The transaction is about to be rolled back.
            if (
                result is not None
                and result.columns
                and self.reconnection.is_due()
                and not running.was_decided
            ):
                result.close()  # The query may have seen part of the failed commit.
                raise context.gateway.transactions.supervisor.error()
        except BaseException as error:
            context.notices.clear()
            execution.fail(error)
            running.end()
            if was_autocommit and transactions.explicit is not None:
                with suppress(Error):  # The client would not know that it must roll back.
                    transactions.roll_back()
            if (reported := self._client_error(running, error)) is error:
                raise
            raise reported from (error if is_bug(error) else None)
        else:
            self._track(result, running, sql, parameters, handle)
            return result
        finally:
            running.leave()
            context.limits.leave()

    def _run_plan(
        self, context: Context, handle: Handle, plan: CachedPlan, parameters: Parameters, *, may_block: bool
    ) -> Task[Result | None]:
        """Run a plan that may wait, and return its result, or None if the pipeline must run the statement.

        An error aborts the transaction, and is raised in a thread rather than the event loop.
        """
        sessions, is_autocommit = context.nodes.groups, context.connections.transactions.current is None
        is_local = not plan.is_routed and not (sessions is not None and sessions.begun)
        result, given = None, cast("Sequence[Any]", parameters or ())
        if may_block and self.plans.stamp() is not plan.stamp:  # It may have waited for the previous result.
            return None
        try:
            if plan.task is not None:
                with (
                    nullcontext() if context.gateway.monitor.traces is None else recording(context.execution)
                ):
                    result = yield from plan.task(context, handle, given)
            elif plan.start is not None and may_block:
                result = plan.start(context, handle, given)
            if result is None:
                interruption.check()
            return result
        except MovedError:
            interruption.allow_cancel()
            return None
        except Error as error:
            if is_autocommit and is_local and is_left_to_pipeline(error):
                interruption.allow_cancel()
                return None
            yield BLOCKING
            failure = primary_changed() if is_local and is_no_primary_error(error) else error
            raise abort_for(context, parsed_statement(handle.sql), failure) or failure from None
        except BaseException as error:
            abort_for(context, parsed_statement(handle.sql), error)
            raise

    def _run_pipeline(
        self,
        context: Context,
        handle: Handle,
        parameters: Parameters,
        rows: pa.RecordBatchReader | pa.RecordBatch | None,
    ) -> tuple[str, Parameters, Result]:
        """Translate a statement and run it, and return its final text and parameters, and its result."""
        sql, stamp, role = handle.sql, self.plans.stamp(), context.client.role
        # A handle without a shape has no plan to lose. A protocol has done this for statements of any length.
        if not handle.shape and handle.written is None:
            sql = without_default_columns(context, sql)
        is_final = handle.written is not None or not self._frontend.translates
        may_be_listed = not is_final and rows is None and not self.reconnection.has_lost_temporaries
        if (
            may_be_listed
            and (listed := self._frontend.run_listed(context, sql, parameters, stamp)) is not None
        ):
            return sql, parameters, listed
        translation = None if is_final else self._frontend.translation(sql, parameters)
        if translation is not None:
            sql, parameters = translation.text, translation.parameters or parameters
        if handle.translated is not None:
            context = context.with_call(context.call._replace(translated=handle.translated))
        with nullcontext() if translation is None else translation.positions():
            if self.reconnection.has_lost_temporaries:
                self.reconnection.report_lost_temporaries(sql)
            sql, result = self._frontend.resolve_and_run(context, sql, parameters, rows)
        if is_final and rows is None and sql is handle.sql:
            self.plans.learn(handle, stamp, role, parameters, result)
        if result.tag == "PREPARE":
            prepared_statements.record_source(context, handle.written or handle.sql, stamp.catalog)
        return sql, parameters, result

    def _enter_if_idle(self, running: Running | None) -> bool:
        """Mark the session as busy, unless that would wait, or its connections are not ready. Return whether it is."""
        limits = self._context.limits
        if (
            (self.results.may_occupy and not self.results.are_idle())
            or self.reconnection.is_due()
            or not limits.enter(running, waits=False)
        ):
            return False
        if self.is_closed:
            limits.leave()
        return not self.is_closed

    def _new_execution(self, handle: Handle, parameters: Parameters, began_at: float) -> Execution:
        """Return the monitor's record for a statement that starts."""
        context = self._context
        name = context.connections.transactions.session
        return Execution(handle.shown, name, began_at, context.security.client.user, parameters)

    def _begin(self, running: Running, handle: Handle, parameters: Parameters, call: Call) -> Execution:
        """Make a starting statement cancelable and monitored, and return its record."""
        self.latest = running
        self.statement, self.since = handle.shown, time.time()
        execution = self._new_execution(handle, parameters, self.since)
        # A user-defined function may run statements in another session, while its caller holds a slot.
        is_outermost = interruption.current() is None or bool(getattr(call.request, "ticket", None))
        self._context.session.activity.begin(execution, may_queue=self.is_counted and is_outermost)
        if self._is_monitored:
            running.on_end = partial(self._context.gateway.monitor.finish, execution)
        return execution

    def _track(
        self, result: Result | None, running: Running, sql: str, parameters: Parameters, handle: Handle
    ) -> None:
        """End a statement, or have its streaming result do so after the last row. One that declined does not count."""
        context, execution = self._context, self._context.execution
        if result is not None and result.tag == "SELECT":
            execution.query = sql, parameters
        if result is None:
            running.on_end = None
        elif result.streaming:
            result.running, result.execution = running, execution
            if result.tag == "SELECT" and result.runs_again and not result.comes_as_arrow:
                result.again = partial(self._run_for_arrow, sql, parameters, handle.written or handle.sql)
                result.query = sql
        else:
            execution.rows = max(result.rowcount, result.kept_rows)
        if result is None or not result.streaming:
            running.end()
        if result is not None and profiling.FORMAT in context.settings.emulated:
            profiling.write_when_finished(context, sql, result)
        if result is not None and result.streaming:
            self.results.add(result)

    def _run_for_arrow(self, sql: str, parameters: Parameters, written: str, types: Sequence[str]) -> Result:
        """Rerun a query to get Arrow of the given types, without repeating its notices."""
        notices = self._context.notices
        earlier = list(notices)
        notices.clear()
        self._context.session.note_rerun(sql)
        result = self.run(Handle(sql, written), parameters, None, Call(AlwaysArrow(types)))
        notices.clear()
        notices.extend(earlier)
        return result

    @property
    def _is_monitored(self) -> bool:
        """Return whether to record statement statistics. Forwarded statements are counted on the sending node."""
        context = self._context
        return self.is_counted and context.gateway.monitor.is_on and not context.security.client.node

    def _client_error(self, running: Running, error: BaseException) -> BaseException:
        """Return the client's error for a failed statement, naming the cause of a cancellation or DuckDB outage."""
        if isinstance(error, QueryCanceledError):
            # Code that waits for a shard's rows does not know the reason for the cancellation.
            error = running.error or error
        if self.reconnection.is_due() and isinstance(error, Exception):
            error = self.reconnection.explain(running, error)
        client = self._context.client
        is_direct = client.protocol == EMBEDDED and not client.node  # A server logs a bug first.
        return as_error(error) if is_direct and is_bug(error) else error
