"""A session runs one user's statements in sequence.

A statement either succeeds completely, or raises an `errors.Error` and changes nothing. Its result stays readable, in
bounded memory, while later statements run. Until its last row has been read, a statement can be canceled from any
thread, and its time counts toward `statement_timeout`.

`executor` implements the statements, and `shell`, `proxy` and `dbapi` receive them from clients.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Protocol

from . import forking
from .access.masking import masked
from .commands.settings import set_initial
from .dispatch import pipeline
from .dispatch.cached_plans import CachedPlans
from .dispatch.deprecated_lookups import DeprecatedLookups
from .dispatch.open_results import OpenResults
from .dispatch.out_of_memory import is_repeatable
from .dispatch.reconnection import Reconnection
from .dispatch.referencing_writes import run_referencing
from .dispatch.statement_lifecycle import StatementLifecycle
from .errors import Error, InterfaceError, Notice, QueryCanceledError, is_bug
from .executor import last_value, prepared_statements
from .executor.context import Context
from .executor.dml import frame_views, temporary
from .executor.dml.uploaded_rows import with_received_rows
from .executor.privileges import permission
from .executor.queries import fragments, queries
from .executor.remote.read_consistency import catch_up
from .executor.settings import emulated_settings, invalidation, on_commit, paths, profiling
from .gateway.global_settings import Value
from .gateway.results.query_start import AlwaysArrow, WantsArrow
from .gateway.results.result import Result
from .gateway.services.sessions import Client
from .interruption import Running
from .node_requests import Execute, Request
from .parser import nesting_limits
from .parser.dialect import Dialect
from .parser.show import UNRESERVED_LISTS
from .parser.statement import Statement
from .planner.costs import Step, StepState
from .storage import duck
from .tasks import BLOCKING, Task, complete
from .transactions.transaction import State
from .types import Parameters, quote_string

if TYPE_CHECKING:
    import pyarrow as pa

    from .catalog.model import Catalog
    from .commands.describe import Described, Descriptions
    from .dispatch.name_resolution.resolver import Resolver
    from .gateway.gateway import Gateway
    from .parser.search_path import SearchPath
    from .planner.cache import PlanCache
    from .planner.plan import Plan
    from .postgres.dialect.translation import Translation
    from .transactions.transaction import Transaction

_SESSION_FUNCTIONS = re.compile(r"(?i)current_s(?:chemas|etting)")
"""This matches calls whose answer may differ between the session and its DuckDB connections."""
_NAMES_BY_STRING = re.compile(
    r"(?i)\s*(?:create|drop|alter|insert|update|delete|copy|truncate)\s[a-z\s]{0,40}+'"
    rf"|\s*show\s+(?:{'|'.join(UNRESERVED_LISTS)})\b"
)
"""This matches statements that may name a table by a string literal, or by the keyword of a SHOW list."""
_MAX_RERUN_HASHES = 32
_SCAN_LIMIT_CHARS = 20_000
"""Text beyond this many characters is assumed to contain only values."""


def _subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a SUBSCRIBE statement, whose result streams row changes."""
    from .cdc.stream.statement import subscribe  # Imported lazily: few databases have an archive.

    return subscribe(context, statement, parameters)


class SharedState(Protocol):
    """This is what sessions use of their `Database`."""

    gateway: Gateway

    @property
    def catalog(self) -> Catalog:
        """Return the database's current catalog."""
        ...

    @property
    def plans(self) -> PlanCache:
        """Return the plan cache that the sessions share."""
        ...

    @property
    def descriptions(self) -> Descriptions:
        """Return the shared cache of statements' parameter types and result columns."""
        ...


class Session(StatementLifecycle, DeprecatedLookups):
    """A session is created by `Database.session()`. One thread at a time may use it, except for `cancel`.

    `name` is unique among the database's sessions, and `client` identifies the user. `context` is the state that the
    statements share, where tests can restrict how queries are run.
    """

    def __init__(self, database: SharedState, name: str = "", client: Client | None = None) -> None:
        self.database = database
        self.name = name
        client = client if client is not None else Client()
        if client.user and not client.identity:
            client = replace(client, identity=database.gateway.access.identity_of(client.user))
        self.client = client
        self.opened_at = time.time()
        """The session was opened at this Unix time."""
        self.statement = ""
        """This is the text of the current or last statement, with secrets masked."""
        self.since = 0.0
        """The current or last statement began at this Unix time."""
        generation = database.gateway.transactions.supervisor.generation
        self.context = Context(database.gateway, lambda: database.plans, pipeline.run, name)
        self.context.client = self.client
        self.context.translate_nested = self._translate_and_resolve
        self.context.in_duckdb = self._to_duckdb_sql
        self.context.resolved = self._resolved
        self.context.to_bind = self._bindable_sql
        self.context.subscribe = _subscribe
        self.is_counted = True
        """The session's statements are reported to the monitor if this is true."""
        self.cached_plans = CachedPlans(self.context)
        self._resolver: Resolver | None = None
        self._running: Running | None = None
        self._results = OpenResults(self.context)
        self._reconnection = Reconnection(self.context, self._results, generation)
        self._closed = False
        database.gateway.sessions.join(self)
        forking.guard_against_fork(self, Session._disable_results)

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
        written: str | None = None,
    ) -> Result:
        """Run exactly one statement, and return its result. Raises errors.Error.

        `parameters` is a sequence for `?` and `$1`, or a mapping for `$name`. `rows` can be read once, as the table
        `INPUT_ROWS`. `arrow` decides from a query's columns whether to return Arrow; a known single-shard query honours
        only `query_start.AlwaysArrow`. `written` is the client's text, if `sql` is its rewrite in DuckDB's dialect.
        """
        if self._closed:
            raise InterfaceError("the session is closed")
        if not isinstance(sql, str):
            raise TypeError(f"statement must be a str, not {type(sql).__name__}")
        self.resume()
        is_autocommit = rows is None and self.transaction is None
        try:
            return self._execute(sql, parameters, rows, arrow, written)
        except QueryCanceledError as error:
            was_aborted = self._reconnection.is_due() and error.sqlstate == "40001"
            if not (was_aborted and is_autocommit and is_repeatable(self.context, Statement(sql))):
                raise
        self.resume()  # A restart of DuckDB aborted the statement, which is retried once.
        return self._execute(sql, parameters, rows, arrow, written)

    def _execute(
        self,
        sql: str,
        parameters: Parameters,
        rows: pa.RecordBatchReader | None,
        arrow: WantsArrow | None,
        written: str | None,
    ) -> Result:
        """Run a statement once: from its cached plan if possible, otherwise through the pipeline."""
        is_translated, written = written is not None, sql if written is None else written
        is_final = rows is None and (is_translated or not self._translates)
        cached = self.cached_plans.get(sql) if is_final else None
        if cached is not None and cached.is_exact:
            result = self.try_cached(cached, parameters, arrow)
            if result or (result := complete(self.run_cached(cached, parameters, arrow))):
                return result
        epoch, shown = self.cached_plans.epoch(), masked(written)
        running = Running(self.context.connections.interrupt, self.context.timeout_s)
        self.context.limits.enter(running, waits=True)
        try:  # A concurrent `close` waits for this block, so it finds the result and stops its reader.
            self._begin(running, shown, parameters)
            final, values, result = self._run_cancelable(running, sql, parameters, rows, arrow, is_translated)
            if is_final and final is sql:
                self.cached_plans.learn(sql, self.statement, epoch, parameters, result)
            if result.tag == "PREPARE":
                prepared_statements.record_source(self.context, written, epoch.catalog)
            self._track(result, running, final, values, written)
        finally:
            self.context.limits.leave()
        return result

    def _run_cancelable(
        self,
        running: Running,
        sql: str,
        parameters: Parameters,
        rows: pa.RecordBatchReader | None,
        arrow: WantsArrow | None,
        is_translated: bool,
    ) -> tuple[str, Parameters, Result]:
        """Translate and run a statement, and return its final text and parameters, and its result."""
        execution, was_autocommit = self.context.execution, not self.in_transaction
        try:
            if self._closed:
                raise InterfaceError("the session was closed concurrently")
            running.enter()
            self.context.wants_arrow = arrow
            if self._results.may_occupy:
                self._results.set_aside()
                if running.error is not None:
                    raise running.error  # The cancel was meant for the new statement.
            translation = None if is_translated else self.translation(sql, parameters)
            if translation is not None:
                sql, parameters = translation.text, translation.parameters or parameters
            with nullcontext() if translation is None else translation.positions():
                sql, result = self._run(sql, parameters, rows)
            if self._reconnection.is_due() and result.columns and not running.was_decided:
                result.close()  # The query may have seen part of the failed commit.
                raise self.context.gateway.transactions.supervisor.error()
        except BaseException as error:
            self.context.notices.clear()
            execution.fail(error)
            running.end()
            if was_autocommit and self.in_transaction:  # The client would not know that it must roll back.
                with suppress(Error):
                    self.context.connections.transactions.roll_back()
            if (reported := self._client_error(running, error)) is error:
                raise
            raise reported from (error if is_bug(error) else None)
        finally:
            self.context.wants_arrow = None
            running.leave()
        return sql, parameters, result

    def _track(
        self, result: Result, running: Running, sql: str, parameters: Parameters, written: str
    ) -> None:
        """Mark a statement as finished, or register its streaming result to do so after the last row."""
        execution = self.context.execution
        if not result.streaming:
            execution.rows = max(result.rowcount, result.kept_rows)
            running.end()
        else:
            result.running, result.execution = running, execution
            if result.tag == "SELECT" and result.runs_again and not result.comes_as_arrow:
                result.again = partial(self._execute_again, sql, parameters, written)
                result.query = sql
        if profiling.FORMAT in self.context.emulated_settings:
            profiling.write_when_finished(self.context, sql, result)
        if result.streaming:
            self._results.add(result)

    def resume(self) -> None:
        """Wait for any pending restart of DuckDB and reconnect, between statements. Raises errors.Error."""
        self.context.security.expire_local()
        if self._reconnection.is_due() and self.running is None:
            self._reconnection.reconnect()

    def abort_for_restart(self) -> None:
        """Abort the session's work for a restart of DuckDB. Any thread may call this, repeatedly."""
        self._reconnection.abort(self.running)

    def submit(
        self,
        batch: Sequence[Request],
        arrow: WantsArrow | None = None,
        rows: pa.RecordBatchReader | None = None,
    ) -> Task[Result]:
        """Run requests of another node in order, and return the last one's result. Raises errors.Error.

        `arrow` and `rows` (see `execute`) apply to the last one. If its result streams, the task has moved to a thread.
        """
        for request in batch[:-1]:
            (yield from self.submit([request])).close()
        request, context = batch[-1], self.context
        if isinstance(request, Execute) and request.references:
            return (yield from run_referencing(self.submit, request, arrow))
        plan = self.cached_plans.for_request(request) if rows is None else None
        if plan and (plan.is_exact or arrow is None):
            result = self.try_cached(plan, request.parameters, arrow)
            if result or (result := (yield from self.run_cached(plan, request.parameters, arrow))):
                return result
        yield BLOCKING
        outer, context.request = context.request, request
        try:
            return self.execute(request.sql, request.parameters, rows, arrow=arrow)
        finally:
            context.request = outer

    def _execute_again(self, sql: str, parameters: Parameters, written: str, types: Sequence[str]) -> Result:
        """Rerun a query to get Arrow of the given types, without repeating its notices."""
        notices = self.take_notices()
        self.context.rerun_for_arrow = (hash(sql), *self.context.rerun_for_arrow)[:_MAX_RERUN_HASHES]
        result = self.execute(sql, parameters, arrow=AlwaysArrow(types), written=written)
        self.context.notices.clear()
        self.context.notices.extend(notices)
        return result

    def take_notices(self) -> list[Notice]:
        """Return and clear the notices of the statements that succeeded since the last call."""
        notices = self.context.notices
        if not notices:
            return []
        taken = list(notices)
        notices.clear()
        return taken

    def begin_with(self, settings: Mapping[str, str]) -> None:
        """Apply the session's initial settings, which RESET restores. Raises errors.Error."""
        for name, value in settings.items():
            if not set_initial(self.context, name, value):
                self.execute(f"SET {name} = {quote_string(value)}").close()

    def _run(self, sql: str, parameters: Parameters, rows: pa.RecordBatchReader | None) -> tuple[str, Result]:
        """Run a statement in DuckDB's SQL, and return its resolved text and its result."""
        if self._reconnection.has_lost_temporaries:
            self._reconnection.report_lost_temporaries(sql)
        if self.context.on_commit:
            on_commit.run_pending_actions(self.context)
        if last_value.PLACEHOLDER in sql:
            sql = last_value.with_value(self.context, sql)
        resolved = self.resolution(sql)
        if self.context.prepared:
            prepared_statements.translate_again(self.context, sql)
            if self._resolver is not None:
                self._resolver.renew_prepared(sql)
        if resolved is None or self._resolver is None:
            return sql, self._run_resolved(sql, parameters, rows)
        with resolved.positions():
            result = self._run_resolved(resolved.text, parameters, rows)
        self._resolver.record_prepared(sql)
        return resolved.text, result

    def _run_resolved(self, sql: str, parameters: Parameters, rows: pa.RecordBatchReader | None) -> Result:
        """Run resolved SQL through the pipeline, with any uploaded `rows` readable as a table."""
        context = self.context
        if rows is None and not context.emulated_settings:
            return context.run(sql, parameters)
        if rows is not None and self.client.node:
            if isinstance(received := fragments.receive_rows(context, sql, rows), Result):
                return received
            rows = received
        run = partial(context.run, sql, parameters)
        return invalidation.run_by_policy(
            context, sql, run if rows is None else partial(with_received_rows, context, sql, rows, run)
        )

    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """Rewrite SQL to need no session search path or settings. None means unchanged. Raises errors.Error."""
        context = self.context
        has_defaults = context.search_path is None and not context.emulated_settings
        if self.client.node or (
            has_defaults
            and _NAMES_BY_STRING.match(sql) is None
            and (only_names or _SESSION_FUNCTIONS.search(sql, 0, _SCAN_LIMIT_CHARS) is None)
        ):
            return None
        self.resume()
        return self._get_resolver().resolved(sql, only_names=only_names)

    def _get_resolver(self) -> Resolver:
        """Return the session's name resolver, creating it on first use."""
        if self._resolver is None:
            from .dispatch.name_resolution.resolver import Resolver  # Imported lazily: rarely needed.

            self._resolver = Resolver(self.context, self._prepare_lookup)
        return self._resolver

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Return the names that match no table or view, and so may refer to data frames. Raises errors.Error.

        The list is empty after `SET python_enable_replacements = false`, and in a failed transaction.
        """
        is_off = self.context.emulated_settings.get(emulated_settings.REPLACEMENTS) == Value(
            "false", "BOOLEAN"
        )
        if is_off or self.transaction_state == "failed":
            return []
        self.set_aside()
        temporary.refresh_temporaries(self.context)
        return self._get_resolver().undefined(names)

    def borrow(self, name: str, frame: object) -> None:
        """Register a local data frame as a temporary view until `give_back`. Raises errors.Error."""
        self.set_aside()
        frame_views.register_frame(self.context, name, frame)

    def give_back(self, name: str) -> None:
        """Unregister a data frame, after buffering any unread result rows. Raises errors.Error."""
        self.set_aside()
        frame_views.unregister_frame(self.context, name)

    def use(self, path: SearchPath | None) -> None:
        """Set the search path, whether or not its schemas exist. Raises errors.Error."""
        if path is not self.context.search_path:
            self.set_aside()
            paths.store_path(self.context, path)

    def _prepare_lookup(self) -> None:
        """Let the replica catch up and detach the open result, so that a name can be looked up."""
        self.catch_up()
        self.set_aside()

    def translation(self, sql: str, parameters: Parameters = None) -> Translation | None:
        """Translate SQL from the session's dialect to DuckDB's. None means unchanged. Raises errors.Error."""
        if not self._translates:
            return None
        from .postgres.dialect.translator import translation  # Imported lazily: rarely needed.

        self.resume()
        return translation(self.context, sql, parameters)

    def _bindable_sql(self, sql: str) -> str:
        """Return SQL with PostgreSQL-only syntax and names rewritten for DuckDB to bind. Raises errors.Error."""
        from .postgres.dialect.translation import in_duckdb

        if self.context.has_own_state:
            self.set_aside()  # Binding needs the connection that the open result reads from.
        return self._resolved(sql if (made := in_duckdb(sql, self.context.dialect)) is None else made.text)

    def _to_duckdb_sql(self, sql: str) -> str:
        """Return SQL translated from the session's dialect to DuckDB's, or unchanged if it needs no translation."""
        return sql if (translation := self.translation(sql)) is None else translation.text

    def _translate_and_resolve(self, sql: str) -> str:
        """Translate a client's SQL to DuckDB's dialect and resolve its names. Raises errors.Error."""
        return self._resolved(self._to_duckdb_sql(sql))

    def _resolved(self, sql: str) -> str:
        """Return SQL rewritten so that it does not depend on the session's search path or settings."""
        return sql if (resolved := self.resolution(sql)) is None else resolved.text

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Return the execution plan of a query without running it. Raises errors.Error."""
        self.catch_up()
        sql = self._translate_and_resolve(sql)
        self.set_aside()
        return queries.route_or_plan(self.context, sql, parameters)

    def describe(self, sql: str, declared: Sequence[str | None] = ()) -> Described:
        """Describe the parameters and columns of a statement in DuckDB's SQL, without running it. Raises errors.Error.

        `declared` lists the DuckDB types of the parameters, with None for an unknown type.
        """
        from .commands.describe import describe

        self.catch_up()
        nesting_limits.check(sql, partial(duck.parse, self.context.connections.gateway))
        permission.check(self.context, Statement(sql))
        key = (sql, tuple(declared), self.context.gateway.catalog.version)
        if self.context.has_own_state or self.context.has_own_macros:
            self.set_aside()  # Describing needs the connection that the open result reads from.
            return describe(self.context, sql, declared)
        known = self.database.descriptions.get(key)
        if known is None:
            known = describe(self.context, sql, declared)
            self.database.descriptions.keep(key, known)
        return known

    def catch_up(self) -> None:
        """Wait until the local replica has applied everything that the session must see. Raises errors.Error."""
        self.resume()
        if self.context.gateway.cluster is not None:
            catch_up(self.context)

    def cancel(self, why: QueryCanceledError | None = None) -> None:
        """Cancel the running statement, if any. It raises `why`, or by default the usual QueryCanceledError."""
        for running in (
            *(result.running for result in self._results.aside()),
            self._reconnection.waiting,
            self._running,
        ):
            if running is not None and (running.busy or running is self._running):
                running.cancel() if why is None else running.stop(why)

    def give_up(self, error: QueryCanceledError) -> None:
        """Cancel the running statement and abort the open transaction with `error`. This is thread-safe."""
        self.cancel(error)
        self.end_transaction(error)

    @property
    def dialect(self) -> Dialect:
        """Return the SQL dialect of the session's statements."""
        return self.context.dialect

    @property
    def transaction(self) -> Transaction | None:
        """Return the open transaction, explicit or implicit, or None."""
        return self.context.connections.transactions.current

    @property
    def in_transaction(self) -> bool:
        """Return whether an explicit transaction is open."""
        return self.context.connections.transactions.explicit is not None

    @property
    def transaction_state(self) -> str:
        """Return the state of the explicit transaction: `none`, `open` or `failed`."""
        found = self.context.connections.transactions.explicit
        if found is None:
            return "none"
        return "open" if found.state is State.ACTIVE else "failed"

    @property
    def running(self) -> Running | None:
        """Return the statement that a call of the session is currently working on, or None."""
        running = self._running
        return running if running is not None and running.busy else None

    @property
    def is_running(self) -> bool:
        """Return whether a statement is running or its rows are still being read."""
        running, result = self._running, self._results.latest
        return (running is not None and running.busy) or (result is not None and result.streaming)

    def steps(self) -> Sequence[Step]:
        """Return the progress of the current or last statement on its shards. This is thread-safe."""
        execution = self.context.execution
        steps = execution.steps()
        if steps:
            return steps
        shards, is_running = tuple(sorted(execution.shards)), self.is_running
        percent = self.context.connections.percent_done() if is_running else None
        return [Step("", shards, StepState.ACTIVE if is_running else StepState.DONE, percent=percent)]

    def end_transaction(self, error: QueryCanceledError) -> None:
        """Abort the open transaction as soon as possible. The session gets `error` until it rolls back."""
        transaction = self.transaction
        if transaction is not None:
            self.context.limits.end(transaction, error)

    def lose_locks(self) -> None:
        """Notify the session that its locks are lost, because this node is no longer the primary."""
        from .commands import locks  # Imported lazily: only cluster nodes are deposed.

        locks.release_after_failover(self.context)

    def close(self) -> None:
        """Close the session, canceling any statement that it runs in another thread. This is idempotent."""
        if not self._closed:
            self._closed = True
            self.context.limits.close(self.cancel)
            for result in self._results.all():
                result.stop_reader()
                result.close()
            if self.context.file_copies:
                from .commands.files.input_files import drop_copies

                drop_copies(self.context)
            while self.context.partitions:
                self.context.partitions.popitem()[1].close()
            self.context.at_primary.close()
            if self.context.group_sessions is not None:
                self.context.group_sessions.close()
            self.context.connections.close()
            self.context.gateway.sessions.leave(self)
            self.context.connections.transactions.shared.locks.release_all(self.name)

    @property
    def closed(self) -> bool:
        """Return whether `close` was called."""
        return self._closed

    def notice_loss(self) -> bool:
        """Return whether the session is closed. Remote sessions use this method to detect a lost connection."""
        return self._closed

    def set_aside(self) -> None:
        """Detach the previous result, which stays readable, to free the session's DuckDB connections."""
        self.resume()
        self._results.set_aside()

    def _disable_results(self) -> None:
        """Disable the open results in a forked child, since only the parent can fetch their rows."""
        for result in self._results.all():
            forking.disable_inherited(result)

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
