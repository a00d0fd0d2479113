"""The system shell gets tab completions for the command line."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from duckraft.shell.configuration.completion import VARIABLE
from tests.shell.support import command_line, environment


def completions(line: str) -> list[str]:
    """Return the completions for a line's last word, requested as bash does."""
    asked = environment() | {
        VARIABLE: "bash_complete",
        "COMP_WORDS": line,
        "COMP_CWORD": str(len(line.split(" ")) - 1),
    }
    return subprocess.run(
        command_line(), env=asked, capture_output=True, text=True, check=True
    ).stdout.split()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("duckraft --form", ["plain,--format"]),
        ("duckraft --format js", ["plain,json", "plain,jsonl"]),
        ("duckraft shop --nul", ["plain,--null"]),
        ("duckraft se", ["plain,serve"]),
        ("duckraft serve --line", ["plain,--lines"]),
        ("duckraft sho", ["file,sho"]),
    ],
)
def test_tab_offers_valid_arguments(line: str, expected: list[str]) -> None:
    assert completions(line) == expected


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_each_shell_gets_a_script(shell: str) -> None:
    done = subprocess.run(
        command_line("completion", shell), env=environment(), capture_output=True, text=True, check=True
    )
    assert VARIABLE in done.stdout
    program = shutil.which(shell)
    if program is not None:
        subprocess.run([program, "-n"], input=done.stdout, text=True, check=True)
