"""What a statement gives back: columns, rows that stream, as Python values or as Arrow, and a command tag.

Promises: rows are fetched as the reader asks for them, in batches; an error while fetching is an `errors.Error` like
any other, and ends the rows. What DuckDB holds for rows that are still to come is given up with the last row, with an
error, and by `close`.
Leaves to others: how rows look on a screen or a wire; when the connection behind a result is needed (`session.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from operator import length_hint
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from ... import interruption
from ...errors import (
    Error,
    InterfaceError,
    InternalError,
    ProgrammingError,
    QueryCanceledError,
    as_error,
    is_bug,
)
from ...parser.sequences import draws
from ...retry import until
from ...storage import duck
from ...types import Column, Row
from .exact import are_exact
from .row_source import ARROW_BATCH_ROWS, BATCH_ROWS, RowSource, nests_too_deep

if TYPE_CHECKING:
    import pyarrow as pa

    from ...interruption import Running
    from ...monitoring.execution import Execution
    from .answers import Copy
    from .arrow import ArrowRows

_READER_STOP_S = 10.0

_T = TypeVar("_T")

LIVE = "SUBSCRIBE"
"""The tag of a result whose rows come as things happen."""


class Result:
    """The outcome of one statement.

    columns: empty for a statement without rows. tag: PostgreSQL's command tag, such as `INSERT 0 3` or `SELECT`.
    rowcount: rows changed or returned, −1 where it is not known before the rows are read. source: where the rows wait.
    text: the statement, for the positions of errors that come with a row, if `source` runs just that. on_close: called
    once, when no more rows come or the result is closed. interrupt: stops what works for the rows besides the
    connection they wait on. plan: what the lines of an EXPLAIN say, as plain values. arrow: in place of `source`.
    kept_rows: how many there are, if they come from the result cache.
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

        # What its session sets.
        self.running: Running | None = None
        """The statement, if its session lets its rows be cancelled."""
        self.execution: Execution | None = None
        """Where it is noted what comes of it, until its last row was read."""
        self.on_error: Callable[[Error], None] | None = None
        """Told of an error that comes while rows are fetched."""
        self.on_last_row: Callable[[], None] | None = None
        """Called when all rows have left the connection on which they waited, before that runs anything else."""
        self.on_counted: Callable[[int], None] | None = None
        """Told how many rows there were, if the last one is read."""
        self.again: Callable[[Sequence[str]], Result] | None = None
        """Runs the query once more, of which no row was read, for Arrow. Takes what `arrow_types` has."""
        self.query = ""
        """What `again` runs: in DuckDB's SQL, with its names resolved."""
        self.held_arrow: Callable[[], ArrowRows | None] | None = None
        """Gives all rows as Arrow, if none was read, their values will not do, and their server can send them so."""
        self.arrow_types: Sequence[str] = ()
        """The DuckDB types as which its columns come if it is run once more, as a `WantsArrow` tells them."""
        self.runs_again = True
        """Whether running the statement once more is a way to its rows as Arrow."""

        # Where the rows are that are left: some read ahead, others waiting in one of three places.
        self._ahead = iter(list(rows))
        self._source = source
        self._arrow = arrow
        self._arrow_waits = arrow is not None and arrow.waits
        """Whether the rows wait in `_arrow`. If not, they are in memory, or it only makes Arrow of the others."""
        self._instead: Result | None = None
        """The same query, run anew for Arrow."""
        self._arrow_only = arrow is not None

        self._text = text
        self._on_close = on_close
        self._interrupt = interrupt
        self._before_rows: Callable[[], None] | None = None
        self._count = 0
        self._copy: Copy | None = None
        self._failure: Error | None = None
        self._closed = False

    @property
    def streaming(self) -> bool:
        """Whether rows are still to come from DuckDB."""
        return self._source is not None or self._arrow_waits

    @property
    def is_live(self) -> bool:
        """Whether its rows come as things happen, and perhaps without end: nobody may wait for more than are there."""
        return self.tag == LIVE

    @property
    def source(self) -> RowSource | None:
        """Where the rows that are still to come wait."""
        return self._arrow.connection if self._arrow is not None and self._arrow_waits else self._source

    @property
    def comes_as_arrow(self) -> bool:
        """Whether the rows can be read as Arrow only, because that was asked for."""
        return self._arrow_only

    @property
    def waits_in_duckdb(self) -> bool:
        """Whether all rows that are left wait on a connection of DuckDB's, in no form yet."""
        return (
            isinstance(self._source, duck.Connection) and self._arrow is None and not length_hint(self._ahead)
        )

    @property
    def ahead(self) -> Iterator[Row]:
        """The rows that were read from where they wait, and not given out yet."""
        return self._ahead

    def fetchmany(self, size: int = BATCH_ROWS) -> list[Row]:
        """Up to `size` more rows; an empty list at the end. Raises errors.Error."""
        self._check_values()
        return list(islice(self._ahead, size)) or self._pull(size)

    def fetchone(self) -> Row | None:
        """The next row, or None at the end."""
        batch = self.fetchmany(1)
        return batch[0] if batch else None

    def fetchall(self) -> list[Row]:
        """All rows that are left. Raises errors.Error."""
        self._check_values()
        rows = list(self._ahead)
        return rows + self._pull(None) if rows else self._pull(None)

    def __iter__(self) -> Iterator[Row]:
        """The rows that are left. Those that were not taken can still be fetched."""
        while self.read_ahead():
            yield from self._ahead

    def read_ahead(self) -> bool:
        """Read a batch, if no rows were read ahead. Returns whether there are any. Raises errors.Error."""
        self._check_values()
        if not length_hint(self._ahead):
            self._ahead = iter(self._pull(BATCH_ROWS))
        return length_hint(self._ahead) > 0

    def fetch_record_batch(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.RecordBatchReader:
        """The rows that are left, as a stream of Arrow batches of at most so many rows, in bounded memory.

        A query with many rows of which none was read is run anew for it, so that they leave DuckDB as Arrow, unless it
        was run for that. From then on they are not to be had otherwise. Raises errors.Error, and so does reading.
        """
        import pyarrow as pa

        schema = self._for_arrow(rows_per_batch).schema
        return pa.RecordBatchReader.from_batches(schema, self.batches(rows_per_batch))

    def fetch_arrow_table(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.Table:
        """All rows that are left, as `fetch_record_batch` has them, but of the first run. Raises errors.Error."""
        import pyarrow as pa

        schema = self._for_arrow(rows_per_batch, is_whole=True).schema
        return pa.Table.from_batches(self.batches(rows_per_batch), schema)

    def batches(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> Iterator[pa.RecordBatch]:
        """The rows that are left, as `fetch_record_batch` has them, one batch after the other. Raises errors.Error."""
        while (batch := self._next_batch(rows_per_batch)) is not None:
            yield batch

    def has_few_exact_values(self, most_rows: int) -> bool:
        """Read ahead, and return whether at most `most_rows` rows remain, all of which Python represents exactly.

        Otherwise the caller must read Arrow, for which this may run the query again. Raises errors.Error.
        """
        again = self.again
        if again is None or not self.streaming or self._arrow is not None or self.held_arrow is not None:
            return False
        if not self._values_will_do():
            self._run_again(again)
            return False
        return self._source is None and length_hint(self._ahead) <= most_rows

    def take_all(self, take: Callable[[duck.Connection], Any]) -> Any:
        """The frame, or arrays by name, that `take` makes of all rows, where `waits_in_duckdb`. Raises errors.Error."""
        self._check_values()
        source, self.again = self._source, None
        if not isinstance(source, duck.Connection):
            raise InternalError("result rows are not attached to a connection")
        self._pass_copy()
        try:
            taken = self._for_reader(
                lambda: self._ending(lambda: duck.guarded(lambda: take(source), self._text))
            )
        except BaseException:
            self._give_up()
            raise
        self._note_rows(len(next(iter(taken.values())) if isinstance(taken, dict) else taken))
        self._finish()
        return taken

    def copy_to(self, copy: Copy) -> None:
        """Have a copy see the rows, of which none was read yet, as they leave where they wait."""
        if self._arrow is None:
            self._copy = copy
        else:
            self._arrow.pass_through(copy.passing)

    def _pass_copy(self) -> None:
        """The rows leave in a form that the copy does not take."""
        copy, self._copy = self._copy, None
        if copy is not None:
            copy.taken()

    def before_rows(self, call: Callable[[], None]) -> None:
        """Call this now if the statement has run to its end, else whenever rows were read, before they are given out.

        What it raises is raised to the reader.
        """
        if self.streaming:
            self._before_rows = call
        else:
            call()

    def keep(self, count: int) -> bool:
        """Read up to `count` rows ahead. Returns whether that was all, so that the connection behind them is free.

        An error on the way is this result's, not that of the statement that needs the connection: it is raised when
        the rows are asked for.
        """
        rows = list(self._ahead)
        self.again = self.held_arrow = None
        if self.is_live and self.streaming:
            self._failure = QueryCanceledError(
                "the subscription was ended by the next statement of its session"
            )
            self._give_up()
        try:
            arrow = self._arrow
            if arrow is not None and self._arrow_waits and self._ending(lambda: arrow.keep(count)):
                self._finish()
            while self._source is not None and len(rows) < count:
                rows += self._read(count)
        except Error as error:
            self._failure = error
        self._ahead = iter(rows)
        return not self.streaming

    def check(self) -> None:
        """Raise what went wrong while rows were read ahead or moved, which is else raised when they are asked for."""
        if self._failure is not None:
            raise self._failure

    def move(self, directory: Path) -> None:
        """Let the rows that are left wait in a file in this directory.

        An error on the way is this result's, as in `keep`.
        """
        arrow, source = self._arrow, self._source
        try:
            if arrow is not None and self._arrow_waits:
                from .arrow import spilled_rows

                moved = spilled_rows(arrow, directory)
                self._end()
                self._arrow, self._arrow_waits, self._on_close = moved, True, moved.close
            elif source is not None:
                from .spilled import SpilledRows

                stored = duck.guarded(partial(SpilledRows, source, directory), self._text)
                self._end()
                self._source, self._on_close = stored, stored.close
        except Error as error:
            self._failure = error
            self._end()

    def complete(self, directory: Path) -> None:
        """Run the statement to its end now. Rows beyond one batch wait in this directory. Raises errors.Error."""
        if self.streaming and not self.keep(BATCH_ROWS):
            self.move(directory)
        self.check()

    def take(self, connection: duck.Connection) -> None:
        """The connection on which the rows wait is this result's own: it is closed when no more rows come."""
        before = self._on_close

        def close() -> None:
            if before is not None:
                before()
            connection.close()

        self._on_close = close
        if self.running is not None:
            self.running.interrupt = partial(self._interrupt_all, connection)

    def _interrupt_all(self, connection: duck.Connection) -> None:
        duck.interrupt(connection)
        if self._interrupt is not None:
            self._interrupt()

    def close(self) -> None:
        """Give up the rows that were not read. Closing twice is fine."""
        self._closed = True
        deque(self._ahead, maxlen=0)  # Whoever iterates over them gets no more.
        self._give_up()
        if self._instead is not None:
            self._instead.close()

    def stop_reader(self) -> None:
        """Cancel a fetch in another thread, and wait until it has left the connection. `close` must follow."""
        self._closed, running = True, self.running
        if running is not None and running.busy and running is not interruption.current():
            running.cancel()
            with interruption.undisturbed():
                until(lambda: not running.busy, _READER_STOP_S)

    def abort(self, error: Error) -> None:
        """End the rows that are still to come with an error. Any thread may call this, until `streaming` is false."""
        if self.streaming:
            self._failure = error
            if (
                self.running is None or not self.running.busy
            ):  # Otherwise its reader ends it, or a later call.
                self._end()

    def __del__(self) -> None:
        # Nobody can ask for the rows. The connection they wait on may run another statement by now: it is left alone.
        if self.streaming:
            if self.execution is not None:
                self.execution.measure = None
            self._end()

    def _check_open(self) -> None:
        if self._closed:
            raise InterfaceError("this result is closed")
        if self._failure is not None:
            raise self._failure

    def _check_values(self) -> None:
        self._check_open()
        if self._arrow_only:
            raise InterfaceError(
                "this result is being read in Arrow format",
                hint="Continue reading batches, or run the query again.",
            )

    def _pull(self, size: int | None) -> list[Row]:
        """Up to `size` rows of those that are still to come (None: all), for a reader who may be cancelled."""
        if self._source is None:
            self.check()
            return []
        return self._for_reader(lambda: self._read(size))

    def _for_reader(self, read: Callable[[], _T]) -> _T:
        """What `read` returns, for a reader who may be cancelled."""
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
            # Whoever waits for rows of a shard is told that it was cancelled, but not why.
            raise running.error or error from None
        finally:
            running.leave()

    def _read(self, size: int | None) -> list[Row]:
        """Up to `size` rows of those that are still to come (None: all); after an error there are no more."""
        source = self._source
        if source is None:
            return []
        self.again = None  # The rows that were read must not come again.
        fetch = source.fetchall if size is None else partial(source.fetchmany, size)
        rows: list[Row] = self._ending(lambda: duck.guarded(fetch, self._text))
        self._note_rows(len(rows))
        if self._copy is not None:
            self._copy.add(rows)
        # DuckDB gives fewer rows than it is asked for only at the end: one question less for a small result.
        if size is None or not rows or (len(rows) < size and isinstance(source, duck.Connection)):
            self._finish()
        return rows

    def _ending(self, read: Callable[[], _T]) -> _T:
        """What `read` returns of the rows that are still to come; an error is their end."""
        try:
            found = read()
            if self._before_rows is not None:
                self._before_rows()
        except Error as error:
            self._fail(error)
            raise
        except Exception as error:
            if not is_bug(error):
                raise
            raise self._fail(as_error(error)) from error
        return found

    def _fail(self, error: Error) -> Error:
        """No more rows come, because of this error, which is returned."""
        if self.execution is not None:
            self.execution.fail(error)
        self._end()
        if self.on_error is not None:
            self.on_error(error)
        return error

    def _for_arrow(self, batch_rows: int, *, is_whole: bool = False) -> ArrowRows:
        """The rows that are left, which come as Arrow from now on. is_whole: all are kept. Raises errors.Error."""
        self._check_open()
        if batch_rows < 1:
            raise ProgrammingError("batch size must be at least 1", sqlstate="22023")
        if self._instead is not None:
            return self._instead._for_arrow(batch_rows)
        if self._arrow is not None:
            return self._arrow
        from .arrow import rows_of_values

        if (waiting := self._waiting_arrow(is_whole=is_whole)) is not None:
            self._pass_copy()
            self._arrow = waiting
            self._source, self.again, self._arrow_waits, self._arrow_only = None, None, True, True
            return waiting
        again = self.again
        if again is not None and self.streaming and not self._values_will_do():
            return self._run_again(again)._for_arrow(batch_rows)
        self._arrow = rows_of_values(self.columns, self.fetchmany, batch_rows)
        return self._arrow

    def _waiting_arrow(self, *, is_whole: bool) -> ArrowRows | None:
        """The rows that are left, if they can leave where they wait as the Arrow that is wanted."""
        from .arrow import waiting_rows

        source, held = self._source, self.held_arrow
        if (
            source is None
            or length_hint(self._ahead)
            or any(self.arrow_types)
            or nests_too_deep(self.columns)
        ):
            return None
        if held is not None:
            return self._ending(held)
        # DuckDB brings all rows into memory for that, beyond its limit: it is not for who wants a stream.
        if not (is_whole and isinstance(source, duck.Connection) and duck.is_exporting(source)):
            return None
        return self._for_reader(lambda: self._ending(lambda: waiting_rows(source, self.columns, self._text)))

    def _values_will_do(self) -> bool:
        """Whether Arrow is better made of values than by a second run: they are few, or numbers are drawn for them."""
        if any(self.arrow_types) or not are_exact(self.columns, []):
            return False
        if self.execution is not None and draws(self.execution.statement) and are_exact(self.columns, None):
            return True
        rows = self._pull(BATCH_ROWS)
        if self.streaming and len(rows) < BATCH_ROWS:
            rows += self._pull(BATCH_ROWS)  # Only DuckDB's own connections tell their end by fewer rows.
        is_enough = not self.streaming and are_exact(self.columns, rows)
        self._ahead = iter(rows if is_enough else ())
        return is_enough

    def _run_again(self, again: Callable[[Sequence[str]], Result]) -> Result:
        """Let the rows come from the same query, run for Arrow."""
        if self.running is not None:
            self.running.on_end = None  # It is one statement still, and counts once.
        self._give_up()
        self._arrow_only = True
        try:
            self._instead = again(self.arrow_types)
        except Error as error:
            self._failure = error
            raise
        return self._instead

    def _next_batch(self, size: int) -> pa.RecordBatch | None:
        """One to `size` more rows; None at the end."""
        rows = self._for_arrow(size)
        if self._instead is not None:
            return self._instead._next_batch(size)
        if not self._arrow_waits:
            self.check()
            return rows.read(size)
        batch = self._for_reader(lambda: self._ending(lambda: rows.read(size)))
        if batch is None:
            self._finish()
        else:
            self._note_rows(batch.num_rows)
        return batch

    def _note_rows(self, count: int) -> None:
        """So many more have left where they waited."""
        self._count += count
        if self.execution is not None:
            self.execution.rows += count

    def _give_up(self) -> None:
        """No more rows are wanted from where they wait."""
        if isinstance(self._source, duck.Connection):
            with suppress(Error):  # Its session may be closed already.
                duck.abandon(self._source)
        self._end()

    def _finish(self) -> None:
        """The last row has come."""
        if self._copy is not None:
            self._copy.end()
        if self.on_counted is not None:
            self.on_counted(self._count + (0 if self._arrow is None else self._arrow.rows_ahead))
        if self.on_last_row is not None:
            self.on_last_row()
        self._end()

    def _end(self) -> None:
        """No more rows come from where they waited."""
        if self._arrow is not None and self._arrow_waits:
            self._arrow.close()  # First: so long its connection does nothing else.
            self._arrow_waits = False
        self._source = self._copy = None
        if self.running is not None:
            self.running.end()
        on_close, self._on_close = self._on_close, None
        if on_close is not None:
            on_close()


def columns_of(connection: duck.Connection | duck.Relation) -> tuple[Column, ...]:
    """The columns of the statement that `connection` ran last, or of a relation. Raises errors.Error."""
    description = duck.guarded(lambda: connection.description)  # A relation is bound again for it.
    return tuple(Column(str(item[0]), str(item[1])) for item in description or ())
