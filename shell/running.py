"""How the process runs: Ctrl-C and termination reach something long at once, and no garbage is sought in a start.

A statement runs in a thread of its own while the main thread does nothing but wait: Python delivers signals to the main
thread only, and not while that is inside the database.
"""

from __future__ import annotations

import gc
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

from duckraft.engine.threads import start_thread

_LOOK_FOR_SIGNALS_S = 0.05


def _signals() -> list[signal.Signals]:
    """What ends or cancels something here.

    A hangup that whoever started this ignores, as nohup does, is left ignored. Ctrl-C is not: shells ignore it in what
    their scripts run in the background, where a SIGINT is sent on purpose.
    """
    numbers = [signal.SIGINT, signal.SIGTERM]
    return numbers if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [*numbers, signal.SIGHUP]


def run_cancellable(
    work: Callable[[], None], cancel: Callable[[], None], meanwhile: Callable[[], None] = lambda: None
) -> None:
    """Do `work` to its end and raise what it raises.

    On Ctrl-C or termination call `cancel`, wait for the work to stop, and raise KeyboardInterrupt or SystemExit
    (128 + signal). `cancel` is called again until then, since it has no effect while the work is between two steps.
    meanwhile: called now and then, by the main thread while it waits.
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
        except BaseException as error:  # handed over to the caller, whatever it is
            failure.append(error)
        finally:
            finished.set()

    # An exception raised by a handler could strike between two steps of starting the thread, and lose it.
    previous = [
        (number, signal.signal(number, lambda number, _: caught.append(number))) for number in _signals()
    ]
    try:
        thread = start_thread(body, name="duckraft-statement")
        while not finished.wait(_LOOK_FOR_SIGNALS_S):
            if caught:
                cancel()
            else:
                meanwhile()
        thread.join()
    finally:
        # SIGINT comes last: a KeyboardInterrupt that strikes here leaves nothing undone.
        for number, handler in reversed(previous):
            signal.signal(number, handler)
    if caught:
        raise KeyboardInterrupt if caught[0] == signal.SIGINT else SystemExit(128 + caught[0])
    if failure:
        raise failure[0]


@contextmanager
def orderly_termination() -> Iterator[None]:
    """Inside it Ctrl-C raises KeyboardInterrupt, and termination SystemExit (128 + signal): files are closed then."""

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
    """For what loads modules: their objects stay, and to look for garbage among them takes a tenth of that time."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
