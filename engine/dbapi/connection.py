"""This module implements the DB-API 2.0 connection: one session and its transaction."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary, proxy

from ..errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,  # noqa: A004  (the name is fixed by DB-API 2.0)
)
from ..forking import guard_against_fork
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..session import Session
from ..types import Parameters
from .calls import Calls
from .cursor import Cursor, describe_result
from .duckdb_methods import DuckDBMethods
from .exceptions import with_duckdb_class
from .fetch_methods import FetchMethods
from .progress_monitor import ProgressMonitor, is_interactive
from .relations.materialized import with_status_column
from .runner import Message, Runner
from .sessions import AnyDatabase, AnySession
from .shared_databases import DatabaseHandle
from .type_objects import Description

if TYPE_CHECKING:
    from .partitions import Partitions
    from .sink import OnConflict, Sink
    from .subscriptions import Subscription

_RESULT_HANDLES: WeakKeyDictionary[Result, DatabaseHandle] = WeakKeyDictionary()
"""A streaming result keeps its database open, since an Arrow reader can outlive a garbage-collected connection."""


class Connection(DuckDBMethods, FetchMethods):
    """A `Connection` is a database session that its cursors share. As a context manager, it closes on exit.

    With `owns`, closing the connection also closes the database.
    """

    Warning = Warning
    Error = Error
    InterfaceError = InterfaceError
    DatabaseError = DatabaseError
    DataError = DataError
    OperationalError = OperationalError
    IntegrityError = IntegrityError
    InternalError = InternalError
    ProgrammingError = ProgrammingError
    NotSupportedError = NotSupportedError

    def __init__(self, database: AnyDatabase, *, owns: bool = True, autocommit: bool = True) -> None:
        self._database = database
        self._owns = owns
        self._runner = Runner(database.session(), autocommit)
        self.messages: list[Message] = []
        """These are the notices of the last `begin`, `commit` or `rollback`."""
        self._closed = False
        self._settings: Mapping[str, str] = {}
        """These settings were passed to `connect`, and are applied to duplicates too."""
        # The reference is weak so that an unreferenced connection releases its database immediately.
        self._runner.inline = partial(Connection._inline, proxy(self))
        self._calls = Calls(self._runner.lock)
        self._last: Result | None = None
        """This is the result of `execute` or `executemany`, until the next statement."""
        self.shows_progress = is_interactive()
        guard_against_fork(self)

    @property
    def database(self) -> Any:
        """Return the underlying database, for features beyond the DB-API."""
        self._check_open()
        if isinstance(self._database, DatabaseHandle):
            self._database.keep()
            return self._database.database
        return self._database

    @property
    def session(self) -> Any:
        """Return the session that the cursors share."""
        self._check_open()
        if isinstance(self._database, DatabaseHandle):
            self._database.keep()
        return self._runner.session

    @property
    def shows_progress(self) -> bool:
        """Return whether long statements show a progress line, as they do by default in notebooks and the REPL."""
        return self._calls.watch is not None and self._calls.watch.shows_progress

    @shows_progress.setter
    def shows_progress(self, value: bool) -> None:
        """Turn the progress line of long statements on or off."""
        session = self._runner.session
        if value and self._calls.watch is None:
            self._calls.watch = ProgressMonitor(partial(_percent_done, session), session.cancel)
        if self._calls.watch is not None:
            self._calls.watch.shows_progress = value

    @property
    def description(self) -> list[Description] | None:
        """Return the DB-API column descriptions of the last `execute`, or None if it has no result set."""
        return describe_result(self._last)

    @property
    def rowcount(self) -> int:
        """Return the number of rows that the last `execute` or `executemany` changed, or −1 for a query."""
        return -1 if self._last is None else self._last.rowcount

    @property
    def autocommit(self) -> bool:
        """Return whether each statement commits by itself, unless BEGIN was executed.

        If it is off, the first query or write begins a transaction, which `commit` or `rollback` ends. DDL (CREATE,
        ALTER, DROP) begins none, and commits by itself unless it follows a write or `begin`. Setting this inside a
        transaction raises ProgrammingError.
        """
        return self._runner.autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        """Turn autocommit on or off. Raises ProgrammingError (25001) inside a transaction."""
        self._check_open()
        if self.in_transaction:
            raise ProgrammingError(
                "cannot change autocommit inside a transaction",
                sqlstate="25001",
                hint="Commit or roll back first.",
            )
        self._runner.autocommit = value

    @property
    def in_transaction(self) -> bool:
        """Return whether a transaction is open."""
        self._check_open()
        return self._runner.session.in_transaction

    def cursor(self) -> Cursor:
        """Return a new cursor. Cursors share the session and transaction, but each has its own result."""
        self._check_open()
        return Cursor(self)

    def execute(self, sql: str, parameters: Parameters = None) -> Cursor:
        """Run SQL on a new cursor and return that cursor. Raises errors.Error.

        Until the next statement, the connection's own fetch methods read the same result.
        """
        return Cursor(self, is_own=True).execute(sql, parameters)

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters on a new cursor and return it. Raises errors.Error."""
        return Cursor(self, is_own=True).executemany(sql, seq_of_parameters)

    def begin(self) -> None:
        """Begin a transaction, regardless of `autocommit`. Raises ProgrammingError if one is open."""
        self._check_open()
        with self._calls:
            self._transact("BEGIN")
            self._runner.begun = False

    def keep_definitions(self) -> None:
        """Make later DDL join the transaction instead of autocommitting, and begin one if none is open.

        Raises errors.Error.
        """
        self._check_open()
        with self._calls:
            if not self._runner.session.in_transaction:
                self._transact("BEGIN")
            self._runner.begun = False

    def commit(self) -> None:
        """Commit the open transaction, if any. Raises errors.Error."""
        self._check_open()
        with self._calls:
            if self._runner.session.in_transaction:
                self._transact("COMMIT")

    def rollback(self) -> None:
        """Roll back the open transaction, if any. Raises errors.Error."""
        self._check_open()
        with self._calls:
            if self._runner.session.in_transaction:
                self._transact("ROLLBACK")

    def cancel(self) -> None:
        """Stop the statement that is running, which raises QueryCanceledError. May be called from any thread."""
        if not self._closed:
            self._runner.session.cancel()

    interrupt = cancel

    def query_progress(self) -> float:
        """Return the running statement's progress in percent, or −1 if unknown. Any thread may call this."""
        percent = None if self._closed else _percent_done(self._runner.session)
        return -1.0 if percent is None else percent

    def duplicate(self) -> Connection:
        """Open another connection to the same database, with its own session. Closing it closes nothing else."""
        self._check_open()
        other = Connection(self._database, owns=False, autocommit=self._runner.autocommit)
        other._apply_settings(self._settings)
        return other

    def partitions(self, sql: str, parameters: Parameters = None) -> Partitions:
        """Split a snapshot of a query into one partition per shard, for other processes. Raises errors.Error."""
        from .partitions import Partitions  # Imported lazily, like `Sink` below: both need Arrow.

        return Partitions(self, sql, parameters)

    def sink(self, table: str, *, on_conflict: OnConflict = "error") -> Sink:
        """Return a sink through which many processes load a table atomically. Raises errors.Error."""
        from .sink import Sink

        return Sink(self, table, on_conflict)

    def subscribe(
        self,
        table: str,
        *more: str,
        after: str | None = None,
        snapshot: bool = False,
        until_now: bool = False,
        patience_s: float = 60.0,
    ) -> Subscription:
        """Subscribe to future transactions that write the given tables, named as in SQL. Raises errors.Error.

        `after` starts at that position instead of now. `snapshot` first delivers the tables' rows as of the start.
        `until_now` ends the stream after what is already committed. `patience_s` limits how long it tries to reconnect
        to a lost server.
        """
        from ..parser.subscribe import Subscribe
        from .subscriptions import Subscription, parse_table_names  # Imported lazily: few programs subscribe.

        return Subscription(
            self, Subscribe(parse_table_names([table, *more]), after, snapshot, until_now), patience_s
        )

    def close(self) -> None:
        """Roll back and close the session, and close the database unless another `connect` shares it.

        This is idempotent.
        """
        if not self._closed:
            self._closed = True
            self._last = None
            self._runner.session.close()
            self._runner.functions.close()
            if self._owns:
                self._database.close()

    def __enter__(self) -> Connection:
        self._check_open()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Commit, or roll back if the block raised, and close the connection."""
        try:
            if not self._closed and kind is None:
                self.commit()
        finally:
            self.close()

    def _check_open(self) -> None:
        """Raise InterfaceError if the connection is closed."""
        if self._closed:
            raise with_duckdb_class(InterfaceError("the connection is closed"))

    def _apply_settings(self, settings: Mapping[str, str]) -> None:
        """Run SET for each of a new connection's settings. On an error, close the connection and re-raise."""
        self._settings = settings
        try:
            with self._calls:
                for name, value in settings.items():
                    self._runner.session.execute(f"SET {name} = {value}").close()
        except BaseException:
            self.close()
            raise

    @property
    def _lock(self) -> AbstractContextManager[object]:
        """Return the context manager that serializes calls on the connection and translates their errors."""
        return self._calls

    def _rows(self) -> Result:
        """Return the result of the last `execute` to fetch from. Raises ProgrammingError if there is none."""
        self._check_open()
        if self._last is None:
            raise ProgrammingError(
                "no result to fetch: the last statement was not run with execute()", sqlstate="24000"
            )
        self._last = with_status_column(self._last)
        return self._last

    def _run(
        self,
        sql: str,
        parameters: Parameters,
        messages: list[Message],
        frames: Mapping[str, object] | None = None,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run SQL for a cursor or relation under the connection's lock, and return the result.

        The connection forgets its previous result. A streaming result keeps the database open.
        """
        self._check_open()
        with self._calls:
            self._last = None  # Otherwise the session would buffer rows that will never be read.
            result = self._runner.run(sql, parameters, messages, frames, arrow)
            if result.streaming and isinstance(self._database, DatabaseHandle):
                _RESULT_HANDLES[result] = self._database
            return result

    @contextmanager
    def _between_statements(self) -> Iterator[None]:
        """Lock the open connection and forget its last result, for a block that runs internal statements."""
        self._check_open()
        with self._calls:
            self._last = None
            yield

    def _transact(self, sql: str) -> None:
        """Run BEGIN, COMMIT or ROLLBACK, first dropping the last result if it is an unfinished stream."""
        if self._last is not None and self._last.streaming and self._last.rowcount < 0:
            self._last = None
        self._runner.transact(sql, self.messages)


def _percent_done(session: AnySession) -> float | None:
    """Return the running statement's progress in percent, or None if unknown, as for a remote session."""
    if not isinstance(session, Session):
        return None
    known = [step.percent for step in session.steps() if step.percent is not None]
    return sum(known) / len(known) if known else None
