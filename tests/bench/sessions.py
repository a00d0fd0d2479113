"""Sessions run concurrently, one per thread, while their throughput and latencies are measured."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

Work = Callable[[], object]
"""This function runs one operation of a session: a statement or a transaction."""


@dataclass(frozen=True, slots=True)
class RunStats:
    """These are the measurements of a concurrent run.

    `seconds` is the time from the common start until the last session finished, and `cpu_s` the process's CPU time
    during it. `ended_s` has each operation's completion time since the start, and `took_s` its latency, in the same
    order. `by_session` counts each session's operations.
    """

    seconds: float
    cpu_s: float
    ended_s: tuple[float, ...]
    took_s: tuple[float, ...]
    by_session: tuple[int, ...]

    @property
    def rate(self) -> float:
        """Return the throughput in operations per second."""
        return len(self.took_s) / self.seconds


def run_concurrently(sessions: Sequence[Work], times: int | None, seconds: float | None = None) -> RunStats:
    """Repeat each session's operation concurrently, for a count or a duration, and return the measurements.

    A session's exception is raised again.
    """
    start = threading.Barrier(len(sessions) + 1)

    def run(work: Work) -> list[tuple[float, float]]:
        spans: list[tuple[float, float]] = []
        start.wait()
        end = time.perf_counter() + seconds if seconds is not None else None
        while len(spans) != times and (end is None or time.perf_counter() < end):
            begun = time.perf_counter()
            work()
            spans.append((begun, time.perf_counter()))
        return spans

    with ThreadPoolExecutor(len(sessions)) as pool:
        futures = [pool.submit(run, work) for work in sessions]
        start.wait()
        origin, cpu = time.perf_counter(), time.process_time()
        done = [future.result() for future in futures]
        took, cpu_took = time.perf_counter() - origin, time.process_time() - cpu
    spans = [span for each in done for span in each]
    return RunStats(
        took,
        cpu_took,
        tuple(end - origin for _, end in spans),
        tuple(end - begin for begin, end in spans),
        tuple(map(len, done)),
    )
