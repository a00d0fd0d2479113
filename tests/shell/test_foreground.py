"""After Ctrl-C, the prompt returns only when the program that has the terminal has exited."""

from __future__ import annotations

import pytest

from tests.clients.programs import program

from .terminal import CTRL_C, ENTER, Terminal

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _default_pager(monkeypatch):
    program("less")
    for name in ("PSQL_PAGER", "PAGER", "LESS"):
        monkeypatch.delenv(name, raising=False)


def assert_prompt_has_the_keys(terminal):
    terminal.wait_for_end("duckraft>")
    terminal.send(f"SELECT 'qu' || 'ack';{ENTER}")
    terminal.wait_for("quack")


def test_ctrl_c_quits_the_default_pager(tmp_path):
    with Terminal("--no-rc", state=tmp_path, lines=12) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(f"\\?{ENTER}")
        terminal.wait_for_end("\n:")
        terminal.send(CTRL_C)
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
        terminal.send(CTRL_C)
        for line in range(1, 9):
            terminal.wait_for_end(f"at line {line}")
            terminal.send("j")
        terminal.send("q")
        assert_prompt_has_the_keys(terminal)
