"""A connection of DB-API 2.0: one session, with its transaction."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any

from ..database import Database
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
from ..types import Parameters
from .cursor import Cursor
from .runner import Message, Runner
from .sessions import AnyDatabase

if TYPE_CHECKING:
    from .partitions import Partitions
    from .sink import OnConflict, Sink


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
        self._runner = Runner(database.session(), autocommit)
        self.messages: list[Message] = []
        """What the last `begin`, `commit` or `rollback` had to tell."""
        self._closed = False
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
        return self._runner.session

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
                "autocommit cannot change inside a transaction",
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
        """As `Cursor.execute`, on a new cursor, which it returns. Raises errors.Error."""
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters on a new cursor and return it. Raises errors.Error."""
        return self.cursor().executemany(sql, seq_of_parameters)

    def begin(self) -> None:
        """Begin a transaction, whatever `autocommit` says. Raises ProgrammingError if one is open."""
        self._check_open()
        with self._runner.lock:
            self._runner.transact("BEGIN", self.messages)
            self._runner.begun = False

    def keep_definitions(self) -> None:
        """Have definitions be part of the transaction, which begins now unless one is open. Raises errors.Error."""
        self._check_open()
        with self._runner.lock:
            if not self._runner.session.in_transaction:
                self._runner.transact("BEGIN", self.messages)
            self._runner.begun = False

    def commit(self) -> None:
        """Make what was changed permanent. Without an open transaction there is nothing to do. Raises errors.Error."""
        self._check_open()
        with self._runner.lock:
            if self._runner.session.in_transaction:
                self._runner.transact("COMMIT", self.messages)

    def rollback(self) -> None:
        """Undo what was changed. Without an open transaction there is nothing to do. Raises errors.Error."""
        self._check_open()
        with self._runner.lock:
            if self._runner.session.in_transaction:
                self._runner.transact("ROLLBACK", self.messages)

    def cancel(self) -> None:
        """Stop the statement that is running, which raises QueryCanceledError. May be called from any thread."""
        if not self._closed:
            self._runner.session.cancel()

    def duplicate(self) -> Connection:
        """Another connection to the same database, with a session of its own. Closing it closes nothing else."""
        self._check_open()
        return Connection(self._database, owns=False, autocommit=self._runner.autocommit)

    def partitions(self, sql: str, parameters: Parameters = None) -> Partitions:
        """The rows of a query as of now, in a part for each shard, for other processes to read. Raises errors.Error."""
        from .partitions import Partitions  # Late, as the next: they need Arrow.

        return Partitions(self, sql, parameters)

    def sink(self, table: str, *, on_conflict: OnConflict = "error") -> Sink:
        """A way into a table for the rows of many processes, all or none. Raises errors.Error."""
        from .sink import Sink

        return Sink(self, table, on_conflict)

    def close(self) -> None:
        """Undo what was not committed and close the session, with the database if it is this connection's own.

        Closing twice is fine.
        """
        if not self._closed:
            self._closed = True
            self._runner.session.close()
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
