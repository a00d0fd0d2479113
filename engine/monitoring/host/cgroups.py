"""The Linux cgroups (v1 and v2) of this process are located together with their ancestors.

`memory.py` and `cpu.py` interpret their files.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

_MEMBERSHIP, _GROUPS = Path("/proc/self/cgroup"), Path("/sys/fs/cgroup")


def control_groups(controller: str) -> Iterator[tuple[Path, int]]:
    """Yield (directory, cgroup version) for each candidate location of a controller. Some may not exist."""
    try:
        lines = _MEMBERSHIP.read_text().splitlines()
    except OSError:
        return
    for line in lines:
        number, controllers, name = line.split(":", 2)
        if number == "0":
            top, version = _GROUPS, 2
        elif controller in controllers.split(","):
            top, version = _GROUPS / controller, 1
        else:
            continue
        # A container may have its own cgroup mounted at the root, while /proc reports its path on the host.
        group = Path(name.lstrip("/"))
        for inner in (group, *group.parents):
            yield top / inner, version


def read_counters(path: Path) -> dict[str, int]:
    """Parse a file with a name and a number on each line. Raises OSError or ValueError."""
    return {
        words[0]: int(words[1]) for line in path.read_text().splitlines() if len(words := line.split()) > 1
    }
