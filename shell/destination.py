"""Rows can be redirected from standard output to a file or to a program's standard input."""

from __future__ import annotations

from io import TextIOWrapper
from pathlib import Path
from typing import TYPE_CHECKING, TextIO

from .foreground import deferring_interrupt, wait_for_exit

if TYPE_CHECKING:
    import subprocess

STANDARD_OUTPUT = "|cat"
"""This target gives standard output a path. Opening /dev/stdout would truncate a file that it is redirected to."""


class Destination:
    """A `Destination` is an output file or pipe, open from construction until `close`. Raises OSError.

    `target` is the name of a file to overwrite, or `|` followed by a shell command.
    """

    def __init__(self, target: str) -> None:
        self.stream: TextIO
        self._program: subprocess.Popen[bytes] | None = None
        self.suffix = ""
        """This is the file's extension, such as `.csv`."""
        self.has_rows = False
        """This is True once a result has been written."""
        if target.startswith("|"):
            self.name = target[1:].strip()
            from subprocess import PIPE, Popen

            self._program = Popen(deferring_interrupt(self.name), shell=True, stdin=PIPE)
            assert self._program.stdin is not None
            self.stream = TextIOWrapper(self._program.stdin, encoding="utf-8", newline="")
        else:
            path = Path(target).expanduser()
            self.name, self.suffix = str(path), path.suffix.lower()
            self.stream = path.open("w", encoding="utf-8", newline="")

    @property
    def may_use_terminal(self) -> bool:
        """Return whether the rows go to a program, which may be a pager."""
        return self._program is not None

    @property
    def path(self) -> str:
        """Return a path by which the destination can be opened for writing."""
        return self.name if self._program is None else f"/dev/fd/{self.stream.fileno()}"

    def close(self) -> None:
        """Close the stream and wait for any program to exit. Raises OSError if the last rows cannot be written."""
        try:
            self.stream.close()
        finally:
            if self._program is not None:
                wait_for_exit(self._program)
