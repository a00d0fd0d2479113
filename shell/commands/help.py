"""Help for shell commands and SQL statements is generated from their registries."""

from __future__ import annotations

import difflib
from collections.abc import Sequence
from textwrap import wrap
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from .command import Command, Group, Names
from .sql_help import SQL_STATEMENTS, StatementHelp

if TYPE_CHECKING:
    from ..interpreter import Interpreter

_GAP = "  "
_MIN_WIDTH = 20


def overview(commands: Sequence[Command], columns: int | None) -> str:
    """Return the help text that lists all shell commands by topic, wrapped to `columns` unless that is None."""
    width = max(len(command.usage) for command in commands)
    lines = ["SQL statements end with a semicolon. Shell commands take one line:"]
    for group in Group:
        members = [command for command in commands if command.group is group]
        lines += ["", group]
        for member in members:
            usage = f"{_GAP}{member.usage:{width}}{_GAP}"
            space = len(member.help) if columns is None else max(columns - len(usage), _MIN_WIDTH)
            lines.append(usage + f"\n{' ' * len(usage)}".join(wrap(member.help, space)))
    return "\n".join(
        [*lines, "", "Use \\? COMMAND for details on a command, and \\h for help on SQL statements."]
    )


def command_help(command: Command) -> str:
    """Return the detailed help for one command."""
    lines = [command.usage, f"{_GAP}{command.help}"]
    lines += [f"{_GAP}{line}" for line in command.details.splitlines()]
    if command.aliases:
        lines.append(f"{_GAP}Also: {', '.join(command.aliases)}")
    return "\n".join([*lines, f"{_GAP}Example: {command.example}"])


def statements() -> dict[str, StatementHelp]:
    """Return the help for all SQL statements and admin commands, by name."""
    from duckraft.engine.api import registry

    admin = (
        StatementHelp(" ".join(command.words), command.notation, command.help, command.example)
        for command in registry.COMMANDS
    )
    return {entry.name: entry for entry in (*SQL_STATEMENTS, *admin)}


def _show_statement_help(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\h`: print the help of the SQL statements that match the words, or list all topics."""
    known = statements()
    if not words:
        names = "\n".join(f"{_GAP}{name}" for name in known)
        shell.output.text(f"Use \\h STATEMENT for help on one of these:\n{names}")
        return
    wanted = " ".join(words).upper().split()
    found = [entry for name, entry in known.items() if name.split()[: len(wanted)] == wanted]
    found = found or [entry for name, entry in known.items() if set(wanted) <= set(name.split())]
    if not found:
        near = difflib.get_close_matches(" ".join(wanted), known, n=1)
        suggestion = f"did you mean {near[0]}? " if near else ""
        raise CommandError(f"no help for {' '.join(words)}: {suggestion}\\h lists the available topics")
    shell.output.text("\n\n".join(map(_format_statement_help, found)))


def _format_statement_help(statement: StatementHelp) -> str:
    """Format a statement's help as its summary, its indented grammar and an example."""
    grammar = "\n".join(f"{_GAP}{_GAP}{line}" for line in statement.grammar.splitlines())
    return f"{statement.name}: {statement.help}\n{grammar}\n{_GAP}Example: {statement.example};"


COMMANDS = (
    Command(
        name="\\h",
        arguments="[STATEMENT ...]",
        group=Group.GENERAL,
        help="Show syntax and examples for SQL statements; with no argument, list the topics.",
        example="\\h CREATE TABLE",
        run=_show_statement_help,
        complete=lambda _, __: Names.STATEMENTS,
    ),
)
