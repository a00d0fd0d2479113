"""Threads are created and started in one step.

The system can refuse a thread if there are too many, or if there is no memory for its stack. The caller then gets a
duckraft error, and never holds an unstarted thread that it might later try to join.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any

from .errors import OperationalError


def start_thread(
    target: Callable[..., object], *args: Any, name: str, daemon: bool | None = False
) -> threading.Thread:
    """Start and return a thread that runs `target`. Raises OperationalError (53000) if the system refuses.

    With `daemon=None`, it is a daemon if the calling thread is, so that a statement's helpers do not delay the exit.
    """
    thread = threading.Thread(target=target, args=args, name=name, daemon=daemon)
    try:
        thread.start()
    except (RuntimeError, MemoryError) as error:
        raise OperationalError(
            "could not start a new thread",
            sqlstate="53000",
            hint="Close some sessions, or raise the thread or memory limit of the process.",
            retryable=True,
        ) from error
    return thread


def join_canceling(thread: threading.Thread, cancel: Callable[[], None]) -> None:
    """Join a thread that was asked to stop, calling `cancel` repeatedly in case it begins another statement."""
    while thread.is_alive():
        cancel()
        thread.join(0.05)


def run_in_background[T](work: Callable[[], T], name: str) -> Callable[[], T]:
    """Start `work` in a thread, and return a function that waits for its result or raises its exception.

    If no thread can be started, `work` itself is returned, and so runs when the result is needed.
    """
    results: list[T] = []
    failed: list[BaseException] = []

    def do() -> None:
        try:
            results.append(work())
        except BaseException as error:
            failed.append(error)

    def outcome() -> T:
        thread.join()
        if failed:
            raise failed[0]
        return results[0]

    try:
        thread = start_thread(do, name=name)
    except OperationalError:
        return work
    return outcome
