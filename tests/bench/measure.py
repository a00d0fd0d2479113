"""How the benchmarks measure: contenders take turns in one process, so that what slows the machine slows all of them.

Promises: the same number of runs for each contender, times in seconds. Leaves to others: what is run, and whether the
answers are right.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

Times = dict[str, list[float]]


def take_turns(
    contenders: Mapping[str, Callable[[], object]], runs: int, clock: Callable[[], float] = time.perf_counter
) -> Times:
    """The times of `runs` runs of each contender, in seconds, by name; one run of each at a time.

    clock: that of the wall unless another one is given.
    """
    times: Times = {name: [] for name in contenders}
    for _ in range(runs):
        for name, run in contenders.items():
            start = clock()
            run()
            times[name].append(clock() - start)
    return times


def percentile(values: Sequence[float], percent: int) -> float:
    """The value that `percent` of a hundred of `values` do not exceed."""
    return statistics.quantiles(values, n=100, method="inclusive")[percent - 1]


def median_and_p99_us(times: Times) -> str:
    """A line for each contender: the median and the 99th percentile in µs."""
    width = max(len(name) for name in times)
    return "\n".join(
        f"{name:<{width}}  median {statistics.median(values) * 1e6:9.1f} µs"
        f"   p99 {percentile(values, 99) * 1e6:9.1f} µs"
        for name, values in times.items()
    )


def reset_peak(process: int) -> None:
    """Lower the peak memory of a process to what it has resident now."""
    Path(f"/proc/{process}/clear_refs").write_text("5")


def peak_mb(process: int | str = "self") -> float:
    """The most memory that a process ever had resident. Not `ru_maxrss`: that remembers the parent's."""
    status = Path(f"/proc/{process}/status").read_text()
    line = next(line for line in status.splitlines() if line.startswith("VmHWM:"))
    return int(line.split()[1]) / 1024
