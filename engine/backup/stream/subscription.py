"""One subscription: its rows come from a private copy, as they are asked for.

Promises: all work is done in the reader's thread, on the copy, so a slow reader holds nobody up. No row is given out
without the right to read its table. Whatever ends it takes the copy away.
Leaves to others: the statement (`statement.py`), making the copy (`copies.py`), what the log means (`decoder.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import groupby
from operator import itemgetter

from ...archive.changes import Change, Commit
from ...archive.timeline import Timeline, moment
from ...catalog.model import Table
from ...errors import Error, OperationalError, ProgrammingError, QueryCanceledError
from ...gateway.gateway import Gateway
from ...results.row_source import BATCH_ROWS
from ...sql.subscribe import GOES_ON, LEADING, RowKind, written
from ...storage import duck, interruption
from ...storage.returning import texts
from ...types import Column, Row
from . import netting, positions
from .capture import rows_of
from .copies import LOOK_S, Beginning, Copy, check_timeline, over_groups, shown_name
from .decoder import Decoded, Decoder
from .rights import Subscriber

MOST = 8
"""How many subscriptions a database has at a time, on each node."""
PROGRESS_S = 10.0
"""How long no row may come."""

LEAST_MEMORY_BYTES = 256 << 20
"""Of a copy. It has more if that is less than its share of what the database has."""

_OUT_OF_MEMORY = "53200"
_MEMORY = "SELECT system.main.parse_formatted_bytes(system.main.current_setting('memory_limit'))"


class Places:
    """Those that a database has for subscriptions: `gateway.shared(Places)`."""

    def __init__(self, _gateway: Gateway) -> None:
        self._free = threading.BoundedSemaphore(MOST)

    @contextmanager
    def taken(self) -> Iterator[None]:
        """While one is. Raises OperationalError."""
        if not self._free.acquire(blocking=False):
            raise OperationalError(
                f"too many subscriptions: the limit is {MOST}, because each keeps a copy of the database",
                sqlstate="53400",
                hint="Use one subscription for several tables, or connect to another node.",
                retryable=True,
            )
        try:
            yield
        finally:
            self._free.release()


class Subscription:
    """A `RowSource` whose `fetchmany` waits until there is a row. Any thread may close it. Raises errors.Error.

    until: the position at which it ends; None for never. as_texts: moments and intervals come as texts, which have all
    their values.
    """

    def __init__(
        self,
        subscriber: Subscriber,
        timeline: Timeline,
        beginning: Beginning,
        until: int | None,
        *,
        as_texts: bool,
    ) -> None:
        self._subscriber = subscriber
        self._timeline = timeline
        self._until = until
        self._working = threading.RLock()
        self._woken = threading.Event()
        self._is_closed = False
        self._ready: list[Row] = []
        with subscriber.gateway.asking(about_rows=False) as connection:
            self._most_memory_bytes: int = duck.rows(connection, _MEMORY)[0][0]
        self._memory_bytes = max(self._most_memory_bytes // MOST, LEAST_MEMORY_BYTES)
        with ExitStack() as stack:
            stack.enter_context(subscriber.gateway.shared(Places).taken())
            self._copy = self._new_copy(beginning)
            stack.callback(lambda: self._copy.close())
            self._stack = stack.pop_all()
        self._tables = self._copy.tables
        self._names = [shown_name(table.schema, table.name) for table in self._tables]
        own = [
            Column(column.name if len(self._tables) == 1 else f"{name}.{written([column.name])}", column.type)
            for name, table in zip(self._names, self._tables, strict=True)
            for column in table.columns
        ]
        self.columns = (*LEADING, *own)
        types = as_texts and texts(own)
        self._types = [""] * len(own) if isinstance(types, bool) else types
        self._batches = self._all_rows(with_snapshot=beginning.with_snapshot)

    def fetchmany(self, size: int) -> list[Row]:
        """Up to `size` more rows; none at the end."""
        with self._working:
            self._check()
            if not self._ready:
                try:
                    with interruption.woken_by_stop(self._wake):
                        self._ready = next(self._batches, [])
                except Error:
                    self._check_open()
                    raise
            rows, self._ready = self._ready[:size], self._ready[size:]
            return rows

    def fetchall(self) -> list[Row]:
        """All rows up to the end, which only one with UNTIL has."""
        if self._until is None:
            raise ProgrammingError(
                "cannot fetch all rows of an unbounded subscription",
                sqlstate="55000",
                hint="Fetch rows as they arrive, or use UNTIL NOW.",
            )
        return [row for rows in iter(lambda: self.fetchmany(BATCH_ROWS), []) for row in rows]

    def close(self) -> None:
        """End it, and take its copy away. Closing twice is fine."""
        self._is_closed = True
        while not self._working.acquire(timeout=0.01):
            self._wake()
        try:
            self._stack.close()
        finally:
            self._working.release()

    @property
    def _decoder(self) -> Decoder:
        return self._copy.decoder

    # Its memory. DuckDB keeps there all that one UPDATE has changed, so the copy may need as much as the database had.

    def _new_copy(self, beginning: Beginning) -> Copy:
        while True:
            try:
                return Copy(self._subscriber, self._timeline, beginning, self._memory_bytes)
            except Error as error:
                if not self._takes_more_after(error):
                    raise

    def _takes_more_after(self, error: Error) -> bool:
        """Give the next copy more memory, if that may help and there is more."""
        if error.sqlstate != _OUT_OF_MEMORY or self._memory_bytes >= self._most_memory_bytes:
            return False
        self._memory_bytes = self._most_memory_bytes
        return True

    # Its rows.

    def _all_rows(self, *, with_snapshot: bool) -> Iterator[list[Row]]:
        """Those of one copy and, if that runs out of memory between two transactions, those of another."""
        while True:
            anew: Beginning | None = Beginning(self._copy.start, True, with_snapshot)
            try:
                for rows in self._rows_of_copy(with_snapshot=with_snapshot):
                    position, _, _, table, *_ = rows[-1]
                    after = positions.parse_position(position, self._timeline.name)
                    anew = Beginning(after, True, False) if table is None else None
                    yield rows
            except Error as error:
                if anew is None or not self._takes_more_after(error):
                    raise
            else:
                return
            self._copy.close()
            self._copy, with_snapshot = self._new_copy(anew), anew.with_snapshot

    def _rows_of_copy(self, *, with_snapshot: bool) -> Iterator[list[Row]]:
        decoder, until, told = self._decoder, self._until, self._copy.start
        if with_snapshot:
            yield from self._snapshot(told)
        else:
            yield [self._mark(RowKind.PROGRESS, self._head(told, decoder.time_us))]
        told_at = time.monotonic()
        while True:
            decoded = decoder.decode(until)
            if decoded is not None:
                end = self._end_at(decoded)
                for rows in self._transactions(decoded, len(decoded.changes) - (end is not None)):
                    yield rows
                    told_at = time.monotonic()
                if end is not None:
                    raise end
            position = max(decoder.position if until is None else min(decoder.position, until), told)
            is_over = decoded is None and until is not None and position >= until
            if is_over or time.monotonic() >= told_at + PROGRESS_S:
                yield [self._mark(RowKind.PROGRESS, self._head(position, decoder.time_us))]
                told_at = time.monotonic()
            if is_over:
                return
            if decoded is None:
                self._woken.wait(LOOK_S)
                interruption.check()
                check_timeline(self._subscriber.gateway, self._timeline)
            self._check()

    def _snapshot(self, position: int) -> Iterator[list[Row]]:
        head = self._head(position, self._decoder.time_us)
        for rows in self._fetched([netting.snapshot(table, rows_of(table)) for table in self._copy.tables]):
            yield [self._row(head, row) for row in rows]
        yield [self._mark(RowKind.COMMIT, head)]

    def _transactions(self, decoded: Decoded, count: int) -> Iterator[list[Row]]:
        """The rows of each of the first changes that has some, with a mark behind them."""
        current, head = None, ()
        for fetched in self._fetched(decoded.queries) if decoded.queries else ():
            rows: list[Row] = []
            for number, some in groupby((row for row in fetched if row[0] < count), key=itemgetter(0)):
                if number != current:
                    rows += [] if current is None else [self._mark(RowKind.COMMIT, head)]
                    current, head = number, self._head_of(decoded.changes[number])
                rows += [self._row(head, row) for row in some]
            if rows:
                yield rows
        if current is not None:
            yield [self._mark(RowKind.COMMIT, head)]

    def _fetched(self, queries: Sequence[str]) -> Iterator[list[Row]]:
        connection = self._decoder.connection
        duck.execute(connection, netting.side_by_side(self._tables, queries, self._types))
        return iter(lambda: duck.guarded(lambda: connection.fetchmany(BATCH_ROWS)), [])

    def _head_of(self, change: Change) -> Row:
        transaction = change.transaction if isinstance(change, Commit) else ""
        return self._head(change.position, change.time_us, transaction)

    def _head(self, position: int, time_us: int, transaction: str = "") -> Row:
        return self._text(position), moment(time_us), transaction or None

    def _row(self, head: Row, fetched: Row) -> Row:
        return (*head, self._names[fetched[1]], *fetched[2:])

    def _mark(self, kind: RowKind, head: Row) -> Row:
        return (*head, None, kind.value, *[None] * len(self._types))

    def _text(self, position: int) -> str:
        return positions.position_text(self._timeline.name, position)

    # What ends it.

    def _end_at(self, decoded: Decoded) -> Error | None:
        """Why the last of some changes cannot be told, nor any behind it."""
        last = decoded.changes[-1]
        if decoded.redefined is not None:
            return self._redefined(decoded.redefined, last.position)
        try:
            if not isinstance(last, Commit):
                self._subscriber.check_past(self._decoder.catalog)
        except Error as error:
            return error
        return None

    def _redefined(self, table: Table, position: int) -> Error:
        name, catalog, text = (
            shown_name(table.schema, table.name),
            self._decoder.catalog,
            self._text(position),
        )
        if table.key in catalog.grouped:
            return over_groups(table.key)
        is_gone = catalog.table(*table.key) is None
        return ProgrammingError(
            f"table {name} was dropped or renamed"
            if is_gone
            else f"the columns or the key of table {name} have changed",
            sqlstate="42P01" if is_gone else "42P16",
            detail=f"{GOES_ON}'{text}'. All earlier changes were delivered, but not the rows modified together with "
            "it.",
            hint=f"Resume with SUBSCRIBE TO … FROM '{text}'. Add WITH SNAPSHOT if you need those rows.",
        )

    def _check(self) -> None:
        interruption.check()
        self._check_open()
        self._subscriber.check(self._decoder.catalog)

    def _check_open(self) -> None:
        if self._is_closed:
            raise QueryCanceledError(
                "subscription canceled because its session ended", sqlstate="57P01"
            ) from None

    def _wake(self) -> None:
        self._woken.set()
        duck.interrupt(self._decoder.connection)
