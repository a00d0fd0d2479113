"""A cursor of DB-API 2.0: one statement at a time, and its rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from ..errors import (
    InterfaceError,
    ProgrammingError,
)
from ..gateway.results.result import Result
from ..types import Parameters, Row
from .exceptions import named
from .fetching import Fetching
from .ingesting import ingest
from .runner import Message
from .type_objects import Description, description

if TYPE_CHECKING:
    from .connection import Connection


def described(result: Result | None) -> list[Description] | None:
    """The columns of a result, as PEP 249 has them; None if it has none."""
    if result is None or not result.columns:
        return None
    return [description(column.name, column.type) for column in result.columns]


def _lent(name: str) -> Any:
    """A method of the connection, as a member of its cursors."""

    def method(cursor: Cursor) -> Any:
        return getattr(cursor.connection, name)

    return property(method, doc=f"`Connection.{name}`.")


class Cursor(Fetching):
    """Runs statements and reads their rows, one statement at a time. Also an iterator and a context manager.

    is_own: it was made by the connection's `execute`, which has its rows too.
    """

    lastrowid: None = None
    """Rows have no number of their own."""

    # DuckDB's cursors are connections, and programs use them so.
    sql, query, table, view = _lent("sql"), _lent("query"), _lent("table"), _lent("view")
    values, from_df, from_arrow = _lent("values"), _lent("from_df"), _lent("from_arrow")
    read_csv, read_json, read_parquet = _lent("read_csv"), _lent("read_json"), _lent("read_parquet")
    register, unregister, append = _lent("register"), _lent("unregister"), _lent("append")
    begin, commit, rollback = _lent("begin"), _lent("commit"), _lent("rollback")
    create_function, remove_function = _lent("create_function"), _lent("remove_function")
    cursor, interrupt = _lent("cursor"), _lent("interrupt")

    def __init__(self, connection: Connection, *, is_own: bool = False) -> None:
        self._is_own = is_own
        self.connection = connection
        self.messages: list[Message] = []
        """What the last statement had to tell: pairs of the class `Warning` and one of it, which has the `Notice`."""
        self._result: Result | None = None
        self._closed = False

    @property
    def description(self) -> list[Description] | None:
        """The columns of the last statement; None if it gave no rows."""
        return described(self._result)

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
        self._hold(self.connection._run(sql, parameters, self.messages))
        return self

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement for each set of parameters, all of them or none; `rowcount` is their sum.

        Inside a transaction that was begun before, it is for that to undo what was done before an error.
        """
        self._check_open()
        self._end()
        with self.connection._between_statements():
            self._hold(self.connection._runner.run_many(sql, seq_of_parameters, self.messages))
        return self

    def adbc_ingest(
        self,
        table_name: str,
        data: object,
        mode: str = "create",
        *,
        catalog_name: str | None = None,
        db_schema_name: str | None = None,
        temporary: bool = False,
    ) -> int:
        """Make a table of a frame, or add its rows to one, as ADBC's cursors do: how many. Raises errors.Error."""
        self._check_open()
        with self.connection._between_statements():
            place = (catalog_name, db_schema_name)
            return ingest(self.connection._runner, table_name, data, mode, place, temporary=temporary)

    def __iter__(self) -> Iterator[Row]:
        """The rows that are left. Those that were not taken can still be fetched."""
        result = self._rows()
        while True:
            with self._lock:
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

    @property
    def _lock(self) -> AbstractContextManager[object]:
        return self.connection._calls

    def _hold(self, result: Result) -> None:
        self._result = result
        if self._is_own:
            self.connection._last = result

    def _end(self) -> None:
        self.messages.clear()
        result, self._result = self._result, None
        if result is not None:
            result.close()

    def _check_open(self) -> None:
        self.connection._check_open()
        if self._closed:
            raise named(InterfaceError("the cursor is closed"))

    def _rows(self) -> Result:
        self._check_open()
        if self._result is None or not self._result.columns:
            raise ProgrammingError("the last statement did not return rows", sqlstate="24000")
        return self._result
