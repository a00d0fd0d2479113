"""Compaction runs on a throttled background thread, and at once for VACUUM and OPTIMIZE TABLE.

The thread begins with a write, and ends when no shard has changed since its last pass, so an idle database has none.

Rewriting a large run takes minutes, in which the other shards would collect unsorted rows that every query reads. They
therefore get *interim* rounds between its steps, which leave any long work for their own turn.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...errors import Error, OperationalError, as_error
from ...interruption import CancellableLock
from ...lazy import dataclass, logger
from ...threads import start_thread
from ..flush_reason import FlushReason

if TYPE_CHECKING:
    from ...catalog.model import Catalog
    from ..store import ShardStore
    from .rounds import ShardHistory
    from .row_groups import ShardTable
    from .steps import Shards

log = logger("duckraft.compaction")

PERIOD_S = 5.0
"""The time from a write to the first pass over the shards, and at least between two passes."""
MAX_WAIT_S = 5.0
"""A round yields to a snapshot that stays open for this long."""
_MIN_WAIT_S = 0.25
_STEP_SLEEP_FACTOR, _SURVEY_SLEEP_FACTOR = 3, 9
"""After a step, and after measuring the tables in a pass, the thread sleeps for these multiples of the time taken."""
_MAX_SLEEP_S = 60.0
"""This is also the pause after an error or a restart of DuckDB, which a checkpoint may have caused."""
_POLL_S, _POLL_SHARE = 0.002, 0.2
_UNCOMPRESSED_ROWS = 1024
"""So many scattered deletes cost a scan about a millisecond."""
_OVERLAYS_PER_CHECKPOINT = 32
"""Distributed queries never flush, so they show their demand by this many overlays."""


@dataclass(frozen=True, slots=True)
class Request:
    """A `Request` names the tables of a VACUUM or OPTIMIZE TABLE. `report` receives the progress, from 0 to 1."""

    tables: Collection[tuple[str, str]]
    sorts_all: bool = False
    report: Callable[[float], None] = lambda _: None

    def part(self, index: int, count: int) -> Request:
        """Return a copy of the request that reports its progress as part `index` of `count` equal parts."""
        return Request(self.tables, self.sorts_all, lambda done: self.report((index + done) / count))


@dataclass(slots=True)
class _VacuumLock:
    """A `_VacuumLock` lets a request end a shard's automatic round.

    Two concurrent merges would take each other's rows and leave two runs. The request that compacts the shard holds
    `lock`. `changes` counts the starts and ends of requests, so it is odd while one runs.
    """

    lock: CancellableLock
    changes: int = 0

    @contextmanager
    def requested(self) -> Iterator[None]:
        """Reserve the shard for one VACUUM or OPTIMIZE TABLE, which makes any automatic round stop."""
        with self.lock:
            self.changes += 1
            try:
                yield
            finally:
                self.changes += 1


class Compactor:
    """A `Compactor` runs the compaction of one database. It is thread-safe."""

    def __init__(self, shards: Shards, catalog: Callable[[], Catalog]) -> None:
        self.moved_rows = 0
        self.rounds = {"done": 0, "yielded": 0, "failed": 0}
        self.busy_s = 0.0
        """This is the total duration of all steps."""
        self._catalog = catalog
        self._shards = shards
        self._lock = threading.Lock()
        self._stepping = CancellableLock()
        self._vacuum_locks: dict[int, _VacuumLock] = {}
        self._closing = threading.Event()
        self._thread: threading.Thread | None = None
        self._changed: set[int] = set()
        self._histories: dict[int, ShardHistory] = {}
        self._survey_s = 0.0

    def wake(self, number: int) -> None:
        """Queue a shard for background compaction, starting the thread if needed. This never raises."""
        if number in self._changed and self._thread is not None:
            return
        with self._lock, suppress(OperationalError):  # If no thread can start, the next call retries.
            self._changed.add(number)
            if self._thread is None and not self._closing.is_set():
                self._thread = start_thread(self._run, name="duckraft-compactor", daemon=True)

    def wake_for_sorted(self) -> None:
        """Queue the shards with sorted tables for compaction, as they may be unsorted without a new write."""
        for table in self._catalog().tables.values():
            for number in table.shard_numbers if table.sort_key else ():
                self.wake(number)

    def close(self) -> None:
        """Stop the background compaction thread, and wait for its current step to end."""
        with self._lock:
            self._closing.set()
            thread = self._thread
        if thread is not None:
            thread.join()

    def vacuum(self, request: Request) -> list[str]:
        """Compact tables now, and return why any were skipped. Raises errors.Error."""
        from .rounds import ShardHistory

        catalog, reasons = self._catalog(), list[str]()
        homes = {
            home
            for key in catalog.tables.keys() & request.tables
            for home in catalog.tables[key].shard_numbers
        }
        for index, number in enumerate(sorted(homes)):
            store, history = self._shards.stores[number], ShardHistory()
            with self._vacuum_lock(number).requested():
                store.memtable.flush(FlushReason.COMPACTION)
                is_done = self._compact(store, history, request.part(index, len(homes)))
                self._histories.setdefault(number, ShardHistory()).learn_order(history)
            store.key_maps.prune()
            if not is_done:
                return [*reasons, "An open transaction or result, a backup or resharding is using a shard."]
            reasons += [_skip_reason(name, error) for name, error in history.refused.items()]
        return reasons

    def has_neglected(self, store: ShardStore) -> bool:
        """Return whether a shard was changed but never visited, and wastes much space. Raises errors.Error."""
        if store.number in self._histories or not (store.commits or store.key_maps.commits):
            return False
        from .policy import NEGLECTED
        from .row_groups import count_live, row_groups, tables_on

        with store.key_maps.connect() as connection:
            return any(
                NEGLECTED.is_due(
                    row_groups(connection, table.name), 1 - count_live(connection, table) / table.stored_rows
                )
                for table in tables_on(connection, store.number)
            )

    def _vacuum_lock(self, number: int) -> _VacuumLock:
        """Return the per-shard lock with which VACUUM preempts background compaction, creating it if needed."""
        return self._vacuum_locks.setdefault(number, _VacuumLock(CancellableLock()))

    def _run(self) -> None:
        """Compact the changed shards in throttled passes, until none has changed or the database closes."""
        sleep_s = 0.0
        while not self._closing.wait(max(PERIOD_S, min(sleep_s, _MAX_SLEEP_S))):
            with self._lock:
                changed, self._changed = self._changed, set()
                if not changed:
                    self._thread = None
                    return
            self._survey_s, failed = 0.0, self.rounds["failed"]
            for number in sorted(changed):
                if not self._visit(number):
                    self.wake(number)
            sleep_s = (
                _SURVEY_SLEEP_FACTOR * self._survey_s if failed == self.rounds["failed"] else _MAX_SLEEP_S
            )

    def _visit(self, number: int, *, is_interim: bool = False) -> bool:
        """Run background compaction on a shard, logging errors. Return False if it must be retried later."""
        from .rounds import ShardHistory  # Imported lazily: most short-lived databases never get here.

        supervisor = self._shards.supervisor
        store = self._shards.stores.get(number)
        if store is None or self._shards.failure is not None or self._closing.is_set():
            return True
        if supervisor.is_down or time.monotonic() - supervisor.restarted_at_s < _MAX_SLEEP_S:
            return False
        history = self._histories.setdefault(number, ShardHistory())
        known = set(history.refused)
        try:
            if store.memory.is_filled_by_queries():
                return False
            is_done = self._compact(store, history, None, is_interim=is_interim)
            self._compress_deletes(store, history)
            store.key_maps.build_large(is_stopped=self._closing.is_set)
            store.key_maps.prune(self._closing.is_set)
        except Exception as error:  # A bug must show in the log, rather than end all compaction.
            self.rounds["failed"] += 1
            failure = as_error(error)
            log.warning(
                "could not compact shard %d: %s", number, failure.message, exc_info=failure is not error
            )
            return False
        else:
            return is_done
        finally:
            for name in history.refused.keys() - known:
                log.warning("%s", _skip_reason(name, history.refused[name]))

    def _visit_others(self, number: int) -> float:
        """Give the changed shards but one an interim round, and return the seconds until the next is due.

        They stay queued for a full round. The round that is waiting gets at least half of the time.
        """
        with self._lock:
            others = sorted(self._changed - {number})
        began_s, surveyed_s = time.monotonic(), self._survey_s
        for other in others:
            self._visit(other, is_interim=True)
        survey_s, self._survey_s = self._survey_s - surveyed_s, surveyed_s
        return max(PERIOD_S, time.monotonic() - began_s, _SURVEY_SLEEP_FACTOR * survey_s)

    def _compress_deletes(self, store: ShardStore, history: ShardHistory) -> None:
        """Write a checkpoint if recent deletes slow the scans of a shard that is in demand. Raises errors.Error.

        For each vector with a deleted row, DuckDB compares 2,048 transaction IDs in every scan, until a checkpoint has
        turned them into a bitmap. That is a fifth of the time of an aggregate, after a minute of scattered upserts.
        """
        memtable, began_s = store.memtable, time.monotonic()
        demand = memtable.demanded_flushes + memtable.overlays // _OVERLAYS_PER_CHECKPOINT
        is_in_demand, history.demand = demand > history.demand, demand
        deleted_rows = memtable.deleted_rows
        if (
            is_in_demand
            and deleted_rows - history.compressed_rows >= _UNCOMPRESSED_ROWS
            and store.checkpoint()
        ):
            history.compressed_rows = deleted_rows
        self._survey_s += time.monotonic() - began_s

    def _compact(
        self, store: ShardStore, history: ShardHistory, request: Request | None, *, is_interim: bool = False
    ) -> bool:
        """Compact a shard's wasteful tables, and return False if the round gave way to other work.

        An automatic round, which has no `request`, sleeps between its steps.
        """
        from .policy import AUTOMATIC, COMPLETE, EAGER, INTERIM
        from .rounds import Round
        from .steps import ShardBusyError, ShardSteps

        def is_wanted(table: ShardTable) -> bool:
            interruption.check()
            if request is not None:
                return table.key in request.tables
            is_tiny = table.stored_rows < AUTOMATIC.small_groups
            return not (is_tiny or steps.is_resharded(table.name) or self._closing.is_set())

        vacuum_lock = self._vacuum_lock(store.number)
        changes = vacuum_lock.changes
        if request is None and changes % 2:
            return False
        steps = ShardSteps(self._shards, store)
        background = INTERIM if is_interim else AUTOMATIC
        policy = background if request is None else COMPLETE if request.sorts_all else EAGER
        round_ = Round(store, steps, policy, history)
        began_s = time.monotonic()
        tables = round_.tables_to_compact(is_wanted)
        self._survey_s += time.monotonic() - began_s
        if not tables:
            return True
        try:
            steps.wait_for_old_snapshots(partial(self._wait, MAX_WAIT_S))
            # Statements wait while a step does, so only a shard whose rounds keep yielding gets more patience.
            limit_s = MAX_WAIT_S if request else min(_MIN_WAIT_S * history.patience, MAX_WAIT_S)
            history.patience = 2 * limit_s / _MIN_WAIT_S
            moves = round_.compact(tables, partial(self._wait, limit_s))
            interim_at_s = time.monotonic() + PERIOD_S
            while (took_s := self._step(moves, lambda: vacuum_lock.changes == changes)) is not None:
                if request is not None:
                    request.report(round_.progress)
                    continue
                self._closing.wait(_STEP_SLEEP_FACTOR * took_s)
                if not is_interim and time.monotonic() >= interim_at_s:
                    interim_at_s = self._visit_others(store.number) + time.monotonic()
        except ShardBusyError:
            self.rounds["yielded"] += 1
            return False
        history.patience = 1
        is_done = vacuum_lock.changes == changes
        self.rounds["done" if is_done else "yielded"] += 1
        return is_done

    def _step(self, moves: Iterator[int], may_continue: Callable[[], bool]) -> float | None:
        """Run the next compaction step, and return its seconds, or None if the round is finished or preempted."""
        with self._stepping:
            began_s = time.monotonic()
            try:
                moved = next(moves, None) if may_continue() else None
            finally:
                self.busy_s += (took_s := time.monotonic() - began_s)
            self.moved_rows += moved or 0
        return None if moved is None else took_s

    def _wait(self, limit_s: float, is_ready: Callable[[], bool]) -> bool:
        """Poll `is_ready` with backoff. Return False if `limit_s` passes or the database closes first."""
        began_s = time.monotonic()
        while not self._closing.is_set():
            interruption.check()
            if is_ready():
                return True
            if (waited_s := time.monotonic() - began_s) >= limit_s:
                break
            self._closing.wait(min(_POLL_S + _POLL_SHARE * waited_s, _MIN_WAIT_S))
        return False


def _skip_reason(table: str, error: Error) -> str:
    """Describe why a table was skipped, without DuckDB's message, which may quote values."""
    return f"A constraint keeps the rows of {table} from being rewritten ({error.sqlstate})."
