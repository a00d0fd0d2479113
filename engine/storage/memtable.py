"""A memtable buffers a shard's writes that are committed in the WAL but not yet in DuckDB.

DuckDB commits a thousand rows in the time of five single ones, so write sets are merged here and flushed together.

A lookup checks the memtable and then the row cache, and returns the latest committed row. After `flush`, DuckDB has
everything committed before the call. A failed flush loses nothing, and the next one retries. Commits and lookups do not
wait for a flush. A checkpoint or a compaction step *pins* the memtable, since DuckDB accepts no writes meanwhile. A
flush then waits, but holds no lock.

Callers lock the rows, ensure that DuckDB will accept them (`point` and `batches` in `dml`), and flush before
DuckDB needs them.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import NamedTuple

from .. import interruption
from ..adapter import duck
from ..adapter.memory_budget import MemoryBudget
from ..errors import Error, OperationalError, invariant
from ..types import Parameters, Row
from . import shard
from .extent_cache import ExtentCache
from .failures import MemtablePinnedError
from .flush_policy import FlushPolicy
from .key_map import KeyMaps
from .key_values import Key
from .keyed_writes import KeyedWrites
from .row_cache import RowCache
from .row_writes import Filters, RowFilter
from .write_set import UNKNOWN, PendingRows, RowLayout, SelectedWrites, TableKey, WriteSet

FLUSH_BYTES = 1 << 20
"""This is about 2,000 short rows. A scan waits for no more than these, unless writers outrun the flush."""
_FULL_BYTES = 4 * FLUSH_BYTES
BATCH_FLUSH_BYTES = 24 << 20
"""This is about 60,000 short rows of batches. Deleting so many by key takes only twice as long as deleting 2,500."""
_VIEWS_S = 0.02
"""An overlay through temporary tables and views adds about this much to a query."""
_SUBQUERY_S, _ROW_S = 0.003, 0.00002
"""An overlay within the query's own text adds about this much, and this much more for each row."""
_BATCH_SHARE = 64
"""Batches are flushed earlier if they take more than `memory_limit` divided by this."""


class Selection(NamedTuple):
    """A `Selection` has the writes that one query may read, by table. They were buffered in `source`."""

    tables: Mapping[TableKey, SelectedWrites]
    source: WriteSet


class Memtable:
    """A `Memtable` is thread-safe. After each flush, it calls `applied` with the last WAL sequence now in DuckDB."""

    def __init__(
        self,
        key_maps: KeyMaps,
        extents: ExtentCache,
        number: int,
        applied: Callable[[int], None],
        memory: MemoryBudget,
        *,
        has_log: bool,
    ) -> None:
        self.cache = RowCache(number, self._query, key_maps=key_maps, extents=extents)
        self._extents = extents
        self.flushes = 0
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
        self._was_tried = False
        self.policy = FlushPolicy()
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

    def is_flush_blocked(self) -> bool:
        """Return whether a checkpoint or compaction blocks the flush of buffered writes, and record that if so."""
        is_blocked = not self._unpinned.is_set() and not self.is_empty
        self.was_flush_blocked |= is_blocked
        return is_blocked

    def affects(self, filters: Filters) -> bool:
        """Return whether a query with these filters may need buffered writes that are not yet flushed to DuckDB."""
        with self._lock:
            return self._active.affects(filters) or (
                self._frozen is not None and self._frozen[0].affects(filters)
            )

    def prefers_overlay(self, filters: Filters) -> bool:
        """Return whether a query should lay the buffered writes over the gateway's views, instead of flushing them."""
        with self._lock:
            is_affordable = self.policy.prefers_overlay(_VIEWS_S)
            return filters is not None and is_affordable and self._active.is_cheaper_to_overlay(filters)

    def select(self, filters: Sequence[RowFilter]) -> Selection | None:
        """Return the buffered writes that a query with these filters may read, if it should overlay them.

        The selection is empty if it needs none. None means that it should flush, if it needs any.
        """
        if self._frozen is not None and self.affects(filters):
            self.wait_for_flush()  # Otherwise the query would flush again right afterwards.
        with self._lock:
            active = self._active
            if self._frozen is not None:
                return None
            if not active.affects(filters):
                self.policy.note_query(0.0)
                return Selection({}, active)
            is_pinned = not self._unpinned.is_set()
            if (
                not (is_pinned or self.policy.prefers_overlay(_SUBQUERY_S))
                or (tables := active.select(filters)) is None
            ):
                return None
            self.policy.note_query(sum(_SUBQUERY_S + _ROW_S * len(rows) for rows in tables.values()))
            return Selection(tables, active)

    def is_unflushed(self, selection: Selection) -> bool:
        """Return whether no flush has begun since a selection was made.

        Every commit in DuckDB flushes first, so a snapshot that was taken meanwhile has exactly the earlier commits.
        """
        return self._active is selection.source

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
            self.policy.note_write()

    @property
    def is_flush_due(self) -> bool:
        """Return whether enough is buffered for a flush, and the flush would not have to wait."""
        active = self._active
        is_large = active.size_bytes >= FLUSH_BYTES or 0 < active.batch_bytes >= self.batch_limit_bytes
        return is_large and not self._flushing.locked() and self._unpinned.is_set()

    def flush_if_due(self) -> None:
        """Flush if a flush is due. Errors are ignored here, and surface when the rows are needed in DuckDB."""
        if self.is_flush_due:
            with suppress(Error, MemtablePinnedError):
                self.flush(waits=False)

    def flush(self, *, waits: bool = True) -> None:
        """Commit all buffered writes to DuckDB, first waiting for any snapshot that is being taken.

        Raises OperationalError if DuckDB rejects them. During a checkpoint or compaction step, this waits, or raises
        MemtablePinnedError if `waits` is false.
        """
        with self._lock:
            wanted = None if self._active.is_empty else self._active
            if wanted is None and self._frozen is None and not self._flushing.locked():
                return
            is_pinned = wanted is not None and not self._unpinned.is_set()
        if is_pinned:  # A pin that begins later has flushed these writes first.
            if not waits:
                raise MemtablePinnedError
            self.wait_until_unpinned()
        with self._flushing:
            self.write_frozen()
            if self._active is wanted:
                self._freeze()
                self.write_frozen()

    @contextmanager
    def frozen(self, filters: Filters = None) -> Iterator[WriteSet | None]:
        """Set aside the buffered writes for a flush if a query needs them, and block other flushes meanwhile.

        Yield None, or a copy of the needed writes if a checkpoint or compaction prevents the flush, or an overlay is
        cheaper. The caller keeps commits away until the block has begun, and flushes with `write_frozen`.
        """
        with self._flushing:
            self.write_frozen()
            copy = None
            if self.affects(filters):
                if self._unpinned.is_set() and not self.prefers_overlay(filters):
                    self._freeze()
                else:
                    with self._lock:
                        self.policy.note_query(_VIEWS_S)
                        copy = self._active.copy(filters)
            yield copy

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

    def _freeze(self) -> None:
        """Set the buffered writes aside for flushing, and start an empty buffer for new commits."""
        with self._lock:
            if not self._active.is_empty:
                invariant(self._unpinned.is_set(), "a pinned memtable is not flushed")
                self._was_tried = False
                self._frozen, self._active = (self._active, self._sequence), WriteSet()

    def _write(self, writes: WriteSet, sequence: int) -> None:
        """Commit the frozen writes to DuckDB and drop them. Raises a retryable OperationalError."""
        began_s = time.thread_time()  # The policy weighs CPU time, which load does not inflate.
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
        with self._lock:
            self._frozen = None
            self.flushes += 1
            self.policy.note_flush(time.thread_time() - began_s)

    def _commit(self, writes: WriteSet, sequence: int) -> None:
        """Apply writes and their WAL position in one DuckDB transaction, unless an earlier attempt has."""
        number, is_retry, self._was_tried = self._number, self._was_tried, True
        with (
            interruption.uninterruptible(),
            self._key_maps.connect() as connection,
            self.cache.changing(writes),
        ):
            # An interrupt may have come just after the COMMIT of the last attempt.
            if not is_retry or shard.last_applied(connection, number) < sequence:
                keyed = KeyedWrites(self._key_maps, connection)
                keyed.begin()
                for name, table in writes.tables.items():
                    if (maps := self._key_maps.of(name)) is not None and self._extents.has(maps):
                        keyed.apply_by_rowid(maps, table, table.batched(number))
                    else:
                        for operation in table.batched(number):
                            keyed.apply(operation)
                shard.record_applied(connection, number, sequence)
                if not self._has_log:
                    # Without a WAL, no checkpoint does this.
                    shard.prune_applied(connection, number, sequence)
                with keyed.committing():
                    duck.execute(connection, "COMMIT")

    def _query(self, sql: str, parameters: Parameters) -> list[Row]:
        """Return the rows of a query for the row cache, retrying with reserved memory if DuckDB has none left."""
        return self._memory.run_small(partial(self._read, sql, parameters))

    def _read(self, sql: str, parameters: Parameters) -> list[Row]:
        """Run a query on a pooled connection to the shard, and return its rows."""
        with self._key_maps.connect() as connection:
            return duck.rows(connection, sql, parameters)
