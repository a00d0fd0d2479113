"""COPY … FROM STDIN loads a client's rows, and COPY … TO STDOUT exports rows. `backend.py` transports the data.

COPY FROM parses and spools the data as it arrives, and then loads it with one INSERT … SELECT. Locks are therefore held
only during the load, and either all rows are inserted or none. COPY TO streams the rows of a query.

Memory is bounded in both directions, and errors in the data name their line.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from duckraft.engine.api import Insertable, Result, current_columns, with_defaults
from duckraft.engine.data_api import (
    HEAD_BYTES,
    INPUT_ROWS,
    BatchWrite,
    Sample,
    column_order_differs,
    column_order_notice,
    duck,
    header_fault,
    skipped_lines_notice,
)
from duckraft.engine.errors import DataError, Error, IntegrityError, ProgrammingError
from duckraft.engine.parser.api import Dialect, significant
from duckraft.engine.postgres.api import Statement, engine_name_of, translated, types
from duckraft.engine.types import Column, fold, quote_identifier

from ...spool import Spool
from ..origins import client_columns, origins
from ..values.rows import takes_arrow
from .copy_binary import BinaryReader
from .copy_columns import Target, check_bounds, prepared_batch
from .copy_csv import CsvReader
from .copy_lines import LineReader
from .copy_rows import LINE, RowReader, column_name
from .copy_syntax import ParsedCopy, parse_copy
from .copy_text import TextReader

if TYPE_CHECKING:
    from ..state import ClientState

_BATCH_ROWS = 8192


class CopyIn(Statement):
    """`CopyIn` runs COPY FROM STDIN. Call `begin`, `feed` for each chunk, then `finish`; or `abort` at any time."""

    def __init__(self, state: ClientState, text: ParsedCopy) -> None:
        self._state = state
        self._text = text
        self.format = int(text.options.format == "binary")
        """This is the protocol's format code: 1 for binary, otherwise 0."""
        self.columns: tuple[Column, ...] = ()
        """These are the target columns, which `begin` sets."""
        self._targets: list[Target] = []
        self._reader: RowReader | None = None
        self._spool: Spool | None = None
        self._head = b""
        """The start of the data is saved to diagnose errors that the header causes."""

    def begin(self) -> None:
        """Start COPY FROM STDIN: resolve its columns, and create its parser and row buffer. Raises errors.Error."""
        self._state.check_usable()
        self.columns = _target_columns(self._state, self._text)
        name = self._text.name[-1]
        self._targets = [Target(name, column, self._state.input_options) for column in self.columns]
        options = self._text.options
        for wanted in (*options.force_null, *options.force_not_null):
            if wanted != "*" and fold(wanted) not in {fold(column.name) for column in self.columns}:
                raise ProgrammingError(f'FORCE column "{wanted}" not referenced by COPY', sqlstate="42703")
        names = [column.name for column in self.columns]
        match options.format:
            case "binary":
                has_arrays = self._state.session.dialect is Dialect.POSTGRESQL
                sent = types.with_nested_arrays(self.columns) if has_arrays else self.columns
                self._reader = BinaryReader(name, sent, self._state.input_options)
            case "csv":
                self._reader = CsvReader(name, names, options)
            case _:
                self._reader = TextReader(name, names, options)
        self._spool = Spool(self._state.session.context.gateway.scratch.path)

    def feed(self, data: bytes) -> None:
        """Parse and spool a chunk of the data. Raises errors.Error."""
        self._head += data[: HEAD_BYTES - len(self._head)]
        self._read(data, last=False)

    def finish(self) -> int:
        """Finish COPY FROM STDIN: parse the remaining data, insert all buffered rows, and return their count.

        If this raises errors.Error, no row is inserted.
        """
        self._read(b"", last=True)
        if blank := self._reader.blank_lines if isinstance(self._reader, CsvReader) else []:
            self._state.add_notice(
                skipped_lines_notice(f'COPY "{self._text.name[-1]}"', len(blank), min(blank))
            )
        spool = self._spool
        if spool is None or not spool.count:
            self.abort()
            return 0
        try:
            if self._text.condition is not None:
                count = self._insert_where(spool, self._text.condition)
            else:
                write = BatchWrite(self._table_sql(), self._values())
                count = write.run(self._state.session.execute, spool.rows()).rowcount
            self._warn_of_column_order()
            return count
        except DataError as error:
            raise self._with_header_advice(self._locate_cast_error(spool, error)) from None
        except IntegrityError as error:
            reader = self._reader
            line = reader.first_row_of_nulls if isinstance(reader, CsvReader) else 0
            if error.sqlstate == "23502" and line and line not in blank:
                error.message += f" (line {line} has only separators; specify SKIP_BLANK_LINES to skip it)"
            raise
        finally:
            self.abort()

    def _warn_of_column_order(self) -> None:
        """Notify the client if the header lists the columns in a different order."""
        header = self._reader.header if isinstance(self._reader, LineReader) else []
        names = [column.name for column in self.columns]
        if column_order_differs(header, names):
            hint = (
                f"List the columns as in the header: COPY {self._text.name[-1]} ({', '.join(header)}) FROM …"
            )
            self._state.add_notice(column_order_notice(f'COPY "{self._text.name[-1]}"', header, names, hint))

    def abort(self) -> None:
        """Discard the buffered rows of a COPY FROM STDIN, and ignore further data. The transaction is not affected."""
        if self._spool is not None:
            self._spool.close()
        self._reader = self._spool = None

    def _read(self, data: bytes, *, last: bool) -> None:
        """Parse a chunk, validate the rows that it completes and spool them. After `abort`, do nothing."""
        if self._reader is None or self._spool is None:
            return
        try:
            for batch in self._reader.read(data, last=last):
                if batch.num_rows:
                    check_bounds(batch, self._targets, rounds=self._state.rounds_numeric)
                    is_text = self._text.options.format != "binary"
                    self._spool.add(prepared_batch(batch, self._targets) if is_text else batch)
        except DataError as error:
            raise self._with_header_advice(error) from None

    def _with_header_advice(self, error: Error) -> Error:
        """Return `error`, with an explanation added if the CSV header caused it."""
        options, names = self._text.options, [column.name for column in self.columns]
        if options.format != "csv" or options.header == "match":
            return error
        given = {"skip": str(options.skip), "header": options.header or "off"}
        sample = Sample("", len(self._head), self._head)
        if (fault := header_fault(sample, names, options.delimiter, given, is_file=False)) is not None:
            error.message += f" ({fault.cause}; {fault.remedy})"
        return error

    def _insert_where(self, spool: Spool, condition: str) -> int:
        """Insert the rows that satisfy the COPY's WHERE, and return their count.

        The defaults that it reads are evaluated first, so a row is stored with the values that were tested.
        """
        context, name = self._state.session.context, engine_name_of(self._state, self._text.name)
        named = {fold(lexeme.identifier) for lexeme in significant(condition)}
        named -= {fold(column.name) for column in self.columns}
        insertable = _insertable(self._state, name, needs_defaults=True)
        others = [known.column for known in insertable if fold(known.column.name) in named]
        rows = with_defaults([*self.columns, *others], len(self.columns), insertable, self._query())
        # Defaults are stored in DuckDB's dialect, so only the condition is translated.
        query = context.frontend.in_duckdb(
            f"SELECT * FROM {'.'.join(map(quote_identifier, name))} WHERE {condition}"
        )
        where = next(lexeme.start for lexeme in significant(query) if lexeme.upper == "WHERE")
        source = f"(SELECT * FROM ({rows}) AS {quote_identifier(name[-1])} {query[where:]})"
        values = {column.name: quote_identifier(column.name) for column in (*self.columns, *others)}
        text = BatchWrite(self._table_sql(), values).sql(source)
        return self._state.session.execute(text, rows=spool.reader(), written=text).rowcount

    def _table_sql(self) -> str:
        """Return the quoted name of the COPY's table."""
        return ".".join(map(quote_identifier, engine_name_of(self._state, self._text.name)))

    def _values(self) -> dict[str, str]:
        """Return for each column the expression that casts it from the spooled rows."""
        pairs = enumerate(zip(self.columns, self._targets, strict=True))
        return {column.name: target.sql(index) for index, (column, target) in pairs}

    def _query(self) -> str:
        """Return the query that casts the spooled rows to their columns' types."""
        values = ", ".join(f"{value} AS {quote_identifier(name)}" for name, value in self._values().items())
        return f"SELECT {values} FROM {quote_identifier(INPUT_ROWS)}"

    def _locate_cast_error(self, spool: Spool, error: DataError) -> Error:
        """Return an error with the line of the first value that DuckDB cannot cast, or `error` if there is none."""
        found: tuple[int, str, Target] | None = None
        with self._state.session.context.gateway.internal_connection() as connection:
            for index, target in enumerate(self._targets):
                value = target.sql(index)
                duck.register(connection, INPUT_ROWS, spool.reader())
                wrong = duck.rows(
                    connection,
                    f"SELECT {LINE}, CAST({column_name(index)} AS VARCHAR) FROM {quote_identifier(INPUT_ROWS)}"
                    f" WHERE {column_name(index)} IS NOT NULL AND TRY({value}) IS NULL ORDER BY {LINE} LIMIT 1",
                )
                if wrong and (found is None or wrong[0][0] < found[0]):
                    line, text = wrong[0]
                    found = (line, text, target)
        if found is None:
            return error
        line, text, target = found
        return target.wrong(text, line)


class CopyOut(Statement):
    """`CopyOut` runs COPY {table | (query)} TO STDOUT. Iterating over it yields chunks of CopyData messages."""

    def __init__(self, state: ClientState, text: ParsedCopy) -> None:
        self._state = state
        self._text = text
        self.format = int(text.options.format == "binary")
        """This is the protocol's format code: 1 for binary, otherwise 0."""
        self.count = 0
        """This counts the rows written so far."""
        self._result: Result | None = None

    @property
    def columns(self) -> tuple[Column, ...]:
        """Return the result columns, starting the query on first use. Raises errors.Error."""
        return self._ensure_result().columns

    def __iter__(self) -> Iterator[bytes]:
        """Yield the query's rows as encoded CopyData messages, a batch at a time. Raises errors.Error."""
        from .copy_writer import writer_for  # Imported lazily: it needs Arrow.

        result = self._ensure_result()
        context, query = self._state.session.context, self._query()
        found = origins(context, translated(context, query))
        described = client_columns(result.columns, found, query, context.settings.dialect)
        writer = writer_for(self._text.options, self._state.with_interval_style(described))
        yield writer.start()
        try:
            if result.comes_as_arrow:
                for batch in result.batches(_BATCH_ROWS):
                    yield writer.batch(batch)
                    self.count += batch.num_rows
            else:
                while rows := result.fetchmany():
                    yield writer.rows(rows)
                    self.count += len(rows)
        finally:
            result.close()
            self._result = None
        yield writer.end()

    def _ensure_result(self) -> Result:
        """Return the result of the COPY's query, starting the query if it is not running."""
        if self._result is None:
            self._result = self._state.run(self._query(), arrow=takes_arrow)
            self.count = 0
        return self._result

    def _query(self) -> str:
        """Return the SQL whose rows are copied out: the client's query, or a SELECT of the table's columns."""
        text = self._text
        if text.query is not None:
            return text.query
        columns = (
            [column.name for column in _target_columns(self._state, text)]
            if text.columns is None
            else text.columns
        )
        table = ".".join(map(quote_identifier, engine_name_of(self._state, text.name)))
        return f"SELECT {', '.join(map(quote_identifier, columns))} FROM {table}"


def find_copy(state: ClientState, sql: str) -> CopyIn | CopyOut | None:
    """Return an executable COPY FROM STDIN or TO STDOUT for `sql`, or None for other COPYs. Raises errors.Error."""
    text = parse_copy(sql)
    if text is None:
        return None
    return CopyIn(state, text) if text.is_in else CopyOut(state, text)


def _target_columns(state: ClientState, text: ParsedCopy) -> tuple[Column, ...]:
    """Return the columns that a COPY lists, or else all insertable columns. Raises errors.Error."""
    name = engine_name_of(state, text.name)
    columns = tuple(known.column for known in _insertable(state, name))
    if text.columns is None:
        return columns
    known = {fold(column.name): column for column in columns}
    for column in text.columns:
        if fold(column) not in known:
            raise ProgrammingError(
                f'column "{column}" of relation "{name[-1]}" does not exist', sqlstate="42703"
            )
    if len({fold(column) for column in text.columns}) != len(text.columns):
        raise ProgrammingError("a column is specified more than once", sqlstate="42701")
    return tuple(known[fold(column)] for column in text.columns)


def _insertable(
    state: ClientState, name: tuple[str, ...], *, needs_defaults: bool = False
) -> Sequence[Insertable]:
    """Return the columns of a relation that COPY can fill, with their defaults. Raises errors.Error."""
    context = state.session.context
    is_temporary = len(name) == 1 and fold(name[0]) in context.temporaries.names
    table = None if is_temporary else context.gateway.find_placed(name)
    if table is not None:
        return current_columns(context.gateway, table).insertable
    listed = ".".join(map(quote_identifier, name))
    with closing(state.session.execute(f"SELECT * FROM {listed} LIMIT 0")) as result:
        columns = result.columns
    described = state.session.execute(f"DESCRIBE {listed}").fetchall() if needs_defaults else []
    defaults = {row[0]: row[4] for row in described}
    return [Insertable(column, defaults.get(column.name)) for column in columns]
