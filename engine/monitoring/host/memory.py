"""Free memory is measured under the container's limit or, without one, on the host.

Reclaimable page cache counts as free. The measurement honors cgroup v1 and v2 limits, including those of ancestor
groups.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from .cgroups import control_groups, read_counters

_PROC = Path("/proc")
_FILES = {
    1: ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
    2: ("memory.max", "memory.current", ""),
}
"""Each cgroup version has a limit file, a usage file, and a prefix for the cache counters in `memory.stat`."""
_FIXED_BYTES = 350_000_000
_CACHES = ("inactive_file", "active_file")


def total_memory_bytes() -> int:
    """Return the size of the host's memory, or the container's limit if that is lower."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for group, version in control_groups("memory"):
        with suppress(OSError, ValueError):  # Without a limit, the file contains "max".
            limits.append(int((group / _FILES[version][0]).read_text()))
    return min(limits)


def default_memory_limit(processes: int = 1) -> str:
    """Return the `memory_limit` with which each of so many processes keeps within its share of the memory.

    Beside DuckDB, a process needs a third as much again, and a fixed amount for Python and its libraries.
    """
    share_bytes = total_memory_bytes() // processes
    return f"{max((share_bytes - _FIXED_BYTES) * 3 // 4, share_bytes // 4)} bytes"


def free_fraction() -> float | None:
    """Return the free fraction of memory (0 to 1), or None if the system does not report it."""
    try:
        machine = read_counters(_PROC / "meminfo")
        total = machine["MemTotal:"] * 1024
        shares = (_cgroup_free_fraction(*group, total) for group in control_groups("memory"))
        limited = [share for share in shares if share is not None]
        return min(limited) if limited else machine["MemAvailable:"] * 1024 / total
    except OSError, KeyError, ValueError, IndexError, ZeroDivisionError:
        return None


def _cgroup_free_fraction(group: Path, version: int, machine_bytes: int) -> float | None:
    """Return the free fraction of a cgroup's memory limit, or None if it has no limit."""
    limit_name, used_name, prefix = _FILES[version]
    try:
        limit = (group / limit_name).read_text().strip()
        if limit == "max" or int(limit) >= machine_bytes:
            return None
        used, caches = int((group / used_name).read_text()), read_counters(group / "memory.stat")
    except OSError:
        return None
    taken = used - sum(caches.get(prefix + name, 0) for name in _CACHES)
    return max(0.0, 1 - taken / int(limit)) if int(limit) else 0.0
