"""The monitor receives every finished statement, and reports the database's statistics and metrics.

Reporting a statement never blocks, costs a few microseconds, and is safe even in a finalizer. Other modules add metrics
with `Monitor.watch`; `system_tables` and the HTTP server display them.
"""

from __future__ import annotations

import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from .execution import Execution
from .metric import Metric, exposition, families
from .samples import Samples
from .shapes import Shapes, abbreviated
from .slow_queries import SlowQueries
from .statement_metrics import STATEMENT_METRICS
from .statement_stats import StatementStats
from .system_metrics import SYSTEM_METRICS
from .tally import Tallies

if TYPE_CHECKING:
    from prometheus_client import Metric as Family

    from ..sharding.rebalancing.trends import History
    from .traces import Traces


_MIN_EXAMPLE_S, _MAX_EXAMPLE_CHARS = 0.01, 10_000
"""Only a query that is slow and short enough to gain from a view is kept as an example."""
_BATCH_SIZE = 32
"""Executions are aggregated in batches of this size, at a third of the cost of doing so one by one."""
_EXPOSITION_TTL_S = 1.0
"""The metrics text is cached this long, so that more frequent scrapes cost nothing."""


class Monitor:
    """A `Monitor` collects statistics and is thread-safe. Its arguments are passed to `SlowQueries`."""

    def __init__(self, directory: Path | None = None, node_of: Callable[[int], str] = str) -> None:
        self.slow_queries: SlowQueries = SlowQueries(directory, node_of)
        self.is_on = True
        """Sessions report their statements only while this is true."""
        self.traces: Traces | None = None
        """If tracing is enabled, this also receives every statement."""
        self.view_reads = 0
        self.samples = Samples()
        self._history: History | None = None
        self._history_lock = threading.Lock()
        self._finished: deque[Execution] = deque()
        """These executions are not aggregated yet."""
        self._lock = threading.Lock()
        """This lock guards the statistics. A statement's thread never waits for it."""
        self._shapes = Shapes()
        self._tallies = Tallies()
        self._errors: Counter[str] = Counter()
        self._shards: Counter[int] = Counter()
        self.cluster_events: Counter[str] = Counter()
        """This counts cluster events by kind."""
        self._sources: list[Callable[[], list[Family]]] = []
        self._text, self._text_at = b"", float("-inf")
        self._text_lock = threading.Lock()
        self.watch(STATEMENT_METRICS, self)
        self.watch(SYSTEM_METRICS, directory)

    def finish(
        self, execution: Execution, duration_s: float, waited_s: float = 0.0, *, at: float | None = None
    ) -> None:
        """Record a finished statement in the statistics, samples, traces and, if it was slow, the slow query log.

        `at` is its finish time (None: now). `Execution` defines the durations.
        """
        if sys.is_finalizing():
            return  # The interpreter may already have torn down what is needed below.
        execution.finished_at = time.time() if at is None else at
        execution.duration_s, execution.waited_s = duration_s, waited_s
        if duration_s >= self.slow_queries.threshold_s:
            self.slow_queries.add(execution)
        if self.traces is not None:
            self.traces.add(execution)
        self.samples.add(execution.statement, execution.parameters, execution.finished_at)
        # The execution may stay queued for a while, so drop its large parts.
        execution.statement = abbreviated(execution.statement)
        execution.parameters = execution.measure = execution.value_list = None
        if execution.query and (
            duration_s < _MIN_EXAMPLE_S or len(repr(execution.query)) > _MAX_EXAMPLE_CHARS
        ):
            execution.query = None
        self._finished.append(execution)
        if len(self._finished) >= _BATCH_SIZE and self._lock.acquire(blocking=False):
            try:
                self._aggregate_queued()
            finally:
                self._lock.release()

    def _aggregate_queued(self) -> None:
        """Aggregate the queued executions. The caller holds the lock."""
        while self._finished:
            execution = self._finished.popleft()
            self._tallies.add(self._shapes.of(execution.statement), execution)
            for shard in execution.shards:
                self._shards[shard] += 1
            if execution.error:
                self._errors[execution.error] += 1

    @contextmanager
    def _current_statistics(self) -> Iterator[Tallies]:
        """Lock the statistics, aggregate the queued executions, and yield the up-to-date tallies."""
        with self._lock:
            self._aggregate_queued()
            yield self._tallies

    def statements(self, window: str = "") -> list[StatementStats]:
        """Return statistics per statement shape. `window` is a key of `tally.WINDOWS_S`, or empty for all time."""
        with self._current_statistics() as tallies:
            return tallies.stats(time.time(), window)

    def reset_statements(self) -> None:
        """Reset the statistics per normalized statement. Those per statement kind are kept."""
        with self._current_statistics() as tallies:
            tallies.reset(time.time())

    def kinds(self) -> dict[str, StatementStats]:
        """Return cumulative statistics by statement kind."""
        with self._current_statistics() as tallies:
            return {stats.shape.kind: stats for stats in tallies.kinds(time.time())}

    def errors(self) -> dict[str, int]:
        """Return the number of failed statements by SQLSTATE."""
        with self._current_statistics():
            return dict(self._errors)

    def shards(self) -> dict[int, int]:
        """Return the number of statements that have used each database shard."""
        with self._current_statistics():
            return dict(self._shards)

    def close(self) -> None:
        """Close the slow query log."""
        self.slow_queries.close()

    def trends(self, amounts: Mapping[str, float | None] | None = None) -> Mapping[str, float]:
        """Return the change per second of each size, load and free space, after recording any new measurements."""
        from ..sharding.rebalancing.trends import (
            History,  # Imported lazily: it loads the sharding strategies.
        )

        with self._history_lock:
            if self._history is None:
                self._history = History()
            if amounts is not None:
                self._history.note(time.monotonic(), amounts)
            return self._history.trends()

    def watch[S](self, metrics: Sequence[Metric[S]], measured: S) -> None:
        """Register metrics to be read from `measured` at each collection."""
        self._sources.append(lambda: families(metrics, measured))

    def families(self) -> list[Family]:
        """Read all registered metrics."""
        return [family for source in self._sources for family in source()]

    def exposition(self) -> bytes:
        """Return all metrics in Prometheus's text format 0.0.4, at most one second old."""
        with self._text_lock:
            if time.monotonic() - self._text_at >= _EXPOSITION_TTL_S:
                self._text = exposition(self.families())
                self._text_at = time.monotonic()
            return self._text
