"""The flusher moves pending rows into DuckDB in the background, so that overlays stay small and end after the writes.

It flushes by age, by size, and as soon as the overlays of a shard have cost queued queries as much as a flush. Between
bursts of writes, a saturated node therefore reads without an overlay, and any other flushes rarely. Such an *early*
flush helps only until the next commit, so there is none while commits come too fast for flushes to keep up.

It skips a shard that a checkpoint or a compaction step has pinned. A failed flush loses nothing and is tried again; the
statements that need the rows in DuckDB report the error. Between flushes, it fills the extent caches. Its thread ends
when a period leaves nothing to do, so an idle database has none.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..lazy import logger
from ..threads import start_thread
from .flush_reason import FlushReason

if TYPE_CHECKING:
    from .memtable import Memtable
    from .store import ShardStore
    from .write_set import TableKey

log = logger("duckraft.flusher")

PERIOD_S = 2.0
"""Memtables are flushed this often, unless a query has done so meanwhile. One that grows large is flushed at once."""
_CPU_SHARE = 0.2
"""The period is extended if flushes by age would take more than this share of a processor."""
_MAX_PERIOD_S = 10.0
_EARLY_CPU_SHARE, _BURST_S = 0.5, 0.5
"""Early flushes pause if one for each commit would take more than this share of a processor, over about this time."""
_SMOOTHING = 0.25
_DECAY = 0.97
"""Each period lowers the estimated time of an early flush, so that one is eventually tried again."""
_SHORT_FLUSH_S, _MAX_WAIT_S = 0.02, 0.05
"""Queries wait only for an early flush that is expected to be short, and for a limited time."""


class Flusher:
    """A `Flusher` serves the shards of one database. It is thread-safe."""

    def __init__(self, stores: Mapping[int, ShardStore]) -> None:
        self._stores = stores
        self._lock = threading.Lock()
        self._woken = threading.Event()
        self._is_closed = False
        self._thread: threading.Thread | None = None
        self._early: dict[int, threading.Event] = {}
        """These shards are to be flushed now. Each event is set when that has been tried."""
        self._overlaid: set[TableKey] = set()
        """Queued queries have read the pending rows of these tables in this period. Only their commits count."""
        self._early_flush_s = 0.0
        """This estimates the CPU time of an early flush of one shard, including its key maps and extents."""
        self._paused_until_s = 0.0

    @property
    def is_active(self) -> bool:
        """Return whether rows were written within about the last period, or extents are being copied."""
        return self._thread is not None

    def note_write(self, memtable: Memtable, tables: Collection[TableKey]) -> None:
        """Schedule the flush of a memtable to which a commit has added rows of some tables. This never raises."""
        self._start()
        if memtable.is_large:
            self._woken.set()
        if not self._overlaid.isdisjoint(tables):
            now_s, pause_s = time.monotonic(), self._early_flush_s / _EARLY_CPU_SHARE
            until_s = max(self._paused_until_s, now_s - _BURST_S) + pause_s
            # However many commits there were, one flush of each shard catches up with them.
            self._paused_until_s = min(until_s, now_s + max(_BURST_S, len(self._stores) * pause_s))

    def note_overlay(self, table: TableKey, number: int, cost_s: float) -> None:
        """Charge a shard for the time that the overlay of a table has added to a query. This never raises."""
        self._overlaid.add(table)
        if time.monotonic() < self._paused_until_s:
            return
        memtable = self._stores[number].memtable
        memtable.overlay_s += cost_s
        if memtable.overlay_s >= memtable.flush_s:
            with self._lock:
                if self._thread is not None:
                    self._early.setdefault(number, threading.Event())
                    self._woken.set()

    def wait_for_early_flush(self, number: int) -> bool:
        """Wait briefly if a shard is about to be flushed, and return whether it was.

        An overlay would compete with the flush for a processor, and be repeated if the flush overtook it.
        """
        tried = self._early.get(number)
        if tried is None or self._stores[number].memtable.flush_s > _SHORT_FLUSH_S:
            return False
        tried.wait(_MAX_WAIT_S)
        return True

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
        """Flush when it is due, until nothing is pending at the end of a period, or the database closes."""
        due_s, flushes, is_due = time.monotonic() + PERIOD_S, self._count_demanded_flushes(), False
        while self._continues(may_end=is_due):
            if not (self._early or self._fill_extent()):
                self._woken.wait(due_s - time.monotonic())
            self._woken.clear()
            self._flush_early()
            is_due, began_s = time.monotonic() >= due_s, time.thread_time()
            latest = self._count_demanded_flushes()
            for number, store in list(self._stores.items()):
                # Another flush would spoil the one that queued queries are about to share.
                is_old = is_due and latest.get(number, 0) == flushes.get(number, 0)
                if not self._is_closed and (is_old or store.memtable.is_large):
                    _follow(
                        store, _flush(store, FlushReason.SIZE if store.memtable.is_large else FlushReason.AGE)
                    )
            if is_due:
                budgeted_s = min((time.thread_time() - began_s) / _CPU_SHARE, _MAX_PERIOD_S)
                due_s, flushes = time.monotonic() + max(PERIOD_S, budgeted_s), latest
                self._overlaid, self._early_flush_s = set(), _DECAY * self._early_flush_s

    def _flush_early(self) -> None:
        """Flush the shards whose overlays have become too costly. Queries are waiting, so the key maps come last."""
        began_s, flushed = time.thread_time(), []
        for number, tried in list(self._early.items()):
            if (store := self._stores.get(number)) is not None:
                flushed.append((store, _flush(store, FlushReason.OVERLAY)))
                store.memtable.overlay_s = 0.0  # After a failure, the next query must not ask again.
            del self._early[number]
            tried.set()
        for store, tables in flushed:
            _follow(store, tables)
        if flushed:
            self._early_flush_s = _updated(self._early_flush_s, (time.thread_time() - began_s) / len(flushed))

    def _fill_extent(self) -> bool:
        """Copy one range of rows that is due, so that a flush waits for no more. Return whether there was one."""
        stores = list(self._stores.values())
        due = [store for store in stores if store.extents.is_due and not store.supervisor.is_down]
        if due:
            with _logging_errors("fill the extent cache of", due[0]):
                due[0].extents.fill()
        return bool(due)

    def _count_demanded_flushes(self) -> dict[int, int]:
        """Return how often each shard has been flushed for the sake of queries."""
        return {number: store.memtable.demanded_flushes for number, store in list(self._stores.items())}

    def _continues(self, *, may_end: bool) -> bool:
        """Return whether the thread goes on. Otherwise the next write starts a new one.

        An early flush does not end it, or each of the following commits would wait for a thread to start.
        """
        with self._lock:
            stores = list(self._stores.values())
            if self._is_closed or (
                may_end and all(store.memtable.is_empty and not store.extents.is_due for store in stores)
            ):
                self._thread = None
                while self._early:
                    self._early.popitem()[1].set()
            return self._thread is not None


def _updated(estimate_s: float, took_s: float) -> float:
    """Return the estimated time of an early flush after another. One on cold caches must not cause a long pause."""
    return estimate_s + _SMOOTHING * min(took_s - estimate_s, max(2 * estimate_s, _SHORT_FLUSH_S))


def _flush(store: ShardStore, reason: FlushReason) -> Collection[TableKey]:
    """Flush a shard's memtable, unless it is pinned or DuckDB is restarting. Return its tables; never raise."""
    tables = store.memtable.tables
    with _logging_errors("flush", store):
        store.supervisor.check()
        store.memtable.flush(reason, waits=False)
    return tables


def _follow(store: ShardStore, tables: Collection[TableKey]) -> None:
    """Extend the key maps and extents of some tables over their flushed rows. This never raises."""
    with _logging_errors("extend the key maps of", store):
        store.supervisor.check()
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
