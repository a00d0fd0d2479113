r"""The `\top` screen is redrawn for each sample and window size until the user presses q.

The terminal is restored afterwards, and no keystroke waits for the database.
"""

from __future__ import annotations

import os
import select
import sys
import termios
import threading
import tty
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING

from rich.console import Console
from rich.live import Live

from duckraft.engine.errors import Error
from duckraft.engine.threads import start_thread
from duckraft.engine.types import Row

from .layout import draw
from .sample import Sample, take_sample

if TYPE_CHECKING:
    from duckraft.engine.api import Session
    from duckraft.proxy.client import RemoteSession

_POLL_S = 0.1
"""New samples and window sizes are polled at this interval."""
_QUIT_KEYS = {b"q", b"Q", b"\x1b", b""}
_MAX_KEY_BYTES = 16


class Sampler:
    """A `Sampler` takes samples in a background thread.

    `samples` holds the last two, oldest first. `error` is the error that stopped the sampling, if any.
    """

    def __init__(self, session: Session | RemoteSession, interval_s: float) -> None:
        self.samples: tuple[Sample, ...] = ()
        self.error: Error | None = None
        self._session = session
        self._interval_s = interval_s
        self._stop = threading.Event()
        self._thread = start_thread(self._run, name="duckraft-top", daemon=True)

    def close(self) -> None:
        """Stop sampling and close the session."""
        self._stop.set()
        while self._thread.is_alive():
            with suppress(Error):
                self._session.cancel()
            self._thread.join(_POLL_S)
        self._session.close()

    def _run(self) -> None:
        """Take a sample at each interval and keep the last two, until `close` or an error, which is recorded."""
        try:
            while not self._stop.is_set():
                self.samples = (*self.samples[-1:], take_sample(self._query))
                self._stop.wait(self._interval_s)
        except Error as error:
            self.error = error

    def _query(self, sql: str) -> list[Row]:
        """Run a query in the sampler's session and return all its rows."""
        with closing(self._session.execute(sql)) as result:
            return result.fetchall()


def show(open_session: Callable[[], Session | RemoteSession], interval_s: float) -> None:
    r"""Show the full-screen `\top` activity view until the user quits. Raises Error if a query fails."""
    console = Console(highlight=False, markup=False, emoji=False)
    sampler = Sampler(open_session(), interval_s)
    error: Error | None = None
    try:
        with _cbreak_mode(), Live(console=console, screen=True, auto_refresh=False) as live:
            shown: object = None
            while error is None and not _wants_quit():
                error = sampler.error
                samples, size = sampler.samples, console.size
                last = samples[-1] if samples else None
                if last is not None and shown != (last.at, size):
                    shown = last.at, size
                    before = samples[0] if len(samples) > 1 else None
                    live.update(draw(before, last, size.width, size.height), refresh=True)
    finally:
        sampler.close()
    if error is not None:
        raise error


def _wants_quit() -> bool:
    """Wait briefly for a key, and return whether it was a quit key or the end of input."""
    if not select.select([sys.stdin], [], [], _POLL_S)[0]:
        return False
    key = os.read(sys.stdin.fileno(), 1)
    if key == b"\x1b" and select.select([sys.stdin], [], [], 0)[0]:
        os.read(sys.stdin.fileno(), _MAX_KEY_BYTES)  # Discard an escape sequence, such as an arrow key.
        return False
    return key in _QUIT_KEYS


@contextmanager
def _cbreak_mode() -> Iterator[None]:
    """Put the terminal in cbreak mode, in which keys arrive without Enter and are not echoed."""
    before = termios.tcgetattr(sys.stdin)
    try:
        tty.setcbreak(sys.stdin)
        yield
    finally:
        termios.tcsetattr(sys.stdin, termios.TCSADRAIN, before)
