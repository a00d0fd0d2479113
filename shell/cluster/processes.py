"""Processes in the background, known again by later ones.

A process is known by its id and by when it started, since the system gives ids again.
Promises: no other process is ever signalled, not even one that gets the id at that very moment.
Leaves to others: which process is which node (`local.py`).
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from pathlib import Path

from duckraft.engine.errors import NotSupportedError
from duckraft.engine.lazy import dataclass
from duckraft.engine.retry import until

_LOOK_S = 0.02
_STATE, _STARTED = 0, 19
"""Fields of /proc/PID/stat, counted behind the name of the program, which may have blanks and parentheses in it."""
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434
"""Numbers of Linux's system calls. A Python that was built for older kernels, as conda's is, lacks their wrappers."""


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
            descriptor = _system_call(_PIDFD_OPEN, self.id, 0)
        except ProcessLookupError:
            return False
        try:
            if self.state is ProcessState.STOPPED:
                return False
            _system_call(_PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)
        except ProcessLookupError:
            return False
        finally:
            os.close(descriptor)
        return True

    def wait(self, timeout_s: float) -> bool:
        """Wait for its end. False if the time was too short."""
        return until(lambda: self.state is ProcessState.STOPPED, timeout_s, _LOOK_S)


def start_process(command: list[str], output: Path, environment: Mapping[str, str] = os.environ) -> Process:
    """Start a program that lives on when this one ends, and writes what it says behind what `output` has."""
    check_system()
    # Not by posix_spawn, which cannot begin a session in conda's Python.
    with os.fdopen(os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab") as log:
        child = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True
        )
    child.returncode = 0  # The process outlives this object, which would otherwise warn that it still runs.
    fields = _fields(child.pid)
    return Process(child.pid, 0 if fields is None else int(fields[_STARTED]))


def check_system() -> None:
    """Raise NotSupportedError where processes cannot be known again."""
    if sys.platform != "linux" or not Path("/proc/self/stat").exists():
        raise NotSupportedError(
            "`duckraft cluster` requires Linux",
            hint="Run `duckraft start` for each node in a separate terminal.",
        )


def _system_call(number: int, *arguments: int) -> int:
    """Return the result of a system call. Raises OSError."""
    import ctypes  # Late: few commands send signals.

    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(code := ctypes.get_errno(), os.strerror(code))
    return result


def _fields(id_: int) -> list[str] | None:
    """What the system tells of a process, behind the name of its program; None if there is none."""
    try:
        text = Path(f"/proc/{id_}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return None
    return text.rpartition(")")[2].split()
