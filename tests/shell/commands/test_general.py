"""General commands control the shell itself."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.shell.commands.registry import run_command
from duckraft.shell.exceptions import CommandError, Quit, StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.prompt.history import SharedHistory, history_path

Capture = pytest.CaptureFixture[str]


def test_an_exit_code_can_be_given(shell: Interpreter) -> None:
    with pytest.raises(Quit) as raised:
        run_command(shell, "\\q 7")
    assert raised.value.code == 7


@pytest.mark.parametrize("code", ["256", "-1", "all"])
def test_other_exit_codes_are_refused(shell: Interpreter, code: str) -> None:
    with pytest.raises(CommandError, match="from 0 to 255"):
        run_command(shell, f"\\q {code}")


def test_input_history_can_be_shown(
    shell: Interpreter, capsys: Capture, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    history = SharedHistory(history_path())
    for text in ("select 1;", "select\n  2;"):
        history.store_string(text)
    run_command(shell, "\\s")
    assert capsys.readouterr().out == "select 1;\nselect\n  2;\n"
    run_command(shell, f"\\s {tmp_path}/typed.sql")
    assert (tmp_path / "typed.sql").read_text() == "select 1;\nselect\n  2;\n"


def test_the_previous_error_is_shown_in_full(shell: Interpreter, capsys: Capture) -> None:
    run_command(shell, "\\errverbose")
    assert capsys.readouterr().out == "There is no previous error.\n"
    with pytest.raises(StopScript):
        shell.run_text("select\n  wrong", "a.sql")
    run_command(shell, "\\errverbose")
    out = capsys.readouterr().out
    assert out.startswith("a.sql:2:3: 42703: ")
    assert "KIND: ProgrammingError" in out
    assert out.endswith("STATEMENT: select\n  wrong\n")
