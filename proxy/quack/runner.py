"""The runner executes a Quack client's statements, in the session's worker.

A scan either has the types that the client has cached or fails. A COMMIT that rolls back fails. `attachment.py` handles
threads and cancellation.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from duckraft.engine.api import Result
from duckraft.engine.data_api import INPUT_ROWS, BatchWrite
from duckraft.engine.errors import Error, NotSupportedError, OperationalError
from duckraft.engine.parser.api import (
    Isolation,
    StatementKind,
    begins_as_write,
    classify,
    object_name,
    several_statements,
    significant,
)
from duckraft.engine.types import fold, quote_identifier

from ..server import RUN_WHILE_PAUSED
from . import wire
from .catalog import ClientCatalog, table_changed_error
from .rows import COUNT, Rows, nulls, rows_of, success
from .small_uploads import values_of
from .statements import Scan, parse_qualified_name, parse_scan, to_duckraft_syntax
from .streams import Call, Stream, nulls_in
from .tables import AdvertisedColumn, AdvertisedTable
from .wire import AppendRequest, LogicalType

if TYPE_CHECKING:
    from duckraft.engine.api import Session

_BEGIN = "BEGIN TRANSACTION"
_ENDS = ("COMMIT", "ROLLBACK")
"""Clients generate these statements in exactly this spelling."""
_INSERT_FROM_UPLOAD = re.compile(r"INSERT INTO (.+) SELECT \* FROM ", re.DOTALL)
# These match DDL as DuckDB prints it. Version 1 prefixes a schema with the name of the attached database.
_TABLE_OR_VIEW_DDL = re.compile(
    r"(?:CREATE (?:OR REPLACE )?|DROP )(?P<kind>TABLE|VIEW)(?P<if_new> +IF NOT EXISTS)? .*;", re.DOTALL
)
_CREATE_SCHEMA = re.compile(
    r'(CREATE (?:OR REPLACE )?SCHEMA(?: +IF NOT EXISTS)? )(?:\w+|"(?:[^"]|"")+")\.(.*;)'
)
_RETRYABLE_STATES = frozenset({"57P03", "55000", "40001"})
"""A statement fails with these SQLSTATEs when its primary is lost or its table moves."""
_UPLOADED_ROWS = quote_identifier(INPUT_ROWS)


class Runner:
    """A `Runner` executes one session's statements. Methods may block, and raise errors.Error.

    `before` is called ahead of each statement, with whether it must wait while the server is paused.
    """

    def __init__(self, session: Session, version: int, before: Callable[[bool], None]) -> None:
        self._session = session
        self._version = version
        self._before = before
        self._catalog = ClientCatalog(session, version)
        self._has_deferred_begin = False
        """This is True while the client's BEGIN has been acknowledged but deferred."""

    def run(self, sql: str, *, is_clients_own: bool) -> Rows:
        """Run a script, and return the result of its first statement with columns, or else of its last.

        `is_clients_own` means that the client library, rather than the user, may have generated the SQL.
        """
        if is_clients_own and self._defers_transaction(sql):
            return success(self._version)
        *earlier, last = [statement.text for statement in several_statements(sql)] or [sql]
        with ExitStack() as on_failure:
            first = None
            for text in earlier:
                result = self._execute(to_duckraft_syntax(text))
                if first is None and result.columns:
                    on_failure.callback((first := result).close)
                else:
                    _drain(result)
            if first is None:
                return self._run_one(last, is_clients_own=is_clients_own and not earlier)
            _drain(self._execute(to_duckraft_syntax(last)))
            on_failure.pop_all()
        return rows_of(first, self._version)

    def append(self, request: AppendRequest) -> None:
        """Handle APPEND of Quack version 1: insert the request's chunk of rows into the table that it names."""
        self._begin_statement(StatementKind.INSERT)
        chunk = request.chunk
        name = (request.schema, request.table) if request.schema else (request.table,)
        table = self._catalog.find(name) if request.schema else None
        if table is None:
            sql = f"INSERT INTO {'.'.join(map(quote_identifier, name))} {_select_uploaded(chunk.types)}"
        else:
            given = self._columns_to_insert(table, chunk.types, chunk.rows, nulls_in(chunk))
            has_advertised_types = list(chunk.types) == [column.type for column in table.columns]
            if has_advertised_types and (values := values_of(chunk)) is not None:
                self._insert_values(table, given, values)
                return
            sql = _insert_sql(table, given, chunk.types)
        self._load(sql, lambda: pa.RecordBatchReader.from_batches(chunk.batch.schema, [chunk.batch])).close()

    def _insert_values(
        self, table: AdvertisedTable, given: list[AdvertisedColumn], values: list[list[Any]]
    ) -> None:
        """Insert the `given` columns of a few uploaded rows with one parameterized INSERT … VALUES."""
        kept = [found for column, found in zip(table.columns, values, strict=True) if column in given]
        placeholders = ", ".join([f"({', '.join('?' * len(given))})"] * len(kept[0]))
        sql = f"INSERT INTO {table.full_name} ({_names(given)}) VALUES {placeholders}"
        parameters = [value for row in zip(*kept, strict=True) for value in row]
        self._session.execute(sql, parameters, written=sql).close()

    def describe(self, sql: str, calls: Sequence[Call]) -> tuple[list[LogicalType], list[str]]:
        """Return the result types and names of a statement that reads uploaded rows, without running it."""
        if (table := self._insert_target(sql, calls)) is not None:
            self._catalog.check_writable(table)
            columns = None
        else:
            text = to_duckraft_syntax(
                _with_relations(sql, calls, [_empty_subquery(call.row) for call in calls])
            )
            resolved = self._session.resolution(text)
            columns = self._session.describe(text if resolved is None else resolved.text).columns
        columns = columns or (COUNT,)
        return [wire.logical_type(column.type) for column in columns], [column.name for column in columns]

    def run_with_streams(self, sql: str, calls: Sequence[Call], streams: Mapping[str, Stream]) -> Rows:
        """Run a statement over the rows that the client has finished uploading, and return its result.

        A plain INSERT reads the rows directly. Any other statement reads them from temporary tables.
        """
        self._begin_statement(StatementKind.INSERT)
        stream = streams[calls[0].stream_id]
        if (table := self._insert_target(sql, calls)) is not None:
            text = _insert_sql(
                table, self._columns_to_insert(table, stream.types, stream.count, stream.nulls), stream.types
            )
            return rows_of(self._load(text, stream.reader), self._version)
        # Rows passed to `execute` can be read only once, and only while the statement starts.
        with ExitStack() as cleanup:
            names = {
                key: self._materialize(stream, at, cleanup)
                for at, (key, stream) in enumerate(streams.items())
            }
            text = _with_relations(sql, calls, [f"(FROM {names[call.stream_id]})" for call in calls])
            result = self._execute_internal(to_duckraft_syntax(text))
        return rows_of(result, self._version, is_counted=True)

    def _materialize(self, stream: Stream, number: int, cleanup: ExitStack) -> str:
        """Copy a stream into a temporary table that `cleanup` will drop, and return the table's name."""
        name = quote_identifier(f"rows of the client {number}")
        rows = _select_uploaded(stream.types, stream.names)
        self._execute_internal(f"CREATE OR REPLACE TEMP TABLE {name} AS {rows}", stream.reader()).close()

        def drop() -> None:
            with suppress(Error):  # A failed transaction drops the table on rollback.
                self._execute_internal(f"DROP TABLE temp.{name}").close()

        cleanup.callback(drop)
        return name

    def _defers_transaction(self, sql: str) -> bool:
        """Defer a client's BEGIN under READ COMMITTED, and return whether the statement needs no execution.

        That holds for such a BEGIN, and for a COMMIT or ROLLBACK while it is still deferred. Clients wrap every read in
        a transaction, which would move it from a replica to the primary. Under READ COMMITTED, a read before the first
        write sees the same data without one.
        """
        if self._has_deferred_begin:
            self._has_deferred_begin = sql not in _ENDS
            return not self._has_deferred_begin
        is_read_committed = self._session.context.settings.default_isolation is Isolation.READ_COMMITTED
        self._has_deferred_begin = sql == _BEGIN and is_read_committed and not self._session.in_transaction
        return self._has_deferred_begin

    def _begin_statement(self, kind: StatementKind) -> None:
        """Call the pre-statement hook, and then issue the client's deferred BEGIN unless the statement is a query."""
        self._before(kind not in RUN_WHILE_PAUSED)
        if self._has_deferred_begin and kind is not StatementKind.QUERY:
            self._execute_internal(_BEGIN).close()
            self._has_deferred_begin = False

    def _run_one(self, sql: str, *, is_clients_own: bool) -> Rows:
        """Run one statement as a client's table scan, as its generated DDL or as user SQL, and return the rows."""
        scan = parse_scan(sql)
        table = None if scan is None else self._catalog.find(scan.table)
        if scan is not None and table is not None:
            return self._scan(table, scan)
        # In version 1, client-generated DDL differs from the user's only in arriving inside a transaction.
        may_be_printed = self._version > 1 or self._has_deferred_begin or self._session.in_transaction
        if is_clients_own and may_be_printed and self._catalog.was_fetched:
            return rows_of(self._execute_generated(sql), self._version)
        return rows_of(self._execute(to_duckraft_syntax(sql)), self._version)

    def _execute_generated(self, sql: str) -> Result:
        """Run SQL that may be client-generated DDL, and track its effect on the client's cached catalog."""
        if self._version == 1 and (found := _CREATE_SCHEMA.fullmatch(sql)):
            return self._execute(found[1] + found[2])
        if not (found := _TABLE_OR_VIEW_DDL.fullmatch(sql)):
            return self._execute(to_duckraft_syntax(sql))
        name = object_name(sql, found["kind"])
        if len(name) == 1 and self._session.context.settings.search_path is not None:
            raise NotSupportedError(
                f'name "{name[0]}" is ambiguous: DuckDB omits the schema main, and this session has a search '
                "path",
                hint="Run RESET search_path, or specify the schema: FROM x.query('… main.name').",
            )
        key = fold(("main", *name)[-2]), fold(name[-1])
        if found["kind"] != "TABLE" or not (sql.startswith("DROP") or sql.endswith(");")):
            return self._execute(to_duckraft_syntax(sql))
        existed = bool(found["if_new"]) and self._catalog.exists(key)
        result = self._execute(to_duckraft_syntax(sql))
        self._catalog.learn(key, was_there=existed)
        return result

    def _execute(self, sql: str) -> Result:
        """Run one client statement or catalog query. Raises OperationalError (25P02) if a COMMIT rolls back."""
        kind = StatementKind.INSERT if begins_as_write(sql) else classify(sql).kind
        self._begin_statement(kind)
        result = self._catalog.answer(sql) or self._session.execute(sql, arrow=wire.wants_arrow)
        self._session.take_notices()  # Quack cannot carry notices.
        if result.tag == "ROLLBACK" and significant(sql)[0].upper in ("COMMIT", "END"):
            raise OperationalError(
                "the transaction was rolled back because one of its statements failed", sqlstate="25P02"
            )
        return result

    def _scan(self, table: AdvertisedTable, scan: Scan) -> Rows:
        """Run a client's scan of columns by position, or its row count. Fail if its cached columns are stale."""
        self._begin_statement(StatementKind.QUERY)
        if not scan.positions:
            ((count,),) = self._session.execute(f"SELECT count(*) FROM {table.full_name}").fetchall()
            return nulls(count)
        self._catalog.check_readable(table)
        if not all(1 <= position <= len(table.columns) for position in scan.positions):
            raise table_changed_error(table)
        columns = [table.columns[position - 1] for position in scan.positions]
        selected = ", ".join(column.value for column in columns)
        rows = rows_of(self._execute_internal(f"SELECT {selected} FROM {table.full_name}"), self._version)
        if list(rows.types) != [column.type for column in columns]:
            rows.close()
            raise table_changed_error(table)
        return rows

    def _insert_target(self, sql: str, calls: Sequence[Call]) -> AdvertisedTable | None:
        """Return table `t` if `sql` is exactly `INSERT INTO t SELECT * FROM` an upload, or else None.

        The table must be in the client's cached catalog.
        """
        found = _INSERT_FROM_UPLOAD.fullmatch(sql[: calls[0].start])
        name = None if found is None or sql[calls[0].end :].strip("; \n") else parse_qualified_name(found[1])
        return None if name is None else self._catalog.find(name)

    def _columns_to_insert(
        self, table: AdvertisedTable, types: Sequence[LogicalType], rows: int, null_counts: Sequence[int]
    ) -> list[AdvertisedColumn]:
        """Return the columns to insert from uploaded rows, omitting all-NULL ones that the server must fill in.

        Raises errors.Error if the client's cached table definition is stale, or no column remains.
        """
        self._catalog.check_writable(table)
        if len(types) != len(table.columns):
            raise table_changed_error(table)
        given = table.given(rows, null_counts)
        if not given:
            raise NotSupportedError(
                f"the rows for {table.full_name} contain no values",
                hint="Send the statement directly: FROM x.query('INSERT …').",
            )
        return given

    def _load(self, sql: str, rows: Callable[[], pa.RecordBatchReader]) -> Result:
        """Insert uploaded rows, retrying once if that is safe. The engine cannot, as it reads the rows only once."""
        try:
            return self._execute_internal(sql, rows())
        except OperationalError as error:
            is_safe_to_retry = error.retryable and error.is_undone and error.sqlstate in _RETRYABLE_STATES
            if not is_safe_to_retry or self._session.in_transaction:
                raise
        return self._execute_internal(sql, rows())

    def _execute_internal(self, sql: str, rows: pa.RecordBatchReader | None = None) -> Result:
        """Run internally generated SQL in DuckDB's dialect, whatever the session's dialect is."""
        return self._session.execute(sql, rows=rows, arrow=wire.wants_arrow, written=sql)


def _drain(result: Result) -> None:
    """Run a statement to completion, discarding its rows."""
    try:
        while result.streaming and (
            next(result.batches(), None) if result.comes_as_arrow else result.fetchmany()
        ):
            pass
    finally:
        result.close()


def _insert_sql(
    table: AdvertisedTable, given: Sequence[AdvertisedColumn], types: Sequence[LogicalType]
) -> str:
    """Return the INSERT of the `given` columns from uploaded rows that have all of the table's columns."""
    source = _select_uploaded(types, [column.name for column in table.columns])
    values = {column.name: quote_identifier(column.name) for column in given}
    return BatchWrite(table.full_name, values).sql(f"({source})")


def _names(columns: Sequence[AdvertisedColumn]) -> str:
    """Return the columns' quoted names, separated by commas."""
    return ", ".join(quote_identifier(column.name) for column in columns)


def _select_uploaded(types: Sequence[LogicalType], names: Sequence[str] = ()) -> str:
    """Return the SQL that selects the client's uploaded Arrow rows, cast to their DuckDB types."""
    return f"SELECT {wire.select_list(types, names or [f'c{at}' for at in range(len(types))])} FROM {_UPLOADED_ROWS}"


def _empty_subquery(row: LogicalType) -> str:
    """Return an empty subquery with a stream's column names and types, for describing its statement."""
    values = ", ".join(f"CAST(NULL AS {kind.sql}) AS {quote_identifier(name)}" for name, kind in row.members)
    return f"(SELECT {values} WHERE false)"


def _with_relations(sql: str, calls: Sequence[Call], relations: Sequence[str]) -> str:
    """Return `sql` with each `scan_data_from_quack_client(…)` call replaced by its subquery in `relations`."""
    for call, relation in reversed(list(zip(calls, relations, strict=True))):
        sql = sql[: call.start] + relation + sql[call.end :]
    return sql
