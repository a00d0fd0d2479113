"""These helpers measure time and memory for the benchmarks.

Contenders run alternately in one process, and equally often, so that whatever slows the machine slows all of them.
Times are in seconds. Callers decide what to run, and check the results.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

Times = dict[str, list[float]]


def time_interleaved(
    contenders: Mapping[str, Callable[[], object]], runs: int, clock: Callable[[], float] = time.perf_counter
) -> Times:
    """Run the named functions alternately, `runs` times each, and return their durations in seconds by name.

    `clock` measures wall time by default.
    """
    times: Times = {name: [] for name in contenders}
    for _ in range(runs):
        for name, run in contenders.items():
            start = clock()
            run()
            times[name].append(clock() - start)
    return times


def percentile(values: Sequence[float], percent: int) -> float:
    """Return a percentile (1 to 99) of some values, with interpolation."""
    return statistics.quantiles(values, n=100, method="inclusive")[percent - 1]


def median_and_p99_us(times: Times) -> str:
    """Format each contender's median and 99th percentile in µs, one per line."""
    width = max(len(name) for name in times)
    return "\n".join(
        f"{name:<{width}}  median {statistics.median(values) * 1e6:9.1f} µs"
        f"   p99 {percentile(values, 99) * 1e6:9.1f} µs"
        for name, values in times.items()
    )


def reset_peak(process: int) -> None:
    """Reset a process's recorded peak memory to its current resident size."""
    Path(f"/proc/{process}/clear_refs").write_text("5")


def peak_mb(process: int | str = "self") -> float:
    """Return a process's peak resident memory in MiB. `ru_maxrss` would include that of its parent."""
    status = Path(f"/proc/{process}/status").read_text()
    line = next(line for line in status.splitlines() if line.startswith("VmHWM:"))
    return int(line.split()[1]) / 1024
