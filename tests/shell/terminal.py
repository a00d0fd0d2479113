"""The shell runs in a real pseudo-terminal, with an emulation of the screen that a user would see."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import pexpect
import pyte

from .support import TIMEOUT_S, command_line, environment

_POLL_S = 0.02
ENTER = "\r"
TAB = "\t"
UP = "\x1b[A"
CTRL_C = "\x03"
CTRL_D = "\x04"
PASTE = "\x1b[200~{}\x1b[201~"
"""A terminal wraps pasted text in this bracketed paste sequence."""


class Terminal:
    """This context manager runs the shell with the given arguments in a pseudo-terminal of the given size."""

    def __init__(self, *arguments: str, state: Path, columns: int = 100, lines: int = 30) -> None:
        """Start the shell. `state` is the directory in which it stores its history."""
        self._start(command_line(*arguments), state, columns, lines)

    @classmethod
    def of(cls, program: Sequence[str], *, state: Path) -> Terminal:
        """Start an arbitrary program instead of the shell in a new pseudo-terminal."""
        terminal = cls.__new__(cls)
        terminal._start(program, state, 100, 30)
        return terminal

    def _start(self, program: Sequence[str], state: Path, columns: int, lines: int) -> None:
        self._screen = pyte.Screen(columns, lines)
        self._stream = pyte.ByteStream(self._screen)
        self._is_open = True
        self.process: Any = pexpect.spawn(
            program[0],
            [*program[1:]],
            env={**environment(), "TERM": "xterm-256color", "XDG_STATE_HOME": str(state)},
            dimensions=(lines, columns),
            preexec_fn=_reset_sighup,
        )
        self.process.delaybeforesend = None

    @property
    def text(self) -> str:
        """Return the text on the screen, without trailing whitespace on any line."""
        return "\n".join(line.rstrip() for line in self._screen.display).rstrip()

    @property
    def lines(self) -> list[list[pyte.screens.Char]]:
        """Return the screen's characters with their colors, line by line."""
        screen = self._screen
        return [
            [screen.buffer[line][column] for column in range(screen.columns)] for line in range(screen.lines)
        ]

    @property
    def cursor(self) -> tuple[int, int]:
        """Return the cursor's zero-based column and line."""
        return self._screen.cursor.x, self._screen.cursor.y

    def send(self, text: str) -> None:
        """Send keystrokes to the program.

        Pending output is read first, because a program that is writing to a full terminal may stay blocked after
        Ctrl-C.
        """
        self._read(0)
        self.process.send(text)

    def paste(self, text: str) -> None:
        """Send a text to the program as a bracketed paste."""
        self.send(PASTE.format(text.replace("\n", "\r")))

    def wait_for(self, text: str) -> None:
        """Wait until a text appears on the screen."""
        self.wait_until(lambda: text in self.text, repr(text))

    def wait_for_end(self, text: str) -> None:
        """Wait until the screen ends with a text, ignoring trailing whitespace."""
        self.wait_until(lambda: self.text.endswith(text), f"{text!r} at the end")

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        """Read the program's output until a condition holds. On a timeout, fail with `what` and the screen."""
        end = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < end, f"never seen: {what}\n{self.text}"
            self._read()

    def resize(self, columns: int, lines: int) -> None:
        """Resize the pseudo-terminal and the emulated screen."""
        self._screen.resize(lines, columns)
        self.process.setwinsize(lines, columns)

    def terminate(self) -> None:
        """Close the pseudo-terminal, as when a user closes its window."""
        self.process.ptyproc.fileobj.close()
        self._is_open = False

    def end(self) -> int:
        """Wait for the program to exit, and return its exit code."""
        with suppress(pexpect.EOF):
            while self._is_open:
                self._stream.feed(self.process.read_nonblocking(65_536, timeout=TIMEOUT_S))
        ended = time.monotonic() + TIMEOUT_S
        while self.process.isalive():
            assert time.monotonic() < ended, f"the program goes on:\n{self.text}"
            time.sleep(_POLL_S)
        return int(self.process.wait())

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.close(force=True)

    def _read(self, timeout_s: float = 0.1) -> None:
        try:
            self._stream.feed(self.process.read_nonblocking(65_536, timeout=timeout_s))
        except pexpect.TIMEOUT:
            return
        except pexpect.EOF:
            raise AssertionError(f"the program has ended:\n{self.text}") from None


def _reset_sighup() -> None:
    """Restore the default SIGHUP action, since a child inherits an ignored SIGHUP from a runner such as nohup."""
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
