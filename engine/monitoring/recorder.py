"""The recorder tracks per-shard costs and progress while a statement runs.

EXPLAIN ANALYZE uses the costs for writes and streamed fragments. The overhead is negligible without an active recorder.
Worker threads are recorded if they run in their statement's context.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar

from ..planner.costs import Cost, Periods, Step, StepState
from .execution import Execution

CHANGE = "change"
"""A write has no fragments, so its work is recorded under this name."""

_current: ContextVar[Recorder | None] = ContextVar("duckraft_recorder", default=None)


class Recorder:
    """A `Recorder` accumulates costs by name (a fragment or `CHANGE`) and shard. It is thread-safe."""

    def __init__(self) -> None:
        self.parts: dict[str, dict[int, Cost]] = {}
        self.periods: Periods = {}
        self.in_progress: dict[Work, tuple[str, int]] = {}
        """This maps work in progress to its name and shard."""
        self._expected: dict[tuple[str, int], str] = {}
        self._lock = threading.Lock()

    def add(self, name: str, shard: int, cost: Cost) -> None:
        """Add rows, bytes and work time to the cost of a statement part on one shard."""
        with self._lock:
            shards = self.parts.setdefault(name, {})
            shards[shard] = shards[shard].plus(cost) if shard in shards else cost

    def note(self, name: str, shard: int, began: float) -> None:
        """Extend the recorded time span of a statement part on a shard to cover work that ends now.

        This takes no lock, because a finalizer may call it.
        """
        first, _ = self.periods.get((name, shard), (began, began))
        self.periods[name, shard] = min(began, first), time.time()

    def expect(self, name: str, nodes: Mapping[int, str]) -> None:
        """Register upcoming work on shards, so that progress reports show it as waiting.

        `nodes` maps each shard to its node, with an empty name for this node.
        """
        with self._lock:
            self._expected |= {(name, shard): node for shard, node in nodes.items()}

    def steps(self) -> list[Step]:
        """Return the progress on each shard. Any thread may call this."""
        with self._lock:
            finished = {
                (name, shard): cost for name, part in self.parts.items() for shard, cost in part.items()
            }
            expected = dict(self._expected)
        current = {key: work for work, key in list(self.in_progress.items())}
        return [
            _step(*key, expected.get(key, ""), finished.get(key), current.get(key))
            for key in dict.fromkeys([*expected, *finished, *current])
        ]


def _step(name: str, shard: int, node: str, finished: Cost | None, current: Work | None) -> Step:
    """Combine the finished and ongoing work on a shard into one progress step: waiting, active or done."""
    if finished is None and current is None:
        return Step(name, (shard,), StepState.WAITING, node, 0)
    rows = (0 if finished is None else finished.rows) + (0 if current is None else current.rows)
    counted = [
        progress.bytes
        for progress in (finished, current)
        if progress is not None and progress.bytes is not None
    ]
    state = StepState.DONE if current is None else StepState.ACTIVE
    return Step(name, (shard,), state, node, rows, sum(counted) if counted else None)


class Work:
    """`Work` is a timed unit of work. The worker sets `rows` and `bytes`; `waited_s` is excluded from its time."""

    def __init__(self) -> None:
        self.rows = 0
        self.bytes: int | None = None
        self.waited_s = 0.0

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Count the enclosed block as waiting time."""
        start = time.perf_counter()
        try:
            yield
        finally:
            self.waited_s += time.perf_counter() - start


@contextmanager
def recording(execution: Execution | None = None) -> Iterator[Recorder]:
    """Yield a new recorder for the per-shard costs and progress of the enclosed block, exposed live in `execution`."""
    recorder = Recorder()
    if execution is not None:
        execution.costs, execution.periods, execution.steps = recorder.parts, recorder.periods, recorder.steps
    token = _current.set(recorder)
    try:
        yield recorder
    finally:
        _current.reset(token)


def expect(name: str, nodes: Mapping[int, str]) -> None:
    """Register upcoming work on shards with the current recorder, if any, so that its progress shows as waiting."""
    recorder = _current.get()
    if recorder is not None:
        recorder.expect(name, nodes)


def record_commit_phases(phases: Sequence[tuple[str, float]]) -> None:
    """Record the (name, start time) phases of a commit that ends now."""
    recorder = _current.get()
    if recorder is not None:
        ends = [*(began for _, began in phases[1:]), time.time()]
        for (name, began), ended in zip(phases, ends, strict=False):
            recorder.periods[name, None] = began, ended


@contextmanager
def work(name: str, shard: int) -> Iterator[Work]:
    """Record the enclosed block's time as work on a shard, and yield a `Work` in which it sets its rows and bytes.

    `shard` is a table shard for a fragment, and a database shard for a write.
    """
    recorder = _current.get()
    done = Work()
    if recorder is None:
        yield done
        return
    start, began = time.perf_counter(), time.time()
    recorder.in_progress[done] = name, shard
    try:
        yield done
        spent_s = time.perf_counter() - start - done.waited_s
        recorder.add(name, shard, Cost(done.rows, spent_s * 1000, done.bytes))
    finally:
        del recorder.in_progress[done]
        recorder.note(name, shard, began)
