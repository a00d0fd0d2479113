"""The variable commands set variables, directly or from a query, and print text."""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from ..formats.values import text_encoder
from ..messages import escape_controls
from ..variables import SWITCHES, set_variable
from .command import Command, Completions, Group

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _assign(shell: Interpreter, name: str, value: str) -> None:
    """Set a shell variable. Raises CommandError for an invalid name or value."""
    try:
        set_variable(shell.settings, name, value)
    except ValueError as error:
        raise CommandError(str(error)) from None


def _set(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\set`: set a variable to the concatenated values or, without arguments, list all variables."""
    if words:
        _assign(shell, words[0], "".join(words[1:]))
        return
    for name, value in sorted(shell.settings.variables.items()):
        shell.output.text(f"{name} = '{value}'")


def _unset(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\unset`: remove the named variables. Raises CommandError for one that controls a shell setting."""
    for name in words:
        if name in SWITCHES:
            raise CommandError(f"{name} is a shell setting and cannot be unset: use \\set {name} off")
        shell.settings.variables.pop(name, None)


def _names(shell: Interpreter, _: Sequence[str]) -> Completions:
    """Return the sorted names of the variables that are set, as tab completions."""
    return sorted(shell.settings.variables)


def _settable(shell: Interpreter, words: Sequence[str]) -> Completions:
    r"""Return the tab completions for the name in `\set`: existing variables, and switches such as ECHO."""
    return () if words else sorted({*shell.settings.variables, *SWITCHES})


def _set_from_row(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\gset`: store each column of the query buffer's single row in a variable. NULL unsets it."""
    columns, rows = shell.read(shell.take_query_buffer(), rows_max=2)
    if len(rows) != 1:
        raise CommandError(
            f"\\gset requires exactly one row, but the query returned {('more' if rows else 'none')}"
        )
    for column, value in zip(columns, rows[0], strict=True):
        name = "".join([*words, column.name])
        if value is None:
            shell.settings.variables.pop(name, None)
        else:
            _assign(shell, name, text_encoder(column.type)(value))


def _echo(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\echo`: print the arguments to the query output."""
    shell.output.text(" ".join(words))


def _warn(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\warn`: print the arguments to standard error."""
    shell.output.notice(" ".join(words))


def _prompt(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\prompt`: print a prompt, and store one line of standard input in a variable."""
    *text, name = words
    sys.stderr.write(escape_controls(" ".join(text)))
    sys.stderr.flush()
    line = sys.stdin.readline()
    _assign(shell, name, re.sub(r"\r?\n$", "", line))


COMMANDS = (
    Command(
        name="\\set",
        arguments="[NAME [VALUE ...]]",
        group=Group.SCRIPTS,
        help="Set a variable (empty if no value is given); with no argument, list all variables.",
        details="In SQL and in commands, :x expands to the raw value, :'x' to a string and :\"x\" to an identifier.\n"
        "Multiple values are concatenated. A command in backquotes, such as `date`, is replaced by its "
        "output.\nON_ERROR_STOP, ECHO and QUIET are on or off, and work like the corresponding command-line "
        "options.",
        example="\\set country 'New Zealand'",
        run=_set,
        complete=_settable,
    ),
    Command(
        name="\\unset",
        arguments="NAME ...",
        group=Group.SCRIPTS,
        help="Unset variables.",
        example="\\unset country",
        run=_unset,
        complete=_names,
    ),
    Command(
        name="\\gset",
        arguments="[PREFIX]",
        group=Group.SCRIPTS,
        help="Run the query buffer and store each column of its single row in a variable.",
        details="Each variable is named after its column, preceded by PREFIX. A NULL value unsets the variable.",
        example="SELECT count(*) AS n FROM flights \\gset",
        run=_set_from_row,
    ),
    Command(
        name="\\echo",
        aliases=("\\qecho", ".print"),
        arguments="[TEXT ...]",
        group=Group.SCRIPTS,
        help="Print text to the query output.",
        example="\\echo 'load done'",
        run=_echo,
    ),
    Command(
        name="\\warn",
        arguments="[TEXT ...]",
        group=Group.SCRIPTS,
        help="Print text to standard error.",
        example="\\warn 'no rows'",
        run=_warn,
    ),
    Command(
        name="\\prompt",
        arguments="[TEXT ...] NAME",
        group=Group.SCRIPTS,
        help="Prompt for a line of input and store it in a variable.",
        example="\\prompt 'Which year? ' year",
        run=_prompt,
    ),
)
