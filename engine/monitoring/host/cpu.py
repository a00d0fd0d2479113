"""Recent idle CPU is measured within this process's CPU affinity and its container's quota.

It is measured only on demand, and unknown usage counts as busy.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress

from .cgroups import control_groups, read_counters

_WINDOW_S, _STALE_S = 0.5, 30.0
"""A shorter interval is too noisy, and a longer one is out of date."""

Usage = Mapping[str, tuple[float, float]]
"""This maps each CPU limit to the CPU seconds used so far and the CPU seconds available per second."""


def usage() -> Usage:
    """Return (CPU seconds used so far, cores available) for the host and for each cgroup quota."""
    import psutil  # Imported lazily: few programs migrate rows between shards.

    try:
        times = psutil.cpu_times(percpu=True)
    except OSError:  # A sandbox may hide CPU times.
        times = []
    allowed = os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else range(len(times))
    idle = [cpu.idle for number, cpu in enumerate(times) if number in allowed]
    return {"machine": (len(idle) * time.monotonic() - sum(idle), len(idle)), **dict(_quotas())}


def available_cores() -> float:
    """Return the number of cores that this process may use, which a quota can make fractional."""
    allowed = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return min([allowed, *(cores for _, (_, cores) in _quotas())])


def _quotas() -> Iterator[tuple[str, tuple[float, float]]]:
    """Yield (path, (CPU seconds used, cores allowed)) for each cgroup that limits this process's CPU."""
    for group, version in control_groups("cpu"):
        with suppress(OSError, KeyError, ValueError):  # Without a limit, the file contains "max".
            if version == 2:
                quota, period = map(int, (group / "cpu.max").read_text().split())
                used_s = read_counters(group / "cpu.stat")["usage_usec"] / 1e6
            else:
                quota, period = (
                    int((group / f"cpu.cfs_{name}_us").read_text()) for name in ("quota", "period")
                )
                used_s = int((group / "cpuacct.usage").read_text()) / 1e9
            if quota > 0:
                yield str(group), (used_s, quota / period)


class CpuHeadroom:
    """This tracks spare CPU capacity and is thread-safe."""

    def __init__(
        self, usage: Callable[[], Usage] = usage, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._usage = usage
        self._clock = clock
        self._lock = threading.Lock()
        self._measured_at = float("-inf")
        self._before: Usage = {}
        self._idle_fraction = 0.0

    def idle_share(self) -> float:
        """Return the idle fraction (0 to 1) of the tightest limit since the previous measurement."""
        with self._lock:
            passed_s = self._clock() - self._measured_at
            if passed_s >= _WINDOW_S:
                before = self._before if passed_s < _STALE_S else {}
                self._measured_at, self._before = self._clock(), self._usage()
                used = [
                    (used_s - before[name][0]) / (passed_s * cores) if name in before and cores else 1.0
                    for name, (used_s, cores) in self._before.items()
                ]
                self._idle_fraction = max(0.0, 1 - max(used))
            return self._idle_fraction
