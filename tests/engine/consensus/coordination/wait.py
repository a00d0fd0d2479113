"""Tests poll for conditions that other threads or processes make true."""

from __future__ import annotations

import time
from collections.abc import Callable

WAIT_TIMEOUT_S = 60.0
"""This is the timeout for an expected event. Only a failing test reaches it."""


def until(condition: Callable[[], bool]) -> None:
    """Poll a condition until it is true, and fail the test after `WAIT_TIMEOUT_S`."""
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.002)
