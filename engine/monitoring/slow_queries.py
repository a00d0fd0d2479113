"""The slow query log records statements that exceed a threshold, with diagnostic details.

Recent entries stay in memory for `duckraft.slow_queries`. All go to a JSON Lines file in the data directory and to the
logger `duckraft.slow_queries`.

Logging never blocks or fails a statement. A background thread writes the entries, and those dropped by overload or a
full disk count as lost. A multi-shard query is profiled only after one of the same shape was slow, because profiling
all would cost several percent.

`monitor.py` supplies the durations, and `gateway/setting_macros.py` the settings.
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

from ..access.masking import MASK, is_plain
from ..cache import BoundedCache
from ..errors import OperationalError
from ..lazy import dataclass, logger
from ..parser.fingerprint import fingerprint
from ..planner.costs import Costs
from ..planner.tier import Tier
from ..storage.json_lines import JsonLines
from ..threads import start_thread
from .execution import Execution
from .shapes import LONGEST_TEXT, shape_of

log = logger("duckraft.slow_queries")

FILE = "slow_queries.jsonl"
FILES = 5
"""This many rotated files are retained."""
MAX_BYTES = 16 * 1024 * 1024
REMEMBERED = 500

DEFAULT_THRESHOLD_S = 1.0

_LONGEST_TEXT = 10_000
_MOST_WAITING = 1000
_MOST_SHAPES = 1000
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
        self._shapes: BoundedCache[str, None] = BoundedCache(_MOST_SHAPES)
        """These are the `_shape_of` keys of recent slow statements."""
        self._node_of = node_of
        self._file = None if directory is None else JsonLines(directory / FILE, MAX_BYTES, FILES)
        self._last: deque[SlowQuery] = deque(maxlen=REMEMBERED)
        self._waiting: queue.SimpleQueue[SlowQuery | None] = queue.SimpleQueue()
        self._writer: threading.Thread | None = None
        self._starting = threading.Lock()

    def entries(self) -> list[SlowQuery]:
        """Return the recent entries, oldest first."""
        return list(self._last)

    def was_slow(self, statement: str) -> bool:
        """Return whether this statement, with any literal values, was slow recently."""
        return bool(self._shapes) and _shape_of(statement) in self._shapes

    def add(self, one: Execution) -> None:
        """Log a slow statement."""
        self._shapes[_shape_of(one.statement)] = None
        entry = self._entry(one)
        self.count += 1
        self._last.append(entry)
        if self._waiting.qsize() >= _MOST_WAITING:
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

    def _entry(self, one: Execution) -> SlowQuery:
        """Build the slow query log entry for an execution, with values masked if that is enabled."""
        statement = shape_of(one.statement).statement if self.masks_values else one.statement
        costs = _costs(one)
        shows_parameters = one.parameters is not None and not self.masks_values and is_plain(one.statement)
        return SlowQuery(
            datetime.fromtimestamp(one.finished_at, UTC),
            one.session,
            one.user or None,
            round(one.duration_s * 1000, 3),
            round(one.waited_s * 1000, 3),
            one.rows,
            statement[:_LONGEST_TEXT],
            _short.repr(one.parameters) if shows_parameters else None,
            self._explained(one, costs),
            _shards_ms(one, costs),
            one.error or None,
        )

    def _explained(self, one: Execution, costs: Costs) -> str | None:
        """Return the plan in EXPLAIN ANALYZE format, or only its tier if there is no plan or values are masked."""
        # Imported lazily: most databases start without slow queries.
        from ..planner.explain import TIERS, explain

        if one.plan is None or self.masks_values or MASK in one.statement:
            return None if one.tier is None else TIERS[one.tier]
        return "\n".join(explain(one.plan, one.statement, self._node_of, costs))[:_LONGEST_TEXT]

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


def _shape_of(statement: str) -> str:
    """Return a cheap key for a statement's shape: its fingerprint or, failing that, its truncated text."""
    found = fingerprint(statement[:LONGEST_TEXT])
    return statement[:LONGEST_TEXT] if found is None else found[0]


def _costs(one: Execution) -> Costs:
    """Return a statement's costs, including its planning and execution time."""
    planning_ms, duration_ms = one.planning_s * 1000, one.duration_s * 1000
    measured = Costs(0, 0, 0, one.costs) if one.measure is None else one.measure()
    return replace(
        measured, rows=one.rows, planning_ms=planning_ms, execution_ms=max(duration_ms - planning_ms, 0)
    )


def _shards_ms(one: Execution, costs: Costs) -> dict[int, float]:
    """Return the milliseconds of work per database shard."""
    if one.tier is Tier.ROUTE:
        return dict.fromkeys(one.shards, round(one.duration_s * 1000, 3))
    found: dict[int, float] = {}
    for name, shards in costs.fragments.items():
        for shard, cost in shards.items():
            place = one.place(name, shard)
            found[place] = found.get(place, 0.0) + cost.work_ms
    return {shard: round(work_ms, 3) for shard, work_ms in sorted(found.items())}
