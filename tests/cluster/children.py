"""What Linux tells of processes in /proc: their children, their files, and where they listen."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

_LOOPBACK, _LISTENS = "0100007F", "0A"


def children(process_id: int) -> list[int]:
    """The processes that one has started, and not waited for yet."""
    found: list[int] = []
    with suppress(OSError):  # It has ended.
        for thread in Path(f"/proc/{process_id}/task").iterdir():
            with suppress(OSError):
                found += map(int, (thread / "children").read_text().split())
    return found


def name_of(process_id: int) -> str:
    """What `ps` calls a process; empty if it has ended."""
    with suppress(OSError):
        return Path(f"/proc/{process_id}/comm").read_text().strip()
    return ""


def opened(process_id: int) -> Iterator[str]:
    """The paths of a process's files, and the names of its sockets."""
    with suppress(OSError):  # It has ended.
        for descriptor in Path(f"/proc/{process_id}/fd").iterdir():
            with suppress(OSError):
                yield str(descriptor.readlink())


def listeners(processes: Iterable[int]) -> dict[int, int]:
    """A port of 127.0.0.1 at which each of these processes listens, for those that do."""
    sockets = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    ports = {
        f"socket:[{fields[9]}]": int(fields[1].partition(":")[2], 16)
        for fields in sockets
        if fields[3] == _LISTENS and fields[1].startswith(_LOOPBACK)
    }
    return {
        number: port
        for number in processes
        if (port := next(filter(None, map(ports.get, opened(number))), 0))
    }
