"""After Ctrl-C, the prompt returns only when the program that has the terminal has exited."""

from __future__ import annotations

import psutil
import pytest

from tests.clients.programs import program

from .terminal import CTRL_C, ENTER, Terminal

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _default_pager(monkeypatch):
    program("less")
    for name in ("PSQL_PAGER", "PAGER", "LESS"):
        monkeypatch.delenv(name, raising=False)


def interrupt_the_pager(terminal):
    """Press Ctrl-C once `less` waits for a key. It postpones a signal that arrives between its prompt and that wait."""
    below = psutil.Process(terminal.process.pid).children(recursive=True)
    (pager,) = (process for process in below if process.name() == "less")
    terminal.wait_until(lambda: pager.status() == psutil.STATUS_SLEEPING, "a pager that waits for a key")
    terminal.send(CTRL_C)


def assert_prompt_has_the_keys(terminal):
    terminal.wait_for_end("duckraft>")
    terminal.send(f"SELECT 'qu' || 'ack';{ENTER}")
    terminal.wait_for("quack")


def test_ctrl_c_quits_the_default_pager(tmp_path):
    with Terminal("--no-rc", state=tmp_path, lines=12) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(f"\\?{ENTER}")
        terminal.wait_for_end("\n:")
        interrupt_the_pager(terminal)
        assert_prompt_has_the_keys(terminal)


@pytest.mark.parametrize("typed", ["FROM range(30);", "\\?", "\\! seq 99 | less", "FROM range(30) \\g |less"])
def test_a_pager_that_handles_ctrl_c_keeps_the_terminal(tmp_path, monkeypatch, typed):
    monkeypatch.setenv("LESS", "-X -Psat line %lt")
    with Terminal("--no-rc", "--format", "csv", state=tmp_path, lines=12) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(typed + ENTER)
        terminal.wait_for_end("at line 1")
        terminal.send("/search")
        terminal.wait_for_end("/search")
        interrupt_the_pager(terminal)
        for line in range(1, 9):
            terminal.wait_for_end(f"at line {line}")
            terminal.send("j")
        terminal.send("q")
        assert_prompt_has_the_keys(terminal)
