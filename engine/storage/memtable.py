"""A memtable buffers a shard's writes that are committed in the WAL but not yet in DuckDB.

DuckDB commits a thousand rows in the time of five single ones, so write sets are merged here and flushed together.

A lookup checks the memtable and then the row cache, and returns the latest committed row. A query adds a version of the
memtable (`versions.py`) to its snapshot.

A flush is one DuckDB transaction for all tables, so a shard always has a prefix of its WAL. After `flush`, DuckDB has
everything committed before the call. A failed flush loses nothing, and the next one retries. Commits and lookups do not
wait for a flush. A checkpoint or a compaction step *pins* the memtable, since DuckDB accepts no writes meanwhile. A
flush then waits, but holds no lock.

Callers lock the rows, ensure that DuckDB will accept them (`point` and `batches` in `dml`), and flush before
a write in DuckDB needs them. Otherwise `flusher.py` does.
"""

from __future__ import annotations

import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import NamedTuple

from .. import interruption
from ..adapter import duck
from ..adapter.memory_budget import MemoryBudget
from ..errors import Error, OperationalError, invariant
from ..types import Parameters, Row
from . import shard
from .extent_cache import ExtentCache
from .flush_reason import FlushReason
from .key_map import KeyMaps
from .key_values import Key
from .keyed_writes import KeyedWrites
from .row_cache import RowCache
from .row_reader import RowReader
from .versions import MergedBatches, TableVersion
from .write_set import UNKNOWN, PendingRows, RowLayout, TableKey, TableWrites, WriteSet

FLUSH_BYTES = 1 << 20
"""This is about 2,000 short rows."""
_FULL_BYTES = 4 * FLUSH_BYTES
BATCH_FLUSH_BYTES = 24 << 20
"""This is about 60,000 short rows of batches."""
_BATCH_SHARE = 64
"""Batches are flushed earlier if they take more than `memory_limit` divided by this."""
_FIRST_FLUSH_S, _SMOOTHING = 0.02, 0.25
_ESTIMATE_ATTEMPTS = 3
"""Beside flushes that never pause, an estimate is rather too high by one flush than late."""


class ShardVersion(NamedTuple):
    """A `ShardVersion` has the versions of some tables at one commit, before which `flushes` have reached DuckDB."""

    tables: Mapping[TableKey, TableVersion]
    flushes: int


class Memtable:
    """A `Memtable` is thread-safe. After each flush, it calls `applied` with the last WAL sequence now in DuckDB."""

    def __init__(
        self,
        key_maps: KeyMaps,
        extents: ExtentCache,
        rows: RowReader,
        number: int,
        applied: Callable[[int], None],
        memory: MemoryBudget,
        *,
        has_log: bool,
    ) -> None:
        self.cache = RowCache(number, self._query, key_maps=key_maps, extents=extents)
        self._rows = rows
        self.flushes = Counter(dict.fromkeys(FlushReason, 0))
        self.flush_s = _FIRST_FLUSH_S
        """This estimates how long a flush takes."""
        self.deleted_rows = 0
        """This counts the stored rows of large tables that flushed batches have deleted or replaced."""
        self.overlay_s = 0.0
        """This estimates how much time overlays have added to queries since the last flush."""
        self.overlays = 0
        """This counts about how many queries have found pending rows."""
        self.was_flush_blocked = False
        """This is true if a flush was needed during the latest checkpoint."""
        self._key_maps = key_maps
        self._number = number
        self._applied = applied
        self._memory = memory
        self._has_log = has_log
        self._lock = threading.Lock()
        self._active, self._sequence = WriteSet(), 0
        self._frozen: tuple[WriteSet, int] | None = None
        """These writes, with their last sequence number, are being flushed or have failed to flush."""
        self._reason = FlushReason.AGE
        self._may_have_committed = False
        """This is true from just before DuckDB commits the frozen writes until the outcome is known."""
        self._flush_commits = 0
        self._versions: dict[TableKey, TableVersion] = {}
        self._merged = defaultdict[TableKey, MergedBatches](MergedBatches)
        self._flushing = threading.Lock()
        """The holder of this lock decides what reaches DuckDB next."""
        self._writing = threading.Lock()
        self._unpinned = threading.Event()
        self._unpinned.set()

    @property
    def is_full(self) -> bool:
        """Return whether flushes are lagging or failing, so that a writer must wait for one."""
        return (
            self._active.size_bytes >= _FULL_BYTES or self._active.batch_bytes >= 2 * self.batch_limit_bytes
        )

    @property
    def batch_limit_bytes(self) -> int:
        """Return the size of batches at which a flush is due."""
        limit_bytes = self._memory.limit_bytes
        return (
            BATCH_FLUSH_BYTES if limit_bytes is None else min(BATCH_FLUSH_BYTES, limit_bytes // _BATCH_SHARE)
        )

    @property
    def is_empty(self) -> bool:
        """Return whether all writes have been flushed to DuckDB."""
        with self._lock:
            return self._active.is_empty and self._frozen is None

    @property
    def has_point_writes(self) -> bool:
        """Return whether a point statement has written since the last flush began."""
        return self._active.size_bytes > 0

    @property
    def demanded_flushes(self) -> int:
        """Return how often the shard has been flushed for the sake of queries."""
        return self.flushes[FlushReason.QUERY] + self.flushes[FlushReason.OVERLAY]

    def is_flush_blocked(self) -> bool:
        """Return whether a checkpoint or compaction blocks the flush of buffered writes, and record that if so."""
        is_blocked = not self._unpinned.is_set() and not self.is_empty
        self.was_flush_blocked |= is_blocked
        return is_blocked

    @property
    def tables(self) -> set[TableKey]:
        """Return the tables that have writes which are not yet flushed to DuckDB."""
        with self._lock:
            return {table for writes in self._layers() for table in writes.tables}

    def has_pending(self, tables: Collection[TableKey]) -> bool:
        """Return whether one of these tables has writes that are not yet flushed to DuckDB."""
        with self._lock:
            return any(table in writes.tables for writes in self._layers() for table in tables)

    def growth(self, table: TableKey) -> int:
        """Return about how many rows a flush would add to a table."""
        with self._lock:
            return sum(written.writes.growth for written in self._writes_to(table))

    def estimate_rows(self, table: TableKey, count_stored: Callable[[], int]) -> int:
        """Return about how many rows a table has: those that `count_stored` finds in DuckDB, and the pending ones.

        Rows that a flush commits meanwhile would count twice, so this then counts again. It never flushes.
        """
        for _ in range(_ESTIMATE_ATTEMPTS):
            commits = self._flush_commits
            with self._writing if self._may_have_committed else nullcontext():
                pending = self.growth(table)
            stored = count_stored()
            if pending <= 0 or commits == self._flush_commits:
                break
        return stored + max(pending, 0)

    def version(self, tables: Collection[TableKey] | None = None) -> ShardVersion:
        """Return the current versions of those of some tables, or of all for None, that have pending rows.

        This waits while DuckDB commits a flush. If the outcome of that is unknown, it flushes, and raises as `flush`.
        """
        while True:
            with self._lock:
                pending = {
                    key
                    for writes in self._layers()
                    for key in writes.tables
                    if tables is None or key in tables
                }
                if not (pending and self._may_have_committed):
                    for key in pending - self._versions.keys():
                        self._versions[key] = TableVersion(self._writes_to(key), self._merged[key])
                    return ShardVersion({key: self._versions[key] for key in pending}, self._flush_commits)
            self.write_frozen()

    def fits(self, version: ShardVersion) -> bool:
        """Return whether a version holds for the DuckDB snapshots that have been taken since it was made.

        Every other commit in DuckDB flushes first, so these snapshots have exactly the commits before its rows.
        """
        return not version.tables or version.flushes == self._flush_commits

    def _writes_to(self, table: TableKey) -> list[TableWrites]:
        """Return a table's buffered writes, the oldest first. The caller holds the lock."""
        return [writes.tables[table] for writes in reversed(self._layers()) if table in writes.tables]

    @contextmanager
    def pinned(self) -> Iterator[None]:
        """Keep new writes out of DuckDB during the block, as for a checkpoint. The memtable must start empty."""
        self.was_flush_blocked = False
        self._unpinned.clear()
        self.cache.is_checkpointing = True
        try:
            yield
        finally:
            self.cache.is_checkpointing = False
            self._unpinned.set()

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a key's latest committed row from the memtable or the row cache, or None if it has no row.

        The result may also be INEXACT, or UNKNOWN on a miss, after which the caller uses `cache.load`.
        """
        with self._lock:
            row = self._active.get(layout, key)
            if row is UNKNOWN and self._frozen is not None:
                row = self._frozen[0].get(layout, key)
            return self.cache.get(layout, key) if row is UNKNOWN else row

    def find(self, table: TableKey, found: PendingRows) -> None:
        """Add the latest committed rows of those keys in `found.unknown` that DuckDB may not have yet."""
        with self._lock:
            for writes in self._layers():
                writes.find(table, found)

    def owners(self, table: TableKey, columns: tuple[int, ...], values: Collection[Key]) -> set[Key]:
        """Return the keys of the rows of unflushed batches that may have one of these values in some other columns."""
        with self._lock:
            batches = filter(None, (writes.batch_of(table) for writes in self._layers()))
            return {key for batch in batches for key in batch.owners(columns, values)}

    def _layers(self) -> list[WriteSet]:
        """Return the buffered writes, the newest first. The caller holds the lock."""
        return [self._active] if self._frozen is None else [self._active, self._frozen[0]]

    def may_have(self, table: TableKey, values: Collection[tuple[str, ...]]) -> bool:
        """Return whether a row that DuckDB does not have yet may have one of these values of a global key."""
        with self._lock:
            is_frozen = self._frozen is not None and self._frozen[0].may_have(table, values)
            return is_frozen or self._active.may_have(table, values)

    def add(self, writes: WriteSet, sequence: int) -> None:
        """Merge a commit's write set into the memtable, where lookups see it. Calls come in WAL order."""
        with self._lock:
            self._active.extend(writes)
            self._sequence = sequence
            for table in writes.tables:
                self._versions.pop(table, None)

    @property
    def is_large(self) -> bool:
        """Return whether so much is buffered that it should be flushed without waiting for its age."""
        active = self._active
        return active.size_bytes >= FLUSH_BYTES or 0 < active.batch_bytes >= self.batch_limit_bytes

    def flush(self, reason: FlushReason = FlushReason.STATEMENT, *, waits: bool = True) -> None:
        """Commit all buffered writes to DuckDB, first waiting for any snapshot that is being taken.

        Raises OperationalError if DuckDB rejects them. During a checkpoint or compaction step, this waits, or does
        nothing if `waits` is false.
        """
        with self._lock:
            wanted = None if self._active.is_empty else self._active
            if wanted is None and self._frozen is None and not self._flushing.locked():
                return
            is_pinned = wanted is not None and not self._unpinned.is_set()
        if is_pinned:  # A pin that begins later has flushed these writes first.
            if not waits:
                return
            self.wait_until_unpinned()
        with self._flushing:
            self.write_frozen()
            if self._active is wanted:
                self._freeze(reason)
                self.write_frozen()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Set aside the buffered writes for a query's flush, and block other flushes meanwhile.

        The caller keeps commits away until the block has begun, and flushes with `write_frozen`.
        """
        with self._flushing:
            self.write_frozen()
            self._freeze(FlushReason.QUERY)
            yield

    def write_frozen(self) -> None:
        """Flush the memtable's frozen writes to DuckDB, unless another thread has. Raises as `flush`."""
        with self._writing:
            if self._frozen is not None:
                self._write(*self._frozen)

    def wait_until_unpinned(self) -> None:
        """Wait for the end of any checkpoint or compaction step that keeps buffered writes from being flushed."""
        if self.is_flush_blocked():
            self._unpinned.wait()

    def wait_for_flush(self) -> None:
        """Wait until any running flush has ended."""
        with self._flushing:
            pass

    def _freeze(self, reason: FlushReason) -> None:
        """Set the buffered writes aside for flushing, and start an empty buffer for new commits."""
        with self._lock:
            if not self._active.is_empty:
                invariant(self._unpinned.is_set(), "a pinned memtable is not flushed")
                self._reason = reason
                self._frozen, self._active = (self._active, self._sequence), WriteSet()

    def _write(self, writes: WriteSet, sequence: int) -> None:
        """Commit the frozen writes to DuckDB and drop them. Raises a retryable OperationalError."""
        began_s = time.thread_time()
        try:
            self._memory.run_with_reserve(partial(self._commit, writes, sequence))
        except Error as error:
            raise OperationalError(
                f"could not make committed rows visible on {shard.alias(self._number)}: {error.message}",
                sqlstate=error.sqlstate,
                hint="The rows are safe in the WAL. Retry when memory or disk space is available.",
                retryable=True,
            ) from None
        self._applied(sequence)
        self.overlay_s = 0.0
        self.flush_s += _SMOOTHING * (time.thread_time() - began_s - self.flush_s)
        with self._lock:
            self._frozen, self._may_have_committed = None, False
            self._versions.clear()
            self._merged.clear()
            self.flushes[self._reason] += 1

    def _commit(self, writes: WriteSet, sequence: int) -> None:
        """Apply writes and their WAL position in one DuckDB transaction, unless an earlier attempt has."""
        number = self._number
        with (
            interruption.uninterruptible(),
            self._key_maps.connect() as connection,
            self.cache.changing(writes),
        ):
            # An interrupt may have come just after the COMMIT of the last attempt.
            if self._may_have_committed and shard.last_applied(connection, number) >= sequence:
                return
            self._may_have_committed = False
            keyed = KeyedWrites(self._key_maps, connection)
            keyed.begin()
            for name, table in writes.tables.items():
                maps, steps = self._key_maps.of(name), table.batched(number)
                if maps is not None and maps.is_large():
                    deleted = self._rows.deleted_by(maps, table.writes)
                    keyed.apply_by_rowid(maps, table, steps, deleted)
                    self.deleted_rows += len(deleted or ())
                else:
                    for operation in steps:
                        keyed.apply(operation)
            shard.record_applied(connection, number, sequence)
            if not self._has_log:
                # Without a WAL, no checkpoint does this.
                shard.prune_applied(connection, number, sequence)
            with self._lock:
                self._may_have_committed = True
                self._flush_commits += 1
            with keyed.committing():
                duck.execute(connection, "COMMIT")

    def _query(self, sql: str, parameters: Parameters) -> list[Row]:
        """Return the rows of a query for the row cache, retrying with reserved memory if DuckDB has none left."""
        return self._memory.run_small(partial(self._read, sql, parameters))

    def _read(self, sql: str, parameters: Parameters) -> list[Row]:
        """Run a query on a pooled connection to the shard, and return its rows."""
        with self._key_maps.connect() as connection:
            return duck.rows(connection, sql, parameters)
