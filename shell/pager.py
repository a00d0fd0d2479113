"""Text that overflows the terminal goes to a pager: `PSQL_PAGER`, else `PAGER`, else `less`.

Text is printed directly if it fits, if there is no pager, or if the variable is empty. Rows are fetched as the pager
consumes them, and fetching stops when it exits.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from typing import TextIO

from .foreground import deferring_interrupt, wait_for_exit
from .formats.cells import display_width

_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_LESS_OPTIONS = "KRSX"
"""These options quit on Ctrl-C, pass colors through, cut long lines, and leave the last page on screen."""


def pager_command() -> str:
    """Return the pager's command line, or an empty string if there is none."""
    for name in ("PSQL_PAGER", "PAGER"):
        if name in os.environ:
            return os.environ[name].strip()
    return "less" if shutil.which("less") else ""


def write_paged(
    pieces: Iterable[str], stream: TextIO, size: os.terminal_size, command: str, always: bool
) -> bool:
    """Print `pieces` of whole lines to `stream`, or through the pager if they do not fit or `always` is set.

    Return False if the user quit the pager early.
    """
    rest = iter(pieces)
    buffered: list[str] = []
    if not always and _fits(rest, buffered, size):
        stream.write("".join(buffered))
        stream.flush()
        return True
    environment = {"LESS": _LESS_OPTIONS, **os.environ}
    pager = subprocess.Popen(
        deferring_interrupt(command),
        shell=True,
        stdin=subprocess.PIPE,
        env=environment,
        encoding="utf-8",
        errors="replace",
    )
    assert pager.stdin is not None
    try:
        for piece in chain(buffered, rest):
            pager.stdin.write(piece)
        return True
    except BrokenPipeError:  # The user quit the pager.
        return False
    finally:
        try:
            with suppress(BrokenPipeError):
                pager.stdin.close()
        finally:
            wait_for_exit(pager)


def _fits(pieces: Iterator[str], buffered: list[str], size: os.terminal_size) -> bool:
    """Return whether all pieces and the next prompt fit on screen. Consumed pieces are appended to `buffered`."""
    lines = 1
    for piece in pieces:
        buffered.append(piece)
        lines += piece.count("\n")
        if lines <= size.lines:
            lines += sum(_wrapped_lines(line, size.columns) for line in piece.split("\n"))
        if lines > size.lines:
            return False
    return True


def _wrapped_lines(line: str, columns: int) -> int:
    """Return how many extra terminal lines a line takes when it wraps."""
    return max(display_width(_COLOUR.sub("", line)) - 1, 0) // max(columns, 1)
