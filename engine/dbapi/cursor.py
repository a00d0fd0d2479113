"""`Cursor` implements the DB-API 2.0 cursor."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from ..errors import (
    InterfaceError,
    ProgrammingError,
)
from ..gateway.results.result import Result
from ..types import Parameters, Row, quote_identifier
from .exceptions import with_duckdb_class
from .fetch_methods import FetchMethods
from .runner import Message, Runner
from .type_objects import Description, description

if TYPE_CHECKING:
    from .owner import Owner


_MODES = ("create", "append", "replace", "create_append")


def describe_result(result: Result | None) -> list[Description] | None:
    """Return the PEP 249 description of a result, or None if it has no columns."""
    if result is None or not result.columns:
        return None
    return [description(column.name, column.type) for column in result.columns]


def _delegated(name: str) -> Any:
    """Return a cursor property that delegates to the connection's method `name`."""

    def method(cursor: Cursor) -> Any:
        return getattr(cursor.connection, name)

    return property(method, doc=f"`Connection.{name}`.")


class Cursor(FetchMethods):
    """A `Cursor` runs one statement at a time and reads its rows. It is an iterator and a context manager.

    `is_own` marks a cursor created by the connection's `execute`, whose result the connection shares.
    """

    lastrowid: None = None
    """This is always None, because rows have no ID."""

    # DuckDB's cursors are connections, and programs use them as such.
    sql, query, table, view = _delegated("sql"), _delegated("query"), _delegated("table"), _delegated("view")
    values, from_df, from_arrow = _delegated("values"), _delegated("from_df"), _delegated("from_arrow")
    read_csv, read_json, read_parquet = (
        _delegated("read_csv"),
        _delegated("read_json"),
        _delegated("read_parquet"),
    )
    register, unregister, append = _delegated("register"), _delegated("unregister"), _delegated("append")
    begin, commit, rollback = _delegated("begin"), _delegated("commit"), _delegated("rollback")
    create_function, remove_function = _delegated("create_function"), _delegated("remove_function")
    cursor, interrupt = _delegated("cursor"), _delegated("interrupt")

    def __init__(self, connection: Owner, *, is_own: bool = False) -> None:
        self._is_own = is_own
        self.connection = connection
        self.messages: list[Message] = []
        """These are the last statement's notices, as pairs of the class `Warning` and an instance with the `Notice`."""
        self._result: Result | None = None
        self._closed = False

    @property
    def description(self) -> list[Description] | None:
        """Return the result columns of the last statement, or None if it had no result set."""
        return describe_result(self._result)

    @property
    def rowcount(self) -> int:
        """Return the number of rows that the last statement changed, or −1 for a query."""
        return -1 if self._result is None else self._result.rowcount

    def execute(self, sql: str, parameters: Parameters = None) -> Cursor:
        """Run one statement, or several separated by semicolons. Raises errors.Error.

        The last statement takes the parameters. As in DuckDB's client, the result is that of the last statement that
        returns rows. Execution stops at the first error, and earlier statements are not undone.
        """
        self._check_open()
        self._close_result()
        self._set_result(self.connection._run(sql, parameters, self.messages))
        return self

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run a statement for each set of parameters, atomically. `rowcount` is the total.

        Inside an existing transaction, undoing the work before an error is left to that transaction.
        """
        self._check_open()
        self._close_result()
        with self.connection._between_statements():
            self._set_result(self.connection._runner.run_many(sql, seq_of_parameters, self.messages))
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
        """Load a DataFrame or Arrow data into a new or existing table, as in ADBC, and return the row count.

        Raises errors.Error.
        """
        self._check_open()
        with self.connection._between_statements():
            place = (catalog_name, db_schema_name)
            return _ingest(self.connection._runner, table_name, data, mode, place, temporary=temporary)

    def __iter__(self) -> Iterator[Row]:
        """Iterate over the remaining rows. Rows that are not consumed can still be fetched."""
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
        """Close the cursor and discard unread rows. This is idempotent."""
        self._closed = True
        self._close_result()

    def __enter__(self) -> Cursor:
        self._check_open()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _lock(self) -> AbstractContextManager[object]:
        """Return the connection's context manager that serializes calls and translates their errors."""
        return self.connection._calls

    def _set_result(self, result: Result) -> None:
        """Make a result the cursor's current one, and the connection's too if its `execute` made this cursor."""
        self._result = result
        if self._is_own:
            self.connection._last = result

    def _close_result(self) -> None:
        """Close the cursor's current result, discarding unread rows, and clear its notices."""
        self.messages.clear()
        result, self._result = self._result, None
        if result is not None:
            result.close()

    def _check_open(self) -> None:
        """Raise InterfaceError if the cursor or its connection is closed."""
        self.connection._check_open()
        if self._closed:
            raise with_duckdb_class(InterfaceError("the cursor is closed"))

    def _rows(self) -> Result:
        """Return the current result to fetch from. Raises ProgrammingError (24000) if there is no result set."""
        self._check_open()
        if self._result is None or not self._result.columns:
            raise ProgrammingError("the last statement did not return rows", sqlstate="24000")
        return self._result


def _ingest(
    runner: Runner, table: str, frame: object, mode: str, within: Sequence[str | None], *, temporary: bool
) -> int:
    """Create or replace a table from a DataFrame, or append its rows by column name, and return their count.

    `within` holds the database and schema names, each of which may be None. Raises errors.Error.

    The modes are those of ADBC's `adbc_ingest`. One statement inserts all rows atomically. If `replace` fails, the old
    table remains.
    """
    if mode not in _MODES:
        raise ProgrammingError(
            f"invalid mode {mode!r}", sqlstate="22023", hint=f"Valid modes are: {', '.join(_MODES)}."
        )
    name = ".".join(map(quote_identifier, [*filter(None, ["temp"] if temporary else within), table]))
    kind = "TEMP TABLE" if temporary else "TABLE"
    if mode == "create":
        return runner.fill(f"CREATE {kind} {name} AS", frame)
    if mode == "replace":
        return runner.fill(f"CREATE OR REPLACE {kind} {name} AS", frame)
    with runner.lock:
        if mode == "create_append":
            runner.fill(f"CREATE {kind} IF NOT EXISTS {name} AS", frame, has_rows=False)
        return runner.append(name, frame, by_name=True)
