"""A `Result` holds a statement's columns, its command tag, and rows that stream as Python values or Arrow.

Rows are fetched in batches on demand. A fetch error is an `errors.Error` and ends the stream. DuckDB's resources are
released after the last row, on an error, and by `close`. Formatting is handled elsewhere, and `session.py` decides when
a result must release its connection.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from operator import length_hint
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ... import interruption
from ...adapter import duck
from ...errors import (
    Error,
    InterfaceError,
    InternalError,
    ProgrammingError,
    QueryCanceledError,
    as_error,
    is_bug,
)
from ...parser.sequences import may_advance_sequence
from ...retry import until
from ...types import Column, Row
from .exact import are_exact, are_unchanged
from .row_source import ARROW_BATCH_ROWS, BATCH_ROWS, RowObserver, RowSource, nests_too_deep

if TYPE_CHECKING:
    import pyarrow as pa

    from ...interruption import Running
    from ...monitoring.execution import Execution
    from .arrow import ArrowRows

_READER_STOP_S = 10.0


LIVE = "SUBSCRIBE"
"""This command tag marks a result that streams events as they happen."""


class Result:
    """A `Result` is the outcome of one statement.

    `columns` is empty for a statement without rows. `tag` is PostgreSQL's command tag, such as `INSERT 0 3`. `rowcount`
    counts the rows written or returned, or is −1 if unknown before they are read. Pending rows come from `source` or
    `arrow`. `text` is the statement, used for error positions if `source` runs exactly that text. `on_close` is called
    once, when the stream ends or is closed. `interrupt` stops producers other than the source connection. `plan` is
    EXPLAIN's output as serializable values. `kept_rows` is the row count of a cached result.
    """

    def __init__(
        self,
        columns: Sequence[Column],
        tag: str,
        *,
        rows: Sequence[Row] = (),
        rowcount: int = -1,
        source: RowSource | None = None,
        text: str = "",
        on_close: Callable[[], None] | None = None,
        interrupt: Callable[[], None] | None = None,
        plan: dict[str, Any] | None = None,
        arrow: ArrowRows | None = None,
        kept_rows: int = 0,
    ) -> None:
        self.columns = tuple(columns)
        self.tag = tag
        self.rowcount = rowcount
        self.plan = plan
        self.kept_rows = kept_rows

        # The session sets the following attributes.
        self.running: Running | None = None
        """This is the running statement, if the session makes fetches cancelable."""
        self.execution: Execution | None = None
        """This records the statement's statistics and outcome until the last row is read."""
        self.on_error: Callable[[Error], None] | None = None
        """This callback receives any error raised during a fetch."""
        self.on_last_row: Callable[[], None] | None = None
        """This is called after the last row has left the connection, before the connection runs anything else."""
        self.on_drained: Callable[[], None] | None = None
        """This is called once all rows have been fetched, and the stream has released its connection."""
        self.on_counted: Callable[[int], None] | None = None
        """This callback receives the total row count if the last row is read."""
        self.again: Callable[[Sequence[str]], Result] | None = None
        """This reruns an unread query to get Arrow. Its argument is `arrow_types`."""
        self.query = ""
        """This is the query that `again` runs, in DuckDB's SQL with names resolved."""
        self.held_arrow: Callable[[], ArrowRows | None] | None = None
        """This fetches all rows as Arrow, if none was read, Python values are inadequate, and the server can."""
        self.arrow_types: Sequence[str] = ()
        """A rerun casts the columns to these DuckDB types, given as a `WantsArrow` returns them."""
        self.runs_again = True
        """This is true if the statement can be rerun to get its rows as Arrow."""

        # The remaining rows are either prefetched, or pending in one of three sources.
        self._ahead = iter(list(rows))
        self._source = source
        self._arrow = arrow
        self._arrow_pending = arrow is not None and arrow.waits
        """This is true if rows are pending in `_arrow`, and false if they are in memory or converted from values."""
        self._rerun_result: Result | None = None
        """This is the result of rerunning the query for Arrow."""
        self._arrow_only = arrow is not None

        self._text = text
        self._on_close = on_close
        self._interrupt = interrupt
        self._before_rows: Callable[[], None] | None = None
        self._count = 0
        self._copy: RowObserver | None = None
        self._failure: Error | None = None
        self._closed = False

    @property
    def streaming(self) -> bool:
        """Return whether rows are still to come from DuckDB."""
        return self._source is not None or self._arrow_pending

    @property
    def is_live(self) -> bool:
        """Return whether this is a possibly endless event stream, whose reader must not wait for a full batch."""
        return self.tag == LIVE

    @property
    def source(self) -> RowSource | None:
        """Return the DuckDB connection or other row source that has the unfetched rows, or None."""
        return self._arrow.connection if self._arrow is not None and self._arrow_pending else self._source

    @property
    def comes_as_arrow(self) -> bool:
        """Return whether Arrow was requested, so that the rows cannot be read as Python values."""
        return self._arrow_only

    @property
    def waits_in_duckdb(self) -> bool:
        """Return whether all remaining rows are still unconverted on a DuckDB connection."""
        return (
            isinstance(self._source, duck.Connection) and self._arrow is None and not length_hint(self._ahead)
        )

    @property
    def ahead(self) -> Iterator[Row]:
        """Return the rows that were prefetched but not yet consumed."""
        return self._ahead

    def fetchmany(self, size: int = BATCH_ROWS) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end. Raises errors.Error."""
        self._check_values()
        self.again = None  # A rerun would repeat the rows, also if they were prefetched.
        return list(islice(self._ahead, size)) or self._pull(size)

    def fetchone(self) -> Row | None:
        """Return the next row, or None at the end."""
        batch = self.fetchmany(1)
        return batch[0] if batch else None

    def fetchall(self) -> list[Row]:
        """Return all remaining rows. Raises errors.Error."""
        self._check_values()
        rows = list(self._ahead)
        return rows + self._pull(None) if rows else self._pull(None)

    def __iter__(self) -> Iterator[Row]:
        """Iterate over the remaining rows. Unconsumed rows can still be fetched afterwards."""
        while self.read_ahead():
            yield from self._ahead

    def read_ahead(self) -> bool:
        """Prefetch a batch if the buffer is empty, and return whether it has rows. Raises errors.Error."""
        self._check_values()
        self.again = None  # The caller consumes the rows, which a rerun would repeat.
        if not length_hint(self._ahead):
            self._ahead = iter(self._pull(BATCH_ROWS))
        return length_hint(self._ahead) > 0

    def fetch_record_batch(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.RecordBatchReader:
        """Return the remaining rows as a stream of Arrow batches, in bounded memory.

        A large, unread query that was not started for Arrow is rerun so that DuckDB produces Arrow. Its rows are then
        available only as Arrow. Raises errors.Error, and so does reading.
        """
        import pyarrow as pa

        schema = self._for_arrow(rows_per_batch).schema
        return pa.RecordBatchReader.from_batches(schema, self.batches(rows_per_batch))

    def fetch_arrow_table(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.Table:
        """Return all remaining rows as an Arrow table, avoiding a rerun where possible. Raises errors.Error."""
        import pyarrow as pa

        schema = self._for_arrow(rows_per_batch, is_whole=True).schema
        return pa.Table.from_batches(self.batches(rows_per_batch), schema)

    def batches(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> Iterator[pa.RecordBatch]:
        """Yield the remaining rows as Arrow record batches. Raises errors.Error."""
        while (batch := self._next_batch(rows_per_batch)) is not None:
            yield batch

    def has_few_exact_values(self, max_rows: int) -> bool:
        """Read ahead, and return whether all rows are now Python values that represent them exactly, and few.

        More than `max_rows` count as few only if Arrow could not be made of them. Otherwise the caller must read Arrow,
        for which this may run the query again. Raises errors.Error.
        """
        rerun = self.again
        if rerun is None or not self.streaming or self._arrow is not None or self.held_arrow is not None:
            return False
        if not self._prefetch_if(are_unchanged):
            self._run_again(rerun)
            return False
        self._ahead = iter(rows := list(self._ahead))
        return self._source is None and (len(rows) <= max_rows or not are_exact(self.columns, rows))

    def take_all(self, take: Callable[[duck.Connection], Any]) -> Any:
        """Return all rows as the DataFrame or arrays that the callback `take` fetches from the DuckDB connection.

        This requires `waits_in_duckdb`, and ends the stream. Raises errors.Error.
        """
        self._check_values()
        source, self.again = self._source, None
        if not isinstance(source, duck.Connection):
            raise InternalError("result rows are not attached to a connection")
        self._bypass_copy()
        try:
            taken = self._read_cancelably(
                lambda: self._read_or_end(lambda: duck.guarded(lambda: take(source), self._text))
            )
        except BaseException:
            self._abandon()
            raise
        self._count_rows(len(next(iter(taken.values())) if isinstance(taken, dict) else taken))
        self._finish()
        return taken

    def copy_to(self, copy: RowObserver) -> None:
        """Pass the rows to the result cache's `copy` as they are fetched. No row may have been read yet."""
        if self._arrow is None:
            self._copy = copy
        else:
            self._arrow.pass_through(copy.passing)

    def _bypass_copy(self) -> None:
        """Stop copying rows for the result cache, because they are being fetched in a format that it cannot store."""
        copy, self._copy = self._copy, None
        if copy is not None:
            copy.taken()

    def before_rows(self, call: Callable[[], None]) -> None:
        """Run `call` now if the statement has finished, otherwise after each fetch, before its rows are returned.

        Its exceptions propagate to the reader.
        """
        if self.streaming:
            self._before_rows = call
        else:
            call()

    def keep(self, count: int) -> bool:
        """Prefetch up to `count` rows, and return whether that exhausted the result and freed its connection.

        An error is deferred until this result is read, so it does not fail the statement that needs the connection.
        """
        rows = list(self._ahead)
        self.again = self.held_arrow = None
        if self.is_live and self.streaming:
            self._failure = QueryCanceledError(
                "the subscription was ended by the next statement of its session"
            )
            self._abandon()
        try:
            arrow = self._arrow
            if arrow is not None and self._arrow_pending and self._read_or_end(lambda: arrow.keep(count)):
                self._finish()
            while self._source is not None and len(rows) < count:
                rows += self._read(count)
        except Error as error:
            self._failure = error
        self._ahead = iter(rows)
        return not self.streaming

    def check(self) -> None:
        """Raise any error that was deferred while rows were prefetched or spilled."""
        if self._failure is not None:
            raise self._failure

    def move(self, directory: Path) -> None:
        """Spill the remaining rows to a file in `directory`. Errors are deferred, as in `keep`."""
        arrow, source = self._arrow, self._source
        try:
            if arrow is not None and self._arrow_pending:
                from .arrow import spilled_rows

                moved = spilled_rows(arrow, directory)
                self._end()
                self._arrow, self._arrow_pending, self._on_close = moved, True, moved.close
            elif source is not None:
                from .spilled import SpilledRows

                stored = duck.guarded(partial(SpilledRows, source, directory), self._text)
                self._end()
                self._source, self._on_close = stored, stored.close
        except Error as error:
            self._failure = error
            self._end()

    def complete(self, directory: Path) -> None:
        """Run the statement to completion, spilling rows beyond one batch to `directory`. Raises errors.Error."""
        if self.streaming and not self.keep(BATCH_ROWS):
            self.move(directory)
        self.check()

    def take(self, connection: duck.Connection) -> None:
        """Take ownership of the source connection, and close it when the stream ends."""
        before = self._on_close

        def close() -> None:
            if before is not None:
                before()
            connection.close()

        self._on_close = close
        if self.running is not None:
            self.running.interrupt = partial(self._interrupt_all, connection)

    def _interrupt_all(self, connection: duck.Connection) -> None:
        """Interrupt the query on the connection, and any other producers of this result's rows."""
        duck.interrupt(connection)
        if self._interrupt is not None:
            self._interrupt()

    def close(self) -> None:
        """Discard the unread rows. This is idempotent."""
        self._closed = True
        deque(self._ahead, maxlen=0)  # This also ends any active iteration.
        self._abandon()
        if self._rerun_result is not None:
            self._rerun_result.close()

    def stop_reader(self) -> None:
        """Cancel a fetch in another thread, and wait until it has left the connection. `close` must follow."""
        self._closed, running = True, self.running
        if running is not None and running.busy and running is not interruption.current():
            running.cancel()
            with interruption.uninterruptible():
                until(lambda: not running.busy, _READER_STOP_S)

    def abort(self, error: Error, *, is_in_use: bool = False) -> None:
        """End the rows that are still to come with an error. Any thread may call this, until `streaming` is false.

        If the result `is_in_use` or is being read, its reader or a later call releases the source.
        """
        if self.streaming:
            self._failure = error
            if not is_in_use and (self.running is None or not self.running.busy):
                self._end()

    def __del__(self) -> None:
        # Do not touch the source connection, which may be running another statement by now.
        if self.streaming:
            if self.execution is not None:
                self.execution.measure = None
            self._end()

    def _check_open(self) -> None:
        """Raise InterfaceError if the result is closed, or its deferred error if it has one."""
        if self._closed:
            raise InterfaceError("this result is closed")
        if self._failure is not None:
            raise self._failure

    def _check_values(self) -> None:
        """Raise errors.Error if the result is closed, has failed, or can be read only as Arrow."""
        self._check_open()
        if self._arrow_only:
            raise InterfaceError(
                "this result is being read in Arrow format",
                hint="Continue reading batches, or run the query again.",
            )

    def _pull(self, size: int | None) -> list[Row]:
        """Fetch up to `size` pending rows (None: all) as a cancelable operation."""
        if self._source is None:
            self.check()
            return []
        return self._read_cancelably(lambda: self._read(size))

    def _read_cancelably[T](self, read: Callable[[], T]) -> T:
        """Call `read` as a cancelable operation and return its result."""
        running = self.running
        if running is None:
            return read()
        try:
            running.enter()
        except QueryCanceledError:
            self._end()
            raise
        try:
            self._check_open()  # After `enter`: either `abort` and `stop_reader` see that it is busy, or this raises.
            return read()
        except QueryCanceledError as error:
            # A reader waiting for a shard's rows sees the cancellation, but not its cause.
            raise running.error or error from None
        finally:
            running.leave()

    def _read(self, size: int | None) -> list[Row]:
        """Fetch up to `size` pending rows (None: all). An error ends the stream."""
        source = self._source
        if source is None:
            return []
        self.again = None  # A rerun would repeat the rows already read.
        fetch = source.fetchall if size is None else partial(source.fetchmany, size)
        rows: list[Row] = self._read_or_end(lambda: duck.guarded(fetch, self._text))
        self._count_rows(len(rows))
        if self._copy is not None:
            self._copy.add(rows)
        # DuckDB returns a short batch only at the end, which saves one call for a small result.
        if size is None or not rows or (len(rows) < size and isinstance(source, duck.Connection)):
            self._finish()
        return rows

    def _read_or_end[T](self, read: Callable[[], T]) -> T:
        """Return the result of `read`, and end the stream if it fails."""
        try:
            found = read()
            if self._before_rows is not None:
                self._before_rows()
        except Error as error:
            if self._failure is not None:  # After `abort`, DuckDB can only say that the connection is closed.
                raise self._fail(self._failure) from None
            self._fail(error)
            raise
        except Exception as error:
            if not is_bug(error):
                raise
            raise self._fail(as_error(error)) from error
        return found

    def _fail(self, error: Error) -> Error:
        """End the stream with an error, and return that error."""
        if self.execution is not None:
            self.execution.fail(error)
        self._end()
        if self.on_error is not None:
            self.on_error(error)
        return error

    def _for_arrow(self, batch_rows: int, *, is_whole: bool = False) -> ArrowRows:
        """Return the remaining rows as an Arrow stream: exported directly, converted, or from a rerun of the query.

        `is_whole` means that the caller keeps them all. Raises errors.Error.
        """
        self._check_open()
        if batch_rows < 1:
            raise ProgrammingError("batch size must be at least 1", sqlstate="22023")
        if self._rerun_result is not None:
            return self._rerun_result._for_arrow(batch_rows)
        if self._arrow is not None:
            return self._arrow
        from .arrow import rows_of_values

        if (waiting := self._export_pending(is_whole=is_whole)) is not None:
            self._bypass_copy()
            self._arrow = waiting
            self._source, self.again, self._arrow_pending, self._arrow_only = None, None, True, True
            return waiting
        rerun = self.again
        if rerun is not None and self.streaming and not self._prefetch_if(are_exact):
            return self._run_again(rerun)._for_arrow(batch_rows)
        self._arrow = rows_of_values(self.columns, self.fetchmany, batch_rows)
        return self._arrow

    def _export_pending(self, *, is_whole: bool) -> ArrowRows | None:
        """Return the remaining rows if their source can export the requested Arrow directly, otherwise None."""
        from .arrow import export_pending_rows

        source, held = self._source, self.held_arrow
        if (
            source is None
            or length_hint(self._ahead)
            or any(self.arrow_types)
            or nests_too_deep(self.columns)
        ):
            return None
        if held is not None:
            return self._read_or_end(held)
        # This export materializes all rows outside DuckDB's memory limit, so it is unfit for streaming.
        if not (is_whole and isinstance(source, duck.Connection) and duck.uses_client_arrow_format(source)):
            return None
        return self._read_cancelably(
            lambda: self._read_or_end(lambda: export_pending_rows(source, self.columns, self._text))
        )

    def _prefetch_if(self, suit: Callable[[Sequence[Column], Sequence[Row] | None], bool]) -> bool:
        """Return whether to use Python values instead of rerunning the query for Arrow. This may prefetch rows.

        The values must `suit` the reader, and either be few or come from a query that may advance a sequence.
        """
        if any(self.arrow_types) or not suit(self.columns, []):
            return False
        if (
            self.execution is not None
            and may_advance_sequence(self.execution.statement)
            and suit(self.columns, None)
        ):
            return True
        rows = list(self._ahead) + self._pull(BATCH_ROWS)  # `keep` may have prefetched some.
        if self.streaming and len(rows) < BATCH_ROWS:
            rows += self._pull(BATCH_ROWS)  # A short batch marks the end only on DuckDB connections.
        is_enough = not self.streaming and suit(self.columns, rows)
        self._ahead = iter(rows if is_enough else ())
        return is_enough

    def _run_again(self, rerun: Callable[[Sequence[str]], Result]) -> Result:
        """Rerun the query for Arrow, and read the rows from the new result."""
        if self.running is not None:
            self.running.on_end = None  # The rerun counts as the same statement.
        self._abandon()
        self._arrow_only = True
        try:
            self._rerun_result = rerun(self.arrow_types)
        except Error as error:
            self._failure = error
            raise
        return self._rerun_result

    def _next_batch(self, size: int) -> pa.RecordBatch | None:
        """Return the next Arrow batch of 1 to `size` rows, or None at the end."""
        rows = self._for_arrow(size)
        if self._rerun_result is not None:
            return self._rerun_result._next_batch(size)
        if not self._arrow_pending:
            self.check()
            return rows.read(size)
        batch = self._read_cancelably(lambda: self._read_or_end(lambda: rows.read(size)))
        if batch is None:
            self._finish()
        else:
            self._count_rows(batch.num_rows)
        return batch

    def _count_rows(self, count: int) -> None:
        """Add fetched rows to the result's total and to the statement's statistics."""
        self._count += count
        if self.execution is not None:
            self.execution.rows += count

    def _abandon(self) -> None:
        """Abandon the pending rows and end the stream."""
        if isinstance(self._source, duck.Connection):
            with suppress(Error):  # Its session may be closed already.
                duck.discard_result(self._source)
        self._end()

    def _finish(self) -> None:
        """Run the completion callbacks after the last row, and end the stream."""
        if self._copy is not None:
            self._copy.end()
        if self.on_counted is not None:
            self.on_counted(self._count + (0 if self._arrow is None else self._arrow.rows_ahead))
        if self.on_last_row is not None:
            self.on_last_row()
        self._end()
        if self.on_drained is not None:
            self.on_drained()

    def _end(self) -> None:
        """End the stream and release its source."""
        if self._arrow is not None and self._arrow_pending:
            self._arrow.close()  # Close this first, because it occupies the connection.
            self._arrow_pending = False
        self._source = self._copy = None
        if self.running is not None:
            self.running.end()
        on_close, self._on_close = self._on_close, None
        if on_close is not None:
            on_close()


def columns_of(connection: duck.Connection | duck.Relation) -> tuple[Column, ...]:
    """Return the columns of a relation, or of a connection's last statement. Raises errors.Error."""
    description = duck.guarded(lambda: connection.description)  # This rebinds a relation.
    return tuple(Column(str(item[0]), str(item[1])) for item in description or ())
