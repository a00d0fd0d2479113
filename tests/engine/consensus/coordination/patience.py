"""Waiting for what other threads and processes must bring about."""

from __future__ import annotations

import time
from collections.abc import Callable

PATIENCE_S = 60.0
"""How long a test waits for what must come. It is reached only by a test that fails."""


def until(condition: Callable[[], bool]) -> None:
    """Wait until this holds."""
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.002)
