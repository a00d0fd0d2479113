"""Signals interrupt long-running work immediately."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from duckraft.shell.runtime import orderly_termination, run_cancellable


class Work:
    """This work ends only on the second cancel, like a statement between two steps."""

    def __init__(self, signal_number: int) -> None:
        self.signal_number = signal_number
        self.cancelled = 0
        self.may_end = threading.Event()
        self.ended = False

    def run(self) -> None:
        os.kill(os.getpid(), self.signal_number)
        assert self.may_end.wait(30)
        self.ended = True

    def cancel(self) -> None:
        self.cancelled += 1
        if self.cancelled == 2:
            self.may_end.set()


def test_work_is_done_before_it_returns() -> None:
    done: list[int] = []
    run_cancellable(lambda: done.append(1), lambda: None)
    assert done == [1]


def test_an_error_in_the_work_is_raised_in_the_caller() -> None:
    def fail() -> None:
        raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        run_cancellable(fail, lambda: None)


def test_ctrl_c_cancels_until_the_work_has_ended() -> None:
    work = Work(signal.SIGINT)
    with pytest.raises(KeyboardInterrupt):
        run_cancellable(work.run, work.cancel)
    assert work.cancelled >= 2
    assert work.ended


def test_a_late_ctrl_c_leaves_termination_as_it_was(monkeypatch: pytest.MonkeyPatch) -> None:
    set_handler = signal.signal

    def struck_after(number: int, handler: Any) -> object:
        previous = set_handler(number, handler)
        if handler is signal.default_int_handler:
            signal.raise_signal(signal.SIGINT)
        return previous

    # Whoever runs the tests may ignore Ctrl-C.
    with orderly_termination(), monkeypatch.context() as patch:
        before = signal.getsignal(signal.SIGTERM)
        patch.setattr(signal, "signal", struck_after)
        with pytest.raises(KeyboardInterrupt):
            run_cancellable(lambda: None, lambda: None)
        assert signal.getsignal(signal.SIGTERM) is before


def test_work_runs_inline_off_the_main_thread() -> None:
    threads: list[threading.Thread] = []
    other = threading.Thread(
        target=lambda: run_cancellable(lambda: threads.append(threading.current_thread()), lambda: None)
    )
    other.start()
    other.join()
    assert threads == [other]


def test_signal_handlers_are_restored() -> None:
    before = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    run_cancellable(lambda: None, lambda: None)
    assert [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)] == before


def test_termination_cancels_too_and_keeps_its_exit_code() -> None:
    work = Work(signal.SIGTERM)
    before = signal.getsignal(signal.SIGTERM)
    with orderly_termination(), pytest.raises(SystemExit) as raised:
        run_cancellable(work.run, work.cancel)
    assert raised.value.code == 143
    assert work.ended
    assert signal.getsignal(signal.SIGTERM) is before


@contextmanager
def ignored(*numbers: int) -> Iterator[None]:
    """Ignore these signals during the block, as a parent process might."""
    before = {number: signal.signal(number, signal.SIG_IGN) for number in numbers}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def test_ctrl_c_works_even_if_the_parent_ignores_it() -> None:
    work = Work(signal.SIGINT)
    with ignored(signal.SIGINT), orderly_termination():
        with pytest.raises(KeyboardInterrupt):
            os.kill(os.getpid(), signal.SIGINT)
        with pytest.raises(KeyboardInterrupt):
            run_cancellable(work.run, work.cancel)


def test_a_hangup_that_is_ignored_stays_ignored() -> None:
    def work() -> None:
        os.kill(os.getpid(), signal.SIGHUP)

    with ignored(signal.SIGHUP), orderly_termination():
        os.kill(os.getpid(), signal.SIGHUP)
        run_cancellable(work, lambda: None)
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # Whoever runs the tests may ignore it.
    try:
        with orderly_termination(), pytest.raises(SystemExit):
            run_cancellable(work, lambda: None)
    finally:
        signal.signal(signal.SIGHUP, before)
