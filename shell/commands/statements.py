r"""Commands such as `\watch`, `\gexec` and `\gdesc` act on the query buffer."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from duckraft.engine.parser.api import split_script

from ..exceptions import CommandError
from .command import Command, Group

if TYPE_CHECKING:
    from ..interpreter import Interpreter

_DEFAULT_INTERVAL_S = 2.0
_ROWS_MAX = 100_000
r"""`\gexec` rejects a result with more rows than this as a likely mistake."""


def _watch(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\watch`: execute the query buffer at an interval, until a count is reached, an error or Ctrl-C."""
    seconds = parse_number(words[0], "\\watch") if words else _DEFAULT_INTERVAL_S
    times = int(parse_number(words[1], "\\watch")) if len(words) > 1 else None
    sql = shell.take_query_buffer()
    done = 0
    try:
        while True:
            shell.output.notice(f"{time.strftime('%H:%M:%S')}, every {seconds:g} s")
            shell.execute(sql)
            done += 1
            if done == times:
                return
            time.sleep(seconds)
    except KeyboardInterrupt:
        if not shell.output.interactive:
            raise
        shell.output.notice("")  # Start a new line after the terminal's ^C echo.


def parse_number(word: str, command: str) -> float:
    """Parse a nonnegative interval or count argument of `command`. Raises CommandError."""
    try:
        found = float(word)
    except ValueError:
        found = -1.0
    if not 0 <= found < 1e6:
        raise CommandError(f"{command} expects an interval in seconds and a count, not {word}")
    return found


def _print(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\p`: print the query buffer with its variables substituted, without running or clearing it."""
    begun = shell.source.unfinished
    shell.output.text(shell.take_query_buffer())
    shell.source.unfinished = begun


def _reset(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\r`: discard the unfinished statement in the query buffer."""
    shell.source.unfinished = None
    shell.output.notice("Query buffer cleared.")


def _run_values(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\gexec`: execute the query buffer, and then each non-NULL value of its result as SQL."""
    rows = shell.read(shell.take_query_buffer(), rows_max=_ROWS_MAX + 1)[1]
    if len(rows) > _ROWS_MAX:
        raise CommandError(f"\\gexec is limited to {_ROWS_MAX:,} rows")
    for row in rows:
        for value in row:
            for statement in split_script("" if value is None else str(value)).all_statements():
                if shell.settings.echo:
                    shell.output.notice(statement.text)
                shell.execute(statement.text)


def _describe(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\gdesc`: print the result columns of the query buffer without executing it."""
    shell.execute(f"DESCRIBE {shell.take_query_buffer()}")


COMMANDS = (
    Command(
        name="\\watch",
        arguments="[SECONDS] [TIMES]",
        group=Group.STATEMENTS,
        help="Run the query buffer repeatedly, every 2 seconds by default.",
        details="Stops after TIMES runs, at the first error, or on Ctrl-C.",
        example="SHOW TRANSACTIONS \\watch 5",
        run=_watch,
    ),
    Command(
        name="\\gexec",
        group=Group.STATEMENTS,
        help="Run the query buffer, then run each value in the result as a statement.",
        example="SELECT format('DROP TABLE {}', table_name) FROM duckraft.tables \\gexec",
        run=_run_values,
    ),
    Command(
        name="\\gdesc",
        group=Group.STATEMENTS,
        help="Show the result columns of the query buffer without running it.",
        example="SELECT * FROM flights \\gdesc",
        run=_describe,
    ),
    Command(
        name="\\p",
        aliases=("\\print",),
        group=Group.STATEMENTS,
        help="Print the query buffer (or the last statement) without running it.",
        example="SELECT :'name' \\p",
        run=_print,
    ),
    Command(
        name="\\r",
        aliases=("\\reset",),
        group=Group.STATEMENTS,
        help="Clear the query buffer, like Ctrl-C.",
        example="\\r",
        run=_reset,
    ),
)
