"""The children, open files and listening ports of processes are read from Linux's /proc."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

_LOOPBACK, _LISTENS = "0100007F", "0A"


def children(process_id: int) -> list[int]:
    """Return the PIDs of a process's children, including those that have exited but are not yet reaped."""
    found: list[int] = []
    with suppress(OSError):  # The process has exited.
        for thread in Path(f"/proc/{process_id}/task").iterdir():
            with suppress(OSError):
                found += map(int, (thread / "children").read_text().split())
    return found


def name_of(process_id: int) -> str:
    """Return a process's name as `ps` shows it, or "" if it has exited."""
    with suppress(OSError):
        return Path(f"/proc/{process_id}/comm").read_text().strip()
    return ""


def open_files(process_id: int) -> Iterator[str]:
    """Yield the paths of a process's open files, and the names of its sockets."""
    with suppress(OSError):  # The process has exited.
        for descriptor in Path(f"/proc/{process_id}/fd").iterdir():
            with suppress(OSError):
                yield str(descriptor.readlink())


def listeners(processes: Iterable[int]) -> dict[int, int]:
    """Map each of these processes that listens on 127.0.0.1 to one of its ports."""
    sockets = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    ports = {
        f"socket:[{fields[9]}]": int(fields[1].partition(":")[2], 16)
        for fields in sockets
        if fields[3] == _LISTENS and fields[1].startswith(_LOOPBACK)
    }
    return {
        number: port
        for number in processes
        if (port := next(filter(None, map(ports.get, open_files(number))), 0))
    }
