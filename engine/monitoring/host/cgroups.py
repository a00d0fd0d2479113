"""The control groups of Linux that this process is in: of its container, and those above, in versions 1 and 2.

Leaves to others: what their files mean (`memory.py`, `cpu.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

_MEMBERSHIP, _GROUPS = Path("/proc/self/cgroup"), Path("/sys/fs/cgroup")


def control_groups(controller: str) -> Iterator[tuple[Path, int]]:
    """The directories that may have the files of a controller, each with its version. Not all of them are there."""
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
        # A container may see its own group at the top, and be told the name that it has outside.
        group = Path(name.lstrip("/"))
        for inner in (group, *group.parents):
            yield top / inner, version


def numbers_in(path: Path) -> dict[str, int]:
    """Of a file with a name and a number in each line. Raises OSError, ValueError."""
    return {
        words[0]: int(words[1]) for line in path.read_text().splitlines() if len(words := line.split()) > 1
    }
