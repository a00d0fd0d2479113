"""The prompt loop is tested with keystrokes from a pipe."""

from __future__ import annotations

import stat
from collections.abc import Iterator
from pathlib import Path

import pytest
from prompt_toolkit.application import create_app_session
from prompt_toolkit.input import PipeInput, create_pipe_input

from duckraft.shell.interpreter import Interpreter
from duckraft.shell.prompt import loop
from duckraft.shell.prompt.history import history_path

Capture = pytest.CaptureFixture[str]

CTRL_C = "\x03"
CTRL_D = "\x04"
ENTER = "\r"


@pytest.fixture
def keys(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[PipeInput]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("TERM", "dumb")
    monkeypatch.setenv("PROMPT_TOOLKIT_NO_CPR", "1")
    with create_pipe_input() as pipe, create_app_session(input=pipe):
        yield pipe


def type_and_leave(keys: PipeInput, shell: Interpreter, text: str) -> None:
    shell.settings.format, shell.settings.header, shell.settings.quiet = "csv", False, True
    keys.send_text(text + CTRL_D)
    assert loop.run_prompt(shell) == 0


def test_a_statement_runs_at_its_semicolon(keys: PipeInput, shell: Interpreter, capsys: Capture) -> None:
    type_and_leave(keys, shell, f"select 40 +{ENTER}2;{ENTER}")
    assert "\n42\n" in capsys.readouterr().out


@pytest.mark.slow
def test_a_command_needs_no_semicolon(keys: PipeInput, shell: Interpreter, capsys: Capture) -> None:
    type_and_leave(keys, shell, f"\\echo here{ENTER}")
    assert "\nhere\n" in capsys.readouterr().out


@pytest.mark.slow
def test_an_error_comes_back_to_the_prompt(keys: PipeInput, shell: Interpreter, capsys: Capture) -> None:
    type_and_leave(keys, shell, f"selec;{ENTER}select 7;{ENTER}")
    out, err = capsys.readouterr()
    assert "ERROR 42601" in err
    assert "\n7\n" in out


@pytest.mark.slow
def test_ctrl_c_drops_the_line_and_stays(keys: PipeInput, shell: Interpreter, capsys: Capture) -> None:
    type_and_leave(keys, shell, f"select 'dropped'{CTRL_C}select 7;{ENTER}")
    assert "\n7\n" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize("word", ["exit", "quit", "QUIT;", "\\q", ".exit"])
def test_an_exit_word_quits_the_shell(keys: PipeInput, shell: Interpreter, word: str) -> None:
    keys.send_text(f"{word}{ENTER}")
    assert loop.run_prompt(shell) == 0


@pytest.mark.slow
def test_history_is_private_and_leaves_out_what_begins_with_a_blank(
    keys: PipeInput, shell: Interpreter, tmp_path: Path
) -> None:
    type_and_leave(keys, shell, f"select 'kept';{ENTER} select 'secret';{ENTER}")
    path = tmp_path / "duckraft" / "history"
    assert history_path() == path
    assert "kept" in path.read_text()
    assert "secret" not in path.read_text()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_an_unwritable_history_is_reported_but_not_fatal(
    keys: PipeInput, shell: Interpreter, capsys: Capture, tmp_path: Path
) -> None:
    (tmp_path / "duckraft").write_text("in the way")
    type_and_leave(keys, shell, f"select 7;{ENTER}")
    out, err = capsys.readouterr()
    assert "Could not save the history" in err
    assert "\n7\n" in out


def test_a_cancelled_statement_comes_back_to_the_prompt(
    shell: Interpreter, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def cancelled(text: str, source: str = "") -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(shell, "run_text", cancelled)
    loop.run_input(shell, "select 1;")
    assert capsys.readouterr().err == "Canceled.\n"


def test_the_banner_shows_where_data_is_stored(shell: Interpreter) -> None:
    assert "in-memory database" in loop.greeting(shell)
    shell.place = Path("flights")
    assert ", flights, which has no tables yet." in loop.greeting(shell)
    shell.session.execute("CREATE TABLE flights (year INT)")
    assert ", flights." in loop.greeting(shell)
