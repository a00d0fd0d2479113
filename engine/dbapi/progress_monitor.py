"""Interactive calls, in a notebook or the Python REPL, show their progress and respond to Ctrl-C.

A call that takes over two seconds shows its elapsed time and, if known, its progress, until it ends. Ctrl-C cancels the
statement, and is raised once that has been rolled back. A second Ctrl-C is raised immediately.

Python runs signal handlers only between calls into DuckDB, which may take hours, so a thread learns of the signal
through `signal.set_wakeup_fd`. If the program has its own handler or wakeup descriptor, Ctrl-C is left to it.
"""

from __future__ import annotations

import select
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress

from ..errors import Error
from ..threads import start_thread

_SHOWN_AFTER_S = 2.0
_POLL_INTERVAL_S = 0.2
_BAR_WIDTH = 30


def is_interactive() -> bool:
    """Return whether this process is interactive: a notebook, or a REPL on a terminal."""
    return _is_notebook() or (hasattr(sys, "ps1") and sys.stderr is not None and sys.stderr.isatty())


def _is_notebook() -> bool:
    """Return whether this process is a Jupyter kernel that can use IPython's display."""
    return type(sys.stdout).__module__.startswith("ipykernel") and "IPython.display" in sys.modules


class ProgressMonitor:
    """A `ProgressMonitor` monitors one connection. `percent` returns its statement's progress or None, and `cancel`
    stops it."""

    def __init__(
        self, percent: Callable[[], float | None], cancel: Callable[[], None], after_s: float = _SHOWN_AFTER_S
    ) -> None:
        self.shows_progress = True
        self._percent = percent
        self._cancel = cancel
        self._after_s = after_s
        self._lock = threading.Lock()
        self._began: float | None = None
        self._sockets: tuple[socket.socket, socket.socket] | None = None
        """These are the read and write ends for signal wakeups.

        They last as long as the thread, which lingers briefly.
        """
        self._has_signal = False
        self._is_interrupted = False
        self._was_handled = False
        self._display: _Line | _Output | None = None

    def begin(self) -> None:
        """Start timing a call for the progress line, and take over Ctrl-C if the program does not handle it."""
        with self._lock:
            self._began, self._is_interrupted, self._was_handled = time.monotonic(), False, False
            if self._sockets is None:
                self._start()
            if self._sockets is not None:
                self._install_sigint_handler(self._sockets[1])

    def end(self) -> None:
        """Stop monitoring the call. Raises KeyboardInterrupt if Ctrl-C was pressed during it."""
        with self._lock:
            self._began = None
            if self._has_signal:
                self._has_signal = False
                signal.set_wakeup_fd(-1)
                signal.signal(signal.SIGINT, signal.default_int_handler)
                self._read_wakeups()
            shown, self._display = self._display, None
            if shown is not None:
                shown.show("")
            if self._is_interrupted or self._was_handled:
                raise KeyboardInterrupt from None

    def _start(self) -> None:
        """Start the monitoring thread with a socket pair for signal wakeups, ignoring a failure to do so."""
        with suppress(Error, OSError):  # The statement can run even if no thread or socket is available.
            sockets = socket.socketpair()
            for sock in sockets:
                sock.setblocking(False)
            start_thread(self._watch, sockets, name="duckraft-watch", daemon=True)
            self._sockets = sockets

    def _install_sigint_handler(self, wakeup: socket.socket) -> None:
        """Take over SIGINT in the main thread, unless the program has its own handler or wakeup descriptor."""
        is_main = threading.current_thread() is threading.main_thread()
        if is_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            previous = signal.set_wakeup_fd(wakeup.fileno(), warn_on_full_buffer=False)
            if previous == -1:
                self._has_signal = True
                signal.signal(signal.SIGINT, self._handle)
            else:
                signal.set_wakeup_fd(previous)

    def _handle(self, *_: object) -> None:
        """Record the first SIGINT, and raise KeyboardInterrupt on the second.

        The first one raises nothing, because that would interrupt the engine at an arbitrary point.
        """
        if self._was_handled:
            raise KeyboardInterrupt
        self._was_handled = True

    def _read_wakeups(self) -> None:
        """Read the wakeup socket without blocking, and mark the call as interrupted if SIGINT has arrived."""
        with suppress(BlockingIOError):
            if self._sockets is not None and signal.SIGINT in self._sockets[0].recv(4096):
                self._is_interrupted = True

    def _watch(self, sockets: tuple[socket.socket, socket.socket]) -> None:
        """Update the progress line, or cancel the statement after Ctrl-C, until no call is running."""
        signals = select.poll()
        signals.register(sockets[0], select.POLLIN)
        with sockets[0], sockets[1]:
            while True:
                signals.poll(_POLL_INTERVAL_S * 1000)
                with self._lock:
                    if self._began is None:
                        self._sockets = None
                        return
                    self._read_wakeups()
                    elapsed_s = time.monotonic() - self._began
                    if self._is_interrupted:
                        self._cancel()  # Repeat this, since it has no effect between two statements.
                    elif self.shows_progress and elapsed_s >= self._after_s:
                        self._display = self._display or (_Output() if _is_notebook() else _Line())
                        self._display.show(_format_progress(elapsed_s, self._percent()))


class _Line:
    """A `_Line` shows progress on the last line of a terminal."""

    def __init__(self) -> None:
        self._width = 0

    def show(self, text: str) -> None:
        """Overwrite the progress line on stderr with this text. An empty text erases it."""
        with suppress(OSError, ValueError):  # The stream is closed.
            sys.stderr.write(f"\r{text.ljust(self._width)}" + ("" if text else "\r"))
            sys.stderr.flush()
        self._width = max(self._width, len(text))


class _Output:
    """An `_Output` updates a notebook cell's output in place, since printed lines would all be saved."""

    def __init__(self) -> None:
        self._handle = sys.modules["IPython.display"].display({"text/plain": ""}, raw=True, display_id=True)

    def show(self, text: str) -> None:
        """Replace the progress text in the notebook cell. An empty text erases it."""
        self._handle.update({"text/plain": text}, raw=True)


def _format_progress(elapsed_s: float, percent: float | None) -> str:
    """Format a progress bar with the elapsed seconds, or only the seconds if `percent` is None."""
    if percent is None:
        return f"running for {elapsed_s:.0f} s"
    done = round(min(percent, 100) / 100 * _BAR_WIDTH)
    return f"{percent:3.0f}% ▕{'█' * done}{' ' * (_BAR_WIDTH - done)}▏ {elapsed_s:.0f} s"
