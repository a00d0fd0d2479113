"""A DB-API 2.0 connection holds one session and its transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary, proxy

from ..adapter import type_constructors
from ..adapter.type_constructors import DuckDBPyType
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
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..session import Session
from ..types import Parameters, quote_string
from .appender import Appender
from .calls import Calls
from .cursor import Cursor, describe_result
from .exceptions import InvalidInputException, with_duckdb_class
from .fetch_methods import FetchMethods
from .missing import Missing
from .progress_monitor import ProgressMonitor, is_interactive
from .relations import snippets
from .relations.expressions import Expression, operand
from .relations.literals import literal
from .relations.materialized import with_status_column
from .relations.relation import Relation
from .relations.sources import Sources
from .relations.substitution import Source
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


_NO_FILE_SYSTEMS = "Read the file with pyarrow or pandas, and reference the table or DataFrame in SQL."
_NO_PROFILES = "Use EXPLAIN ANALYZE or relation.explain('analyze')."
_NO_STATEMENTS = "execute() accepts a string with multiple statements."


class Connection(FetchMethods):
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

    register_filesystem, unregister_filesystem = Missing(_NO_FILE_SYSTEMS), Missing(_NO_FILE_SYSTEMS)
    list_filesystems, filesystem_is_registered = Missing(_NO_FILE_SYSTEMS), Missing(_NO_FILE_SYSTEMS)
    query_appender = Missing("Use executemany(), or reference a DataFrame in the statement.")
    enable_profiling, disable_profiling = Missing(_NO_PROFILES), Missing(_NO_PROFILES)
    get_profiling_information = Missing(_NO_PROFILES)
    tf = Missing("Use fetchnumpy().")
    extract_statements = Missing(_NO_STATEMENTS)
    abort, complete = Missing("Use interrupt()."), Missing("Use fetchall().")

    array_type, list_type = (
        staticmethod(type_constructors.array_type),
        staticmethod(type_constructors.list_type),
    )
    struct_type = row_type = staticmethod(type_constructors.struct_type)
    map_type, union_type = (
        staticmethod(type_constructors.map_type),
        staticmethod(type_constructors.union_type),
    )
    decimal_type, string_type = (
        staticmethod(type_constructors.decimal_type),
        staticmethod(type_constructors.string_type),
    )
    enum_type = Missing("Use sqltype(\"ENUM ('a', 'b')\").")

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
        self._runner.inline = Sources(proxy(self)).inline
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

    def sql(self, query: str, *, alias: str = "", params: Parameters = None) -> Relation:
        """Return a lazy relation for a query, which runs when its rows are fetched.

        Any other statement runs immediately, and its relation holds the result. Of several statements, all but the last
        run immediately.
        """
        return Sources(self).sql(query, alias, params, {})

    def _sql_over(self, query: str, relations: Mapping[str, object]) -> Relation:
        """Return a relation for SQL that reads other relations under the given names."""
        return Sources(self).sql(query, "", None, relations)

    query = from_query = sql

    def table(self, table_name: str) -> Relation:
        """Return a relation for a table."""
        return Sources(self).from_name(table_name, "TABLE_RELATION")

    def view(self, view_name: str) -> Relation:
        """Return a relation for a view."""
        return Sources(self).from_name(view_name, "VIEW_RELATION")

    def values(self, *args: Any) -> Relation:
        """Return a relation of one row (a list or expressions) or several (tuples), with columns `col0`, `col1`, …"""
        rows = [args] if args and all(isinstance(argument, Expression) for argument in args) else args
        if not rows or not all(isinstance(row, (list, tuple)) and row for row in rows):
            raise InvalidInputException("values() takes a list of values, or a tuple for each row")
        listed = ", ".join(f"({', '.join(map(operand, row))})" for row in rows)
        return Sources(self).from_source(
            Source(f"(SELECT * FROM (VALUES {listed}))", {}), "VALUE_LIST_RELATION"
        )

    def table_function(self, name: str, parameters: Sequence[Any] | None = None) -> Relation:
        """Return a relation for a call of a table function."""
        call = f"{snippets.quoted(name)}({', '.join(map(literal, parameters or ()))})"
        return Sources(self).from_call(call)

    def read_csv(self, path_or_buffer: Any, **options: Any) -> Relation:
        """Return a relation for CSV files, with the options of DuckDB's method or of the SQL function."""
        return Sources(self).from_files("read_csv", path_or_buffer, options)

    def read_parquet(self, path_or_buffer: Any, binary_as_string: bool = False, **options: Any) -> Relation:
        """Return a relation for Parquet files, with the options of the SQL function."""
        options["binary_as_string"] = binary_as_string or None
        return Sources(self).from_files("read_parquet", path_or_buffer, options)

    def read_json(self, path_or_buffer: Any, **options: Any) -> Relation:
        """Return a relation for JSON files, with the options of the SQL function."""
        return Sources(self).from_files("read_json", path_or_buffer, options)

    from_csv_auto, from_parquet = read_csv, read_parquet

    def from_df(self, df: object) -> Relation:
        """Return a relation for a DataFrame."""
        sources = Sources(self)
        return sources.from_source(sources.source_of(df), "VIEW_RELATION")

    def from_arrow(self, arrow_object: object) -> Relation:
        """Return a relation for an Arrow table, dataset or stream."""
        return self.from_df(arrow_object)

    def append(self, table_name: str, df: object, *, by_name: bool = False) -> Connection:
        """Insert a DataFrame into a table, matching columns by position or `by_name`."""
        with self._between_statements():
            self._runner.append(snippets.quoted(table_name), df, by_name=by_name)
        return self

    def register(self, view_name: str, python_object: object) -> Connection:
        """Make a DataFrame, Arrow object or relation available to this connection's SQL under a name."""
        with self._between_statements():
            self._runner.register(view_name, python_object)
        return self

    def unregister(self, view_name: str) -> Connection:
        """Remove a name that was added with `register`."""
        with self._between_statements():
            self._runner.unregister(view_name)
        return self

    def appender(
        self, table: str, *, columns: Sequence[str] | None = None, action: str = "insert", key: object = None
    ) -> Appender:
        """Return an appender for a table. It takes values for `columns`, by default all."""
        if action != "insert" or key is not None:
            raise NotSupportedError(
                "an appender only supports inserts", hint="Use executemany() for other statements."
            )
        return Appender(self, table, columns)

    def create_function(
        self,
        name: str,
        function: Callable[..., Any],
        parameters: Sequence[Any] | None = None,
        return_type: Any = None,
        **options: Any,
    ) -> Connection:
        """Make a Python function callable from this connection's SQL, as in DuckDB. The database must be embedded."""
        with self._between_statements():
            self._runner.functions.create(name, function, parameters, {"return_type": return_type, **options})
        return self

    def remove_function(self, name: str) -> Connection:
        """Remove a function that was added with `create_function`."""
        with self._between_statements():
            self._runner.functions.remove(name)
        return self

    def sqltype(self, type_str: str) -> DuckDBPyType:
        """Return the type with this name, which may have been defined with CREATE TYPE."""
        described = self.cursor().execute(
            f"DESCRIBE SELECT CAST(NULL AS {snippets.checked_fragment(type_str)})"
        )
        return type_constructors.sqltype(described.fetchall()[0][1])

    def checkpoint(self) -> Connection:
        """Run CHECKPOINT, which writes committed data to the shard files, and return the connection."""
        self.execute("CHECKPOINT")
        return self

    def install_extension(
        self, extension: str, *, force_install: bool = False, repository: str | None = None
    ) -> None:
        """Install a DuckDB extension. `repository` is a URL, or a name such as `community`."""
        source = repository and (repository if repository.isidentifier() else quote_string(repository))
        self.execute(
            f"{'FORCE ' * force_install}INSTALL {quote_string(extension)}"
            + (f" FROM {source}" if source else "")
        )

    def load_extension(self, extension: str) -> None:
        """Load an installed DuckDB extension by running LOAD."""
        self.execute(f"LOAD {quote_string(extension)}")

    def get_table_names(self, query: str, *, qualified: bool = False) -> set[str]:
        """Return the names of the tables and views that a query references, whether or not they exist."""
        tables = (
            reference.name
            for reference in references_in(query).names
            if reference.sort is ReferenceKind.RELATION
        )
        return {".".join(name) if qualified else name[-1] for name in tables}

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

    dtype: Any = sqltype
    type: Any = sqltype


def _percent_done(session: AnySession) -> float | None:
    """Return the running statement's progress in percent, or None if unknown, as for a remote session."""
    if not isinstance(session, Session):
        return None
    known = [step.percent for step in session.steps() if step.percent is not None]
    return sum(known) / len(known) if known else None
