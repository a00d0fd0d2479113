"""Where rows go in place of standard output: into a file, or to the standard input of a program."""

from __future__ import annotations

from io import TextIOWrapper
from pathlib import Path
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    import subprocess

STANDARD_OUTPUT = "|cat"
"""The target for who needs a path for standard output. Opening /dev/stdout would empty a file that it was sent into."""


class Destination:
    """It is open from the beginning until `close`.

    target: the name of a file, which is made anew, or `|` and a line for the system's shell. Raises OSError.
    """

    def __init__(self, target: str) -> None:
        self.stream: TextIO
        self._program: subprocess.Popen[bytes] | None = None
        self.suffix = ""
        """How the name of the file ends, such as `.csv`."""
        self.has_rows = False
        """Whether a result was written to it."""
        if target.startswith("|"):
            self.name = target[1:].strip()
            from subprocess import PIPE, Popen

            self._program = Popen(self.name, shell=True, stdin=PIPE)
            assert self._program.stdin is not None
            self.stream = TextIOWrapper(self._program.stdin, encoding="utf-8", newline="")
        else:
            path = Path(target).expanduser()
            self.name, self.suffix = str(path), path.suffix.lower()
            self.stream = path.open("w", encoding="utf-8", newline="")

    @property
    def path(self) -> str:
        """A name under which it can be opened for writing."""
        return self.name if self._program is None else f"/dev/fd/{self.stream.fileno()}"

    def close(self) -> None:
        """Finish it, and wait for the program to end. Raises OSError if the last rows could not be written."""
        try:
            self.stream.close()
        finally:
            if self._program is not None:
                self._program.wait()
