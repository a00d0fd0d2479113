"""Commands and statements have help."""

from __future__ import annotations

import pytest

from duckraft.shell.commands.help import overview
from duckraft.shell.commands.registry import COMMANDS, run_command
from duckraft.shell.exceptions import CommandError
from duckraft.shell.interpreter import Interpreter

pytestmark = pytest.mark.shared_database

Capture = pytest.CaptureFixture[str]


def test_help_lists_every_command(shell: Interpreter, capsys: Capture) -> None:
    run_command(shell, "\\?")
    out = capsys.readouterr().out
    for command in COMMANDS:
        assert f"  {command.usage} " in out
        assert command.help in out


def test_help_fits_a_narrow_terminal() -> None:
    lines = overview(COMMANDS, 80).splitlines()
    assert max(map(len, lines)) <= 80
    assert " ".join(" ".join(lines).split()) == " ".join(overview(COMMANDS, None).split())


@pytest.mark.parametrize("name", ["timing", "\\timing", ".timer"])
def test_help_of_one_command_shows_its_other_names_and_an_example(
    shell: Interpreter, capsys: Capture, name: str
) -> None:
    run_command(shell, f"\\? {name}")
    out = capsys.readouterr().out
    assert not shell.settings.timing
    assert "Also: .timer" in out
    assert "Example: \\timing on" in out


def test_statements_have_help(shell: Interpreter, capsys: Capture) -> None:
    run_command(shell, "\\h")
    out = capsys.readouterr().out
    assert "  SELECT\n" in out
    assert "  KILL SESSION\n" in out
    run_command(shell, "\\h kill session;")
    assert capsys.readouterr().out.startswith("KILL SESSION: ")
    run_command(shell, "\\h create table")
    out = capsys.readouterr().out
    assert out.startswith("CREATE TABLE: ")
    assert "CREATE TABLE REFERENCE: " in out


@pytest.mark.parametrize("line", ["\\? nonsense", "\\h nonsense", "\\h selec"])
def test_help_on_an_unknown_topic_says_where_to_look(shell: Interpreter, line: str) -> None:
    with pytest.raises(CommandError, match=r"lists (all commands|the available topics)"):
        run_command(shell, line)
