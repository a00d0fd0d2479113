"""External programs can be run from the shell."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from ..foreground import deferring_interrupt, wait_for_exit
from .command import ArgumentStyle, Command, Group

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def output_of(shell: Interpreter, program: str) -> str:
    """Run a system shell command, and return its output without trailing newlines.

    Raises CommandError if it fails, or if the shell runs with `--safe`.
    """
    if shell.settings.safe:
        raise CommandError(f"`{program}` is not allowed with --safe")
    done = subprocess.run(program, shell=True, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        raise CommandError(f"`{program}` exited with code {done.returncode}")
    try:
        return done.stdout.decode().rstrip("\r\n")
    except UnicodeDecodeError:
        raise CommandError(f"output of `{program}` is not valid UTF-8") from None


def _run(_: Interpreter, words: list[str]) -> None:
    r"""Run `\!`: execute a system command, or an interactive shell. Raises CommandError if it fails."""
    program = words[0] if words else os.environ.get("SHELL", "sh")
    wait_for_exit(process := subprocess.Popen(deferring_interrupt(program), shell=True))
    if code := process.returncode:
        raise CommandError(f"{program} exited with code {code}")


COMMANDS = (
    Command(
        name="\\!",
        aliases=(".shell", ".system"),
        arguments="[PROGRAM]",
        group=Group.GENERAL,
        help="Run a shell command; with no argument, start an interactive shell.",
        example="\\! ls",
        reading=ArgumentStyle.LINE,
        leaves_database=True,
        run=_run,
    ),
)
