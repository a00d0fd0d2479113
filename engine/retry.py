"""The retry loop lets a thread poll or retry. Canceling the thread's statement ends the loop.

There is always one attempt, even with a timeout of zero. Protocol logic has no clock, and does not use this module.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator

from . import interruption
from .errors import Error

_PAUSE_S = 0.02


class Retry:
    """This holds the deadline of one loop. A loop that does work between its attempts uses it directly."""

    def __init__(self, timeout_s: float | None, pause_s: float = _PAUSE_S) -> None:
        self._deadline_s = math.inf if timeout_s is None else time.monotonic() + timeout_s
        self._pause_s = pause_s

    @property
    def is_over(self) -> bool:
        """Return whether the deadline has passed."""
        return time.monotonic() >= self._deadline_s

    def pause(self) -> None:
        """Wait before the next attempt. Raises QueryCanceledError."""
        time.sleep(self._pause_s)
        interruption.check()


def attempts(timeout_s: float | None, pause_s: float = _PAUSE_S) -> Iterator[bool]:
    """Yield at once, and again after each pause until the time is up. Raises QueryCanceledError."""
    retry = Retry(timeout_s, pause_s)
    yield True
    while not retry.is_over:
        retry.pause()
        yield True


def until(condition: Callable[[], object], timeout_s: float | None, pause_s: float = _PAUSE_S) -> bool:
    """Wait for a condition, and return whether it came true in time. Raises QueryCanceledError."""
    return any(condition() for _ in attempts(timeout_s, pause_s))


def retried[T](
    call: Callable[[], T],
    is_transient: Callable[[Error], bool],
    timeout_s: float | None,
    pause_s: float = _PAUSE_S,
) -> T:
    """Retry a call until it returns. A non-transient error is raised at once, and a transient one on timeout."""
    retry = Retry(timeout_s, pause_s)
    while True:
        try:
            return call()
        except Error as error:
            if not is_transient(error) or retry.is_over:
                raise
        retry.pause()
