"""The CLI parses the command line of `duckraft [PATH]` and `duckraft tour`, and returns the exit code.

No user input causes a traceback, standard output carries only rows, and the exit codes are those of `exit_codes.py`.
`program.py` and `tour/` do the work.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from duckraft.engine.errors import Error, as_error
from duckraft.engine.version import __version__

from . import exit_codes
from .formats import ALIASES, BINARY_FORMATS, FORMATS
from .formats.theme import THEMES
from .location import parse_location
from .messages import choose_colour, describe
from .runtime import no_garbage_collection, orderly_termination
from .settings import Settings

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


class FormatName(click.Choice[str]):
    """This option type accepts a format's name, or its alias from psql or DuckDB."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the canonical format name, or fail with click's usage error."""
        return super().convert(ALIASES.get(value, value), param, ctx)


class OrderedSteps(click.Command):
    """This command records the relative order of `-c` and `-f`, which click loses between different options."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse, and leave the names of the given options in `ctx.meta`, in the order of the command line."""
        _, unexpected, order = self.make_parser(ctx).parse_args(list(args))
        if unexpected and not ctx.resilient_parsing:
            raise click.UsageError(
                f"unexpected argument '{unexpected[0]}': use -c for SQL or -f for a script."
            )
        ctx.meta["order"] = [parameter.name for parameter in order]
        return super().parse_args(ctx, args)


@click.command(
    "duckraft",
    cls=OrderedSteps,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    epilog="Other commands: duckraft serve [PATH] serves a database over the PostgreSQL and line protocols; "
    "duckraft start runs a cluster node; duckraft cluster up starts a local cluster; duckraft restore "
    "restores from an archive; duckraft salvage copies a database whose WAL cannot be replayed; "
    "duckraft tour runs a guided tour with the 2013 New York flights data.",
)
@click.argument("path", required=False, type=click.Path(), envvar="DUCKRAFT_DATABASE")
@click.option("-c", "--command", "commands", multiple=True, metavar="SQL", help="Run SQL and exit.")
@click.option(
    "-f",
    "--file",
    "files",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False, allow_dash=True),
    help="Run a script (- for standard input) and exit.",
)
@click.option(
    "--shards",
    type=click.IntRange(min=1),
    metavar="N",
    help="Default shard count for tables in a new database.",
)
@click.option(
    "--format",
    "format_",
    type=FormatName((*FORMATS, *BINARY_FORMATS)),
    default="table",
    help="Output format.",
)
@click.option("--no-header", is_flag=True, help="Do not print column names.")
@click.option(
    "--no-formulas", is_flag=True, help="Prefix CSV values that look like spreadsheet formulas with '."
)
@click.option("--null", metavar="TEXT", help="String to print for NULL.  [default: depends on the format]")
@click.option("-o", "--output", type=click.Path(dir_okay=False, path_type=Path), help="Write rows to a file.")
@click.option(
    "-v",
    "--variable",
    "variables",
    multiple=True,
    metavar="NAME=VALUE",
    help="Set a variable, available in SQL as :NAME, :'NAME' or :\"NAME\".",
)
@click.option(
    "--on-error",
    type=click.Choice(("stop", "continue")),
    default="stop",
    help="Whether a script stops or continues after an error. The exit code reports the error either way.",
)
@click.option(
    "-1",
    "--single-transaction",
    is_flag=True,
    help="Run everything in one transaction, and roll it back on error.",
)
@click.option("--read-only", is_flag=True, help="Reject writes.")
@click.option(
    "--safe", is_flag=True, help="Disable file access and external programs, in shell commands and in SQL."
)
@click.option("--timing", is_flag=True, help="Show how long each statement takes.")
@click.option("--echo", is_flag=True, help="Show each statement before it runs.")
@click.option("-q", "--quiet", is_flag=True, help="Do not print command tags or the welcome message.")
@click.option(
    "--color",
    type=click.Choice(("auto", "always", "never")),
    default="auto",
    help="When to color errors and results; auto: in a terminal, unless NO_COLOR is set.",
)
@click.option(
    "--theme",
    type=click.Choice(tuple(THEMES)),
    default="dark",
    help="Color theme for a dark or light background.",
)
@click.option("--no-rc", is_flag=True, help="Do not read config.toml or rc.sql.")
@click.version_option(__version__, "-V", "--version", prog_name="duckraft", message="%(prog)s %(version)s")
@click.pass_context
def shell_command(
    ctx: click.Context,
    path: str | None,
    commands: tuple[str, ...],
    files: tuple[str, ...],
    shards: int | None,
    format_: str,
    no_header: bool,
    no_formulas: bool,
    null: str | None,
    output: Path | None,
    variables: tuple[str, ...],
    on_error: str,
    single_transaction: bool,
    read_only: bool,
    safe: bool,
    timing: bool,
    echo: bool,
    quiet: bool,
    color: str,
    theme: str,
    no_rc: bool,
) -> int:
    """A sharded DuckDB. Open the database in the directory PATH, or an empty in-memory database.

    PATH can also be a server URL (duckraft://USER@HOST:PORT), or service=NAME for a server defined in config.toml.

    In a terminal and without -c or -f, this starts an interactive shell; otherwise it runs the given SQL and exits.
    Rows go to standard output, everything else to standard error.
    Exit codes: 0 success, 1 usage or file error, 2 database unavailable, 3 SQL error, 4 timeout, 130 interrupted.
    """
    if path in SUBCOMMANDS:
        raise click.UsageError(
            f"'{path}' must come first: duckraft {path} [OPTIONS]. To open a directory of that name, use "
            f"./{path}."
        )
    with no_garbage_collection():
        from .program import run_program
        from .steps import Step

    remaining = {"commands": iter(commands), "files": iter(files)}
    steps = [
        Step(next(remaining[name]), is_file=name == "files")
        for name in ctx.meta["order"]
        if name in remaining
    ]
    settings = Settings(
        format=format_,
        header=not no_header,
        formulas=not no_formulas,
        null=null,
        timing=timing,
        echo=echo,
        quiet=quiet,
        stop_on_error=on_error == "stop",
        read_only=read_only,
        safe=safe,
        theme=theme,
        startup_script=not no_rc,
    )
    for variable in variables:
        _set_variable(settings, variable)
    if single_transaction and not steps and sys.stdin.isatty():
        raise click.UsageError("--single-transaction requires a script: -c, -f or standard input.")
    choose_colour(color)
    place = None if path is None else parse_location(path)
    return _handle_broken_pipe(
        lambda: run_program(place, shards, steps, settings, output, single_transaction)
    )


def _set_variable(settings: Settings, definition: str) -> None:
    """Apply one `-v NAME=VALUE` option. Raises UsageError."""
    from .variables import set_variable

    name, equals, value = definition.partition("=")
    if not equals:
        raise click.UsageError(f"-v expects NAME=VALUE, not {definition}.")
    try:
        set_variable(settings, name, value)
    except ValueError as error:
        raise click.UsageError(f"-v {definition}: {error}.") from None


@click.command("tour", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.option(
    "--shards",
    type=click.IntRange(min=1),
    default=4,
    show_default=True,
    metavar="N",
    help="Number of shards for the hash-sharded tables.",
)
@click.option("--path", type=click.Path(path_type=Path), help="Keep the cluster in this new directory.")
@click.option(
    "--chapter",
    "chapters",
    type=click.IntRange(1, 9),
    multiple=True,
    metavar="N",
    help="Show only this chapter (1 to 9). Can be repeated.",
)
@click.option(
    "--pause/--no-pause", default=True, help="Wait for Enter between chapters.  [default: in a terminal]"
)
def tour_command(shards: int, path: Path | None, chapters: tuple[int, ...], pause: bool) -> int:
    """Run a guided tour with three nodes and the 336,776 flights that left New York in 2013."""
    from .tour.run import run_tour

    return _handle_broken_pipe(lambda: run_tour(shards, path, pause, chapters))


SUBCOMMANDS = ("tour", "serve", "start", "cluster", "restore", "salvage", "completion")
"""These first arguments select a subcommand instead of the shell."""


def command_for(first_word: str) -> click.Command:
    """Return the command that the first argument selects, importing only that command."""
    match first_word:
        case "tour":
            return tour_command
        case "serve":
            from .serve import serve_command

            return serve_command
        case "start":
            from .cluster.start import start_command

            return start_command
        case "cluster":
            from .cluster.commands import cluster_command

            return cluster_command
        case "restore":
            from .restore import restore_command

            return restore_command
        case "salvage":
            from .salvage import salvage_command

            return salvage_command
        case "completion":
            from .configuration.completion import completion_command

            return completion_command
        case _:
            return shell_command


class _Duckraft(click.Group):
    """This group combines the shell's options with the subcommands. Its argument may also be a directory."""

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete options and commands, or else file names, because bash cannot mix the two."""
        from click.shell_completion import CompletionItem

        return super().shell_complete(ctx, incomplete) or [CompletionItem(incomplete, type="file")]


def command_tree() -> click.Group:
    """Return the whole command tree, which shell completion and the manual page need."""
    options = [parameter for parameter in shell_command.params if isinstance(parameter, click.Option)]
    return _Duckraft(
        "duckraft", commands={name: command_for(name) for name in SUBCOMMANDS}, params=list(options)
    )


def run(arguments: Sequence[str]) -> int:
    """Run the subcommand or SQL shell that the arguments select, print any error, and return the exit code."""
    if list(arguments) == ["help"]:  # `help` is a common subcommand, and unlikely to mean a new database.
        arguments = ["--help"]
    with no_garbage_collection():
        chosen = command_for(arguments[0] if arguments else "")
    if chosen is not shell_command:
        arguments = arguments[1:]
    try:
        with orderly_termination():
            name = "duckraft" if chosen is shell_command else f"duckraft {chosen.name}"
            defaults = _configured_defaults(arguments) if chosen is shell_command else None
            code = chosen.main(list(arguments), prog_name=name, standalone_mode=False, default_map=defaults)
    except Error as error:
        click.echo(describe(error), err=True)
        return exit_codes.USAGE
    except click.ClickException as error:
        error.show()
        return exit_codes.USAGE
    except KeyboardInterrupt, click.Abort:
        return exit_codes.INTERRUPTED
    return int(code or 0)


def _configured_defaults(arguments: Sequence[str]) -> dict[str, Any] | None:
    """Return the user's configured option defaults, or None outside a terminal, so that scripts are portable."""
    if "--no-rc" in arguments or not sys.stdout.isatty():
        return None
    from .configuration.file import read_options

    return read_options(shell_command.params)


def _handle_broken_pipe(work: Callable[[], int]) -> int:
    """Return the exit code of `work`, or the SIGPIPE exit code if the reader of standard output goes away."""
    try:
        return work()
    except BrokenPipeError:
        # Send the buffered output to /dev/null, so that Python's flush at exit does not fail again.
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, 1)
        os.close(devnull)
        return exit_codes.BROKEN_PIPE


def _open_closed_streams() -> None:
    """Open closed standard streams on /dev/null, so that no later file gets one of their descriptors."""
    while (descriptor := os.open(os.devnull, os.O_RDWR)) < 3:
        pass
    os.close(descriptor)
    sys.stdin = sys.stdin or os.fdopen(0, "r")
    sys.stdout = sys.stdout or os.fdopen(1, "w")
    sys.stderr = sys.stderr or os.fdopen(2, "w")


def _complete(instruction: str) -> int:
    """Print the tab completions that bash or another system shell has requested, and return the exit code."""
    from .configuration.completion import print_completions

    return print_completions(command_tree(), instruction)


def main() -> None:
    """Run this process's command line, or answer a tab completion request, and exit with the resulting code."""
    try:
        _open_closed_streams()
        instruction = os.environ.get("_DUCKRAFT_COMPLETE")
        code = run(sys.argv[1:]) if instruction is None else _complete(instruction)
    except Exception as error:
        click.echo(describe(as_error(error)), err=True)
        code = exit_codes.BUG
    sys.exit(code)
