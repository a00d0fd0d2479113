"""The general commands quit the shell and show the history or the last error."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

from ..exceptions import CommandError, Quit
from ..messages import describe
from .command import Command, Group, Names, always

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _quit(_: Interpreter, words: list[str]) -> None:
    r"""Run `\q`: raise Quit with the optional exit code. Raises CommandError unless that is 0 to 255."""
    if words and not (re.fullmatch(r"[0-9]{1,3}", words[0]) and int(words[0]) < 256):
        raise CommandError(f"exit code must be a number from 0 to 255, not {words[0]}")
    raise Quit(int(words[0]) if words else None)


def _history(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\s`: print the input history, oldest first, or write it to a file."""
    from ..prompt.history import SharedHistory, history_path

    entries = reversed(list(SharedHistory(history_path()).load_history_strings()))
    if not words:
        shell.output.text("\n".join(entries))
        return
    path = Path(words[0]).expanduser()
    path.write_text("".join(f"{entry}\n" for entry in entries), encoding="utf-8", errors="surrogateescape")


def _last_error(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\errverbose`: print the last error with its class, its statement and whether a retry may help."""
    failure = shell.last_error
    if failure is None:
        shell.output.text("There is no previous error.")
        return
    error = failure.error
    lines = [
        describe(error, failure.statement, failure.place),
        f"KIND: {type(error).__name__}",
        f"AGAIN: the same statement {('may succeed if retried' if error.retryable else 'will fail again')}",
    ]
    if not error.outcome_known:
        lines.append("OUTCOME: it is not known whether the statement took effect")
    if failure.statement:
        lines.append(f"STATEMENT: {failure.statement}")
    shell.output.text("\n".join(lines))


COMMANDS = (
    Command(
        name="\\q",
        aliases=("\\quit", ".quit", ".exit"),
        arguments="[CODE]",
        group=Group.GENERAL,
        help="Quit the shell, optionally with an exit code.",
        details="In a script run by \\i, and without an exit code, this ends only that script.",
        example="\\q",
        run=_quit,
    ),
    Command(
        name="\\s",
        aliases=(".history",),
        arguments="[FILE]",
        group=Group.GENERAL,
        help="Print the command history, or write it to a file.",
        example="\\s typed.sql",
        leaves_database=True,
        run=_history,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\errverbose",
        group=Group.GENERAL,
        help="Show the last error in full detail.",
        example="\\errverbose",
        run=_last_error,
    ),
)
