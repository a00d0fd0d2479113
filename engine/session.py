"""A session runs one user's statements in sequence.

A statement either succeeds completely, or raises an `errors.Error` and changes nothing. Its result stays readable, in
bounded memory, while later statements run. Until its last row has been read, a statement can be canceled from any
thread, and its time counts toward `statement_timeout`.

`executor` implements the statements, and `shell`, `proxy` and `dbapi` receive them from clients.
"""

from __future__ import annotations

import time
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Protocol

from . import forking
from .adapter import duck
from .commands.settings import set_initial
from .dispatch.context_factory import new_context
from .dispatch.frontend import SqlFrontend
from .dispatch.group_writes import run_referencing, stage_batch
from .dispatch.lifecycle import Lifecycle
from .dml import frame_views, temporary
from .errors import Notice, QueryCanceledError
from .executor.handles import Handle
from .executor.privileges import permission
from .executor.queries import routed_queries
from .executor.settings import emulated_settings, paths
from .executor.statement_state import Call, Translated
from .gateway.results.query_start import WantsArrow
from .gateway.results.result import Result
from .gateway.services.sessions import Client
from .gateway.settings.global_settings import Value
from .interruption import Running
from .monitoring.execution import Execution
from .node_requests import Execute, Request, StageBatch
from .parser import nesting_limits
from .parser.dialect import Dialect
from .parser.statement import Statement
from .planner.costs import Step, StepState
from .tasks import BLOCKING, Task
from .transactions.transaction import State
from .types import Parameters, quote_string

if TYPE_CHECKING:
    import pyarrow as pa

    from .catalog.model import Catalog
    from .commands.describe import Described
    from .dml.point.lookups import Lookup
    from .gateway.gateway import Gateway
    from .parser.search_path import SearchPath
    from .planner.plan import Plan
    from .postgres.dialect.translation import Translation
    from .transactions.transaction import Transaction

_PLAIN_CALL = Call()


class SharedState(Protocol):
    """This is what sessions use of their `Database`."""

    gateway: Gateway

    @property
    def catalog(self) -> Catalog:
        """Return the database's current catalog."""
        ...


class Session:
    """A session is created by `Database.session()`. One thread at a time may use it, except for `cancel`.

    `name` is unique among the database's sessions, and `client` identifies the user. `context` is what its statements
    see, where tests can restrict how queries are run.
    """

    def __init__(self, database: SharedState, name: str = "", client: Client | None = None) -> None:
        self.database = database
        self.name = name
        gateway, client = database.gateway, client if client is not None else Client()
        if client.user and not client.identity:
            client = replace(client, identity=gateway.access.identity_of(client.user))
        self.client = client
        self.opened_at = time.time()
        """The session was opened at this Unix time."""
        generation = gateway.transactions.supervisor.generation
        self._frontend = SqlFrontend(self)
        self.context = new_context(gateway, name, client, self._frontend)
        self._lifecycle = Lifecycle(self.context, self._frontend, generation)
        gateway.sessions.join(self)
        forking.guard_against_fork(self, Session._disable_results)

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | pa.RecordBatch | None = None,
        *,
        arrow: WantsArrow | None = None,
        written: str | None = None,
    ) -> Result:
        """Run exactly one statement, and return its result. Raises errors.Error.

        `parameters` is a sequence for `?` and `$1`, or a mapping for `$name`. `rows` can be read once, as the table
        `INPUT_ROWS`. `arrow` decides from a query's columns whether to return Arrow; a known single-shard query honours
        only `query_start.AlwaysArrow`. `written` is the client's text, if `sql` is its rewrite in DuckDB's dialect.
        """
        return self.run(self.prepare(sql, written=written), parameters, rows, arrow=arrow)

    def prepare(
        self, sql: str, *, written: str | None = None, translated_for: Catalog | None = None
    ) -> Handle:
        """Return a handle by which `run` executes a statement any number of times. This checks nothing yet.

        The handle follows every change of definitions, privileges and settings. If the caller has translated the text
        `written` for the catalog `translated_for`, `run` raises OutdatedTranslationError once DDL has affected that.
        """
        if not isinstance(sql, str):
            raise TypeError(f"statement must be a str, not {type(sql).__name__}")
        return Handle(sql, written, None if translated_for is None else Translated(sql, translated_for))

    def run(
        self,
        handle: Handle,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | pa.RecordBatch | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run a statement that this session has prepared, as `execute` does. Raises errors.Error."""
        return self._lifecycle.run(handle, parameters, rows, _PLAIN_CALL if arrow is None else Call(arrow))

    def stamp(self) -> object:
        """Return an object that is replaced when a definition, a privilege or a setting may have changed."""
        return self._lifecycle.plans.stamp()

    def try_cached(
        self, plan: Handle, parameters: Parameters, arrow: WantsArrow | None = None
    ) -> Result | None:
        """Run a prepared statement in memory by its cached plan, or return None without an effect.

        It never waits or raises, so an event loop may call it.
        """
        return self._lifecycle.try_run(plan, parameters, _PLAIN_CALL if arrow is None else Call(arrow))

    def run_cached(
        self, plan: Handle, parameters: Parameters, arrow: WantsArrow | None = None, *, encoding: str = ""
    ) -> Task[Result | None]:
        """Run a prepared statement by its cached plan, as a task that may wait. Raises errors.Error.

        The result is None, without an effect, if the statement needs `run`. With `encoding`, it may be an
        `EncodedResult`.
        """
        return self._lifecycle.run_task(
            plan, parameters, Call(arrow, encoding=encoding) if arrow or encoding else _PLAIN_CALL
        )

    @property
    def cached_plans(self) -> SimpleNamespace:
        """Return an object whose `get` is `prepare`. Earlier releases found the argument of `try_cached` this way."""
        return SimpleNamespace(get=self.prepare)

    def resume(self) -> None:
        """Wait for any pending restart of DuckDB and reconnect, between statements. Raises errors.Error."""
        self._lifecycle.resume()

    def abort_for_restart(self) -> None:
        """Abort the session's work for a restart of DuckDB. Any thread may call this, repeatedly."""
        self._lifecycle.reconnection.abort(self.running)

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
        request, lifecycle = batch[-1], self._lifecycle
        if isinstance(request, Execute) and request.references:
            return (yield from run_referencing(self.submit, request, arrow))
        if isinstance(request, StageBatch):
            return (yield from stage_batch(self.context, self.submit, request, rows))
        handle, parameters, call = (
            lifecycle.plans.for_request(request),
            request.parameters,
            Call(arrow, request),
        )
        if rows is None and not request.hints:
            result = lifecycle.try_run(handle, parameters, call)
            if result or (result := (yield from lifecycle.run_task(handle, parameters, call))):
                return result
        yield BLOCKING
        return lifecycle.run(
            handle if type(request) is Execute else Handle(request.sql), parameters, rows, call
        )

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

    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """Rewrite SQL to need no session search path or settings. None means unchanged. Raises errors.Error."""
        return self._frontend.resolution(sql, only_names=only_names)

    def translation(self, sql: str, parameters: Parameters = None) -> Translation | None:
        """Translate SQL from the session's dialect to DuckDB's. None means unchanged. Raises errors.Error."""
        return self._frontend.translation(sql, parameters)

    def translate_with(self, protocol: Callable[[str], str]) -> None:
        """Have the protocol that translates the client's statements also translate those of PREPARE again."""
        self._frontend.translate_with(protocol)

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Return the names that match no table or view, and so may refer to data frames. Raises errors.Error.

        The list is empty after `SET python_enable_replacements = false`, and in a failed transaction.
        """
        is_off = self.context.settings.emulated.get(emulated_settings.REPLACEMENTS) == Value(
            "false", "BOOLEAN"
        )
        if is_off or self.transaction_state == "failed":
            return []
        self.set_aside()
        temporary.refresh_temporaries(self.context)
        return self._frontend.resolver.undefined(names)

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
        if path is not self.context.settings.search_path:
            self.set_aside()
            paths.store_path(self.context, path)

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Return the execution plan of a query without running it. Raises errors.Error."""
        self.catch_up()
        sql = self._frontend.translate_nested(sql)
        self.set_aside()
        return routed_queries.route_or_plan(self.context, sql, parameters)

    def describe(self, sql: str, declared: Sequence[str | None] = ()) -> Described:
        """Describe the parameters and columns of a statement in DuckDB's SQL, without running it. Raises errors.Error.

        `declared` lists the DuckDB types of the parameters, with None for an unknown type.
        """
        from .commands.describe import describe, shared_descriptions

        self.catch_up()
        nesting_limits.check(sql, partial(duck.parse, self.context.connections.gateway))
        permission.check(self.context, Statement(sql))
        descriptions, key = shared_descriptions(self.context.gateway), (sql, tuple(declared))
        if self.context.temporaries.has_state or self.context.temporaries.has_macros:
            self.set_aside()  # Describing needs the connection that the open result reads from.
            return describe(self.context, sql, declared)
        known = descriptions.get(key)
        if known is None:
            known = describe(self.context, sql, declared)
            descriptions.keep(key, known)
        return known

    def catch_up(self) -> None:
        """Wait until the local replica has applied everything that the session must see. Raises errors.Error."""
        self.resume()
        self.context.nodes.catch_up()

    def cancel(self, why: QueryCanceledError | None = None) -> None:
        """Cancel the running statement, if any. It raises `why`, or by default the usual QueryCanceledError."""
        for running in (
            *(result.running for result in self._lifecycle.results.aside()),
            self._lifecycle.reconnection.waiting,
            self._lifecycle.latest,
        ):
            if running is not None and (running.busy or running is self._lifecycle.latest):
                running.cancel() if why is None else running.stop(why)

    def give_up(self, error: QueryCanceledError) -> None:
        """Cancel the running statement and abort the open transaction with `error`. This is thread-safe."""
        self.cancel(error)
        self.end_transaction(error)

    @property
    def statement(self) -> str:
        """Return the text of the current or last statement, with secrets masked."""
        return self._lifecycle.statement

    @property
    def since(self) -> float:
        """Return the Unix time at which the current or last statement began."""
        return self._lifecycle.since

    @property
    def is_counted(self) -> bool:
        """Return whether the session's statements are reported to the monitor, and subject to admission control."""
        return self._lifecycle.is_counted

    @is_counted.setter
    def is_counted(self, is_counted: bool) -> None:
        self._lifecycle.is_counted = is_counted

    @property
    def dialect(self) -> Dialect:
        """Return the SQL dialect of the session's statements."""
        return self.context.settings.dialect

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
        running = self._lifecycle.latest
        return running if running is not None and running.busy else None

    @property
    def is_running(self) -> bool:
        """Return whether a statement is running or its rows are still being read."""
        running, result = self._lifecycle.latest, self._lifecycle.results.latest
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
        if not self._lifecycle.is_closed:
            self._lifecycle.is_closed = True
            self.context.limits.close(self.cancel)
            for result in self._lifecycle.results.all():
                result.stop_reader()
                result.close()
            if self.context.session.file_copies:
                from .commands.files.input_files import drop_copies

                drop_copies(self.context)
            while self.context.session.partitions:
                self.context.session.partitions.popitem()[1].close()
            self.context.nodes.close()
            self.context.connections.close()
            self.context.gateway.sessions.leave(self)
            self.context.connections.transactions.shared.locks.release_all(self.name)

    @property
    def closed(self) -> bool:
        """Return whether `close` was called."""
        return self._lifecycle.is_closed

    def notice_loss(self) -> bool:
        """Return whether the session is closed. Remote sessions use this method to detect a lost connection."""
        return self._lifecycle.is_closed

    def set_aside(self) -> None:
        """Detach the previous result, which stays readable, to free the session's DuckDB connections."""
        self.resume()
        self._lifecycle.results.set_aside()

    def lookup(self, sql: str) -> Lookup | None:
        """Return a `Lookup` for SQL that selects one row by the key `$1`, or else None. This method is deprecated."""
        from .dml.point.lookups import find_lookup  # Imported lazily: it needs sqlglot.

        _warn_of_lookups()
        permission.check(self.context, Statement(sql))
        return None if permission.may_have_policies(self.context) else find_lookup(self.context, sql)

    def begin_lookup(self, lookup: Lookup, sql: str) -> bool:
        """Return whether a direct key lookup may replace its query now, and if so start timing it (deprecated)."""
        from .dml.point.lookups import may_look_up  # Imported lazily: it needs sqlglot.

        _warn_of_lookups()
        if self.closed or not may_look_up(self.context, lookup):
            return False
        self._lifecycle.statement, self._lifecycle.since = sql, time.time()
        return True

    def end_lookup(self, rows: int, key: object = None) -> None:
        """Record a finished key lookup's duration and row count in the statement statistics (deprecated)."""
        _warn_of_lookups()
        execution = Execution(self.statement, self.name, self.since, self.client.user, (key,), rows=rows)
        self.context.gateway.monitor.finish(execution, time.time() - self.since)

    def _disable_results(self) -> None:
        """Disable the open results in a forked child, since only the parent can fetch their rows."""
        for result in self._lifecycle.results.all():
            forking.disable_inherited(result)

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _warn_of_lookups() -> None:
    """Emit the DeprecationWarning for the lookup methods, attributed to their caller."""
    message = "Session.lookup, begin_lookup and end_lookup are deprecated; run the query with execute()"
    warnings.warn(message, DeprecationWarning, stacklevel=3)
