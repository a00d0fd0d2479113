"""Tests poll for conditions that other threads or processes make true.

A poll often runs a query, and takes the CPU time that the awaited work needs. The pauses therefore grow with the time
already spent, which lengthens a wait by a tenth at most.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from time import monotonic

TIMEOUT_S = 60.0
"""This is the timeout for an expected event. Only a failing test reaches it."""

_MIN_PAUSE_S, _MAX_PAUSE_S, _PAUSE_SHARE = 0.002, 0.5, 0.1


def polls(timeout_s: float = TIMEOUT_S, min_pause_s: float = _MIN_PAUSE_S) -> Iterator[None]:
    """Yield at once, and again after each pause until the time is up."""
    began_s = monotonic()
    yield
    while (waited_s := monotonic() - began_s) < timeout_s:
        # Some tests replace `time.sleep`.
        threading.Event().wait(max(min_pause_s, min(_PAUSE_SHARE * waited_s, _MAX_PAUSE_S)))
        yield


def until[T](
    condition: Callable[[], T | None], what: str = "the condition", timeout_s: float = TIMEOUT_S
) -> T:
    """Poll a function until its result is true, and return that result. Fail the test on timeout."""
    for _ in polls(timeout_s):
        if result := condition():
            return result
    raise AssertionError(f"waited {timeout_s:g} s in vain for {what}")
