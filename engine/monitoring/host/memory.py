"""How much memory there is for this process: of its container, if that has a limit, or of the machine.

Promises: what the system takes back from its caches as soon as somebody needs it counts as free. Limits of control
groups are found in versions 1 and 2, also those of the groups above.
"""

from __future__ import annotations

from pathlib import Path

from .cgroups import control_groups, numbers_in

_PROC = Path("/proc")
_FILES = {
    1: ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
    2: ("memory.max", "memory.current", ""),
}
"""By version: the files of the limit and of what is used, and how the names of caches begin in `memory.stat`."""
_CACHES = ("inactive_file", "active_file")


def free_share() -> float | None:
    """From 0 to 1; None if the system does not say."""
    try:
        machine = numbers_in(_PROC / "meminfo")
        total = machine["MemTotal:"] * 1024
        shares = (_share_of(*group, total) for group in control_groups("memory"))
        limited = [share for share in shares if share is not None]
        return min(limited) if limited else machine["MemAvailable:"] * 1024 / total
    except (OSError, KeyError, ValueError, IndexError, ZeroDivisionError):
        return None


def _share_of(group: Path, version: int, machine_bytes: int) -> float | None:
    """What is free of a group's limit; None if it has none."""
    limit_name, used_name, prefix = _FILES[version]
    try:
        limit = (group / limit_name).read_text().strip()
        if limit == "max" or int(limit) >= machine_bytes:
            return None
        used, caches = int((group / used_name).read_text()), numbers_in(group / "memory.stat")
    except OSError:
        return None
    taken = used - sum(caches.get(prefix + name, 0) for name in _CACHES)
    return max(0.0, 1 - taken / int(limit)) if int(limit) else 0.0
