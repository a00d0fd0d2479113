"""A Python program reads a change stream through a subscription.

    with connection.subscribe("orders", after=stored) as subscription:
        for transaction in subscription:
            for change in transaction:
                ...
            stored = transaction.position

Each change is delivered once and in order, even if a server is lost in the middle of a transaction: the next server
sends its rows in the same order, and those already received are skipped. Only rows that the program leaves unread are
buffered.

`cdc/stream/` produces the rows, and `proxy/client/` finds a server.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from ..errors import Error, InterfaceError, OperationalError, ProgrammingError, QueryCanceledError
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.lexer import significant
from ..parser.names import name_at
from ..parser.subscribe import METADATA_COLUMNS, RESUME_DETAIL_PREFIX, RowKind, Subscribe, format_table_name
from ..types import Row, quote_string
from .exceptions import with_duckdb_class

if TYPE_CHECKING:
    from .owner import Owner

_POSITION, _TIME, _TRANSACTION, _TABLE, _KIND = range(len(METADATA_COLUMNS))
_END_MARKERS = (RowKind.COMMIT, RowKind.PROGRESS)
_RETRY_INTERVAL_S = 0.25
_TRANSIENT_SQLSTATES = ("08001", "08006", "40003", "53300", "57P03", "58030")
"""These transient SQLSTATEs mean that a server or store is down, or that a lost connection still holds its slot."""


@dataclass(frozen=True, slots=True)
class Change:
    """A `Change` has one row's values by column. `old` is None for an insert or snapshot, and `new` for a delete."""

    table: str
    kind: Literal["snapshot", "insert", "update", "delete"]
    old: dict[str, Any] | None
    new: dict[str, Any] | None


class Transaction:
    """A `Transaction` iterates once over changes that were committed together. An empty one reports progress.

    Resume from `position` once all its changes are processed. `id` is None if it corresponds to no single commit.
    """

    def __init__(self, first: Row, changes: Iterator[Change]) -> None:
        self.position: str = first[_POSITION]
        self.time: datetime = first[_TIME]
        self.id: str | None = first[_TRANSACTION]
        self._changes = changes
        self._buffered: deque[Change] = deque()

    def __iter__(self) -> Iterator[Change]:
        return self

    def __next__(self) -> Change:
        return self._buffered.popleft() if self._buffered else next(self._changes)

    def __repr__(self) -> str:
        return f"<Transaction {self.id} at {self.position}>"


class Subscription:
    """A `Subscription` iterates over transactions in its own session. As a context manager, it closes on exit.

    `position` is that of the last fully read transaction, or the starting position. After an error caused by a schema
    change, `position_behind` is the position from which to resume.
    """

    def __init__(self, connection: Owner, asked: Subscribe, patience_s: float) -> None:
        """Connect and read the stream's first row. Programs use `Connection.subscribe` instead."""
        self.position = asked.position
        self.position_behind: str | None = None
        self._parent = connection
        self._request = asked
        self._reconnect_timeout_s = patience_s
        self._path = _search_path(connection)
        self._connection: Owner | None = None
        self._result: Result | None = None
        self._columns: dict[str | None, list[tuple[int, str]]] = {}
        self._current: Transaction | None = None
        self._received = 0
        """This counts the rows of the current transaction that have been read."""
        self._failure: Error | None = None
        self._is_closed = threading.Event()
        try:
            self._connect()
            self._peeked_row = self._read()
        except BaseException as error:
            self.close()
            raise with_duckdb_class(error) if isinstance(error, Error) else error from None

    def __iter__(self) -> Iterator[Transaction]:
        return self

    def __next__(self) -> Transaction:
        """Wait for the next transaction. Raises errors.Error."""
        if self._current is not None:
            self._current._buffered.extend(self._current._changes)
            self._current = None
        first, self._peeked_row = self._peeked_row or self._row(), None
        if first is None:
            self.close()
            raise StopIteration
        if first[_KIND] in _END_MARKERS:
            self._advance_position(first)
        self._current = Transaction(first, self._changes(first))
        return self._current

    def close(self) -> None:
        """Close the subscription from any thread, which ends a waiting iteration. This is idempotent."""
        self._is_closed.set()
        self._disconnect()

    def __enter__(self) -> Subscription:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _changes(self, row: Row) -> Iterator[Change]:
        """Yield one transaction's changes from `row` on, pairing each update's rows, then advance the position."""
        old = None
        while row[_KIND] not in _END_MARKERS:
            table, kind = row[_TABLE], row[_KIND]
            values = {name: row[at] for at, name in self._columns.get(table) or self._columns[None]}
            if kind == RowKind.UPDATE_OLD:
                old = values
            elif kind == RowKind.UPDATE_NEW:
                yield Change(table, "update", old, values)
            elif kind == RowKind.DELETE:
                yield Change(table, "delete", values, None)
            else:
                yield Change(table, kind, None, values)
            following = self._row()
            if following is None:
                raise with_duckdb_class(
                    InterfaceError("the subscription was closed in the middle of a transaction")
                )
            row = following
        self._advance_position(row)

    def _advance_position(self, mark: Row) -> None:
        """Make the position of a commit or progress row the point at which the stream resumes."""
        self.position, self._received = mark[_POSITION], 0
        self._request = replace(self._request, position=self.position, with_snapshot=False)

    def _row(self) -> Row | None:
        """Return the next row, reconnecting if necessary, or None at the end."""
        if self._failure is not None:
            raise self._failure
        deadline = None
        while not self._is_closed.is_set():
            try:
                if deadline is not None:
                    self._connect()
                    self._skip_received()
                return self._read()
            except Error as error:
                self._disconnect()
                deadline = deadline or time.monotonic() + self._reconnect_timeout_s
                if self._is_closed.is_set():
                    break
                if not _is_transient(error) or time.monotonic() >= deadline:
                    self._fail(error)
                    raise
                self._is_closed.wait(_RETRY_INTERVAL_S)
            except BaseException:  # Ctrl-C: a row may be lost.
                self._fail(QueryCanceledError("the subscription was interrupted"))
                raise
        return None

    def _read(self) -> Row | None:
        """Fetch the stream's next row or None, and count it so that it is skipped after a reconnect."""
        row = None if self._result is None else self._result.fetchone()
        if row is not None and row[_KIND] not in _END_MARKERS:
            self._received += 1
            if row[_KIND] == RowKind.SNAPSHOT and self._received == 1:
                self._request = replace(self._request, position=row[_POSITION])
        return row

    def _skip_received(self) -> None:
        """Skip the rows that were received before the connection was lost."""
        received, self._received = self._received, 0
        try:
            while self._received < received and self._read() is not None:
                pass
        finally:
            self._received = received

    def _connect(self) -> None:
        """Open a new connection with the original search path, and run SUBSCRIBE from the current position."""
        self._connection = connection = self._parent.duplicate()
        if self._is_closed.is_set():  # Another thread closed the subscription without seeing this connection.
            raise InterfaceError("the subscription is closed")
        session = connection._runner.session
        if self._path:
            session.execute(f"SET search_path = {quote_string(self._path)}").close()
        self._result = result = session.execute(self._request.sql)
        self._columns = _columns_by_table(
            [column.name for column in result.columns], len(self._request.names)
        )

    def _disconnect(self) -> None:
        """Close the subscription's own connection, if it has one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    def _fail(self, error: Error) -> None:
        """Disconnect, store the error for all later reads, and keep the resume position that it names, if any."""
        self._failure = with_duckdb_class(error)
        self._disconnect()
        if error.detail is not None and error.detail.startswith(RESUME_DETAIL_PREFIX):
            self.position_behind = error.detail.split("'")[1]


def parse_table_names(tables: Sequence[str]) -> tuple[tuple[str, ...], ...]:
    """Split SQL table names into their parts. Raises ProgrammingError."""
    names = []
    for text in tables:
        lexemes = significant(text)
        found = name_at(lexemes, 0)
        if found is None or found[1] != len(lexemes):
            raise ProgrammingError(
                f"invalid table name {text!r}",
                sqlstate="42602",
                hint='Use SQL syntax, for example shop."Order Lines".',
            )
        names.append(found[0])
    return tuple(names)


def _search_path(connection: Owner) -> str:
    """Query the connection's current `search_path` setting."""
    with connection._between_statements():
        return str(
            connection._runner.session.execute("SELECT current_setting('search_path')").fetchall()[0][0]
        )


def _columns_by_table(names: Sequence[str], tables: int) -> dict[str | None, list[tuple[int, str]]]:
    """Map each subscribed table to its columns' positions and names in a change row. A sole table's key is None."""
    found: dict[str | None, list[tuple[int, str]]] = {}
    for at, name in list(enumerate(names))[len(METADATA_COLUMNS) :]:
        *table, column = parse_table_names([name])[0] if tables > 1 else [name]
        found.setdefault(format_table_name(table) or None, []).append((at, column))
    return found


def _is_transient(error: Error) -> bool:
    """Return whether reconnecting may cure an error: it is retryable, or a server or store is unavailable."""
    return isinstance(error, OperationalError) and (error.retryable or error.sqlstate in _TRANSIENT_SQLSTATES)
