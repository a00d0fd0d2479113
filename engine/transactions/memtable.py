"""The writes to one shard that are committed in the WAL and not yet in DuckDB, in front of the shard's row cache.

DuckDB commits a thousand rows in the time of five single ones, so write sets are merged here and flushed together.
Promises: a lookup gives the latest committed row. After `flush`, DuckDB has all that was committed before the call. A
flush that fails loses nothing, and the next one tries again. Commits and lookups do not wait for a flush. A flush
waits for a checkpoint of the shard, during which DuckDB takes no writes.
Leaves to others: that DuckDB will take the writes (`running/dml/point`), locks, and flushing before any other access.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..storage import duck, interruption, shard
from ..storage.memory_budget import MemoryBudget
from ..storage.row_writes import Key
from ..types import Parameters, Row
from .key_map import KeyMaps
from .keyed_writes import KeyedWrites
from .row_cache import RowCache
from .write_set import UNKNOWN, RowLayout, TableKey, WriteSet

if TYPE_CHECKING:
    from .batch_keys import BatchKeys

FLUSH_BYTES = 1 << 20
"""About 2,000 short rows. A scan waits for no more than these, unless writers outrun the flush."""
_FULL_BYTES = 4 * FLUSH_BYTES


class Memtable:
    """Safe for threads. applied: called with the sequence of the last WAL record that DuckDB has, once it has it."""

    def __init__(
        self,
        key_maps: KeyMaps,
        number: int,
        applied: Callable[[int], None],
        memory: MemoryBudget,
        *,
        has_log: bool,
    ) -> None:
        self.cache = RowCache(number, self._query, key_maps=key_maps)
        self.flushes = 0
        self.was_wanted = False
        """Whether somebody has needed a flush during the latest checkpoint."""
        self._key_maps = key_maps
        self._number = number
        self._applied = applied
        self._memory = memory
        self._has_log = has_log
        self._lock = threading.Lock()
        self._active, self._sequence = WriteSet(), 0
        self._frozen: tuple[WriteSet, int] | None = None
        """What is being flushed, or has failed to be, with its last sequence."""
        self._was_tried = False
        self._flushing = threading.Lock()
        """Its holder decides what reaches DuckDB next."""
        self._writing = threading.Lock()
        self._unpinned = threading.Event()
        self._unpinned.set()

    @property
    def is_full(self) -> bool:
        """Whether flushes fall behind or fail, so that a writer must wait for one."""
        return self._active.size_bytes >= _FULL_BYTES

    @property
    def is_empty(self) -> bool:
        """Whether DuckDB has all writes."""
        with self._lock:
            return self._active.is_empty and self._frozen is None

    def is_held_up(self) -> bool:
        """Whether a flush would wait for a checkpoint. Asked by who needs one."""
        is_held_up = not self._unpinned.is_set() and not self.is_empty
        self.was_wanted |= is_held_up
        return is_held_up

    @contextmanager
    def pinned(self) -> Iterator[None]:
        """During a checkpoint, which found it empty: what is added stays out of DuckDB."""
        self.was_wanted = False
        self._unpinned.clear()
        self.cache.is_checkpointing = True
        try:
            yield
        finally:
            self.cache.is_checkpointing = False
            self._unpinned.set()

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """As `RowCache.get`. After UNKNOWN, `cache.load` has the answer."""
        with self._lock:
            row = self._active.get(layout, key)
            if row is UNKNOWN and self._frozen is not None:
                row = self._frozen[0].get(layout, key)
            return self.cache.get(layout, key) if row is UNKNOWN else row

    def may_conflict(self, table: TableKey, keys: BatchKeys) -> bool:
        """Return whether a row that DuckDB does not have yet may have one of a batch's values."""
        with self._lock:
            is_frozen = self._frozen is not None and self._frozen[0].may_conflict(table, keys)
            return is_frozen or self._active.may_conflict(table, keys)

    def may_have(self, table: TableKey, values: Collection[tuple[str, ...]]) -> bool:
        """Return whether a row that DuckDB does not have yet may have one of these values of a global key."""
        with self._lock:
            is_frozen = self._frozen is not None and self._frozen[0].may_have(table, values)
            return is_frozen or self._active.may_have(table, values)

    def add(self, writes: WriteSet, sequence: int) -> None:
        """Publish the writes of a WAL record. Calls come in the order of the WAL."""
        with self._lock:
            self._active.extend(writes)
            self._sequence = sequence

    def flush_if_due(self) -> None:
        """Flush if there is enough and nobody else does. Whoever needs the rows in DuckDB learns of a failure."""
        if self._active.size_bytes >= FLUSH_BYTES and not self._flushing.locked() and self._unpinned.is_set():
            with suppress(Error):
                self.flush()

    def flush(self) -> None:
        """Bring all writes into DuckDB, after any `frozen` block. Raises OperationalError if it does not take them."""
        with self._lock:
            wanted = None if self._active.is_empty else self._active
            if wanted is None and self._frozen is None and not self._flushing.locked():
                return
        with self._flushing:
            self.write_frozen()
            if self._active is wanted:
                self._freeze()
                self.write_frozen()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Set the present writes aside for `write_frozen`. Later ones stay out of DuckDB until the block ends."""
        with self._flushing:
            self.write_frozen()
            self._freeze()
            yield

    def write_frozen(self) -> None:
        """Bring the writes that were set aside into DuckDB, unless another thread has. Raises as `flush`."""
        with self._writing:
            if self._frozen is not None:
                if self.is_held_up():
                    self._unpinned.wait()
                self._write(*self._frozen)

    def wait(self) -> None:
        """Return when a flush that is running has ended, and a checkpoint that would hold up the next."""
        if self.is_held_up():
            self._unpinned.wait()
        with self._flushing:
            pass

    def _freeze(self) -> None:
        with self._lock:
            if not self._active.is_empty:
                self._was_tried = False
                self._frozen, self._active = (self._active, self._sequence), WriteSet()

    def _write(self, writes: WriteSet, sequence: int) -> None:
        try:
            self._memory.insist(partial(self._commit, writes, sequence))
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

    def _commit(self, writes: WriteSet, sequence: int) -> None:
        number, is_retry, self._was_tried = self._number, self._was_tried, True
        with interruption.undisturbed(), self._key_maps.connect() as connection, self.cache.changing(writes):
            # An interrupt may have come just after the COMMIT of the last attempt.
            if not is_retry or shard.last_applied(connection, number) < sequence:
                keyed = KeyedWrites(self._key_maps, connection)
                keyed.begin()
                for operation in writes.batched(number):
                    keyed.apply(operation)
                shard.note_applied(connection, number, sequence)
                if not self._has_log:
                    shard.forget_applied(connection, number, sequence)  # No checkpoint does it.
                with keyed.committing():
                    duck.execute(connection, "COMMIT")

    def _query(self, sql: str, parameters: Parameters) -> list[Row]:
        return self._memory.run_small(partial(self._read, sql, parameters))

    def _read(self, sql: str, parameters: Parameters) -> list[Row]:
        with self._key_maps.connect() as connection:
            return duck.rows(connection, sql, parameters)
