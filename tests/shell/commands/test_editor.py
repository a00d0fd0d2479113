"""Editor commands control how statements are entered."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.shell.commands.registry import run_command
from duckraft.shell.exceptions import CommandError
from duckraft.shell.interpreter import Interpreter


@pytest.fixture
def prompt(shell: Interpreter, monkeypatch: pytest.MonkeyPatch) -> Interpreter:
    """Provide an interactive shell, and an editor that replaces 1 with 2."""
    monkeypatch.delenv("VISUAL", raising=False)
    monkeypatch.setenv("EDITOR", "sed -i s/1/2/")
    shell.output.interactive = True
    return shell


def test_the_previous_statement_is_edited_and_returned_to_the_prompt(prompt: Interpreter) -> None:
    prompt.run_text("select 1;")
    run_command(prompt, "\\e")
    assert prompt.next_input == "select 2;"


def test_a_file_is_edited(prompt: Interpreter, tmp_path: Path) -> None:
    path = tmp_path / "load.sql"
    path.write_text("select 10;\n")
    run_command(prompt, f"\\e {path}")
    assert prompt.next_input == "select 20;"
    assert path.read_text() == "select 20;\n"


def test_an_editor_that_fails_changes_nothing(prompt: Interpreter, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("EDITOR", "false")
    prompt.run_text("select 1;")
    with pytest.raises(CommandError, match="exited with code 1"):
        run_command(prompt, "\\e")
    assert prompt.next_input == ""


def test_no_editor_without_a_prompt_or_if_programs_are_off(prompt: Interpreter) -> None:
    prompt.settings.safe = True
    with pytest.raises(CommandError, match="--safe"):
        run_command(prompt, "\\e")
    prompt.output.interactive = False
    with pytest.raises(CommandError, match="only in an interactive shell"):
        run_command(prompt, "\\e")


def test_vi_key_bindings(shell: Interpreter) -> None:
    run_command(shell, "\\vi")
    assert shell.settings.vi is True
    run_command(shell, "\\vi off")
    assert shell.settings.vi is False
