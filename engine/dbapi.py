"""DB-API 2.0 (PEP 249) over a database, in this process or on a server: `duckraft.connect()`.

    import duckraft
    with duckraft.connect("data") as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT * FROM flights WHERE tailnum = ?", ["N14228"])
        print(cursor.fetchall())

Parameters are `?` or `$1` with a sequence, `$name` with a mapping. A connection is one session, which its cursors
share: what one of them does in a transaction the others see. At first each statement commits by itself, as with
DuckDB's client, so that a script which inserts and ends loses nothing. `begin()`, the statement BEGIN or
`autocommit = False`, which PEP 249 has at first, make transactions; `commit()` and `rollback()` end them.
Threads may share the module, not connections: `duplicate()` gives another one to the same database. Where they share
one all the same, each call waits for the one before.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol

from .database import Database
from .dbapi_types import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Description,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
    description,
)
from .errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    Notice,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,  # noqa: A004  (the name is fixed by DB-API 2.0)
)
from .forking import stays_here
from .many_rows import run_many
from .results.result import Result
from .results.row_source import ARROW_BATCH_ROWS, BATCH_ROWS
from .sql.classify import StatementKind, classify
from .sql.split import several_statements
from .types import Parameters, Row

if TYPE_CHECKING:
    import pyarrow as pa

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 1
paramstyle = "qmark"

_READS = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
_CHANGES = frozenset(
    {
        *(StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE),
        *(StatementKind.TRUNCATE, StatementKind.COPY_FROM, StatementKind.PREPARED),
        *(StatementKind.LOCK, StatementKind.ROW_LOCKS),
    }
)
_DEFINITIONS = frozenset(
    {
        *(StatementKind.CREATE_TABLE, StatementKind.CREATE_DEFINITION, StatementKind.CREATE_INDEX),
        *(StatementKind.CREATE_SEQUENCE, StatementKind.DROP, StatementKind.ALTER, StatementKind.COMMENT),
    }
)


Message = tuple[type[Warning], Warning]
"""As PEP 249 has it in `messages`."""


class AnySession(Protocol):
    """A session of a database, wherever that is: `Session`, or one of `proxy/client`."""

    @property
    def in_transaction(self) -> bool:
        """Whether BEGIN was executed and no end of the transaction since."""
        ...

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run one statement. Raises errors.Error."""
        ...

    def take_notices(self) -> list[Notice]:
        """What there is to tell about the statements that succeeded since the last call."""
        ...

    def cancel(self) -> None:
        """Stop the statement that runs. May be called from any thread."""
        ...

    def close(self) -> None:
        """End it."""
        ...


class AnyDatabase(Protocol):
    """A database, wherever it is: `Database`, or one of `proxy/client`."""

    def session(self) -> AnySession:
        """A new session."""
        ...

    def close(self) -> None:
        """Close it with all its sessions."""
        ...


def connect(
    path: str | Path | None = None,
    *,
    shards: int | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
    autocommit: bool = True,
) -> Connection:
    """Open the database in a directory (made if it is not there), or one in memory for no path or `:memory:`.

    shards: how many a new table gets when it does not say. threads, memory_limit: for DuckDB, such as 2 and '4GB'.
    autocommit: as the attribute of `Connection`. Raises OperationalError subclasses that name the file and what to do.
    """
    database = Database.open(path, shards=shards, threads=threads, memory_limit=memory_limit)
    return Connection(database, autocommit=autocommit)


class Connection:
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
        self._autocommit = autocommit
        self._session = database.session()
        self.messages: list[Message] = []
        """What the last `begin`, `commit` or `rollback` had to tell."""
        self._closed = False
        self._lock = threading.RLock()
        """Held for each call but `cancel` and `close`."""
        self._begun = False
        """Whether the open transaction was begun by itself, and has changed nothing so far."""
        stays_here(self)

    @property
    def database(self) -> Any:
        """The database itself, for what DB-API has no word for."""
        self._check_open()
        return self._database

    @property
    def session(self) -> Any:
        """The session that the cursors share."""
        self._check_open()
        return self._session

    @property
    def autocommit(self) -> bool:
        """Whether each statement commits by itself, unless BEGIN was executed.

        If it is off, the first query or change begins a transaction, which `commit` or `rollback` ends. Definitions
        (CREATE, ALTER, DROP) begin none, and commit by themselves unless a change came before, or `begin`.
        Raises ProgrammingError when it is set while a transaction is open.
        """
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self._check_open()
        if self.in_transaction:
            raise ProgrammingError(
                "autocommit cannot change inside a transaction",
                sqlstate="25001",
                hint="Commit or roll back first.",
            )
        self._autocommit = value

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open that `commit` would commit."""
        self._check_open()
        return self._session.in_transaction

    def cursor(self) -> Cursor:
        """A new cursor. Cursors share the connection's session and transaction; each keeps its own result."""
        self._check_open()
        return Cursor(self)

    def execute(self, sql: str, parameters: Parameters = None) -> Cursor:
        """As `Cursor.execute`, on a new cursor, which it returns. Raises errors.Error."""
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters on a new cursor and return it. Raises errors.Error."""
        return self.cursor().executemany(sql, seq_of_parameters)

    def begin(self) -> None:
        """Begin a transaction, whatever `autocommit` says. Raises ProgrammingError if one is open."""
        self._check_open()
        with self._lock:
            self._transact("BEGIN")
            self._begun = False

    def keep_definitions(self) -> None:
        """Have definitions be part of the transaction, which begins now unless one is open. Raises errors.Error."""
        self._check_open()
        with self._lock:
            if not self._session.in_transaction:
                self._transact("BEGIN")
            self._begun = False

    def commit(self) -> None:
        """Make what was changed permanent. Without an open transaction there is nothing to do. Raises errors.Error."""
        self._check_open()
        with self._lock:
            if self._session.in_transaction:
                self._transact("COMMIT")

    def rollback(self) -> None:
        """Undo what was changed. Without an open transaction there is nothing to do. Raises errors.Error."""
        self._check_open()
        with self._lock:
            if self._session.in_transaction:
                self._transact("ROLLBACK")

    def cancel(self) -> None:
        """Stop the statement that is running, which raises QueryCanceledError. May be called from any thread."""
        if not self._closed:
            self._session.cancel()

    def duplicate(self) -> Connection:
        """Another connection to the same database, with a session of its own. Closing it closes nothing else."""
        self._check_open()
        return Connection(self._database, owns=False, autocommit=self._autocommit)

    def close(self) -> None:
        """Undo what was not committed and close the session, with the database if it is this connection's own.

        Closing twice is fine.
        """
        if not self._closed:
            self._closed = True
            self._session.close()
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
            raise InterfaceError("the connection is closed")

    def _transact(self, sql: str) -> None:
        """Run a statement about transactions, and keep what it has to tell."""
        self.messages.clear()
        self._session.execute(sql)
        self.messages += _messages(self._session)

    def _run(self, sql: str, parameters: Parameters, messages: list[Message]) -> Result:
        """Run the statements of a text: the result of the last query. What they tell is added to `messages`."""
        sql, parameters = _checked(sql), _given(parameters)
        with self._lock:
            several = several_statements(sql)
            if not several:
                return self._run_one(sql, 0, parameters, messages)
            with_rows: Result | None = None
            for statement in several[:-1]:
                result = self._run_one(statement.text, statement.start, None, messages)
                if result.columns:
                    _read_out(with_rows)
                    with_rows = result
                    result.keep(BATCH_ROWS)
                    result.check()
            last = self._run_one(several[-1].text, several[-1].start, parameters, messages)
            if with_rows is not None and not last.columns:
                return with_rows
            _read_out(with_rows)
            return last

    def _run_one(self, sql: str, offset: int, parameters: Parameters, messages: list[Message]) -> Result:
        """Run a statement, in a transaction if one is due. offset: where it stands in the user's text."""
        self._before(sql)
        try:
            result = self._session.execute(sql, parameters)
        except Error as error:
            if error.position is not None:
                error.position += offset
            raise
        messages += _messages(self._session)
        return result

    def _run_many(self, sql: str, sets: Sequence[Parameters]) -> int:
        """Run a statement for each set of parameters, in a transaction. Returns how many rows were changed."""
        self._before(sql)
        is_atomic = self._session.in_transaction or classify(sql).kind not in _CHANGES
        return run_many(self._session, sql, sets, is_atomic=is_atomic)

    def _before(self, sql: str) -> None:
        """Begin the transaction that a statement wants where `autocommit` is off, or end one that it cannot be in."""
        if self._autocommit:
            return
        kind = classify(sql).kind
        if not self._session.in_transaction:
            if kind in _READS or kind in _CHANGES:
                self._session.execute("BEGIN")
                self._begun = kind in _READS
        elif kind in _DEFINITIONS and self._begun:
            self._session.execute("COMMIT")  # It has only read.
        elif kind not in _READS:
            self._begun = False


class Cursor:
    """Runs statements and reads their rows, one statement at a time. Also an iterator and a context manager."""

    lastrowid: None = None
    """Rows have no number of their own."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.arraysize = 1
        self.messages: list[Message] = []
        """What the last statement had to tell: pairs of the class `Warning` and one of it, which has the `Notice`."""
        self._result: Result | None = None
        self._closed = False

    @property
    def description(self) -> list[Description] | None:
        """The columns of the last statement; None if it gave no rows."""
        if self._result is None or not self._result.columns:
            return None
        return [description(column.name, column.type) for column in self._result.columns]

    @property
    def rowcount(self) -> int:
        """Rows that the last statement changed; −1 for a query, whose rows are counted by who reads them."""
        return -1 if self._result is None else self._result.rowcount

    def execute(self, sql: str, parameters: Parameters = None) -> Cursor:
        """Run a statement, or several with semicolons between them. Raises errors.Error.

        The last one takes the parameters. The rows are those of the last one that gives any, as with DuckDB's client.
        The first that fails ends it; those before it stay done.
        """
        self._check_open()
        self._end()
        self._result = self.connection._run(sql, parameters, self.messages)
        return self

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters, all of them or none; `rowcount` is their sum.

        Inside a transaction that was begun before, it is for that to undo what was done before an error.
        """
        self._check_open()
        self._end()
        if not isinstance(seq_of_parameters, Iterable):
            raise _no_parameters(seq_of_parameters)
        sets = [_given(parameters) for parameters in seq_of_parameters]
        with self.connection._lock:
            count = self.connection._run_many(_checked(sql), sets)
            self.messages += _messages(self.connection._session)
        self._result = Result((), "", rowcount=count)
        return self

    def fetchone(self) -> Row | None:
        """The next row, or None at the end."""
        with self.connection._lock:
            result = self._rows()
            return next(result.ahead) if result.read_ahead() else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows (`arraysize` if not given), fewer only where no more are left.

        Raises ProgrammingError (22023) unless it is a number from 0 on.
        """
        wanted = self.arraysize if size is None else size
        if not isinstance(wanted, int) or wanted < 0:
            raise ProgrammingError(f"{wanted!r} is no number of rows", sqlstate="22023")
        with self.connection._lock:
            result, rows = self._rows(), list[Row]()
            while len(rows) < wanted and (more := result.fetchmany(wanted - len(rows))):
                rows += more
            return rows

    def fetchall(self) -> list[Row]:
        """All rows that are left."""
        with self.connection._lock:
            return self._rows().fetchall()

    def fetch_arrow_table(self) -> pa.Table:
        """All rows that are left, as Arrow, with the types of DuckDB's own client. See `fetch_record_batch`."""
        with self.connection._lock:
            return self._rows().fetch_arrow_table()

    def fetch_record_batch(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.RecordBatchReader:
        """The rows that are left, as a stream of Arrow batches, in bounded memory.

        A query of which no row was read is run again for it, so that its rows leave DuckDB as Arrow. What follows on
        the same cursor ends the stream. Raises errors.Error, and so does reading.
        """
        with self.connection._lock:
            return self._rows().fetch_record_batch(rows_per_batch)

    def fetchdf(self) -> Any:
        """All rows that are left, as a DataFrame of pandas, which must be installed."""
        return self.fetch_arrow_table().to_pandas()

    def __iter__(self) -> Iterator[Row]:
        """The rows that are left. Those that were not taken can still be fetched."""
        result = self._rows()
        while True:
            with self.connection._lock:
                if not result.read_ahead():
                    return
            yield from result.ahead

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def setinputsizes(self, sizes: Sequence[Any]) -> None:
        """Do nothing, as PEP 249 allows."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Do nothing, as PEP 249 allows."""

    def close(self) -> None:
        """Give up the rows that were not read. Closing twice is fine."""
        self._closed = True
        self._end()

    def __enter__(self) -> Cursor:
        self._check_open()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _end(self) -> None:
        self.messages.clear()
        result, self._result = self._result, None
        if result is not None:
            result.close()

    def _check_open(self) -> None:
        self.connection._check_open()
        if self._closed:
            raise InterfaceError("the cursor is closed")

    def _rows(self) -> Result:
        self._check_open()
        if self._result is None or not self._result.columns:
            raise ProgrammingError("the last statement gave no rows", sqlstate="24000")
        return self._result


def _read_out(result: Result | None) -> None:
    """Run a query to its end whose rows nobody gets: it may fail, or draw numbers, with any of them."""
    if result is not None:
        with closing(result):
            while result.fetchmany(BATCH_ROWS):
                pass


def _messages(session: AnySession) -> list[Message]:
    """What its statements had to tell."""
    return [(Warning, Warning(notice)) for notice in session.take_notices()]


def _checked(sql: str) -> str:
    """The text of a statement. Raises ProgrammingError (42601) for what is no text."""
    if not isinstance(sql, str):
        raise ProgrammingError(f"a statement is a str, not {type(sql).__name__}", sqlstate="42601")
    return sql


def _given(parameters: Parameters) -> Parameters:
    """Parameters as a list or a dict; None if there are none. Raises ProgrammingError (22023) for what is neither."""
    if parameters is None:
        return None
    if isinstance(parameters, Mapping):
        return dict(parameters) or None
    if isinstance(parameters, Sequence) and not isinstance(parameters, (str, bytes, bytearray)):
        return list(parameters) or None
    raise _no_parameters(parameters)


def _no_parameters(given: object) -> ProgrammingError:
    return ProgrammingError(
        f"parameters are a sequence for ? and $1, a mapping for $name, not {type(given).__name__}",
        sqlstate="22023",
        hint="Of a single value write [value].",
    )
