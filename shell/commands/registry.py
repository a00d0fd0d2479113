r"""The registry holds all shell commands. psql's names are canonical, and DuckDB's dot commands are aliases.

`run_command()` executes a line, `\?` and the reference page list the commands, and `completions()` serves the prompt.
To add a command, define a `Command` in a module of this package and list that module below.
"""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from . import (
    client_copy,
    conditions,
    connection,
    display,
    dump,
    editor,
    files,
    general,
    help,  # noqa: A004  (the name of the command)
    plot,
    programs,
    schema,
    statements,
    top,
    variables,
)
from .arguments import UnfinishedQuoteError, split_arguments
from .command import ArgumentStyle, Command, Completions, Group, Names, always
from .programs import output_of

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _help(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\?`: list all commands, or explain one. It is defined here because it reads this registry."""
    text = (
        help.command_help(command_named(words[0])) if words else help.overview(COMMANDS, shell.output.columns)
    )
    shell.output.text(text)


COMMANDS: tuple[Command, ...] = (
    Command(
        name="\\?",
        aliases=("\\help", ".help"),
        arguments="[COMMAND]",
        group=Group.GENERAL,
        help="List the shell commands, or show help for one.",
        example="\\? \\timing",
        reading=ArgumentStyle.LINE,  # A command name as the argument must not start a new command.
        run=_help,
        complete=always(Names.COMMANDS),
    ),
    *help.COMMANDS,
    *general.COMMANDS,
    *editor.COMMANDS,
    *connection.COMMANDS,
    *programs.COMMANDS,
    *schema.COMMANDS,
    *dump.COMMANDS,
    *top.COMMANDS,
    *statements.COMMANDS,
    *plot.COMMANDS,
    *variables.COMMANDS,
    *conditions.COMMANDS,
    *display.COMMANDS,
    *files.COMMANDS,
    *client_copy.COMMANDS,
)
"""The help lists the commands of each group in this order."""

SHORT_FORMS: dict[str, str] = {
    "\\t": "\\pset header",
    "\\H": "\\pset format html",
    "\\f": "\\pset separator",
    "\\z": "\\dp",
    "\\sf": ".schema",
    "\\sv": ".schema",
    ".mode": "\\pset format",
    ".headers": "\\pset header",
    ".header": "\\pset header",
    ".nullvalue": "\\pset null",
    ".separator": "\\pset separator",
    ".maxrows": "\\pset max_rows",
    ".bail": "\\set ON_ERROR_STOP",
    ".echo": "\\set ECHO",
}
"""Each of these names abbreviates a command, often with its first argument."""

_FIT = "tables are fitted to the terminal width; use \\x or \\pset format box to show long values in full"
_ALTERNATIVES: dict[str, str] = {
    "\\a": "use \\pset format csv and \\t to print only the values",
    ".last": "use \\pset max_rows 0 and then \\g to show all rows of the last query",
    ".maxwidth": _FIT,
    ".width": _FIT,
}
"""These hints suggest alternatives to unsupported commands of other shells."""

BY_NAME: dict[str, Command] = {name: command for command in COMMANDS for name in command.names}


def spellings() -> dict[str, str]:
    """Return every command name and abbreviation with its one-line help."""
    short = {name: BY_NAME[meaning.split()[0]].help for name, meaning in SHORT_FORMS.items()}
    return {name: command.help for name, command in BY_NAME.items()} | short


def command_named(name: str) -> Command:
    r"""Return the command with this name, whose leading `\` or `.` is optional. Raises CommandError."""
    for spelling in (name, f"\\{name}", f".{name}"):
        spelling = SHORT_FORMS.get(spelling, spelling).split()[0]
        if spelling in BY_NAME:
            return BY_NAME[spelling]
    if name in _ALTERNATIVES:
        raise CommandError(f"unknown command {name}: {_ALTERNATIVES[name]}")
    near = difflib.get_close_matches(name, spellings(), n=1, cutoff=0.75)
    suggestion = f"did you mean {near[0]}? " if near else ""
    raise CommandError(f"unknown command {name}: {suggestion}\\? lists all commands")


def run_command(shell: Interpreter, line: str) -> None:
    """Run the commands on one line. Raises CommandError, Quit, StopScript and the errors of statements."""
    while line:
        line = _run_first(shell, line)


def _run_first(shell: Interpreter, line: str) -> str:
    """Run the first command on a line, and return the rest of the line."""
    line = line.strip()
    several = line.startswith("\\")
    name, rest = _name_and_rest(line)
    if shell.source.skips and name not in conditions.NAMES:
        return _skip_command(name, rest, several)
    command = command_named(name)
    if command.leaves_database and shell.settings.safe:
        raise CommandError(f"{name} is not allowed with --safe")
    try:
        words, following = split_arguments(
            rest,
            command.reading,
            several,
            shell.settings.variables,
            lambda program: "false" if conditions.is_ignored(shell, name) else output_of(shell, program),
        )
    except UnfinishedQuoteError as error:
        raise CommandError(f"{name}: {error}") from None
    if not command.accepts_count(len(words)):
        raise CommandError(f"usage: {command.usage} (see \\? {command.name})")
    command.run(shell, words)
    return following


def _skip_command(name: str, rest: str, several: bool) -> str:
    """Return the rest of the line after a skipped command."""
    reading = BY_NAME[name].reading if name in BY_NAME else ArgumentStyle.WORDS
    try:
        return split_arguments(rest, reading, several, {}, str)[1]
    except UnfinishedQuoteError:
        return ""


def _name_and_rest(line: str) -> tuple[str, str]:
    """Split a line into its command name, with abbreviations expanded, and the rest."""
    # Users often end a command with a semicolon out of habit.
    name, *rest = line.rstrip(";").split(maxsplit=1)
    full, _, word = SHORT_FORMS.get(name, name).partition(" ")
    return full, " ".join([word, *rest])


def completions(shell: Interpreter, line: str) -> Completions:
    """Return all completions at the end of a command line, without filtering by the partial word."""
    if " " not in line:
        return spellings()
    name, rest = _name_and_rest(line)
    command = BY_NAME.get(name)
    if command is None:
        return ()
    finished = rest[: rest.rfind(" ") + 1]
    try:
        words, _ = split_arguments(finished, command.reading, True, shell.settings.variables, str)
    except UnfinishedQuoteError:
        return ()
    return command.complete(shell, words)
