"""Counting while a statement runs: what each shard did, for EXPLAIN ANALYZE of changes and of streamed fragments, and
how far each is, for those who wait.

Promises: costs next to nothing when nobody counts. Threads count too if they run in the context of their statement.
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
"""The name under which a statement counts that changes data, which has no fragments."""

_current: ContextVar[Recorder | None] = ContextVar("duckraft_recorder", default=None)


class Recorder:
    """The costs so far: by name (of a fragment, or `CHANGE`), by shard. Safe for threads."""

    def __init__(self) -> None:
        self.parts: dict[str, dict[int, Cost]] = {}
        self.periods: Periods = {}
        self.under_way: dict[Work, tuple[str, int]] = {}
        """What is being done, with the name and the shard for which it counts."""
        self._expected: dict[tuple[str, int], str] = {}
        self._lock = threading.Lock()

    def add(self, name: str, shard: int, cost: Cost) -> None:
        """Add to what a shard did."""
        with self._lock:
            shards = self.parts.setdefault(name, {})
            shards[shard] = shards[shard].plus(cost) if shard in shards else cost

    def note(self, name: str, shard: int, began: float) -> None:
        """Work on a shard, which began then, ends now. Without the lock: work may end where Python frees it."""
        first, _ = self.periods.get((name, shard), (began, began))
        self.periods[name, shard] = min(began, first), time.time()

    def expect(self, name: str, nodes: Mapping[int, str]) -> None:
        """There will be work on these shards. nodes: who does it, by shard; empty for this node."""
        with self._lock:
            self._expected |= {(name, shard): node for shard, node in nodes.items()}

    def steps(self) -> list[Step]:
        """How far the work on each shard is. Any thread may ask."""
        with self._lock:
            finished = {
                (name, shard): cost for name, part in self.parts.items() for shard, cost in part.items()
            }
            expected = dict(self._expected)
        current = {key: work for work, key in list(self.under_way.items())}
        return [
            _step(*key, expected.get(key, ""), finished.get(key), current.get(key))
            for key in dict.fromkeys([*expected, *finished, *current])
        ]


def _step(name: str, shard: int, node: str, finished: Cost | None, current: Work | None) -> Step:
    if finished is None and current is None:
        return Step(name, (shard,), StepState.WAITING, node, 0)
    rows = (0 if finished is None else finished.rows) + (0 if current is None else current.rows)
    counted = [one.bytes for one in (finished, current) if one is not None and one.bytes is not None]
    state = StepState.DONE if current is None else StepState.ACTIVE
    return Step(name, (shard,), state, node, rows, sum(counted) if counted else None)


class Work:
    """A piece of work that is being timed. rows, bytes: to be set by who does it; waited_s: time that was not work."""

    def __init__(self) -> None:
        self.rows = 0
        self.bytes: int | None = None
        self.waited_s = 0.0

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """What happens inside is waiting for others."""
        start = time.perf_counter()
        try:
            yield
        finally:
            self.waited_s += time.perf_counter() - start


@contextmanager
def recording(execution: Execution | None = None) -> Iterator[Recorder]:
    """Count what the statement does that this thread runs inside. execution: shows the counts from now on."""
    recorder = Recorder()
    if execution is not None:
        execution.costs, execution.periods, execution.steps = recorder.parts, recorder.periods, recorder.steps
    token = _current.set(recorder)
    try:
        yield recorder
    finally:
        _current.reset(token)


def expect(name: str, nodes: Mapping[int, str]) -> None:
    """The statement that this thread runs will work on these shards, see `Recorder.expect`."""
    recorder = _current.get()
    if recorder is not None:
        recorder.expect(name, nodes)


def note_phases(phases: Sequence[tuple[str, float]]) -> None:
    """A commit ends now, which had these phases, each with when it began."""
    recorder = _current.get()
    if recorder is not None:
        ends = [*(began for _, began in phases[1:]), time.time()]
        for (name, began), ended in zip(phases, ends, strict=False):
            recorder.periods[name, None] = began, ended


@contextmanager
def work(name: str, shard: int) -> Iterator[Work]:
    """What happens inside is work of this shard. shard: of the table for a fragment, of the database for a change."""
    recorder = _current.get()
    done = Work()
    if recorder is None:
        yield done
        return
    start, began = time.perf_counter(), time.time()
    recorder.under_way[done] = name, shard
    try:
        yield done
        spent_s = time.perf_counter() - start - done.waited_s
        recorder.add(name, shard, Cost(done.rows, spent_s * 1000, done.bytes))
    finally:
        del recorder.under_way[done]
        recorder.note(name, shard, began)
