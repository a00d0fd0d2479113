"""A connection of DB-API 2.0: one session, with its transaction."""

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
from ..forking import stays_here
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..session import Session
from ..types import Parameters
from .calls import Calls
from .cursor import Cursor, described
from .exceptions import named
from .fetching import Fetching
from .further import Further
from .relations.outcome import with_rows
from .runner import Message, Runner
from .sessions import AnyDatabase, AnySession
from .sharing import Share
from .type_objects import Description
from .watching import Watch, is_watched

if TYPE_CHECKING:
    from .partitions import Partitions
    from .sink import OnConflict, Sink
    from .subscriptions import Subscription

_SHARES_OF_RESULTS: WeakKeyDictionary[Result, Share] = WeakKeyDictionary()
"""Rows can be read after their connection has become garbage, as through a reader of Arrow: they hold on too."""


class Connection(Further, Fetching):
    """A session of a database, shared by its cursors. Also a context manager, which closes it.

    owns: whether closing the connection closes the database. autocommit: as the attribute.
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
        """What the last `begin`, `commit` or `rollback` had to tell."""
        self._closed = False
        self._settings: Mapping[str, str] = {}
        """What `connect` was told, for duplicates."""
        # Weakly, so that a connection which nobody holds gives up its database at once.
        self._runner.inline = partial(Connection._inline, proxy(self))
        self._calls = Calls(self._runner.lock)
        self._last: Result | None = None
        """What `execute` or `executemany` gave, until the next statement."""
        self.shows_progress = is_watched()
        stays_here(self)

    @property
    def database(self) -> Any:
        """The database itself, for what DB-API has no word for."""
        self._check_open()
        if isinstance(self._database, Share):
            self._database.keep()
            return self._database.database
        return self._database

    @property
    def session(self) -> Any:
        """The session that the cursors share."""
        self._check_open()
        if isinstance(self._database, Share):
            self._database.keep()
        return self._runner.session

    @property
    def shows_progress(self) -> bool:
        """Whether a long statement shows a line of progress. At first it does in a notebook and at Python's prompt."""
        return self._calls.watch is not None and self._calls.watch.shows_progress

    @shows_progress.setter
    def shows_progress(self, value: bool) -> None:
        session = self._runner.session
        if value and self._calls.watch is None:
            self._calls.watch = Watch(partial(_percent_done, session), session.cancel)
        if self._calls.watch is not None:
            self._calls.watch.shows_progress = value

    @property
    def description(self) -> list[Description] | None:
        """As that of a cursor, of the last `execute`."""
        return described(self._last)

    @property
    def rowcount(self) -> int:
        """As that of a cursor, of the last `execute` or `executemany`."""
        return -1 if self._last is None else self._last.rowcount

    @property
    def autocommit(self) -> bool:
        """Whether each statement commits by itself, unless BEGIN was executed.

        If it is off, the first query or change begins a transaction, which `commit` or `rollback` ends. Definitions
        (CREATE, ALTER, DROP) begin none, and commit by themselves unless a change came before, or `begin`.
        Raises ProgrammingError when it is set while a transaction is open.
        """
        return self._runner.autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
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
        """Whether a transaction is open that `commit` would commit."""
        self._check_open()
        return self._runner.session.in_transaction

    def cursor(self) -> Cursor:
        """A new cursor. Cursors share the connection's session and transaction; each keeps its own result."""
        self._check_open()
        return Cursor(self)

    def execute(self, sql: str, parameters: Parameters = None) -> Cursor:
        """As `Cursor.execute`, on a new cursor, which it returns. Raises errors.Error.

        Until its next statement the connection gives the same rows, by the same methods.
        """
        return Cursor(self, is_own=True).execute(sql, parameters)

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters on a new cursor and return it. Raises errors.Error."""
        return Cursor(self, is_own=True).executemany(sql, seq_of_parameters)

    def begin(self) -> None:
        """Begin a transaction, whatever `autocommit` says. Raises ProgrammingError if one is open."""
        self._check_open()
        with self._calls:
            self._transact("BEGIN")
            self._runner.begun = False

    def keep_definitions(self) -> None:
        """Have definitions be part of the transaction, which begins now unless one is open. Raises errors.Error."""
        self._check_open()
        with self._calls:
            if not self._runner.session.in_transaction:
                self._transact("BEGIN")
            self._runner.begun = False

    def commit(self) -> None:
        """Make what was changed permanent. Without an open transaction there is nothing to do. Raises errors.Error."""
        self._check_open()
        with self._calls:
            if self._runner.session.in_transaction:
                self._transact("COMMIT")

    def rollback(self) -> None:
        """Undo what was changed. Without an open transaction there is nothing to do. Raises errors.Error."""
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
        """How many percent of the running statement are done; −1 if that is not known. Any thread may ask."""
        percent = None if self._closed else _percent_done(self._runner.session)
        return -1.0 if percent is None else percent

    def duplicate(self) -> Connection:
        """Another connection to the same database, with a session of its own. Closing it closes nothing else."""
        self._check_open()
        other = Connection(self._database, owns=False, autocommit=self._runner.autocommit)
        other._take(self._settings)
        return other

    def partitions(self, sql: str, parameters: Parameters = None) -> Partitions:
        """The rows of a query as of now, in a part for each shard, for other processes to read. Raises errors.Error."""
        from .partitions import Partitions  # Late, as the next: they need Arrow.

        return Partitions(self, sql, parameters)

    def sink(self, table: str, *, on_conflict: OnConflict = "error") -> Sink:
        """A way into a table for the rows of many processes, all or none. Raises errors.Error."""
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
        """The transactions that change some tables, named as in SQL, from now on. Raises errors.Error.

        after: from this position on instead. snapshot: first the rows that the tables have there. until_now: it ends
        behind what is committed by now. patience_s: for how long it tries to connect again when it has lost its server.
        """
        from ..parser.subscribe import Subscribe
        from .subscriptions import Subscription, names_in  # Late: few programs follow tables.

        return Subscription(self, Subscribe(names_in([table, *more]), after, snapshot, until_now), patience_s)

    def close(self) -> None:
        """Undo what was not committed and close the session, with the database if no other `connect` has it.

        Closing twice is fine.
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
        """Commit what is open, or undo it where the block has raised, and close."""
        try:
            if not self._closed and kind is None:
                self.commit()
        finally:
            self.close()

    def _check_open(self) -> None:
        if self._closed:
            raise named(InterfaceError("the connection is closed"))

    def _take(self, settings: Mapping[str, str]) -> None:
        """Begin with these settings, by their names and as SQL. Raises errors.Error, and is closed then."""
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
        return self._calls

    def _rows(self) -> Result:
        self._check_open()
        if self._last is None:
            raise ProgrammingError(
                "no result to fetch: the last statement was not run with execute()", sqlstate="24000"
            )
        self._last = with_rows(self._last)
        return self._last

    def _run(
        self,
        sql: str,
        parameters: Parameters,
        messages: list[Message],
        frames: Mapping[str, object] | None = None,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """As `Runner.run`, for its cursors and relations."""
        self._check_open()
        with self._calls:
            self._last = None  # Else the session would put rows aside that nobody wants.
            result = self._runner.run(sql, parameters, messages, frames, arrow)
            if result.streaming and isinstance(self._database, Share):
                _SHARES_OF_RESULTS[result] = self._database
            return result

    @contextmanager
    def _between_statements(self) -> Iterator[None]:
        """For what runs statements of its own, as `_run` does for the program's."""
        self._check_open()
        with self._calls:
            self._last = None
            yield

    def _transact(self, sql: str) -> None:
        if self._last is not None and self._last.streaming and self._last.rowcount < 0:
            self._last = None
        self._runner.transact(sql, self.messages)


def _percent_done(session: AnySession) -> float | None:
    """How far the running statement is, where that is known: in this process."""
    if not isinstance(session, Session):
        return None
    known = [step.percent for step in session.steps() if step.percent is not None]
    return sum(known) / len(known) if known else None
