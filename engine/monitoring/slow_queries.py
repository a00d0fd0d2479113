"""The slow query log records statements that exceed a threshold, with diagnostic details.

Recent entries stay in memory for `duckraft.slow_queries`. All go to a JSON Lines file in the data directory and to the
logger `duckraft.slow_queries`.

Logging never blocks or fails a statement. A background thread writes the entries, and those dropped by overload or a
full disk count as lost. A multi-shard query is profiled only after one of the same shape was slow, because profiling
all would cost several percent.

`monitor.py` supplies the durations, and `gateway/settings/setting_macros.py` the settings.
"""

from __future__ import annotations

import queue
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from reprlib import Repr

from ..access.masking import MASK, is_secret_free
from ..cache import BoundedCache
from ..disk.json_lines import JsonLines
from ..errors import OperationalError
from ..lazy import dataclass, logger
from ..parser.fingerprint import fingerprint
from ..planner.costs import Costs
from ..planner.tier import Tier
from ..threads import start_thread
from .execution import Execution
from .shapes import MAX_TEXT_LENGTH, shape_of

log = logger("duckraft.slow_queries")

FILE = "slow_queries.jsonl"
FILES = 5
"""This many rotated files are retained."""
MAX_BYTES = 16 * 1024 * 1024
MAX_RECENT_ENTRIES = 500

DEFAULT_THRESHOLD_S = 1.0

_MAX_LOGGED_LENGTH = 10_000
_MAX_QUEUED = 1000
_MAX_SHAPES = 1000
_CLOSE_S = 5.0
"""Shutdown waits at most this long for a stalled disk."""

_short = Repr()
_short.maxtuple = _short.maxlist = _short.maxdict = 50
_short.maxstring = _short.maxother = _short.maxlong = 200


@dataclass(frozen=True, slots=True)
class SlowQuery:
    """This is a row of `duckraft.slow_queries`.

    - `wait_ms` is the time spent waiting for locks.
    - `parameters` is abbreviated, or None if absent or masked. Statements that may contain secrets are always masked.
    - `plan` is in EXPLAIN ANALYZE format, or None if the statement is not a query.
    - `shards_ms` sums the work of all threads per shard, where that was measured separately.
    - `error` is the SQLSTATE if the statement failed.
    """

    finished_at: datetime
    session: str
    user_name: str | None
    duration_ms: float
    wait_ms: float
    rows: int
    statement: str
    parameters: str | None
    plan: str | None
    shards_ms: dict[int, float]
    error: str | None


class SlowQueries:
    """`SlowQueries` is the thread-safe slow query log.

    `directory` is the data directory, or None for an in-memory database. `node_of` is passed to `explain`. A
    `threshold_s` of infinity disables the log. `masks_values` omits values from statements, parameters and plans.
    """

    def __init__(self, directory: Path | None, node_of: Callable[[int], str]) -> None:
        self.threshold_s = DEFAULT_THRESHOLD_S
        self.masks_values = False
        self.count = 0
        self.lost = 0
        """This counts the entries that did not reach the file or the logger."""
        self._shapes: BoundedCache[str, None] = BoundedCache(_MAX_SHAPES)
        """These are the `_shape_key` keys of recent slow statements."""
        self._node_of = node_of
        self._file = None if directory is None else JsonLines(directory / FILE, MAX_BYTES, FILES)
        self._last: deque[SlowQuery] = deque(maxlen=MAX_RECENT_ENTRIES)
        self._waiting: queue.SimpleQueue[SlowQuery | None] = queue.SimpleQueue()
        self._writer: threading.Thread | None = None
        self._starting = threading.Lock()

    def entries(self) -> list[SlowQuery]:
        """Return the recent entries, oldest first."""
        return list(self._last)

    def was_slow(self, statement: str) -> bool:
        """Return whether this statement, with any literal values, was slow recently."""
        return bool(self._shapes) and _shape_key(statement) in self._shapes

    def add(self, execution: Execution) -> None:
        """Log a slow statement."""
        self._shapes[_shape_key(execution.statement)] = None
        entry = self._entry(execution)
        self.count += 1
        self._last.append(entry)
        if self._waiting.qsize() >= _MAX_QUEUED:
            self.lost += 1
            return
        self._waiting.put(entry)
        if self._writer is None and self._starting.acquire(blocking=False):
            try:
                self._writer = start_thread(self._write, name="duckraft-slow-queries", daemon=True)
            except OperationalError:  # Do not fail a finished statement. The next slow one retries.
                self._starting.release()

    def close(self) -> None:
        """Flush the queued entries and stop the writer."""
        if self._writer is not None:
            self._waiting.put(None)
            self._writer.join(_CLOSE_S)

    def _entry(self, execution: Execution) -> SlowQuery:
        """Build the slow query log entry for an execution, with values masked if that is enabled."""
        statement = shape_of(execution.statement).statement if self.masks_values else execution.statement
        costs = _costs(execution)
        shows_parameters = (
            execution.parameters is not None and not self.masks_values and is_secret_free(execution.statement)
        )
        return SlowQuery(
            datetime.fromtimestamp(execution.finished_at, UTC),
            execution.session,
            execution.user or None,
            round(execution.duration_s * 1000, 3),
            round(execution.waited_s * 1000, 3),
            execution.rows,
            statement[:_MAX_LOGGED_LENGTH],
            _short.repr(execution.parameters) if shows_parameters else None,
            self._plan_text(execution, costs),
            _shards_ms(execution, costs),
            execution.error or None,
        )

    def _plan_text(self, execution: Execution, costs: Costs) -> str | None:
        """Return the plan in EXPLAIN ANALYZE format, or only its tier if there is no plan or values are masked."""
        # Imported lazily: most databases start without slow queries.
        from ..planner.explain import TIERS, explain

        if execution.plan is None or self.masks_values or MASK in execution.statement:
            return None if execution.tier is None else TIERS[execution.tier]
        return "\n".join(explain(execution.plan, execution.statement, self._node_of, costs))[
            :_MAX_LOGGED_LENGTH
        ]

    def _write(self) -> None:
        """Write queued entries to the logger and the log file until `close`. This is the writer thread's loop."""
        has_warned = False
        while (entry := self._waiting.get()) is not None:
            log.info("%.0f ms: %s", entry.duration_ms, entry.statement)
            if self._file is None:
                continue
            try:
                self._file.append(
                    asdict(entry) | {"finished_at": entry.finished_at.isoformat()}, durable=False
                )
                has_warned = False
            except OSError as error:
                self.lost += 1
                if not has_warned:
                    log.warning("could not write %s: %s", FILE, error.strerror)
                has_warned = True


def _shape_key(statement: str) -> str:
    """Return a cheap key for a statement's shape: its fingerprint or, failing that, its truncated text."""
    found = fingerprint(statement[:MAX_TEXT_LENGTH])
    return statement[:MAX_TEXT_LENGTH] if found is None else found[0]


def _costs(execution: Execution) -> Costs:
    """Return a statement's costs, including its planning and execution time."""
    planning_ms, duration_ms = execution.planning_s * 1000, execution.duration_s * 1000
    measured = Costs(0, 0, 0, execution.costs) if execution.measure is None else execution.measure()
    return replace(
        measured, rows=execution.rows, planning_ms=planning_ms, execution_ms=max(duration_ms - planning_ms, 0)
    )


def _shards_ms(execution: Execution, costs: Costs) -> dict[int, float]:
    """Return the milliseconds of work per database shard."""
    if execution.tier is Tier.ROUTE:
        return dict.fromkeys(execution.shards, round(execution.duration_s * 1000, 3))
    found: dict[int, float] = {}
    for name, shards in costs.fragments.items():
        for shard, cost in shards.items():
            place = execution.place(name, shard)
            found[place] = found.get(place, 0.0) + cost.work_ms
    return {shard: round(work_ms, 3) for shard, work_ms in sorted(found.items())}
