"""Threads that run from the start, or are none.

The system can refuse a thread: there are too many, or there is no memory for its stack. Promises: who keeps a thread to
wait for it later keeps one that has begun, since there is no other; who needs it is told by an error of ours.
"""

from __future__ import annotations

import atexit
import os
import threading
import weakref
from collections.abc import Callable
from typing import Any, TypeVar

from .errors import OperationalError

_T = TypeVar("_T")


def start_thread(
    target: Callable[..., object], *args: Any, name: str, daemon: bool = False
) -> threading.Thread:
    """A thread that has begun to run `target`. Raises OperationalError (53000) if the system gives none."""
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
    """Wait for a thread that was told to end. cancel: called repeatedly, since it may begin another statement."""
    while thread.is_alive():
        cancel()
        thread.join(0.05)


def meanwhile(work: Callable[[], _T], name: str) -> Callable[[], _T]:
    """Begin `work` in a thread. What is returned waits for it, and returns or raises what it did.

    Without room for a thread, `work` itself is returned: it is done when it is asked for.
    """
    made: list[_T] = []
    failed: list[BaseException] = []

    def do() -> None:
        try:
            made.append(work())
        except BaseException as error:
            failed.append(error)

    def outcome() -> _T:
        thread.join()
        if failed:
            raise failed[0]
        return made[0]

    try:
        thread = start_thread(do, name=name)
    except OperationalError:
        return work
    return outcome


_closed_at_exit: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()


def close_at_exit(service: Any) -> None:
    """Have its `close` called then: a daemon thread that returns from DuckDB any later aborts the process."""
    _closed_at_exit[service] = os.getpid()


@atexit.register
def _close_services() -> None:
    for service, process in list(_closed_at_exit.items()):
        if process == os.getpid():
            service.close()
