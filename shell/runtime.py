"""Long operations respond to signals promptly, and garbage collection is suspended at startup.

A statement runs in its own thread while the main thread only waits, because Python delivers signals only to the main
thread, and not while that is inside the database.
"""

from __future__ import annotations

import gc
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

from duckraft.engine.threads import start_thread

_SIGNAL_POLL_S = 0.05


def _signals() -> list[signal.Signals]:
    """Return the signals that cancel a statement or end the shell.

    SIGHUP stays ignored if the parent ignores it, as nohup does. SIGINT does not: shells ignore it in a script's
    background jobs, where any SIGINT is sent on purpose.
    """
    numbers = [signal.SIGINT, signal.SIGTERM]
    return numbers if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [*numbers, signal.SIGHUP]


def run_cancellable(
    work: Callable[[], None], cancel: Callable[[], None], on_tick: Callable[[], None] = lambda: None
) -> None:
    """Run `work` in a separate thread, so that signals can cancel it, and wait for it, propagating its exception.

    On Ctrl-C or termination, call `cancel`, wait for the work to stop, and raise KeyboardInterrupt or SystemExit (128 +
    signal). `cancel` is called repeatedly, since it has no effect while the work is between two steps. The main thread
    calls `on_tick` periodically while it waits.
    """
    if threading.current_thread() is not threading.main_thread():
        work()
        return
    failure: list[BaseException] = []
    finished = threading.Event()
    caught: list[int] = []

    def body() -> None:
        try:
            work()
        except BaseException as error:  # The calling thread re-raises it.
            failure.append(error)
        finally:
            finished.set()

    # The handlers must not raise, because an exception while the thread is starting would orphan it.
    previous = [
        (number, signal.signal(number, lambda number, _: caught.append(number))) for number in _signals()
    ]
    try:
        thread = start_thread(body, name="duckraft-statement")
        while not finished.wait(_SIGNAL_POLL_S):
            if caught:
                cancel()
            else:
                on_tick()
        thread.join()
    finally:
        # SIGINT is restored last, so that a KeyboardInterrupt cannot skip the other handlers.
        for number, handler in reversed(previous):
            signal.signal(number, handler)
    if caught:
        raise KeyboardInterrupt if caught[0] == signal.SIGINT else SystemExit(128 + caught[0])
    if failure:
        raise failure[0]


@contextmanager
def orderly_termination() -> Iterator[None]:
    """Turn Ctrl-C into KeyboardInterrupt and termination into SystemExit (128 + signal), so cleanup runs."""

    def leave(number: int, _: FrameType | None) -> None:
        raise SystemExit(128 + number)

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    handlers = {
        number: signal.default_int_handler if number == signal.SIGINT else leave for number in _signals()
    }
    previous = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    try:
        yield
    finally:
        for number, handler in reversed(previous.items()):
            signal.signal(number, handler)


@contextmanager
def no_garbage_collection() -> Iterator[None]:
    """Disable garbage collection in the block, and then exempt all existing objects from later collections.

    This is for imports, whose objects are permanent. Collecting would cost a tenth of their time.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
