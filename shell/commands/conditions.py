r"""The conditionals `\if`, `\elif`, `\else` and `\endif` may appear between statements or inside one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..exceptions import CommandError
from ..source import Branch
from .command import Command, Group, always

if TYPE_CHECKING:
    from ..interpreter import Interpreter

_TRUE, _FALSE = ("true", "on", "yes", "1"), ("false", "off", "no", "0")


def is_true(text: str) -> bool:
    """Parse a Boolean condition. Raises CommandError if it is neither true nor false."""
    word = text.lower()
    if word in _TRUE or word in _FALSE:
        return word in _TRUE
    raise CommandError(f'invalid condition "{text}": expected true or false')


def is_ignored(shell: Interpreter, command: str) -> bool:
    r"""Return whether a command is in a skipped `\if` branch, or is an `\elif` that can no longer be taken.

    The backquoted programs in its arguments must then not run.
    """
    branches = shell.source.branches
    return branches[-1].settled if branches and command == "\\elif" else shell.source.skips


def _if(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\if`: open a block that runs if its condition is true and the enclosing block is not skipped."""
    source = shell.source
    if source.skips:
        source.branches.append(Branch(runs=False, settled=True))
        return
    branch = Branch(runs=False, settled=False)
    source.branches.append(branch)
    branch.runs = branch.settled = is_true(words[0])


def _elif(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\elif`: start a branch that runs if its condition is true and no earlier branch has run."""
    branch = _open_branch(shell, "\\elif")
    branch.runs = False
    if not branch.settled:
        branch.runs = branch.settled = is_true(words[0])


def _else(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\else`: start the last branch, which runs if no earlier branch has run."""
    branch = _open_branch(shell, "\\else")
    branch.runs = not branch.settled
    branch.settled = branch.in_else = True


def _endif(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\endif`: close the innermost conditional block. Raises CommandError if none is open."""
    if not shell.source.branches:
        raise CommandError("\\endif without \\if")
    shell.source.branches.pop()


def _open_branch(shell: Interpreter, name: str) -> Branch:
    r"""Return the open `\if` block that command `name` continues. Raises CommandError if it cannot."""
    branches = shell.source.branches
    if not branches:
        raise CommandError(f"{name} without \\if")
    if branches[-1].in_else:
        raise CommandError(f"{name} after \\else")
    return branches[-1]


COMMANDS = (
    Command(
        name="\\if",
        arguments="CONDITION",
        group=Group.SCRIPTS,
        help="Begin a conditional block, which ends at \\elif, \\else or \\endif.",
        details="A condition is true, on, yes or 1, or false, off, no or 0. Use \\gset to compute one with a query.\n"
        ":{?x} is true if the variable x is set. Conditional blocks can appear inside a statement.",
        example="\\if :{?schema} \\echo :schema \\endif",
        run=_if,
        complete=always(("true", "false")),
    ),
    Command(
        name="\\elif",
        arguments="CONDITION",
        group=Group.SCRIPTS,
        help="Begin an alternative block, which runs if its condition is the first true one.",
        example="\\elif :is_large",
        run=_elif,
        complete=always(("true", "false")),
    ),
    Command(
        name="\\else",
        group=Group.SCRIPTS,
        help="Begin the final block, which runs if no condition was true.",
        example="\\else",
        run=_else,
    ),
    Command(
        name="\\endif",
        group=Group.SCRIPTS,
        help="End a conditional block.",
        example="\\endif",
        run=_endif,
    ),
)

NAMES = frozenset(command.name for command in COMMANDS)
"""These commands are executed even in a skipped branch."""
