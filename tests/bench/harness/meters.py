"""These functions measure latency, throughput, and the CPU time and memory of a cluster's processes."""

from __future__ import annotations

import math
import statistics
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from tests.faults.cluster.deployments import processes
from tests.faults.cluster.processes import Cluster


def timed(function: Callable, *arguments) -> float:
    """Call a function, and return the seconds that it took."""
    began_s = time.perf_counter()
    function(*arguments)
    return time.perf_counter() - began_s


@contextmanager
def watching_processors(record: Callable[[str, float, str], None]) -> Iterator[None]:
    """Record how much of the processors' time was idle during the block, and how much a hypervisor gave to others."""
    before = psutil.cpu_times()._asdict()
    yield
    spent_s = {kind: after_s - before[kind] for kind, after_s in psutil.cpu_times()._asdict().items()}
    for kind, detail in (("idle", "idle time"), ("steal", "steal time")):
        if kind in spent_s and (total_s := sum(spent_s.values())):
            record(detail, 100 * spent_s[kind] / total_s, "% of the processors")


def percentile(values: Sequence[float], percent: int) -> float:
    """Return a percentile from 1 to 99, with interpolation."""
    return statistics.quantiles(values, n=100, method="inclusive")[percent - 1] if values[1:] else values[0]


@dataclass
class Loop:
    """A client that repeats `work`, and then has its `latencies_s` and its `rate` in calls per second.

    With a `period_s`, it keeps that pace and makes up for at most `backlog_s` of lost time. With a `pause_s`, it
    rests after each call.
    """

    work: Callable[[], object]
    period_s: float = 0.0
    pause_s: float = 0.0
    backlog_s: float = math.inf
    latencies_s: list[float] = field(default_factory=list)
    rate: float = 0.0

    def run(self, is_over: threading.Event) -> None:
        began_s, wait_s = time.perf_counter(), 0.0
        due_s, self.latencies_s = began_s, []
        while not is_over.wait(wait_s):
            self.latencies_s.append(timed(self.work))
            due_s = max(due_s + self.period_s, time.perf_counter() - self.backlog_s)
            wait_s = max(due_s - time.perf_counter(), self.pause_s)
        self.rate = len(self.latencies_s) / (time.perf_counter() - began_s)


@contextmanager
def running(loops: Sequence[Loop], thread_name: str = "") -> Iterator[None]:
    """Run each loop in a thread during the block. An exception in a loop is raised afterwards."""
    is_over = threading.Event()
    with ThreadPoolExecutor(len(loops), thread_name) as pool:
        threads = [pool.submit(loop.run, is_over) for loop in loops]
        try:
            yield
        finally:
            is_over.set()
    for thread in threads:
        thread.result()


def run_for(seconds: float, loops: Sequence[Loop]) -> None:
    """Run loops concurrently for some time."""
    with running(loops):
        time.sleep(seconds)


def peak_mb(process: int) -> float:
    """Return the peak resident memory of a process in MiB. `ru_maxrss` would include that of its parent."""
    status = Path(f"/proc/{process}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def process_cpu_s(process: int) -> float:
    """Return the CPU seconds of a process, given its id.

    This reads Linux's clock for the process, numbered as by clock_getcpuclockid(3), because /proc counts only
    hundredths of a second.
    """
    return time.clock_gettime((~process << 3) | 2)


def cpu_s_during(cluster: Cluster, work: Callable[[], object]) -> tuple[dict[str, float], float]:
    """Return the CPU seconds that each node and its groups use during some work, and the seconds that it took."""

    def used_s() -> dict[str, float]:
        return {name: sum(map(process_cpu_s, processes(cluster, name))) for name in cluster.nodes}

    before, took_s = used_s(), timed(work)
    return {name: after - before[name] for name, after in used_s().items()}, took_s
