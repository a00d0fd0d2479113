"""Processes in the background, known again by later ones.

A process is known by its id and by when it started, since the system gives ids again.
Promises: no other process is ever signalled, not even one that gets the id at that very moment.
Leaves to others: which process is which node (`local.py`).
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from pathlib import Path

from duckraft.engine.errors import NotSupportedError
from duckraft.engine.lazy import dataclass

_LOOK_S = 0.02
_STATE, _STARTED = 0, 19
"""Fields of /proc/PID/stat, counted behind the name of the program, which may have blanks and parentheses in it."""


class ProcessState(Enum):
    """Whether a process can do anything."""

    RUNNING = "running"
    PAUSED = "paused"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True)
class Process:
    """A process. started: in ticks of the kernel's clock since the machine started."""

    id: int
    started: int

    @property
    def state(self) -> ProcessState:
        """Whether it is still there, and goes on."""
        fields = _fields(self.id)
        # A zombie has ended; whoever started it has not asked yet how.
        if fields is None or int(fields[_STARTED]) != self.started or fields[_STATE] in ("Z", "X"):
            return ProcessState.STOPPED
        return ProcessState.PAUSED if fields[_STATE] in ("T", "t") else ProcessState.RUNNING

    def children(self, but: str) -> list[Process]:
        """Those that it has started and that have not ended, except any of this name."""
        found = []
        for task in Path(f"/proc/{self.id}/task").glob("*") if self.state is not ProcessState.STOPPED else ():
            with suppress(OSError):  # The thread has ended.
                found += [
                    Process(id_, int(fields[_STARTED]))
                    for id_ in map(int, (task / "children").read_text().split())
                    if (fields := _fields(id_)) and Path(f"/proc/{id_}/comm").read_text().strip() != but
                ]
        return [one for one in found if one.state is not ProcessState.STOPPED]

    def send(self, number: signal.Signals) -> bool:
        """Send a signal. False if the process has ended."""
        try:
            # What is looked at now keeps its id until the descriptor is closed.
            descriptor = os.pidfd_open(self.id)
        except ProcessLookupError:
            return False
        try:
            if self.state is ProcessState.STOPPED:
                return False
            signal.pidfd_send_signal(descriptor, number)
        except ProcessLookupError:
            return False
        finally:
            os.close(descriptor)
        return True

    def wait(self, timeout_s: float) -> bool:
        """Wait for its end. False if the time was too short."""
        deadline = time.monotonic() + timeout_s
        while self.state is not ProcessState.STOPPED:
            if time.monotonic() > deadline:
                return False
            time.sleep(_LOOK_S)
        return True


def start_process(command: list[str], output: Path, environment: Mapping[str, str] = os.environ) -> Process:
    """Start a program that lives on when this one ends, and writes what it says behind what `output` has."""
    check_system()
    append = os.O_WRONLY | os.O_CREAT | os.O_APPEND
    id_ = os.posix_spawn(
        command[0],
        command,
        environment,
        file_actions=[
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, str(output), append, 0o600),
            (os.POSIX_SPAWN_DUP2, 1, 2),
        ],
        setsid=True,
    )
    fields = _fields(id_)
    return Process(id_, 0 if fields is None else int(fields[_STARTED]))


def check_system() -> None:
    """Raise NotSupportedError where processes cannot be known again."""
    if not hasattr(os, "pidfd_open") or not Path("/proc/self/stat").exists():
        raise NotSupportedError(
            "`duckraft cluster` requires Linux, and a Python that has os.pidfd_open",
            hint="Run `duckraft start` for each node in a separate terminal.",
        )


def _fields(id_: int) -> list[str] | None:
    """What the system tells of a process, behind the name of its program; None if there is none."""
    try:
        text = Path(f"/proc/{id_}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return None
    return text.rpartition(")")[2].split()
