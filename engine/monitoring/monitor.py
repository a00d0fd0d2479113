"""The monitor of a database: it is told of every statement that was run, and asked how the database is.

Promises: whoever runs a statement never waits here, and what it costs is a few microseconds. It may be told of one
anywhere, even where Python frees what nobody needs any more.
Leaves to others: what else is measured (`Monitor.watch`), who sees it (`system_tables`, the HTTP server).
"""

from __future__ import annotations

import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from .execution import Execution
from .figures import Figures
from .metric import Metric, exposition, families
from .samples import Samples
from .shapes import LONGEST_TEXT, Shapes
from .slow_queries import SlowQueries
from .statement_metrics import STATEMENT_METRICS
from .system_metrics import SYSTEM_METRICS
from .tally import Tallies

if TYPE_CHECKING:
    from prometheus_client import Metric as Family

    from .traces import Traces

S = TypeVar("S")

_TOGETHER = 32
"""So many are counted at a time: that costs a third of counting each when it ends, between others' work."""
_FRESH_S = 1.0
"""How old what a scraper is told may be: more frequent questions cost nothing."""


class Monitor:
    """Safe for threads. directory, node_of: as for `SlowQueries`."""

    def __init__(self, directory: Path | None = None, node_of: Callable[[int], str] = str) -> None:
        self.slow_queries: SlowQueries = SlowQueries(directory, node_of)
        self.is_on = True
        """Whether sessions tell it of their statements."""
        self.traces: Traces | None = None
        """Hears of all statements, too, if somebody wants them traced."""
        self.samples = Samples()
        self._finished: deque[Execution] = deque()
        """Those that are not counted yet."""
        self._lock = threading.Lock()
        """Held while the figures change or are read. The thread of a statement does not wait for it."""
        self._shapes = Shapes()
        self._tallies = Tallies()
        self._errors: Counter[str] = Counter()
        self._shards: Counter[int] = Counter()
        self.cluster_events: Counter[str] = Counter()
        """How often each kind of them was noted."""
        self._sources: list[Callable[[], list[Family]]] = []
        self._text, self._text_at = b"", float("-inf")
        self._text_lock = threading.Lock()
        self.watch(STATEMENT_METRICS, self)
        self.watch(SYSTEM_METRICS, directory)

    def finish(
        self, execution: Execution, duration_s: float, waited_s: float = 0.0, *, at: float | None = None
    ) -> None:
        """A statement has come to its end. The times are as `Execution` has them. at: when; None for now."""
        if sys.is_finalizing():
            return  # What is freed only now needs nothing that Python may have taken down.
        execution.finished_at = time.time() if at is None else at
        execution.duration_s, execution.waited_s = duration_s, waited_s
        if duration_s >= self.slow_queries.threshold_s:
            self.slow_queries.add(execution)
        if self.traces is not None:
            self.traces.add(execution)
        self.samples.add(execution.statement, execution.parameters, execution.finished_at)
        # It may wait here for a while: what is large does not.
        execution.statement = execution.statement[:LONGEST_TEXT]
        execution.parameters = execution.measure = None
        self._finished.append(execution)
        if len(self._finished) >= _TOGETHER and self._lock.acquire(blocking=False):
            try:
                self._count()
            finally:
                self._lock.release()

    def _count(self) -> None:
        """Count those that have come to their end. The caller holds the lock."""
        while self._finished:
            one = self._finished.popleft()
            self._tallies.add(self._shapes.of(one.statement), one)
            for shard in one.shards:
                self._shards[shard] += 1
            if one.error:
                self._errors[one.error] += 1

    @contextmanager
    def _counted(self) -> Iterator[Tallies]:
        with self._lock:
            self._count()
            yield self._tallies

    def statements(self, window: str = "") -> list[Figures]:
        """The figures of statements, by shape. window: one of `tally.WINDOWS_S`; empty for all time."""
        with self._counted() as tallies:
            return tallies.figures(time.time(), window)

    def reset_statements(self) -> None:
        """Let `statements` begin anew."""
        with self._counted() as tallies:
            tallies.reset(time.time())

    def kinds(self) -> dict[str, Figures]:
        """The figures of all statements so far, by their kind."""
        with self._counted() as tallies:
            return {figures.shape.kind: figures for figures in tallies.kinds(time.time())}

    def errors(self) -> dict[str, int]:
        """How many statements have failed so far, by SQLSTATE."""
        with self._counted():
            return dict(self._errors)

    def shards(self) -> dict[int, int]:
        """How many statements have needed each shard of the database so far."""
        with self._counted():
            return dict(self._shards)

    def close(self) -> None:
        """The database is closed."""
        self.slow_queries.close()

    def watch(self, metrics: Sequence[Metric[S]], measured: S) -> None:
        """Have metrics of something read whenever the monitor is asked."""
        self._sources.append(lambda: families(metrics, measured))

    def families(self) -> list[Family]:
        """Everything that is measured, now."""
        return [family for source in self._sources for family in source()]

    def exposition(self) -> bytes:
        """Everything that is measured, in Prometheus' text format 0.0.4; at most a second old."""
        with self._text_lock:
            if time.monotonic() - self._text_at >= _FRESH_S:
                self._text = exposition(self.families())
                self._text_at = time.monotonic()
            return self._text
