"""This is the loop with which a thread polls or retries. Canceling the thread's statement ends it.

There is always one attempt, even without any time. Protocol logic has no clock, and does not use this module.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from . import interruption
from .errors import Error

_T = TypeVar("_T")
_PAUSE_S = 0.02


def attempts(timeout_s: float | None, pause_s: float = _PAUSE_S) -> Iterator[bool]:
    """Yield at once, and again after each pause until the time is up. Raises QueryCanceledError."""
    ends_s = math.inf if timeout_s is None else time.monotonic() + timeout_s
    yield True
    while time.monotonic() < ends_s:
        time.sleep(pause_s)
        interruption.check()
        yield True


def until(condition: Callable[[], object], timeout_s: float | None, pause_s: float = _PAUSE_S) -> bool:
    """Wait for a condition, and return whether it came true in time. Raises QueryCanceledError."""
    return any(condition() for _ in attempts(timeout_s, pause_s))


def retried(
    call: Callable[[], _T],
    is_transient: Callable[[Error], bool],
    timeout_s: float | None,
    pause_s: float = _PAUSE_S,
) -> _T:
    """Return the first result of a call. This raises an error that is not transient, or the last when time is up."""
    turns = attempts(timeout_s, pause_s)
    next(turns)
    while True:
        try:
            return call()
        except Error as error:
            if not (is_transient(error) and next(turns, False)):
                raise
