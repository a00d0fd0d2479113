r"""`\top` shows live database activity."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from .command import Command, Group
from .statements import parse_number

if TYPE_CHECKING:
    from ..interpreter import Interpreter

_DEFAULT_INTERVAL_S = 1.0
_MIN_INTERVAL_S = 0.1


def _top(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\top`: show live database activity until the user quits. Raises CommandError without a terminal."""
    interval_s = max(parse_number(words[0], "\\top"), _MIN_INTERVAL_S) if words else _DEFAULT_INTERVAL_S
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        raise CommandError(
            "\\top requires a terminal; query duckraft.all_sessions and the related system tables instead"
        )
    from ..top.screen import show

    with suppress(KeyboardInterrupt):  # Ctrl-C is a normal way to quit.
        show(shell.database.session, interval_s)


COMMANDS = (
    Command(
        name="\\top",
        arguments="[SECONDS]",
        group=Group.CATALOG,
        help="Show live activity on all nodes, refreshed every second by default; press q to quit.",
        details="Shows throughput and replication lag per node, load per shard, lock waits and running statements.\n"
        "Statements that read system tables, including those of \\top, are not counted.",
        example="\\top 5",
        run=_top,
    ),
)
