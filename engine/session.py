"""A session: one user's statements, one after another.

Promises: a statement either does all it says or raises an `errors.Error` and changes nothing. The result of a statement
stays readable while the next ones run, in bounded memory. A statement runs from its start until its last row was read;
so long it can be cancelled, from any thread, and so long its time counts (`SET statement_timeout`).
Leaves to others: what a statement does (`executor`), how statements arrive (`shell`, `proxy`, `dbapi`).
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Protocol

from . import forking
from .access.masking import masked
from .commands.settings import keep_initial
from .dispatch import pipeline
from .dispatch.cached_plans import CachedPlans
from .dispatch.deprecated_lookups import DeprecatedLookups
from .dispatch.open_results import OpenResults
from .dispatch.out_of_memory import is_repeatable
from .dispatch.reconnection import Reconnection
from .dispatch.statement_lifecycle import StatementLifecycle
from .errors import Error, InterfaceError, Notice, QueryCanceledError, is_bug
from .executor import last_value, prepared_statements
from .executor.context import Context
from .executor.dml import frame_views, temporary
from .executor.dml.uploaded_rows import handed_in
from .executor.privileges import permission
from .executor.queries import fragments, queries
from .executor.remote.read_consistency import catch_up
from .executor.settings import emulated_settings, invalidation, on_commit, paths, profiling
from .gateway.results.query_start import Always, WantsArrow
from .gateway.results.result import Result
from .gateway.services.sessions import Client
from .interruption import Running
from .node_requests import Request
from .parser import nesting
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

_ASKS = re.compile(r"(?i)current_s(?:chemas|etting)")
"""What may ask for something that DuckDB's connections have otherwise than the session."""
_NAMES_BY_STRING = re.compile(
    r"(?i)\s*(?:create|drop|alter|insert|update|delete|copy|truncate)\s[a-z\s]{0,40}+'"
    rf"|\s*show\s+(?:{'|'.join(UNRESERVED_LISTS)})\b"
)
"""What may write the name of its table as a string, which DuckDB takes, or as the word of a list."""
_REMEMBERED_RERUNS = 32
_ASKS_WITHIN = 20_000
"""Behind so many characters there are only values."""


def _subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .cdc.stream.statement import subscribe  # Late: few databases have an archive.

    return subscribe(context, statement, parameters)


class SharedState(Protocol):
    """This is what sessions use of their `Database`."""

    gateway: Gateway

    @property
    def catalog(self) -> Catalog: ...
    @property
    def plans(self) -> PlanCache: ...
    @property
    def descriptions(self) -> Descriptions: ...


class Session(StatementLifecycle, DeprecatedLookups):
    """Made by `Database.session()`; used by one thread at a time, but for `cancel`.

    name: unique among the sessions of the database. client: who it works for. context: what its statements share;
    tests set there which ways a query may be run.
    """

    def __init__(self, database: SharedState, name: str = "", client: Client | None = None) -> None:
        self.database = database
        self.name = name
        client = client if client is not None else Client()
        if client.user and not client.identity:
            client = replace(client, identity=database.gateway.access.identity_of(client.user))
        self.client = client
        self.opened_at = time.time()
        """When it was opened, in seconds since 1970."""
        self.statement = ""
        """The text of the statement that runs, or ran last, without its secrets."""
        self.since = 0.0
        """When it began, in seconds since 1970."""
        generation = database.gateway.transactions.supervisor.generation
        self.context = Context(database.gateway, lambda: database.plans, pipeline.run, name)
        self.context.client = self.client
        self.context.as_meant = self._as_meant
        self.context.in_duckdb = self._in_duckdb
        self.context.resolved = self._resolved
        self.context.to_bind = self._to_bind
        self.context.subscribe = _subscribe
        self.is_counted = True
        """Whether the monitor hears of its statements."""
        self.cached_plans = CachedPlans(self.context)
        self._resolver: Resolver | None = None
        self._running: Running | None = None
        self._results = OpenResults(self.context)
        self._reconnection = Reconnection(self.context, self._results, generation)
        self._closed = False
        database.gateway.sessions.join(self)
        forking.stays_here(self, Session._leave_results)

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
        written: str | None = None,
    ) -> Result:
        """Run exactly one statement.

        parameters: for `?` and `$1` a sequence, for `$name` a mapping. rows: what it reads, once, as the table
        `storage.rows.HANDED_IN`. arrow: tells by the columns of a query whether its rows shall come as Arrow, see
        `Result.comes_as_arrow`; one whose kind is known to go to one shard is not asked, but by `opening.Always`.
        written: what the client wrote, if `sql` was made of that: it is DuckDB's then, whatever the session's dialect.
        Raises errors.Error.
        """
        if self._closed:
            raise InterfaceError("the session is closed")
        if not isinstance(sql, str):
            raise TypeError(f"statement must be a str, not {type(sql).__name__}")
        self.resume()
        is_alone = rows is None and self.transaction is None
        try:
            return self._execute(sql, parameters, rows, arrow, written)
        except QueryCanceledError as error:
            was_aborted = self._reconnection.is_due() and error.sqlstate == "40001"
            if not (was_aborted and is_alone and is_repeatable(self.context, Statement(sql))):
                raise
        self.resume()  # A restart of DuckDB has ended it, and it gets one more attempt.
        return self._execute(sql, parameters, rows, arrow, written)

    def _execute(
        self,
        sql: str,
        parameters: Parameters,
        rows: pa.RecordBatchReader | None,
        arrow: WantsArrow | None,
        written: str | None,
    ) -> Result:
        is_translated, written = written is not None, sql if written is None else written
        is_final = rows is None and (is_translated or self.context.dialect is Dialect.DUCKDB)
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
            final, result = self._run_cancelable(running, sql, parameters, rows, arrow, is_translated)
            if is_final and final is sql:
                self.cached_plans.learn(sql, self.statement, epoch, parameters, result)
            if result.tag == "PREPARE":
                prepared_statements.note_source(self.context, written, epoch.catalog)
            self._track(result, running, final, parameters, written)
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
    ) -> tuple[str, Result]:
        """Translate and run a statement, and return its final text and its result."""
        execution, was_alone = self.context.execution, not self.in_transaction
        try:
            if self._closed:
                raise InterfaceError("the session was closed concurrently")
            running.enter()
            self.context.wants_arrow = arrow
            if self._results.may_occupy:
                self._results.set_aside()
                if running.error is not None:
                    raise running.error  # What was cancelled is the statement that needs the connection.
            translation = None if is_translated else self.translation(sql, parameters)
            if translation is None:
                sql, result = self._run(sql, parameters, rows)
            else:
                with translation.positions():
                    sql, result = self._run(translation.text, parameters, rows)
            if self._reconnection.is_due() and result.columns and not running.was_decided:
                result.close()  # It may have seen a part of the commit that failed.
                raise self.context.gateway.transactions.supervisor.error()
        except BaseException as error:
            self.context.notices.clear()
            execution.fail(error)
            running.end()
            if was_alone and self.in_transaction:  # Its client would not know that it has to roll back.
                with suppress(Error):
                    self.context.connections.transactions.roll_back()
            if (reported := self._reported(running, error)) is error:
                raise
            raise reported from (error if is_bug(error) else None)
        finally:
            self.context.wants_arrow = None
            running.leave()
        return sql, result

    def _track(
        self, result: Result, running: Running, sql: str, parameters: Parameters, written: str
    ) -> None:
        """End a statement whose result is complete, or let a streaming result end it."""
        execution = self.context.execution
        if not result.streaming:
            execution.rows = max(result.rowcount, result.kept_rows)
            running.end()
        else:
            result.running, result.execution = running, execution
            if result.tag == "SELECT" and result.runs_again and not result.comes_as_arrow:
                result.again = partial(self._execute_again, sql, parameters, written)
                result.query = sql
        if profiling.FORMAT in self.context.kept:
            profiling.watch(self.context, sql, result)
        if result.streaming:
            self._results.add(result)

    def resume(self) -> None:
        """Between statements: wait for a restart of DuckDB, if one is due, and reconnect. Raises errors.Error."""
        self.context.security.expire_local()
        if self._reconnection.is_due() and self.running is None:
            self._reconnection.reconnect()

    def abort_for_restart(self) -> None:
        """As `Member.abort_for_restart`. Any thread may call it, any number of times."""
        self._reconnection.abort(self.running)

    def submit(
        self,
        batch: Sequence[Request],
        arrow: WantsArrow | None = None,
        rows: pa.RecordBatchReader | None = None,
    ) -> Task[Result]:
        """Run requests of another node in order, and return the last one's result. Raises errors.Error.

        arrow, rows: as in `execute`, for the last. If its result is streaming, the task has moved to a thread.
        """
        for request in batch[:-1]:
            (yield from self.submit([request])).close()
        request, context = batch[-1], self.context
        if (
            rows is None
            and (plan := self.cached_plans.for_request(request))
            and (plan.is_exact or arrow is None)
        ):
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
        """Run a query once more, for Arrow of these types. What it has to tell was told the first time."""
        notices = self.take_notices()
        self.context.rerun_for_arrow = (hash(sql), *self.context.rerun_for_arrow)[:_REMEMBERED_RERUNS]
        result = self.execute(sql, parameters, arrow=Always(types), written=written)
        self.context.notices.clear()
        self.context.notices.extend(notices)
        return result

    def take_notices(self) -> list[Notice]:
        """What there is to tell about the statements that succeeded since the last call."""
        notices = self.context.notices
        if not notices:
            return []
        taken = list(notices)
        notices.clear()
        return taken

    def begin_with(self, settings: Mapping[str, str]) -> None:
        """Give settings the values to which RESET goes back. Raises errors.Error."""
        for name, value in settings.items():
            if not keep_initial(self.context, name, value):
                self.execute(f"SET {name} = {quote_string(value)}").close()

    def _run(self, sql: str, parameters: Parameters, rows: pa.RecordBatchReader | None) -> tuple[str, Result]:
        """Run a statement in DuckDB's SQL: the text that it came to, and its result."""
        if self._reconnection.has_lost_temporaries:
            self._reconnection.report_lost_temporaries(sql)
        if self.context.on_commit:
            on_commit.catch_up(self.context)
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
        self._resolver.note_prepared(sql)
        return resolved.text, result

    def _run_resolved(self, sql: str, parameters: Parameters, rows: pa.RecordBatchReader | None) -> Result:
        context = self.context
        if rows is None and not context.kept:
            return context.run(sql, parameters)
        if rows is not None and self.client.node:
            if isinstance(received := fragments.receive_rows(context, sql, rows), Result):
                return received
            rows = received
        run = partial(context.run, sql, parameters)
        return invalidation.run_by_policy(
            context, sql, run if rows is None else partial(handed_in, context, rows, run)
        )

    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """A text as it means in every session what it means in this one; None if it does. Raises errors.Error.

        only_names: as in `Resolver.resolved`.
        """
        context = self.context
        is_usual = context.search_path is None and not context.kept
        if self.client.node or (
            is_usual
            and _NAMES_BY_STRING.match(sql) is None
            and (only_names or _ASKS.search(sql, 0, _ASKS_WITHIN) is None)
        ):
            return None
        self.resume()
        return self._resolving().resolved(sql, only_names=only_names)

    def _resolving(self) -> Resolver:
        if self._resolver is None:
            from .dispatch.name_resolution.resolver import Resolver  # Late: most sessions set no path.

            self._resolver = Resolver(self.context, self._before_asking)
        return self._resolver

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Those of some names that the client may give to its frames: no table or view has them. Raises errors.Error.

        None after `SET python_enable_replacements = false`, and in a transaction that has failed.
        """
        is_off = self.context.kept.get(emulated_settings.REPLACEMENTS) == emulated_settings.Value(
            "false", "BOOLEAN"
        )
        if is_off or self.transaction_state == "failed":
            return []
        self.set_aside()
        temporary.keep_up(self.context)
        return self._resolving().undefined(names)

    def borrow(self, name: str, frame: object) -> None:
        """Have a name mean a frame of this process, as a temporary view, until `give_back`. Raises errors.Error."""
        self.set_aside()
        frame_views.borrow(self.context, name, frame)

    def give_back(self, name: str) -> None:
        """Let go of a frame. Rows that are still to come of it are put aside first. Raises errors.Error."""
        self.set_aside()
        frame_views.give_back(self.context, name)

    def use(self, path: SearchPath | None) -> None:
        """Have names mean what a path says, whether its schemas are there or not. Raises errors.Error."""
        if path is not self.context.search_path:
            self.set_aside()
            paths.take_path(self.context, path)

    def _before_asking(self) -> None:
        """The catalog and the connection to the gateway are about to be asked what is there."""
        self.catch_up()
        self.set_aside()

    def translation(self, sql: str, parameters: Parameters = None) -> Translation | None:
        """What a text in the session's dialect is in DuckDB's; None if it runs as it stands. Raises errors.Error."""
        # What another node sends on was translated there.
        if self.context.dialect is Dialect.DUCKDB or self.client.node:
            return None
        from .postgres.dialect.translator import translation  # Late: most sessions speak DuckDB's.

        self.resume()
        return translation(self.context, sql, parameters)

    def _to_bind(self, sql: str) -> str:
        """A text that has the dialect's additions, as DuckDB can bind it now. Raises errors.Error."""
        from .postgres.dialect.translation import in_duckdb

        if self.context.has_own_state:
            self.set_aside()  # It is bound on the connection from which rows come.
        return self._resolved(sql if (made := in_duckdb(sql, self.context.dialect)) is None else made.text)

    def _in_duckdb(self, sql: str) -> str:
        return sql if (translation := self.translation(sql)) is None else translation.text

    def _as_meant(self, sql: str) -> str:
        """A text of the client's in DuckDB's SQL, and the same in every session. Raises errors.Error."""
        return self._resolved(self._in_duckdb(sql))

    def _resolved(self, sql: str) -> str:
        return sql if (resolved := self.resolution(sql)) is None else resolved.text

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Plan a query without running it. Raises errors.Error."""
        self.catch_up()
        sql = self._as_meant(sql)
        self.set_aside()
        return queries.route_or_plan(self.context, sql, parameters)

    def describe(self, sql: str, declared: Sequence[str | None] = ()) -> Described:
        """What one statement in DuckDB's SQL takes and gives, without running it. Raises errors.Error.

        declared: the DuckDB types that are known of its parameters; None for one that is not.
        """
        from .commands.describe import describe

        self.catch_up()
        nesting.check(sql, partial(duck.parse, self.context.connections.gateway))
        permission.check(self.context, Statement(sql))
        key = (sql, tuple(declared), self.context.gateway.catalog.version)
        if self.context.has_own_state or self.context.has_own_macros:
            self.set_aside()  # DuckDB is asked on the connection from which its rows come.
            return describe(self.context, sql, declared)
        known = self.database.descriptions.get(key)
        if known is None:
            known = describe(self.context, sql, declared)
            self.database.descriptions.keep(key, known)
        return known

    def catch_up(self) -> None:
        """Wait until the session's node of a cluster shows what its reads must include now. Raises errors.Error."""
        self.resume()
        if self.context.gateway.cluster is not None:
            catch_up(self.context)

    def cancel(self, why: QueryCanceledError | None = None) -> None:
        """Stop the statement that is running, if one is; it raises QueryCanceledError. why: another one than usual."""
        for running in (
            *(result.running for result in self._results.aside()),
            self._reconnection.waiting,
            self._running,
        ):
            if running is not None and (running.busy or running is self._running):
                running.cancel() if why is None else running.stop(why)

    def give_up(self, error: QueryCanceledError) -> None:
        """Stop the statement that runs, and undo the open transaction, both with this error. Any thread may call it."""
        self.cancel(error)
        self.end_transaction(error)

    @property
    def dialect(self) -> Dialect:
        """Whose SQL its statements are written in."""
        return self.context.dialect

    @property
    def transaction(self) -> Transaction | None:
        """The transaction that is open, of BEGIN or of the running statement alone."""
        return self.context.connections.transactions.current

    @property
    def in_transaction(self) -> bool:
        """Whether BEGIN was executed and no end of the transaction since."""
        return self.context.connections.transactions.explicit is not None

    @property
    def transaction_state(self) -> str:
        """Of the transaction that BEGIN has begun: `none`, `open` or `failed`."""
        found = self.context.connections.transactions.explicit
        if found is None:
            return "none"
        return "open" if found.state is State.ACTIVE else "failed"

    @property
    def running(self) -> Running | None:
        """The statement that a call of the session works on now."""
        running = self._running
        return running if running is not None and running.busy else None

    @property
    def is_running(self) -> bool:
        """Whether a statement runs, or its rows are still being read."""
        running, result = self._running, self._results.latest
        return (running is not None and running.busy) or (result is not None and result.streaming)

    def steps(self) -> Sequence[Step]:
        """How far the statement is, that runs or ran last, on the shards that it needs. Any thread may ask."""
        execution = self.context.execution
        steps = execution.steps()
        if steps:
            return steps
        shards, is_running = tuple(sorted(execution.shards)), self.is_running
        percent = self.context.connections.percent_done() if is_running else None
        return [Step("", shards, StepState.ACTIVE if is_running else StepState.DONE, percent=percent)]

    def end_transaction(self, error: QueryCanceledError) -> None:
        """Undo the open transaction as soon as may be; the session then gets this error until it rolls back."""
        transaction = self.transaction
        if transaction is not None:
            self.context.limits.end(transaction, error)

    def lose_locks(self) -> None:
        """The node is the primary no more, which alone keeps the locks of sessions: this one is told so."""
        from .commands import locks  # Late: only a node of a cluster is ever deposed.

        locks.lose(self.context)

    def close(self) -> None:
        """End the session: what it runs in another thread is cancelled. Closing twice is fine."""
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
        """Whether `close` was called."""
        return self._closed

    def notice_loss(self) -> bool:
        """Whether it is closed. Sessions of a server find out here whether that has hung up."""
        return self._closed

    def set_aside(self) -> None:
        """See to it that the open result of the statement before needs no connection of the session any more."""
        self.resume()
        self._results.set_aside()

    def _leave_results(self) -> None:
        """In a forked process: their rows wait where only the parent can fetch them."""
        for result in self._results.all():
            forking.leave(result)

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
