"""Databases that a program leaves open are stopped before the interpreter shuts down.

From then on, Python ends a daemon thread as soon as it asks for the GIL. If the thread is returning from DuckDB, that
aborts the process. So no other thread may be in DuckDB by then, or enter it.
"""

from __future__ import annotations

import atexit
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary

from .errors import Error, InterfaceError

_OWN_THREADS = "duckraft-"

WAIT_S = 10.0
"""The exit waits this long for a thread that is about to leave DuckDB."""


class _Registry:
    """The registry has the objects that this process must stop, and counts the blocks that delay its exit."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forget everything. A forked child has neither the threads nor the databases of its parent."""
        self.stops: WeakKeyDictionary[Any, Callable[[Any], None]] = WeakKeyDictionary()
        self.changed = threading.Condition()
        self.delays = 0
        self.exiting_thread: int | None = None


_registry = _Registry()
os.register_at_fork(after_in_child=_registry.reset)


def stop_at_exit[T](target: T, stop: Callable[[T], None]) -> None:
    """Call `stop(target)` at exit, if the target still exists."""
    with _registry.changed:
        _registry.stops[target] = stop
    _silence_threads_at_exit()


@contextmanager
def delaying_exit() -> Iterator[None]:
    """Make the exit wait for a block that uses DuckDB and cannot be canceled. Raises InterfaceError if it has begun."""
    with _registry.changed:
        if _registry.exiting_thread not in (None, threading.get_ident()):
            raise InterfaceError("the program is exiting")
        _registry.delays += 1
    try:
        yield
    finally:
        with _registry.changed:
            _registry.delays -= 1
            _registry.changed.notify_all()


def has_program_threads() -> bool:
    """Return whether any thread is alive other than the calling one and those that duckraft has started."""
    others = set(threading.enumerate()) - {threading.current_thread()}
    return any(not thread.name.startswith(_OWN_THREADS) for thread in others)


@cache
def _silence_threads_at_exit() -> None:
    """Register a handler that runs before that of DuckDB, which is imported by now and interrupts running queries."""
    atexit.register(_silence_threads)


def _silence_threads() -> None:
    """Print no errors that end threads from now on, since Python would have ended daemon threads in silence."""
    report = threading.excepthook
    threading.excepthook = lambda failure: None if isinstance(failure.exc_value, Error) else report(failure)


def _stop_all() -> None:
    """Wait for the blocks that delay the exit, and stop all registered objects, the newest first."""
    if not (_registry.stops or _registry.delays):
        return
    _silence_threads()
    with ExitStack() as stack, _registry.changed:
        _registry.exiting_thread = threading.get_ident()
        _registry.changed.wait_for(lambda: not _registry.delays)
        for target, stop in _registry.stops.items():
            stack.callback(stop, target)
    for thread in threading.enumerate():  # Python does not wait for the threads that were started this late.
        if thread.name.startswith(_OWN_THREADS) and not thread.daemon:
            thread.join(WAIT_S)


class _AfterExitHandlers:
    """`atexit` releases its handlers' arguments once all handlers have run, and before it is too late for threads.

    A handler would be too early: those that were registered before it run after it, and may still use a database.
    """

    def __del__(self) -> None:
        _stop_all()


atexit.register(lambda _: None, _AfterExitHandlers())
