"""The file commands read scripts from files and write results to files."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from ..exceptions import CommandError, Quit
from .command import ArgumentStyle, Command, Group, Names, always

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _include(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\i`: execute a script whose path is relative to the working directory."""
    _run(shell, Path(words[0]).expanduser())


def _include_relative(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\ir`: execute a script whose path is relative to the current script's directory."""
    _run(shell, (shell.source.folder or Path()) / Path(words[0]).expanduser())


def _run(shell: Interpreter, path: Path) -> None:
    r"""Execute an included script. In it, `\q` without an exit code ends only that script."""
    try:
        shell.run_file(path)
    except Quit as quit_:
        if quit_.code is not None:
            raise


def _change_directory(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\cd`: change the working directory, by default to home, keeping the database's path valid."""
    if isinstance(shell.place, Path):
        shell.place = shell.place.absolute()
    os.chdir(Path(words[0] if words else "~").expanduser())


def _redirect(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\o`: send all further results to a file or program, or back to standard output."""
    shell.output.redirect(None if not words or words[0] in ("-", "stdout") else words[0])


def _redirect_once(shell: Interpreter, words: list[str]) -> None:
    """Run `.once`: send only the next result to a file or program."""
    shell.output.redirect_next(words[0])


def _run_query_buffer(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\g`: execute the query buffer, and send its rows to a file or program if one is given."""
    if words and shell.settings.safe:
        raise CommandError("\\g with a file is not allowed with --safe")
    sql = shell.take_query_buffer()
    if words:
        shell.output.redirect_next(words[0])
    try:
        shell.execute(sql)
    finally:
        shell.output.close_one_shot()


def _run_query_buffer_expanded(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\gx`: execute the query buffer with one value per line, for this result only."""
    before = shell.settings.expanded
    shell.settings.expanded = True
    try:
        _run_query_buffer(shell, words)
    finally:
        shell.settings.expanded = before


_FILE = (
    "If the format is `table`, the file extension selects the format: .csv, .json, .parquet and others.\nUse "
    "`| PROGRAM` instead of a file to pipe the rows to a shell command."
)

COMMANDS = (
    Command(
        name="\\i",
        aliases=("\\include", ".read"),
        arguments="FILE",
        group=Group.FILES,
        help="Run a script.",
        example="\\i load.sql",
        leaves_database=True,
        run=_include,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\ir",
        aliases=("\\include_relative",),
        arguments="FILE",
        group=Group.FILES,
        help="Run a script, with its path relative to the current script.",
        example="\\ir tables.sql",
        leaves_database=True,
        run=_include_relative,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\g",
        arguments="[FILE]",
        group=Group.STATEMENTS,
        help="Run the query buffer (or the last statement), optionally writing the rows to a file.",
        details=f"Without a file, this is the same as a semicolon.\n{_FILE}",
        example="FROM flights \\g flights.parquet",
        reading=ArgumentStyle.TARGET,
        run=_run_query_buffer,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\gx",
        arguments="[FILE]",
        group=Group.STATEMENTS,
        help="Like \\g, but with expanded output.",
        example="FROM flights LIMIT 1 \\gx",
        reading=ArgumentStyle.TARGET,
        run=_run_query_buffer_expanded,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\cd",
        aliases=(".cd",),
        arguments="[DIRECTORY]",
        group=Group.FILES,
        help="Change the working directory (default: your home directory).",
        example="\\cd data",
        leaves_database=True,
        run=_change_directory,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\o",
        aliases=("\\out", ".output"),
        arguments="[FILE]",
        group=Group.FILES,
        help="Write results to a file; with no argument, to standard output.",
        details=_FILE,
        example="\\o result.csv",
        reading=ArgumentStyle.TARGET,
        leaves_database=True,
        run=_redirect,
        complete=always(Names.FILES),
    ),
    Command(
        name=".once",
        arguments="FILE",
        group=Group.FILES,
        help="Write the next result to a file.",
        details=_FILE,
        example=".once result.parquet",
        reading=ArgumentStyle.TARGET,
        leaves_database=True,
        run=_redirect_once,
        complete=always(Names.FILES),
    ),
)
