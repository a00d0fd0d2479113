"""The registry resolves command names, splits command lines and supplies completions."""

from __future__ import annotations

import re

import pytest

from duckraft.shell.commands.command import Command, Names
from duckraft.shell.commands.registry import (
    BY_NAME,
    COMMANDS,
    SHORT_FORMS,
    command_named,
    completions,
    run_command,
)
from duckraft.shell.exceptions import CommandError, Quit
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.script import CommandLine, parse

pytestmark = pytest.mark.shared_database


def test_command_names_are_unique() -> None:
    assert len(BY_NAME) == sum(len(command.names) for command in COMMANDS)
    assert not BY_NAME.keys() & SHORT_FORMS.keys()


def test_a_short_form_stands_for_a_command() -> None:
    assert {meaning.split()[0] for meaning in SHORT_FORMS.values()} <= BY_NAME.keys()


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command.name)
def test_a_command_has_a_sentence_of_help_and_an_example_of_itself(command: Command) -> None:
    assert re.fullmatch(r"[A-Z].*\.", command.help)
    line = list(parse(command.example))[-1]
    assert isinstance(line, CommandLine)
    assert line.text.split()[0] in command.names


@pytest.mark.parametrize("line", ["\\q", ".quit", ".exit", "\\quit", "\\q;"])
def test_quit_commands(shell: Interpreter, line: str) -> None:
    with pytest.raises(Quit):
        run_command(shell, line)


@pytest.mark.parametrize("name", ["\\timing", "timing", ".timer", "timer"])
def test_a_command_is_found_by_each_of_its_names(name: str) -> None:
    assert command_named(name).name == "\\timing"


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("\\tming", "unknown command \\tming: did you mean \\timing?"),
        ("\\encoding", "unknown command \\encoding: \\? lists all commands"),
        (".width 20", "unknown command .width: tables are fitted to the terminal width"),
        (".zzzzzzz", "unknown command .zzzzzzz: \\? lists all commands"),
        ("\\i", "usage: \\i FILE"),
        ("\\timing on off", "usage: \\timing [on|off]"),
        ("\\i 'a", "\\i: unterminated quote '"),
    ],
)
def test_usage_errors_are_reported(shell: Interpreter, line: str, message: str) -> None:
    with pytest.raises(CommandError, match=re.escape(message)):
        run_command(shell, line)


def test_a_line_may_hold_several_commands(shell: Interpreter) -> None:
    run_command(shell, "\\timing on \\pset null 'a \\ b' \\x")
    assert shell.settings.timing
    assert shell.settings.expanded
    assert shell.settings.null == "a \\ b"


def test_a_backslash_is_no_command_in_duckdbs_commands(
    shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    run_command(shell, ".print C:\\x")
    assert capsys.readouterr().out == "C:\\x\n"


def offered(shell: Interpreter, line: str) -> list[str]:
    found = completions(shell, line)
    assert not isinstance(found, Names)
    return list(found)


def test_arguments_are_offered_for_completion(shell: Interpreter) -> None:
    assert "\\timing" in offered(shell, "\\ti")
    assert ".mode" in offered(shell, ".m")
    assert completions(shell, "\\d ") is Names.TABLES
    assert offered(shell, "\\d ducks ") == []
    assert "csv" in offered(shell, ".mode c")
    assert offered(shell, "\\nonsense ") == []
    assert offered(shell, "\\i 'a b ") == []
