"""The flusher moves pending rows into DuckDB in the background, so that overlays stay small and end after the writes.

It skips a shard that a checkpoint or a compaction step has pinned. A failed flush loses nothing and is tried again; the
statements that need the rows in DuckDB report the error. Between flushes, it fills the extent caches. Its thread ends
when there is nothing to do, so an idle database has none.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..lazy import logger
from ..threads import start_thread
from .flush_reason import FlushReason

if TYPE_CHECKING:
    from .memtable import Memtable
    from .store import ShardStore

log = logger("duckraft.flusher")

PERIOD_S = 2.0
"""Memtables are flushed this often, unless a query has done so meanwhile. One that grows large is flushed at once."""
_CPU_SHARE = 0.2
"""The period is extended if flushes by age would take more than this share of a processor."""
_MAX_PERIOD_S = 10.0


class Flusher:
    """A `Flusher` serves the shards of one database. It is thread-safe."""

    def __init__(self, stores: Mapping[int, ShardStore]) -> None:
        self._stores = stores
        self._lock = threading.Lock()
        self._woken = threading.Event()
        self._is_closed = False
        self._thread: threading.Thread | None = None

    @property
    def is_active(self) -> bool:
        """Return whether rows were written within about the last period, or extents are being copied."""
        return self._thread is not None

    def note_write(self, memtable: Memtable) -> None:
        """Schedule the flush of a memtable that a commit has added to. This never raises."""
        self._start()
        if memtable.is_large:
            self._woken.set()

    def wake(self) -> None:
        """Have the extent caches filled. This never raises."""
        self._start()
        self._woken.set()

    def _start(self) -> None:
        """Start the thread unless it is running."""
        with self._lock:
            if self._thread is None and not self._is_closed:
                with suppress(OperationalError):  # If no thread can start, the next call retries.
                    self._thread = start_thread(self._run, name="duckraft-flusher", daemon=True)

    def close(self) -> None:
        """End the thread, after any flush that it has begun."""
        with self._lock:
            self._is_closed, thread = True, self._thread
        self._woken.set()
        if thread is not None:
            thread.join()

    def _run(self) -> None:
        """Flush by age and by size, until nothing is pending or the database closes."""
        due_s, flushes = time.monotonic() + PERIOD_S, self._count_query_flushes()
        while self._has_work():
            if not self._fill_extent():
                self._woken.wait(due_s - time.monotonic())
            self._woken.clear()
            is_due, began_s = time.monotonic() >= due_s, time.thread_time()
            latest = self._count_query_flushes()
            for number, store in list(self._stores.items()):
                # Another flush would spoil the one that queued queries are about to share.
                is_old = is_due and latest.get(number, 0) == flushes.get(number, 0)
                if not self._is_closed and (is_old or store.memtable.is_large):
                    _flush(store)
            if is_due:
                budgeted_s = min((time.thread_time() - began_s) / _CPU_SHARE, _MAX_PERIOD_S)
                due_s, flushes = time.monotonic() + max(PERIOD_S, budgeted_s), latest

    def _fill_extent(self) -> bool:
        """Copy one range of rows that is due, so that a flush waits for no more. Return whether there was one."""
        stores = list(self._stores.values())
        due = [store for store in stores if store.extents.is_due and not store.supervisor.is_down]
        if due:
            with _logging_errors("fill the extent cache of", due[0]):
                due[0].extents.fill()
        return bool(due)

    def _count_query_flushes(self) -> dict[int, int]:
        """Return how often queries have flushed each shard."""
        return {
            number: store.memtable.flushes[FlushReason.QUERY] for number, store in list(self._stores.items())
        }

    def _has_work(self) -> bool:
        """Return whether rows are pending or an extent is due. Otherwise the next write starts a new thread."""
        with self._lock:
            stores = list(self._stores.values())
            if self._is_closed or all(
                store.memtable.is_empty and not store.extents.is_due for store in stores
            ):
                self._thread = None
            return self._thread is not None


def _flush(store: ShardStore) -> None:
    """Flush a shard's memtable, unless it is pinned or DuckDB is being restarted. This never raises."""
    memtable, tables = store.memtable, store.memtable.tables
    with _logging_errors("flush", store):
        store.supervisor.check()
        memtable.flush(FlushReason.SIZE if memtable.is_large else FlushReason.AGE, waits=False)
        for maps in filter(None, map(store.key_maps.of, tables)):
            store.rows.follow(maps)


@contextmanager
def _logging_errors(action: str, store: ShardStore) -> Iterator[None]:
    """Log and suppress whatever the block raises."""
    try:
        yield
    except Error as error:
        log.debug("could not %s shard %d: %s", action, store.number, error.message)
    except Exception:  # A bug must show in the log, rather than end all flushing.
        log.exception("could not %s shard %d", action, store.number)
