"""The memory budget manages an instance's `memory_limit`, and a reserve beyond it for work that must not fail.

DuckDB has one pool for everything, and any allocation fails while it is full. A commit, rollback, flush, replay or
checkpoint therefore runs inside `reserve()`, which raises DuckDB's limit if memory is short. Queries can use that
memory too, so a watchdog keeps half of it free by canceling the largest ones. If no query is the cause, it raises the
limit further and logs a warning. The limit is lowered again when the last reservation ends. While statements compete
for a full pool, the watchdog keeps a reserve all the time, so that small statements and logins get through.

DuckDB cannot evict the blocks of an index that it has loaded. Indexes beyond half of the limit are therefore not
charged to it, so that queries still run, and `check_load` stops their growth.

The budget makes running out of memory unlikely, not impossible: `storage/supervisor.py` handles what remains.
"""

from __future__ import annotations

import math
import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from itertools import pairwise
from typing import Any

from ..errors import Error, OperationalError, QueryCanceledError
from ..interruption import Running, watchdog
from ..lazy import dataclass, logger
from ..threads import start_thread
from ..types import quote_string
from . import duck
from .error_monitor import OUT_OF_MEMORY, error_monitor

log = logger("duckraft.memory")


SHORT_RESERVE_BYTES, LONG_RESERVE_BYTES = 64 << 20, 256 << 20
"""These are the minimum reserves for a commit or flush, and for a checkpoint or any work beyond `_LONG_S`."""
_RESERVE_SHARE = 8
"""A large limit has a reserve of this fraction. With DuckDB's default limit, both together are 90 % of the RAM."""
_LONG_S = 0.03
_POLL_S = 0.01
_FRESH_S = 0.05
"""A measurement takes 0.5 ms, so short reservations share one for this long."""
_PRESSURE_S = 10.0
"""After a statement has run out of memory, the pool may be full at any instant for this long, whatever was measured."""
_GROWTH_BYTES_PER_S = 500e6
"""A query can fill about this much memory per second of CPU time."""
_CANCEL_PAUSE_S = 0.03
_MIN_VICTIM_SHARE = 64
"""A statement that cannot hold this fraction of the limit is never canceled: an idle result may have the memory."""
_WARN_PAUSE_S = 60.0
_ATTEMPTS = 6
_SAMPLES = 200
_ENTRY_BYTES = 16
"""An index needs about this much per row: 9 bytes for consecutive integers, and 46 for random UUIDs."""
_LARGE_INDEX_SHARE = 16
_DELETE_INDEX_SHARE = 4

_CACHE_TAGS = frozenset({"BASE_TABLE", "EXTERNAL_FILE_CACHE", "METADATA", "OBJECT_CACHE", "OVERFLOW_STRINGS"})
_DATA_TAGS = frozenset({"ART_INDEX", "IN_MEMORY_TABLE", "TRANSACTION"})
_USAGE = "SELECT tag, memory_usage_bytes FROM system.main.duckdb_memory()"
_LIMIT = """SELECT coalesce(TRY(system.main.parse_formatted_bytes(?::VARCHAR)),
    TRY(system.main.parse_formatted_bytes(system.main.current_setting('memory_limit'))))"""


@dataclass(frozen=True, slots=True)
class Usage:
    """This is one measurement of the pool.

    `working_bytes` excludes caches. `unspillable_bytes` is the part of `query_bytes` that cannot go to disk.
    """

    at_s: float = -math.inf
    working_bytes: int = 0
    query_bytes: int = 0
    unspillable_bytes: int = 0
    index_bytes: int = 0


class MemoryBudget:
    """The budget is thread-safe, and does nothing until `attach`. `statements` returns the running statements."""

    def __init__(self, statements: Callable[[], Iterable[Running]] = tuple) -> None:
        self.setting: str | None = None
        """This is the limit as the user wrote it, or None for DuckDB's default."""
        self._statements = statements
        self._instance: duck.Connection | None = None
        self._connection: duck.Connection | None = None
        self._lock = threading.RLock()
        self._limit: tuple[int | None] | None = None
        """This caches the limit in bytes, once it has been read."""
        self._raised_bytes: int | None = None
        """This is DuckDB's limit while it is higher than the user's."""
        self._reservations: dict[object, tuple[float, int]] = {}
        """Each reservation has the time from which it counts as long, and its number of out-of-memory failures."""
        self._index_room_bytes = 0
        """The limit was last raised by this much for indexes."""
        self._samples = deque([Usage()], _SAMPLES)
        self._is_watched = False
        self._canceled_at_s = self._warned_at_s = -math.inf

    def attach(self, instance: duck.Connection | None, setting: str | None = None) -> None:
        """Start managing the memory limit of a DuckDB instance opened with `setting`. If `instance` is None, stop."""
        with self._lock:
            if self._connection is not None:
                self._connection.close()
            self._instance, self._connection, self.setting = instance, None, setting
            self._limit = self._raised_bytes = None
            self._samples.append(Usage())
        if instance is not None:  # This connection updates views and sequences after committed DDL.
            budget = weakref.proxy(self)  # The registry must not keep the instance alive through it.
            duck.set_memory_retry(instance, lambda work: budget.run_with_reserve(work))

    @property
    def limit_bytes(self) -> int | None:
        """Return the user's limit, or None if there is none. Raises errors.Error."""
        if (known := self._limit) is None:
            with self._lock:
                if self._instance is None:
                    return None
                known = self._limit = self._limit or (self._rows(_LIMIT, [self.setting])[0][0],)
        return known[0]

    def set_limit(self, setting: str | None) -> None:
        """Change the user's `memory_limit`, or restore DuckDB's default if `setting` is None. Raises errors.Error."""
        with self._lock:
            self._rows(_set_sql(setting))
            self.setting, self._limit, self._raised_bytes = setting, None, None
            self.adjust()

    @contextmanager
    def reserve(self, *, is_long: bool = False, failures: int = 0) -> Iterator[None]:
        """Keep memory free inside the block, raising DuckDB's limit or canceling large queries if necessary.

        Each of `failures` doubles the reserve. This never raises.
        """
        token, now_s = object(), time.monotonic()
        try:
            with self._lock:
                self._reservations[token] = (now_s if is_long or failures else now_s + _LONG_S, failures)
                if self._instance is not None:
                    self._adjust(_FRESH_S)
                    if len(self._reservations) == 1:
                        with suppress(OperationalError):
                            watchdog.watch(self, now_s + (_POLL_S if is_long else _LONG_S))
            yield
        finally:
            with self._lock:
                self._reservations.pop(token, None)
                if not self._reservations:
                    watchdog.forget(self)
                    if self._raised_bytes is not None:
                        self.adjust(_POLL_S)

    def reserve_for_delete(self) -> AbstractContextManager[None]:
        """Return a context manager that reserves memory for a DELETE if indexes take over a quarter of the limit.

        DuckDB also indexes the keys that a transaction deletes.
        """
        limit = self._limit and self._limit[0]
        is_large = limit and self._samples[-1].index_bytes > limit // _DELETE_INDEX_SHARE
        return self.reserve(is_long=True) if is_large else nullcontext()

    def run_with_reserve[T](self, work: Callable[[], T]) -> T:
        """Return `work()`, run with extra memory reserved. If it runs out, double the reserve and retry.

        It gets six attempts, so it must be repeatable. Raises errors.Error.
        """
        failures = 0
        while True:
            try:
                with self.reserve(failures=failures):
                    return work()
            except OperationalError as error:
                failures += 1
                is_canceled = isinstance(error, QueryCanceledError)
                if error.sqlstate != OUT_OF_MEMORY or is_canceled or failures == _ATTEMPTS:
                    raise

    def run_small[T](self, work: Callable[[], T]) -> T:
        """Run small, repeatable work, and retry it in a memory reserve only if it runs out of memory."""
        try:
            return work()
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY or isinstance(error, QueryCanceledError):
                raise
        return self.run_with_reserve(work)

    def adjust(self, age_s: float = 0.0) -> bool:
        """Update DuckDB's limit, as after running out of memory. Return whether it has risen for indexes.

        `age_s` is the maximum age of a measurement. While statements compete, this is left to the watchdog.
        """
        if self._is_watched and self._is_contended():
            return False
        with self._lock:
            before_bytes = self._index_room_bytes
            if not self._adjust(age_s):
                self.expire()
            return self._index_room_bytes > before_bytes

    @property
    def indexes_exceed_limit(self) -> bool:
        """Return whether indexes exceeded the limit when they were last measured."""
        limit = self._limit and self._limit[0]
        return bool(limit and self._samples[-1].index_bytes > limit)

    def is_filled_by_queries(self) -> bool:
        """Return whether queries leave so little memory that optional work could make one fail. Raises errors.Error."""
        limit = self.limit_bytes
        with self._lock:
            usage = self._measure(_FRESH_S)
        return limit is not None and usage.query_bytes > max(limit // 2, limit - SHORT_RESERVE_BYTES)

    def check_load(self, table: str, rows: Callable[[], int]) -> None:
        """Raise OperationalError (53200) if indexes already exceed `memory_limit` and this table's index is large.

        `rows` counts the table's indexed rows.
        """
        limit = self.limit_bytes
        if not self._is_watched:  # Otherwise the measurement is fresh.
            with self._lock, suppress(Error):
                self._measure(_FRESH_S)
        index_bytes = self._samples[-1].index_bytes
        if limit is not None and index_bytes > limit and rows() * _ENTRY_BYTES > limit // _LARGE_INDEX_SHARE:
            raise OperationalError(
                f'out of memory: cannot load more rows into table "{table}" because indexes have outgrown '
                "memory_limit",
                sqlstate=OUT_OF_MEMORY,
                detail=f"Indexes take {_format_mb(index_bytes)} of memory, and the limit is {_format_mb(limit)}.",
                hint="Run REWRITE, after which the table's keys and indexes need not fit in memory. The table can "
                "still be read, truncated and dropped.",
            )

    def expire(self) -> None:
        """Start the background thread that keeps adjusting DuckDB's memory limit, unless it is already running.

        This is called when a reservation lasts long, or the limit could not be lowered.
        """
        # The shared watchdog must not wait for the lock, and a second thread would do no harm.
        if not self._is_watched:
            self._is_watched = True
            try:
                start_thread(self._watch, name="duckraft-memory")
            except OperationalError:
                self._is_watched = False

    def _watch(self) -> None:
        """Keep adjusting DuckDB's memory limit in a background thread, until it is settled and nothing is reserved."""
        while True:
            with self._lock:
                began_s = time.monotonic()
                if self._adjust(_POLL_S / 2, may_spill=True) and not self._reservations:
                    self._is_watched = False
                    return
            # Commits wait for the lock while DuckDB spills, so they get as much time again.
            time.sleep(min(max(_POLL_S, time.monotonic() - began_s, self._headroom_s()), _FRESH_S))

    def _headroom_s(self) -> float:
        """Return how long queries on all cores would take to fill the memory that no reserve needs."""
        limit = (self._limit and self._limit[0]) or 0
        reserve = max(LONG_RESERVE_BYTES, limit // _RESERVE_SHARE)
        return (limit - reserve - self._samples[-1].working_bytes) / (
            _GROWTH_BYTES_PER_S * (os.cpu_count() or 1)
        )

    def _adjust(self, age_s: float, *, may_spill: bool = False) -> bool:
        """Set DuckDB's memory limit for the current reservations. Return False if this has to be repeated soon."""
        is_contended = self._is_contended()
        try:
            if (limit := self.limit_bytes) is None:
                return True
            if not (self._reservations or is_contended):
                return self._restore(limit, age_s)
            self._maintain_reserve(limit, age_s, may_spill=may_spill)
        except Error as error:  # Even SET needs 2 kB. Any other error is the supervisor's concern.
            return error.sqlstate != OUT_OF_MEMORY or not any(self._statements())
        return not is_contended

    def _is_contended(self) -> bool:
        """Return whether several statements are running, and memory has run out in the last ten seconds."""
        return self._is_under_pressure and sum(1 for _ in self._statements()) > 1

    @property
    def _is_under_pressure(self) -> bool:
        """Return whether DuckDB ran out of memory, or a statement was canceled to free some, in the last 10 s."""
        return time.monotonic() - max(error_monitor.out_of_memory_at_s, self._canceled_at_s) < _PRESSURE_S

    def _maintain_reserve(self, limit: int, age_s: float, *, may_spill: bool) -> None:
        """Keep the reserve free by raising DuckDB's memory limit, and by spilling or canceling queries that use it."""
        now_s, reservations = time.monotonic(), self._reservations.values()
        is_long = any(long_at_s <= now_s for long_at_s, _ in reservations)
        failures = max((count for _, count in reservations), default=0)
        least = LONG_RESERVE_BYTES if is_long else SHORT_RESERVE_BYTES
        reserve = max(least, limit // _RESERVE_SHARE) << failures
        if failures or self._is_under_pressure:
            # First, since measuring needs memory too. Competing statements may have taken one reserve already.
            self._raise_to(
                limit + reserve + (SHORT_RESERVE_BYTES if reservations and self._is_watched else 0)
            )
        usage = self._measure(age_s)
        if self._raised_bytes is None and usage.working_bytes + reserve <= limit:
            return
        base = _base_limit(limit, usage)
        self._raise_to(base + reserve)
        level = base + reserve // 2
        # A short reservation is over before a test would help, and the test itself might fail it.
        is_tested = usage.working_bytes > level and may_spill and (is_long or not reservations)
        fits = usage.working_bytes <= level or (
            is_tested and usage.unspillable_bytes <= base and self._can_evict_to(level)
        )
        is_excess = usage.unspillable_bytes > base or (
            not fits and (is_tested or usage.working_bytes > base + 2 * reserve)
        )
        is_relieved = is_excess and self._cancel_largest(limit, usage)
        if fits and not reservations and self._raised_bytes != base + reserve:
            self._set(base + reserve)
        elif reservations and not fits:
            # Queries that are slow to stop must not drive the limit up for good.
            most_bytes = base + 2 * max(reserve, LONG_RESERVE_BYTES) if self._is_under_pressure else math.inf
            surplus_bytes = int(max(0, usage.query_bytes - most_bytes))
            self._raise_to(usage.working_bytes - surplus_bytes + reserve)
            if is_excess and not is_relieved:
                self._warn(limit, "a commit, checkpoint or WAL replay needs more")

    def _restore(self, limit: int, age_s: float) -> bool:
        """Lower DuckDB's limit to the user's, plus room for large indexes, canceling queries that prevent it.

        Return False if this has to be repeated soon.
        """
        base = _base_limit(limit, usage := self._measure(age_s))
        wanted, self._index_room_bytes = None if base == limit else base, base - limit
        if wanted is not None:
            self._warn(
                limit,
                f"indexes take {_format_mb(usage.index_bytes)}, and cannot be evicted; see HELP REWRITE",
            )
        if wanted == self._raised_bytes:
            return True
        try:
            self._set(wanted)
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY:
                raise
            if _base_limit(limit, usage := self._measure(0.0)) > base:
                return False
            if self._cancel_largest(limit, usage):
                return False
            self._warn(limit, "open transactions and results hold more")
        return True

    def _raise_to(self, size_bytes: int) -> None:
        """Raise DuckDB's memory limit to this size, unless it has already been raised that far."""
        if size_bytes > (self._raised_bytes or 0):
            self._set(size_bytes)

    def _set(self, raised_bytes: int | None) -> None:
        """Set DuckDB's memory limit to `raised_bytes`, or back to the user's setting if that is None."""
        self._rows(_set_sql(self.setting if raised_bytes is None else f"{raised_bytes} bytes"))
        self._raised_bytes = raised_bytes

    def _can_evict_to(self, size_bytes: int) -> bool:
        """Return whether DuckDB can spill down to this size, by briefly setting it as the limit."""
        try:
            self._rows(f"{_set_sql(f'{size_bytes} bytes')}; {_set_sql(f'{self._raised_bytes} bytes')}")
        except OperationalError:
            self._set(self._raised_bytes)
            return False
        return True

    def _measure(self, age_s: float) -> Usage:
        """Return DuckDB's memory usage, taking a new sample if the last one is at least `age_s` old."""
        now_s = time.monotonic()
        if now_s - self._samples[-1].at_s >= age_s and self._instance is not None:
            tags: dict[str, int] = dict(self._rows(_USAGE))
            working = {tag: size for tag, size in tags.items() if tag not in _CACHE_TAGS}
            query_bytes = sum(size for tag, size in working.items() if tag not in _DATA_TAGS)
            self._samples.append(
                Usage(now_s, sum(working.values()), query_bytes, tags["ALLOCATOR"], tags["ART_INDEX"])
            )
        return self._samples[-1]

    def _cancel_largest(self, limit: int, usage: Usage) -> bool:
        """Cancel the largest statements if queries hold over half the limit. Return whether memory will be freed."""
        statements = [statement for statement in self._statements() if statement.is_executing]
        if usage.query_bytes <= limit // 2 or not statements:
            return False
        victims = [statement for statement in statements if statement.error is None]
        # One at a time is too slow if many grow at once. The excess is taken to be spread evenly.
        wanted = max(1, len(statements) * (usage.query_bytes - limit) // usage.query_bytes)
        if time.monotonic() - self._canceled_at_s < _CANCEL_PAUSE_S:
            return True
        while len(statements) - len(victims) < wanted and (
            victim := choose_victim(victims, self._samples, limit // _MIN_VICTIM_SHARE)
        ):
            victims.remove(victim)
            victim.stop(_canceled())
            self._canceled_at_s = time.monotonic()
        return len(victims) < len(statements)

    def _warn(self, limit: int, reason: str) -> None:
        """Log why `memory_limit` is being exceeded, at most once a minute."""
        if time.monotonic() - self._warned_at_s >= _WARN_PAUSE_S:
            self._warned_at_s = time.monotonic()
            log.warning("exceeding memory_limit (%s): %s", _format_mb(limit), reason)

    def _rows(self, sql: str, parameters: Sequence[str | None] = ()) -> list[Any]:
        """Run SQL on the budget's own connection and return its rows, or none if no instance is attached."""
        if self._instance is None:
            return []
        connection = self._connection = self._connection or duck.cursor(self._instance)
        return duck.guarded(lambda: connection.execute(sql, parameters or None).fetchall())


def choose_victim(
    statements: Sequence[Running], samples: Sequence[Usage], least_bytes: int
) -> Running | None:
    """Guess which statement holds the most memory, since DuckDB counts only the total.

    A statement holds no more than its CPU time could fill, or than the total has grown since it began. Among those with
    a high bound the youngest is chosen, as the older ones were running before the growth. Return None if all are below
    `least_bytes`.
    """
    rises = [(after.at_s, after.query_bytes - before.query_bytes) for before, after in pairwise(samples)]

    def most_bytes(statement: Running) -> float:
        grown = sum(rise for at_s, rise in rises if rise > 0 and at_s >= statement.began_s)
        if statement.began_s < samples[0].at_s:
            grown += samples[0].query_bytes
        return min(grown, samples[-1].query_bytes, statement.cpu_s * _GROWTH_BYTES_PER_S)

    bounds = {statement: most_bytes(statement) for statement in statements}
    if (most := max(bounds.values(), default=-1)) < least_bytes:
        return None
    return max(
        (statement for statement in statements if 2 * bounds[statement] >= most),
        key=lambda statement: statement.began_s,
    )


def _canceled() -> QueryCanceledError:
    """Return the out-of-memory error (53200) for a statement that was canceled to free memory for others."""
    return QueryCanceledError(
        "out of memory: the statement was canceled to keep room for others",
        sqlstate=OUT_OF_MEMORY,
        hint="Run fewer large queries at the same time, or increase memory_limit.",
    )


def _base_limit(limit: int, usage: Usage) -> int:
    """Return a limit that leaves statements half of the user's limit, however large the indexes are."""
    return max(limit, usage.index_bytes + limit // 2)


def _set_sql(setting: str | None) -> str:
    """Return the statement that sets DuckDB's global `memory_limit`, or that resets it if `setting` is None."""
    return (
        "RESET GLOBAL memory_limit"
        if setting is None
        else f"SET GLOBAL memory_limit = {quote_string(setting)}"
    )


def _format_mb(size_bytes: int) -> str:
    """Format a number of bytes in whole megabytes, such as `1,500 MB`."""
    return f"{size_bytes / 1e6:,.0f} MB"
