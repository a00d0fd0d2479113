"""A long call shows a progress line, and Ctrl-C cancels it."""

from __future__ import annotations

import io
import subprocess
import sys
import threading
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.dbapi.calls import Calls
from duckraft.engine.dbapi.progress_monitor import ProgressMonitor


class Screen(io.StringIO):
    """This fake terminal signals when it is written to."""

    def __init__(self) -> None:
        super().__init__()
        self.is_shown = threading.Event()

    def flush(self) -> None:
        self.is_shown.set()


@pytest.mark.parametrize(("percent", "shown"), [(50.0, " 50% ▕" + "█" * 15 + " "), (None, "running for ")])
def test_a_long_call_shows_a_line_and_wipes_it(
    monkeypatch: pytest.MonkeyPatch, percent: float, shown: str
) -> None:
    monkeypatch.setattr(sys, "stderr", screen := Screen())
    calls = Calls(threading.RLock())
    calls.watch = ProgressMonitor(lambda: percent, lambda: None, after_s=0)
    with calls:
        with calls:
            pass
        assert screen.is_shown.wait(60)
    *_, line, wiped, rest = screen.getvalue().split("\r")
    assert line.startswith(shown)
    assert (wiped, rest) == (" " * len(line), "")


def test_a_noninteractive_program_shows_no_progress() -> None:
    with duckraft.connect() as connection:
        assert (connection.shows_progress, connection.query_progress()) == (False, -1)


INTERRUPTED = """
import os, signal, threading, time, duckraft

signal.signal(signal.SIGINT, signal.default_int_handler)
connection = duckraft.connect()
connection.shows_progress = True
connection.shows_progress = False
endless = connection.sql("SELECT sum(hash(range)) FROM range(1_000_000_000_000_000)")

def press():
    while "LIMIT" not in connection.session.statement:
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGINT)

threading.Thread(target=press).start()
try:
    repr(endless)
except KeyboardInterrupt:
    print(connection.sql("SELECT 1").fetchall(), signal.getsignal(signal.SIGINT).__name__, signal.set_wakeup_fd(-1))
"""


@pytest.mark.slow
def test_ctrl_c_cancels_the_statement_and_leaves_the_connection_usable() -> None:
    root = Path(duckraft.__file__).parent.parent
    ended = subprocess.run(
        [sys.executable, "-c", INTERRUPTED], cwd=root, capture_output=True, text=True, timeout=120
    )
    assert (ended.stdout, ended.stderr) == ("[(1,)] default_int_handler -1\n", "")
