"""One subscription: a private copy is made and brought to its position, then its rows come as they are asked for.

Promises: all work is done in the reader's thread, on the copy, so a slow reader holds nobody up. No row is given out
without the right to read its table. Whatever ends it takes the copy away.
Leaves to others: the statement (`statement.py`), what the log means (`decoder.py`).
"""

from __future__ import annotations

import shutil
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from operator import itemgetter

from ...archive.changes import Change, Changes, Commit
from ...archive.timeline import BaseBackup, Timeline, moment
from ...catalog.model import Table
from ...catalog.uncommitted import Key
from ...errors import Error, NotSupportedError, OperationalError, ProgrammingError
from ...gateway.gateway import Gateway
from ...results.row_source import BATCH_ROWS
from ...sql.subscribe import GOES_ON, LEADING, RowKind, written
from ...storage import duck, interruption
from ...storage.returning import texts
from ...types import Column, Row
from ..replaying import Replayed
from . import netting, positions
from .capture import rows_of
from .decoder import Decoded, Decoder
from .rights import Subscriber

MOST = 8
"""How many subscriptions a database has at a time, on each node."""
LOOK_S = 0.25
"""How often the archive is asked for more."""
PROGRESS_S = 10.0
"""How long no row may come."""

_LEAST_MEMORY_BYTES = 256 << 20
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
                f"there are {MOST} subscriptions already, and each has a copy of the database",
                sqlstate="53400",
                hint="Follow several tables by one subscription, or connect to another node.",
                retryable=True,
            )
        try:
            yield
        finally:
            self._free.release()


@dataclass(frozen=True, slots=True)
class Wish:
    """Which changes are to be told, and how.

    after: the position behind which changes are told. is_exact: if not, a later one will do. until: None for ever.
    as_texts: moments and intervals come as texts, which have all their values.
    """

    after: int
    is_exact: bool
    with_snapshot: bool
    until: int | None
    as_texts: bool


class Subscription:
    """A `RowSource` whose `fetchmany` waits until there is a row. Any thread may close it. Raises errors.Error."""

    def __init__(self, subscriber: Subscriber, timeline: Timeline, wish: Wish) -> None:
        self._subscriber = subscriber
        self._gateway = gateway = subscriber.gateway
        self._timeline = timeline
        self._wish = wish
        self._working = threading.RLock()
        self._woken = threading.Event()
        self._is_closed = False
        self._ready: list[Row] = []
        with ExitStack() as stack:
            stack.enter_context(gateway.shared(Places).taken())
            self._decoder = self._bring(stack)
            self._tables = self._found()
            self._decoder.follow(self._tables)
            self._stack = stack.pop_all()
        self._names = [_name(table.schema, table.name) for table in self._tables]
        own = [
            Column(column.name if len(self._tables) == 1 else f"{name}.{written([column.name])}", column.type)
            for name, table in zip(self._names, self._tables, strict=True)
            for column in table.columns
        ]
        self.columns = (*LEADING, *own)
        types = wish.as_texts and texts(own)
        self._types = [""] * len(own) if isinstance(types, bool) else types
        self._batches = self._all_rows()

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
        if self._wish.until is None:
            raise ProgrammingError(
                "this subscription has no last row",
                sqlstate="55000",
                hint="Fetch its rows as they come, or end it by UNTIL NOW.",
            )
        return [row for rows in iter(lambda: self.fetchmany(BATCH_ROWS), []) for row in rows]

    def close(self) -> None:
        """End it, and take its copy away. Closing twice is fine."""
        self._is_closed = True
        while not self._working.acquire(timeout=0.01):
            self._wake()
        try:
            with interruption.undisturbed():
                self._stack.close()
        finally:
            self._working.release()

    # Its beginning.

    def _bring(self, stack: ExitStack) -> Decoder:
        """A copy at the position where telling begins."""
        wish = self._wish
        is_strict = wish.is_exact and not wish.with_snapshot
        for base in self._bases():
            with ExitStack() as attempt:
                decoder = self._copy(attempt, base)
                with interruption.woken_by_stop(partial(duck.interrupt, decoder.connection)):
                    decoder.begin(base, copies=is_strict)
                    decoder.advance(wish.after)
                    if decoder.position < wish.after:
                        raise positions.ahead(self._text(wish.after))
                    while not is_strict and not decoder.settle():
                        self._wait()
                if decoder.knows_rows:  # Else the backup was taken in the middle of a change of definitions.
                    stack.enter_context(attempt.pop_all())
                    return decoder
        raise positions.expired(self._text(wish.after))

    def _bases(self) -> Iterator[BaseBackup]:
        """Those from which it may begin, the best first."""
        timeline = self._timeline
        while not (ids := timeline.base_ids()) and not self._wish.is_exact:
            self._wait()  # The first one is being taken.
        bases = map(timeline.base, reversed(ids))
        wish = self._wish
        return (base for base in bases if base.end <= wish.after or not wish.is_exact)

    def _copy(self, stack: ExitStack, base: BaseBackup) -> Decoder:
        gateway = self._gateway
        path = gateway.scratch.path / f"subscription-{uuid.uuid4().hex}"
        stack.callback(shutil.rmtree, path, ignore_errors=True)
        with gateway.asking(about_rows=False) as connection:
            memory_bytes = max(duck.rows(connection, _MEMORY)[0][0] // MOST, _LEAST_MEMORY_BYTES)
        # With one thread DuckDB picks the same of several rows that are alike each time, which `capture.py` relies on.
        replayed = stack.enter_context(Replayed.open(self._timeline, base, path, 1, f"{memory_bytes}B"))
        changes = stack.enter_context(Changes(self._timeline, base.start, gateway.scratch.path))
        return stack.enter_context(closing(Decoder(replayed, changes, self._subscriber.keys)))

    def _found(self) -> list[Table]:
        decoder = self._decoder
        for key, table in zip(self._subscriber.keys, decoder.tables, strict=True):
            if key in decoder.catalog.grouped and table is None:
                raise over_groups(key)
            if table is None:
                raise ProgrammingError(
                    f"there is no table {_name(*key)} at the position '{self._text(self._start)}'",
                    sqlstate="42P01",
                    hint="Begin with SUBSCRIBE TO … WITH SNAPSHOT.",
                )
        self._subscriber.check_beginning(decoder.catalog)
        return [table for table in decoder.tables if table is not None]

    @property
    def _start(self) -> int:
        """Behind which position changes are told, before the first one was."""
        return max(self._wish.after, self._decoder.applied)

    # Its rows.

    def _all_rows(self) -> Iterator[list[Row]]:
        decoder, wish, told = self._decoder, self._wish, self._start
        if wish.with_snapshot:
            yield from self._snapshot(told)
        else:
            yield [self._mark(RowKind.PROGRESS, self._head(told, decoder.time_us))]
        told_at = time.monotonic()
        while True:
            decoded = decoder.decode(wish.until)
            if decoded is not None:
                for rows in self._transactions(decoded):
                    yield rows
                    told_at = time.monotonic()
                if decoded.redefined is not None:
                    raise self._redefined(decoded.redefined, decoded.changes[-1].position)
            position = max(
                decoder.position if wish.until is None else min(decoder.position, wish.until), told
            )
            is_over = decoded is None and wish.until is not None and position >= wish.until
            if is_over or time.monotonic() >= told_at + PROGRESS_S:
                yield [self._mark(RowKind.PROGRESS, self._head(position, decoder.time_us))]
                told_at = time.monotonic()
            if is_over:
                return
            if decoded is None:
                self._wait()
            self._check()

    def _snapshot(self, position: int) -> Iterator[list[Row]]:
        head = self._head(position, self._decoder.time_us)
        for rows in self._fetched([netting.snapshot(table, rows_of(table)) for table in self._tables]):
            yield [self._row(head, row) for row in rows]
        yield [self._mark(RowKind.COMMIT, head)]

    def _transactions(self, decoded: Decoded) -> Iterator[list[Row]]:
        """The rows of each change that has some, with a mark behind them."""
        count = len(decoded.changes) - (decoded.redefined is not None)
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

    def _redefined(self, table: Table, position: int) -> Error:
        name, catalog, text = _name(table.schema, table.name), self._decoder.catalog, self._text(position)
        if table.key in catalog.grouped:
            return over_groups(table.key)
        is_gone = catalog.table(*table.key) is None
        return ProgrammingError(
            f"table {name} was dropped or renamed"
            if is_gone
            else f"the columns or the key of table {name} have changed",
            sqlstate="42P01" if is_gone else "42P16",
            detail=f"{GOES_ON}'{text}'. All before it was told, but no rows that changed together with it.",
            hint=f"Go on by SUBSCRIBE TO … FROM '{text}', WITH SNAPSHOT if these may matter.",
        )

    def _wait(self) -> None:
        """Until the archive may have more."""
        self._woken.wait(LOOK_S)
        interruption.check()
        if self._gateway.catalog.archive.timeline != self._timeline.name:
            raise OperationalError(
                "the archive was turned off, or has begun another timeline",
                sqlstate="55000",
                hint="With an archive, begin anew by SUBSCRIBE TO … WITH SNAPSHOT.",
            )

    def _check(self) -> None:
        interruption.check()
        self._check_open()
        self._subscriber.check(self._decoder.catalog)

    def _check_open(self) -> None:
        if self._is_closed:
            raise OperationalError("the subscription was closed", sqlstate="57P01") from None

    def _wake(self) -> None:
        self._woken.set()
        duck.interrupt(self._decoder.connection)


def over_groups(key: Key) -> NotSupportedError:
    """That a table cannot be followed, since groups have its rows."""
    return NotSupportedError(
        f"SUBSCRIBE cannot follow table {_name(*key)}: it is over groups, which have logs of their own",
        hint="Only tables that every node has can be followed.",
    )


def _name(schema: str, name: str) -> str:
    return written([name] if schema.lower() == "main" else [schema, name])
