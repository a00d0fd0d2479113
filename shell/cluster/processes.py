"""Background processes are started in such a way that later invocations can identify and signal them.

A process is identified by its ID and start time, since the system reuses IDs. No other process is ever signaled, not
even one that takes over the ID at that very moment. `local.py` maps processes to nodes.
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

_POLL_S = 0.02
_STATE, _STARTED = 0, 19
"""These index the fields of /proc/PID/stat after the program name, which may contain spaces and parentheses."""
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434
"""These are Linux system call numbers. Python builds for older kernels, such as conda's, lack the wrappers."""


class ProcessState(Enum):
    """A `ProcessState` says whether a process is running, suspended or gone."""

    RUNNING = "running"
    PAUSED = "paused"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True)
class Process:
    """A `Process` identifies a process by its ID and its start time in clock ticks since boot."""

    id: int
    started: int

    @property
    def state(self) -> ProcessState:
        """Return whether the process is running, paused or stopped."""
        fields = _stat_fields(self.id)
        # A zombie has exited, but its parent has not reaped it yet.
        if fields is None or int(fields[_STARTED]) != self.started or fields[_STATE] in ("Z", "X"):
            return ProcessState.STOPPED
        return ProcessState.PAUSED if fields[_STATE] in ("T", "t") else ProcessState.RUNNING

    def children(self, but: str) -> list[Process]:
        """Return the live child processes, except those with the given program name."""
        found = []
        for task in Path(f"/proc/{self.id}/task").glob("*") if self.state is not ProcessState.STOPPED else ():
            with suppress(OSError):  # The thread has ended.
                found += [
                    Process(id_, int(fields[_STARTED]))
                    for id_ in map(int, (task / "children").read_text().split())
                    if (fields := _stat_fields(id_)) and Path(f"/proc/{id_}/comm").read_text().strip() != but
                ]
        return [process for process in found if process.state is not ProcessState.STOPPED]

    def send(self, number: signal.Signals) -> bool:
        """Send a signal. Return False if the process has ended."""
        try:
            # The descriptor refers to the same process throughout, even if its ID is reused.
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
        """Wait for the process to exit. Return False on timeout."""
        return until(lambda: self.state is ProcessState.STOPPED, timeout_s, _POLL_S)


def start_process(command: list[str], output: Path, environment: Mapping[str, str] = os.environ) -> Process:
    """Start a detached process whose output is appended to the file `output`."""
    check_system()
    # Avoid posix_spawn, which cannot start a new session in conda's Python.
    with os.fdopen(os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab") as log:
        child = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True
        )
    child.returncode = 0  # The process outlives this object, which would otherwise warn that it still runs.
    fields = _stat_fields(child.pid)
    return Process(child.pid, 0 if fields is None else int(fields[_STARTED]))


def check_system() -> None:
    """Raise NotSupportedError unless this is Linux with /proc, which is needed to identify processes."""
    if sys.platform != "linux" or not Path("/proc/self/stat").exists():
        raise NotSupportedError(
            "`duckraft cluster` requires Linux",
            hint="Run `duckraft start` for each node in a separate terminal.",
        )


def _system_call(number: int, *arguments: int) -> int:
    """Invoke a Linux system call by its number through libc, and return its result. Raises OSError."""
    import ctypes  # Imported lazily: few commands send signals.

    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(code := ctypes.get_errno(), os.strerror(code))
    return result


def _stat_fields(id_: int) -> list[str] | None:
    """Return the fields of /proc/PID/stat after the program name, or None if there is no such process."""
    try:
        text = Path(f"/proc/{id_}/stat").read_text()
    except FileNotFoundError, ProcessLookupError:
        return None
    return text.rpartition(")")[2].split()
