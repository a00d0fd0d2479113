"""Ctrl-C in the interactive shell stops the running work, but never the shell itself.

SIGINT raises KeyboardInterrupt only inside `run`, and only once there. Elsewhere the signal is just recorded, because
an exception between two steps of the prompt could end the program.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable
from types import FrameType


class Interrupts:
    """This context manager installs the SIGINT handler of the interactive shell."""

    def __init__(self) -> None:
        self._is_pending = False
        self._raises = False

    def forget(self) -> None:
        """Discard any recorded Ctrl-C, which was meant for work that has ended."""
        self._is_pending = False

    def run(self, work: Callable[[], None]) -> bool:
        """Call `work` so that Ctrl-C can interrupt it, and return whether it completed. A pending Ctrl-C skips it."""
        if self._is_pending:
            return False
        try:
            try:
                self._raises = True
                work()
                return True
            finally:
                self._raises = False
        except KeyboardInterrupt:
            return False

    def __enter__(self) -> Interrupts:
        self._previous = signal.getsignal(signal.SIGINT)
        self._install(self._on_sigint)
        return self

    def __exit__(self, *_: object) -> None:
        self._install(self._previous)

    def _on_sigint(self, _: int, __: FrameType | None) -> None:
        """Raise KeyboardInterrupt for the first Ctrl-C inside `run`, and only record any other."""
        if self._raises:
            self._raises = False  # A second interrupt could escape while the first is being handled.
            raise KeyboardInterrupt
        self._is_pending = True

    def _install(self, handler: Callable[[int, FrameType | None], object] | int | None) -> None:
        """Install a SIGINT handler. Outside the main thread, do nothing."""
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGINT, handler)
