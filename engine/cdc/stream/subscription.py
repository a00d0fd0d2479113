"""A subscription pulls rows from a feed as its client fetches them.

It reads captured rows where the log has them, and otherwise a private copy, until the log has them again.

All work happens in the reader's thread, so a slow reader delays no other session. No row is delivered without the
privilege to read its table. The copy is deleted however the subscription ends.

`statement.py` handles the statement, and `captured_feed.py` and `copies.py` implement the feeds.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from operator import itemgetter

from ... import interruption
from ...adapter import duck
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...adapter.returning import texts
from ...archive.changes import Change, Commit
from ...archive.timeline import Timeline, to_datetime
from ...catalog.capture import is_streamed
from ...catalog.objects import Table
from ...errors import Error, ProgrammingError, QueryCanceledError
from ...gateway.results.row_source import BATCH_ROWS
from ...parser.subscribe import METADATA_COLUMNS, RESUME_DETAIL_PREFIX, RowKind, format_table_name
from ...types import Column, Row
from . import copies, net_changes, positions
from .captured_feed import CapturedFeed, UncapturedError
from .copies import ReplayFeed, became_distributed, check_timeline, shown_name
from .feed import POLL_S, Decoded, Feed, StartPoint, definition_of, is_changing
from .privileges import Subscriber

PROGRESS_S = 10.0
"""A progress row is sent after this long without any row."""

_CAPTURE_REQUEST_INTERVAL_S = 10.0
"""A subscription that reads a copy requests capture of its tables again at this interval."""
MIN_MEMORY_BYTES = 256 << 20
"""A copy gets its share of the database's memory limit, but at least this much."""


class Subscription:
    """This `RowSource` blocks in `fetchmany` until there is a row. Any thread may close it. Raises errors.Error.

    It ends at the position `until`, or never if that is None. With `as_texts`, timestamps and intervals are returned as
    text, which can represent all their values. `ask_capture` asks the primary to capture the tables.
    """

    def __init__(
        self,
        subscriber: Subscriber,
        timeline: Timeline,
        beginning: StartPoint,
        until: int | None,
        ask_capture: Callable[[], None],
        *,
        as_texts: bool,
    ) -> None:
        self._subscriber = subscriber
        self._timeline = timeline
        self._until = until
        self._ask_capture = ask_capture
        self._is_time = beginning.is_time
        self._uncaptured_until = 0
        self._tables: list[Table] = []
        self._fetch_lock = threading.RLock()
        self._woken = threading.Event()
        self._is_closed = False
        self._ready: list[Row] = []
        self._max_memory_bytes = subscriber.gateway.transactions.memory.limit_bytes or sys.maxsize
        self._memory_bytes = max(self._max_memory_bytes // copies.MAX_COPIES, MIN_MEMORY_BYTES)
        self._feed = self._open(beginning)
        self._tables = self._feed.tables
        self._names = [shown_name(table.schema, table.name) for table in self._tables]
        own = [
            Column(
                column.name if len(self._tables) == 1 else f"{name}.{format_table_name([column.name])}",
                column.type,
            )
            for name, table in zip(self._names, self._tables, strict=True)
            for column in table.columns
        ]
        self.columns = (*METADATA_COLUMNS, *own)
        types = as_texts and texts(own)
        self._types = [""] * len(own) if isinstance(types, bool) else types
        self._batches = self._all_rows(beginning)

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end."""
        with self._fetch_lock:
            self._check()
            if not self._ready:
                try:
                    with interruption.wake_on_cancel(self._wake):
                        self._ready = next(self._batches, [])
                except Error:
                    self._check_open()
                    raise
            rows, self._ready = self._ready[:size], self._ready[size:]
            return rows

    def fetchall(self) -> list[Row]:
        """Return all remaining rows. This requires a subscription with UNTIL."""
        if self._until is None:
            raise ProgrammingError(
                "cannot fetch all rows of an unbounded subscription",
                sqlstate="55000",
                hint="Fetch rows as they arrive, or use UNTIL NOW.",
            )
        return [row for rows in iter(lambda: self.fetchmany(BATCH_ROWS), []) for row in rows]

    def close(self) -> None:
        """End the subscription and close its change feed, deleting any private database copy. This is idempotent."""
        self._is_closed = True
        while not self._fetch_lock.acquire(timeout=0.01):
            self._wake()
        try:
            self._feed.close()
        finally:
            self._fetch_lock.release()

    # Feeds

    def _open(self, beginning: StartPoint) -> Feed:
        """Open a change feed: of the row changes in the WAL if it has them, or else of a private database copy."""
        is_due = beginning.after >= self._uncaptured_until and not beginning.with_snapshot
        if self._is_time or is_due:
            try:
                return CapturedFeed(self._subscriber, self._timeline, beginning, self._tables)
            except UncapturedError:
                pass
        return self._new_copy(beginning)

    def _needs_no_copy(self) -> bool:
        """Return whether changes can now be read straight from the WAL instead of the private database copy in use."""
        feed = self._feed
        if (
            not isinstance(feed, ReplayFeed)
            or feed.position < self._uncaptured_until
            or not feed.decoder.is_unchanged_in_transaction
        ):
            return False
        catalog = feed.catalog
        return all(
            key in catalog.tables and is_streamed(catalog, key) and not is_changing(catalog, key)
            for key in self._subscriber.keys
        )

    # DuckDB holds all of an UPDATE's changes in memory, so a copy may need as much memory as the database had.

    def _new_copy(self, beginning: StartPoint) -> ReplayFeed:
        """Create a private database copy that replays the WAL from a start point, with more memory if needed."""
        while True:
            try:
                return ReplayFeed(self._subscriber, self._timeline, beginning, self._memory_bytes)
            except Error as error:
                if not self._grow_memory_after(error):
                    raise

    def _grow_memory_after(self, error: Error) -> bool:
        """After an out-of-memory error, raise the next database copy's memory limit; return whether it rose."""
        if error.sqlstate != OUT_OF_MEMORY or self._memory_bytes >= self._max_memory_bytes:
            return False
        self._memory_bytes = self._max_memory_bytes
        return True

    # Rows

    def _all_rows(self, beginning: StartPoint) -> Iterator[list[Row]]:
        """Yield all output rows in batches, switching between the WAL and a private database copy as needed.

        A copy that runs out of memory between transactions is recreated.
        """
        restart_at: StartPoint | None = replace(beginning, after=self._feed.start, is_exact=True)
        if not beginning.with_snapshot:
            yield [self._marker_row(RowKind.PROGRESS, self._head(self._feed.start, self._feed.time_us))]
        while True:
            try:
                for rows in self._rows_of_feed(
                    with_snapshot=restart_at is not None and restart_at.with_snapshot
                ):
                    position, _, _, table, *_ = rows[-1]
                    after = positions.parse_position(position, self._timeline.name)
                    restart_at = StartPoint(after, True, False) if table is None else None
                    yield rows
            except UncapturedError as error:
                self._uncaptured_until, restart_at = error.position, StartPoint(self._position, True, False)
            except Error as error:
                if (
                    restart_at is None
                    or not isinstance(self._feed, ReplayFeed)
                    or not self._grow_memory_after(error)
                ):
                    raise
            else:
                if self._is_over:
                    return
                restart_at = StartPoint(self._position, True, False)
            self._feed.close()
            self._feed = self._open(restart_at)

    @property
    def _position(self) -> int:
        """Return the feed's position, but not before its start or after the subscription's end."""
        feed = self._feed
        return max(feed.position if self._until is None else min(feed.position, self._until), feed.start)

    @property
    def _is_over(self) -> bool:
        """Return whether a bounded subscription has reached its end position."""
        return self._until is not None and self._position >= self._until

    def _rows_of_feed(self, *, with_snapshot: bool) -> Iterator[list[Row]]:
        """Yield batches of changes and progress markers, until the end position or a switch back to the WAL."""
        feed = self._feed
        if with_snapshot:
            yield from self._snapshot()
        delivered_at = asked_at = time.monotonic()
        while self._is_over or not self._needs_no_copy():
            decoded = feed.decode(self._until)
            if decoded is not None:
                end = self._terminal_error(decoded)
                for rows in self._transactions(decoded, len(decoded.changes) - (end is not None)):
                    yield rows
                    delivered_at = time.monotonic()
                if end is not None:
                    raise end
            is_over = decoded is None and self._is_over
            if is_over or time.monotonic() >= delivered_at + PROGRESS_S:
                yield [self._marker_row(RowKind.PROGRESS, self._head(self._position, feed.time_us))]
                delivered_at = time.monotonic()
            if is_over:
                return
            if isinstance(feed, ReplayFeed) and time.monotonic() >= asked_at + _CAPTURE_REQUEST_INTERVAL_S:
                self._ask_capture()
                asked_at = time.monotonic()
            if decoded is None:
                self._woken.wait(POLL_S)
                interruption.check()
                check_timeline(self._subscriber.gateway, self._timeline)
            self._check()

    def _snapshot(self) -> Iterator[list[Row]]:
        """Yield the tables' rows as of the feed's start in batches, followed by a commit marker."""
        feed = self._feed
        head = self._head(feed.start, feed.time_us)
        for rows in self._fetch_batches(
            [*map(net_changes.snapshot, feed.tables, feed.snapshot(), strict=True)]
        ):
            yield [self._row(head, row) for row in rows]
        yield [self._marker_row(RowKind.COMMIT, head)]

    def _transactions(self, decoded: Decoded, count: int) -> Iterator[list[Row]]:
        """Yield in batches the changed rows of the first `count` decoded transactions, each with a commit marker.

        A transaction without rows yields nothing.
        """
        current, head = None, ()
        for fetched in self._fetch_batches(decoded.queries) if decoded.queries else ():
            rows: list[Row] = []
            for number, some in groupby((row for row in fetched if row[0] < count), key=itemgetter(0)):
                if number != current:
                    rows += [] if current is None else [self._marker_row(RowKind.COMMIT, head)]
                    current, head = number, self._head_of(decoded.changes[number])
                rows += [self._row(head, row) for row in some]
            if rows:
                yield rows
        if current is not None:
            yield [self._marker_row(RowKind.COMMIT, head)]

    def _fetch_batches(self, queries: Sequence[str]) -> Iterator[list[Row]]:
        """Run the tables' queries as one ordered query, and return an iterator over its batches of rows."""
        connection = self._feed.connection
        duck.execute(connection, net_changes.combined_query(self._tables, queries, self._types))
        return iter(lambda: duck.guarded(lambda: connection.fetchmany(BATCH_ROWS)), [])

    def _head_of(self, change: Change) -> Row:
        """Return the position, time and transaction id with which a change's output rows begin."""
        transaction = change.transaction if isinstance(change, Commit) else ""
        return self._head(change.position, change.time_us, transaction)

    def _head(self, position: int, time_us: int, transaction: str = "") -> Row:
        """Return an output row's first columns: position text, timestamp, and transaction id or None."""
        return self._text(position), to_datetime(time_us), transaction or None

    def _row(self, head: Row, fetched: Row) -> Row:
        """Build an output row from `head` and a fetched row: the table's name, the row kind and the values."""
        return (*head, self._names[fetched[1]], *fetched[2:])

    def _marker_row(self, kind: RowKind, head: Row) -> Row:
        """Return a commit or progress marker: an output row with NULL for the table and all values."""
        return (*head, None, kind.value, *[None] * len(self._types))

    def _text(self, position: int) -> str:
        """Format a log position or commit time, with its timeline, as subscribers see it."""
        return positions.position_text(self._timeline.name, position, is_time=self._is_time)

    # Termination

    def _terminal_error(self, decoded: Decoded) -> Error | None:
        """Return the error that ends the subscription if a batch ends in DDL or a loss of privileges, or None."""
        last = decoded.changes[-1]
        if decoded.redefined is not None:
            return self._schema_change_error(decoded.redefined, last.position)
        try:
            if not isinstance(last, Commit):
                self._subscriber.check_past(self._feed.catalog)
        except Error as error:
            return error
        return None

    def _schema_change_error(self, table: Table, position: int) -> Error:
        """Return the error that ends a subscription after DDL on a table, which says how to resume."""
        name, catalog, text = (
            shown_name(table.schema, table.name),
            self._feed.catalog,
            self._text(position),
        )
        if table.key in catalog.grouped and not self._is_time:
            return became_distributed(table.key)
        now = catalog.listed_table(*table.key)
        if now is None:
            problem = f"table {name} was dropped or renamed"
        elif self._is_time and definition_of(now) == definition_of(table):
            problem = f"distributed table {name} was altered, or written by a transaction that ran DDL"
        else:
            problem = f"the columns or the key of table {name} have changed"
        skipped = "those committed while it ran" if self._is_time else "the rows modified together with it"
        return ProgrammingError(
            problem,
            sqlstate="42P01" if now is None else "42P16",
            detail=f"{RESUME_DETAIL_PREFIX}'{text}'. All earlier changes were delivered, but not {skipped}.",
            hint=f"Resume with SUBSCRIBE TO … FROM '{text}'. Add WITH SNAPSHOT if you need those rows.",
        )

    def _check(self) -> None:
        """Raise errors.Error if the subscription was canceled or closed, or may no longer read its tables."""
        interruption.check()
        self._check_open()
        self._subscriber.check(self._feed.catalog)

    def _check_open(self) -> None:
        """Raise QueryCanceledError (57P01) if the subscription has been closed."""
        if self._is_closed:
            raise QueryCanceledError(
                "subscription canceled because its session ended", sqlstate="57P01"
            ) from None

    def _wake(self) -> None:
        """End the reader's wait for changes and interrupt its DuckDB query, for a cancel or close."""
        self._woken.set()
        duck.interrupt(self._feed.connection)
