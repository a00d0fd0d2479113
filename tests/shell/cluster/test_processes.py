"""Background processes are identified reliably, even if a PID is reused."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.shell.cluster.processes import Process, ProcessState, start_process

PROGRAM = (
    "import sys, time; print('out', flush=True); print('err', file=sys.stderr, flush=True); time.sleep(60)"
)


@pytest.fixture
def process(tmp_path: Path) -> Iterator[Process]:
    started = start_process([sys.executable, "-c", PROGRAM], tmp_path / "log")
    yield started
    started.send(signal.SIGKILL)
    assert started.wait(30)
    os.waitpid(started.id, 0)


def reaches(process: Process, state: ProcessState) -> bool:
    """Poll the process, since signals take time, and return whether it reaches the state."""
    deadline = time.monotonic() + 30
    while process.state is not state and time.monotonic() < deadline:
        time.sleep(0.001)
    return process.state is state


def test_signals_pause_resume_and_stop_a_process(process: Process) -> None:
    assert process.send(signal.SIGSTOP)
    assert reaches(process, ProcessState.PAUSED)
    assert process.send(signal.SIGCONT)
    assert reaches(process, ProcessState.RUNNING)
    assert not process.wait(0)
    assert process.send(signal.SIGTERM)
    assert process.wait(30)
    assert process.state is ProcessState.STOPPED
    assert not process.send(signal.SIGTERM)


def test_another_process_with_the_same_id_is_not_signalled(process: Process) -> None:
    earlier = Process(process.id, process.started - 1)
    assert earlier.state is ProcessState.STOPPED
    assert not earlier.send(signal.SIGKILL)
    assert process.state is ProcessState.RUNNING


def test_output_is_appended_to_the_log(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("before\n")
    process = start_process([sys.executable, "-c", PROGRAM.replace("60", "0")], log)
    os.waitpid(process.id, 0)
    assert log.read_text() == "before\nout\nerr\n"


def test_a_process_has_its_own_session_so_ctrl_c_does_not_reach_it(process: Process) -> None:
    assert os.getsid(process.id) == process.id
