"""What a shard's log has committed and DuckDB has not: the next flush brings it.

A commit of DuckDB takes ten times as long as one row in the log, and hardly longer for a thousand rows. So single rows
that are certain to fit wait here, as long as nobody reads the shard. Other single statements have to be run at once,
as only DuckDB knows what they do; what waits of them is the COMMIT.
Promises: no row comes in whose key may be taken. Whoever has called `flush` finds all in DuckDB that was acknowledged
before, in the order of the log. A flush that fails loses nothing: the next one tries again.
Leaves to others: which rows are plain (`running/dml/plain_rows.py`), the log, locks, when to flush (`store.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import field
from typing import Any

from ..errors import Error, OperationalError
from ..lazy import dataclass
from ..storage import duck, interruption, settings, shard
from ..storage.operations import Operation, apply

CALM = 8
"""After so many single rows, with no reader and no other change between them, more wait here. A flush and the question
for the highest key cost as much as two commits: where reads and writes take turns, each row goes to DuckDB at once."""

FLUSH_ROWS = 1024
"""So many rows are brought into DuckDB though nobody reads: a reader need not wait for more."""

_FLUSH_BYTES = 4 << 20
"""Of statements that may have to be run again: so much may be in memory."""

_FLUSH_S = 0.1
"""Of work by statements that may have to be run again: nobody need wait for more."""

_PATIENCE_S = 0.01
"""After so long, who waits for a flush has DuckDB stop the statement that is in the way."""

_MOST_KEYS = 1 << 16

_WINDOW = 1024
"""So many numbers below the highest key are looked at one by one: of several sessions that count up together, some are
behind."""

NO_ROWS = -(1 << 63)
"""Lower than any key: in an empty table all are new."""

_LOW_KEY = 64
"""After a key that may be taken so many are not asked about: where such keys are usual, asking for each is too slow."""


@dataclass(frozen=True, slots=True, eq=False)
class PlainTable:
    """One shard of a table whose rows can be checked without DuckDB.

    name: its full name. insert: takes a list of values for each column. key: the place among them of the primary key,
    an integer; None without one. highest: the query for the bounds of that column. recent: that for the keys above a
    number. highest_above: that for the highest of these.
    """

    name: str
    insert: str
    key: int | None
    highest: str
    recent: str
    highest_above: str


@dataclass(frozen=True, slots=True, eq=False)
class PlainRow:
    """A row that its table takes, if its key is new."""

    table: PlainTable
    values: tuple[Any, ...]


@dataclass(frozen=True, slots=True, eq=False)
class _Waiting:
    """An entry of the log. rows: that DuckDB gets; or operations: that it has run, or is to run again."""

    sequence: int
    rows: Sequence[PlainRow] = ()
    operations: Sequence[Operation] = ()


@dataclass(slots=True)
class _Keys:
    """above: no row ever had a key higher than this one, but for those in `taken`. highest: what DuckDB's
    statistics tell; `above` is the same until those in the window below it are in `taken`, too."""

    highest: int
    above: int
    taken: set[int] = field(default_factory=set)


def insert_rows(connection: duck.Connection, rows: Sequence[PlainRow]) -> None:
    """Insert rows of a shard into DuckDB, in an open transaction. Raises errors.Error."""
    by_text: dict[str, list[tuple[Any, ...]]] = {}
    for row in rows:
        by_text.setdefault(row.table.insert, []).append(row.values)
    for text, values in by_text.items():
        duck.execute(connection, text, [list(column) for column in zip(*values, strict=True)])


class Memtable:
    """That of one shard. Who holds its mutex calls `takes`, `add`, `shut` and `forget_keys`, any thread all else.

    All keys that it is asked about are locked by who asks, until its rows are here or in DuckDB.

    applied: told of the sequence of the last entry that DuckDB has, once it has it.
    """

    def __init__(
        self, instance: duck.Connection, number: int, applied: Callable[[int], None], *, has_log: bool
    ) -> None:
        self._instance = instance
        self._number = number
        self._applied = applied
        self._has_log = has_log
        self._connection: duck.Connection | None = None
        self._entries: list[_Waiting] = []
        """They leave when DuckDB has committed them: an empty list needs no lock."""
        self._ran = 0
        """How many of the first are in the transaction that the connection has open."""
        self._is_open = False
        self._count = self._size_bytes = 0
        self._work_s = 0.0
        self._flushing = threading.Lock()
        self.arriving = threading.Lock()
        """Held by who calls `run`, until the gate has let the commit through: who reads it earlier could commit what
        depends on it, and a snapshot show that alone."""
        self._stopping = threading.Lock()
        """Held while it is settled whether a statement can be stopped."""
        self._can_stop = False
        self._awaited = 0
        """How many wait for a flush."""
        self._ended_well = True
        """Whether it is certain that DuckDB has none of the entries."""
        self._keys: dict[str, _Keys] = {}
        self._noting = threading.Lock()
        """Held while keys of rows are noted that have come in, and while DuckDB is asked for them: none is missed."""
        self._shut: set[str] = set()
        self._not_asked = 0
        self.calm = 0
        """How many single statements have come since somebody has read the shard, or changed it otherwise."""

    def asks_keys(self) -> bool:
        """Whether it pays to ask if the next row is plain, and its key new."""
        if self._not_asked:
            self._not_asked -= 1
            return False
        return True

    @property
    def is_calm(self) -> bool:
        """Whether it pays to let commits wait here."""
        return self.calm >= CALM and not self._shut and not self._awaited

    @property
    def must_flush(self) -> bool:
        """Whether rows must not stay: they are many, or a commit that is to follow them has begun."""
        return (
            self._count >= FLUSH_ROWS
            or self._size_bytes >= _FLUSH_BYTES
            or self._work_s >= _FLUSH_S
            or bool(self._shut)
        )

    def takes(self, rows: Sequence[PlainRow]) -> bool:
        """Whether rows can come in now. Their keys count as taken from then on. Raises errors.Error."""
        return not self.must_flush and self.are_new(rows)

    def are_new(self, rows: Sequence[PlainRow]) -> bool:
        """Whether all keys are certainly new; they count as taken from now on. Raises errors.Error."""
        for row in rows:
            place = row.table.key
            if place is None:
                continue
            keys = self._keys.get(row.table.name) or self._read_keys(row.table)
            key = row.values[place]
            if keys is not None and keys.highest - _WINDOW < key <= keys.above:
                self._read_window(row.table, keys)
            if keys is None or key <= keys.above or key in keys.taken:
                self._not_asked = _LOW_KEY
                return False
            keys.taken.add(key)
        return True

    def add(self, rows: Sequence[PlainRow], sequence: int) -> None:
        """Rows that are in the log, in the entry of this sequence. They can be seen from now on."""
        self._entries.append(_Waiting(sequence, rows))
        self._count += len(rows)
        self.note_keys(rows)  # They may have been forgotten since `takes`.

    def note_keys(self, rows: Iterable[PlainRow]) -> None:
        """The shard has these rows, or will have them."""
        with self._noting:
            for row in rows:
                if row.table.key is not None and (keys := self._keys.get(row.table.name)) is not None:
                    keys.taken.add(row.values[row.table.key])
            if any(len(keys.taken) > _MOST_KEYS for keys in self._keys.values()):
                self.forget_keys()

    def floor(self, table: PlainTable) -> int:
        """A number that is lower than all keys that are likely to be new. Raises errors.Error."""
        keys = self._keys.get(table.name) or self._read_keys(table)
        return NO_ROWS if keys is None else max(keys.highest - _WINDOW, NO_ROWS)

    @contextmanager
    def shut(self, transaction: str) -> Iterator[None]:
        """Bring all rows into DuckDB, and take no more while the block runs. Raises as `flush`."""
        self.flush()
        self._shut.add(transaction)
        try:
            yield
        finally:
            self._shut.discard(transaction)

    def forget_keys(self, tables: Collection[str] | None = None) -> None:
        """Rows come into tables, or for None into any, by another road: nothing is known of their keys any more."""
        # A new object: what somebody reads now would come into the old one, and may be older.
        self._keys = (
            {name: keys for name, keys in self._keys.copy().items() if name not in tables} if tables else {}
        )

    def run(
        self,
        statements: Callable[[duck.Connection], Sequence[Operation] | None],
        log: Callable[[Sequence[Operation]], tuple[int, int]],
    ) -> bool:
        """Run statements behind all that waits, in a transaction that stays open. Raises errors.Error.

        statements: runs them, and gives what has changed something; None if DuckDB refuses one. log: has the log commit
        that; the sequence of the entry, 0 for none, and its bytes. False, and nothing has happened, if one was refused,
        or stopped because somebody waits for a flush.
        """
        with self._flushing, interruption.undisturbed():
            is_kept = False
            try:
                connection = self._connected()
                has = 0 if self._ended_well else shard.last_applied(connection, self._number)
                self._run_waiting(connection, len(self._entries), has)
                begun_at = time.monotonic()
                with self._giving_way():
                    operations = statements(connection)
                work_s = time.monotonic() - begun_at
                if operations is None:
                    return False
                sequence, size_bytes = log(operations) if operations else (0, 0)
                if sequence:
                    self._entries.append(_Waiting(sequence, operations=operations))
                    self._ran = len(self._entries)
                    self._count += len(operations)
                    self._size_bytes += size_bytes
                    self._work_s += work_s
                is_kept = bool(self._entries) and bool(sequence or not operations)
                return True
            finally:
                if not is_kept:  # With nothing in it no flush would end it, and it would see ever older rows.
                    self._take_back()

    @contextmanager
    def _giving_way(self) -> Iterator[None]:
        """While statements run that can be stopped."""
        with self._stopping:
            self._can_stop = True
        try:
            yield
        finally:
            with self._stopping:
                self._can_stop = False

    @contextmanager
    def _turn(self, lock: threading.Lock) -> Iterator[None]:
        """Hold a lock. A slow statement must not keep readers waiting: where it is run next, none waits for it."""
        if not lock.acquire(blocking=False):
            self._wait(lock)
        try:
            yield
        finally:
            lock.release()

    def _wait(self, lock: threading.Lock) -> None:
        with self._stopping:
            self._awaited += 1
        try:
            while not lock.acquire(timeout=_PATIENCE_S):
                with self._stopping:
                    if self._can_stop and self._connection is not None:
                        duck.interrupt(self._connection)
        finally:
            with self._stopping:
                self._awaited -= 1

    def flush(self) -> None:
        """Somebody reads the shard, or changes it otherwise: `bring`, and let the next commits not wait."""
        self.calm = 0
        if self._entries:
            with self._turn(self.arriving):
                self.bring()

    def bring(self) -> None:
        """Bring all that waits into DuckDB. Raises OperationalError if it takes nothing now."""
        if not self._entries:
            return
        with self._turn(self._flushing), interruption.undisturbed():
            count = len(self._entries)
            if not count:
                return
            was_sure, self._ended_well = self._ended_well, False
            last = self._entries[count - 1].sequence
            try:
                connection = self._connected()
                has = 0 if was_sure else shard.last_applied(connection, self._number)
                self._commit(connection, count, has, last)
            except Error as error:
                raise OperationalError(
                    f"could not make committed rows visible on {shard.alias(self._number)}: {error.message}",
                    sqlstate=error.sqlstate,
                    hint="The rows are safe in the WAL. Retry when memory or disk space is available, or reopen "
                    "the database.",
                    retryable=True,
                ) from None
            self._applied(last)
            self._count = self._size_bytes = 0  # Roughly: some may have come meanwhile.
            self._work_s = 0.0
            del self._entries[:count]
            self._ended_well = True

    def close(self) -> None:
        """Give the connection up; what is still here is in the log."""
        if self._connection is not None:
            self._connection.close()

    def _connected(self) -> duck.Connection:
        if self._connection is None:
            self._connection = self._instance.cursor()
            settings.settle(self._connection)
            shard.use(self._connection, self._number)
        return self._connection

    def _commit(self, connection: duck.Connection, count: int, has: int, last: int) -> None:
        try:
            self._run_waiting(connection, count, has)
            shard.note_applied(connection, self._number, last)
            if not self._has_log:
                shard.forget_applied(connection, self._number, last)  # No checkpoint does it.
            duck.execute(connection, "COMMIT")
        except BaseException:
            self._take_back()
            raise
        self._is_open, self._ran = False, 0

    def _run_waiting(self, connection: duck.Connection, count: int, has: int) -> None:
        """Have all of the first entries in the open transaction. has: up to where DuckDB has committed them."""
        if not self._is_open:
            self._is_open = True  # First: a BEGIN that was interrupted may have begun.
            duck.execute(connection, "BEGIN")
        rows: list[PlainRow] = []
        for entry in self._entries[self._ran : count]:
            if entry.sequence <= has:
                continue
            if entry.operations:
                insert_rows(connection, rows)
                rows = []
            rows += entry.rows
            for operation in entry.operations:
                apply(connection, operation)
        insert_rows(connection, rows)
        self._ran = count

    def _take_back(self) -> None:
        """Leave the open transaction. What waits is run again later."""
        if self._is_open and self._connection is not None:
            with suppress(Error):  # A statement or a COMMIT that failed has ended it.
                duck.clean_up(self._connection, "ROLLBACK")
        self._is_open, self._ran = False, 0

    def _read_keys(self, table: PlainTable) -> _Keys | None:
        """What DuckDB's statistics tell, whose bounds hold for all rows that were ever there; None if they do not."""
        with self._noting:
            known = self._keys
            self.bring()  # They do not know of the rows that are here.
            with closing(self._instance.cursor()) as connection:
                found = duck.rows(connection, table.highest)
            highest = (found[0][0] or {}).get("max") if found else NO_ROWS
            if not isinstance(highest, int):
                return None
            return known.setdefault(table.name, _Keys(highest, highest))

    def _read_window(self, table: PlainTable, keys: _Keys) -> None:
        """Only for a key that is in it: where keys come in no order, DuckDB looks at the whole table."""
        above = keys.highest - _WINDOW
        with closing(self._instance.cursor()) as connection:
            keys.taken.update(key for (key,) in duck.rows(connection, table.recent, [above]))
        keys.above = above
