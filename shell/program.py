"""The shell program opens the database, runs the scripts or the prompt, and closes everything."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from io import TextIOWrapper
from pathlib import Path

from duckraft.engine.errors import Error

from . import exit_codes
from .connector import open_database
from .exceptions import CommandError, Quit, StopScript
from .interpreter import Interpreter
from .messages import describe_os_error
from .output import Output
from .runtime import no_garbage_collection
from .settings import Settings
from .steps import Step, run_steps


def run_program(
    location: Path | str | None,
    shards: int | None,
    steps: Sequence[Step],
    settings: Settings,
    rows_file: Path | None,
    single_transaction: bool = False,
) -> int:
    """Run the shell and return its exit code. Raises KeyboardInterrupt, SystemExit, BrokenPipeError.

    `location` is a database directory, a server URL, or None for an in-memory database.
    """
    interactive = not steps and sys.stdin.isatty()
    _write_utf8_to_pipes()
    output = Output(settings, interactive)
    try:
        output.redirect(None if rows_file is None else str(rows_file))
    except OSError as error:
        output.problem(describe_os_error(error))
        return exit_codes.USAGE
    try:
        with no_garbage_collection():
            shell = _open_shell(location, shards, settings, output)
    except Error as error:
        output.error(error)
        return exit_codes.NO_DATABASE
    except OSError as error:
        output.problem(describe_os_error(error))
        return exit_codes.NO_DATABASE
    try:
        return _run(shell, steps, interactive, single_transaction)
    finally:
        shell.database.close()


def _open_shell(
    location: Path | str | None, shards: int | None, settings: Settings, output: Output
) -> Interpreter:
    """Open the database and return an interpreter with a session on it. Close the database if that fails."""
    database, location = open_database(location, shards, settings)
    try:
        return Interpreter(database, settings, output, location, _run_command)
    except BaseException:
        database.close()
        raise


def _run(shell: Interpreter, steps: Sequence[Step], interactive: bool, single_transaction: bool) -> int:
    """Run the startup script and interactive prompt, or else the `-c` and `-f` options or standard input.

    Then close the shell and return the exit code.
    """
    try:
        if interactive:
            from .prompt.loop import run_prompt

            try:
                _run_startup_script(shell)
            except Quit as quit_:
                return quit_.code or exit_codes.SUCCESS
            return run_prompt(shell)
        run_steps(shell, steps or [Step("-", is_file=True)], single_transaction)
    finally:
        _close(shell)
    return shell.exit_code  # Closing the output can still fail.


def _run_startup_script(shell: Interpreter) -> None:
    """Run the user's startup script, if any. Errors in it are reported but not fatal. Raises Quit."""
    if not shell.settings.startup_script:
        return
    from .configuration.file import startup_script

    try:
        shell.run_file(startup_script())
    except FileNotFoundError:
        pass
    except StopScript:
        shell.output.notice("The rest of the startup script was skipped.")
    except (CommandError, OSError) as error:
        shell.output.problem(describe_os_error(error))


def _close(shell: Interpreter) -> None:
    """Close the shell's output and session. A write error is reported, and makes the exit code nonzero."""
    try:
        shell.close()
    except BrokenPipeError:
        raise
    except OSError as error:
        shell.output.problem(describe_os_error(error))
        shell.exit_code = shell.exit_code or exit_codes.USAGE


def _write_utf8_to_pipes() -> None:
    """Write UTF-8 to files and pipes regardless of the locale. A terminal keeps its own encoding."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper) and not stream.isatty():
            stream.reconfigure(encoding="utf-8", newline="\n")
        elif isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def _run_command(interpreter: Interpreter, line: str) -> None:
    """Run a backslash command."""
    from .commands import run_command  # Imported lazily: most scripts have none.

    run_command(interpreter, line)
