"""Cancels and timeouts interrupt statements and lock waits, except in uncancellable sections."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from duckraft.engine import interruption
from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.interruption import CancellableLock, Running

_SOON_S = 20
"""Longer than anything here takes on a slow machine; nothing waits for it unless it is broken."""


class _Interrupts:
    """This class counts interrupts, and lets a test wait for them."""

    def __init__(self) -> None:
        self.count = 0
        self._changed = threading.Condition()

    def __call__(self) -> None:
        with self._changed:
            self.count += 1
            self._changed.notify_all()

    def wait_for(self, count: int) -> bool:
        """Wait for the given number of interrupts."""
        with self._changed:
            return self._changed.wait_for(lambda: self.count >= count, _SOON_S)


@contextmanager
def _busy(interrupt: Callable[[], None], timeout_s: float | None = None) -> Iterator[Running]:
    running = Running(interrupt, timeout_s)
    running.enter()
    try:
        yield running
    finally:
        running.leave()
        running.end()


def test_a_busy_statement_is_interrupted_until_it_notices() -> None:
    interrupts = _Interrupts()
    with _busy(interrupts) as running:
        running.cancel()
        assert interrupts.wait_for(3)
        error = interruption.acknowledge_cancel()
        assert error is not None
        assert error.message == "canceling statement due to user request"
        seen = interrupts.count
        running.cancel()
        assert interrupts.count == seen
        interruption.check()


def test_a_timeout_interrupts_a_statement() -> None:
    interrupts = _Interrupts()
    with _busy(interrupts, timeout_s=0.25) as running:  # It must not expire before the statement begins.
        assert interrupts.wait_for(2)
        with pytest.raises(QueryCanceledError, match="due to statement timeout") as caught:
            interruption.check()
        assert caught.value.sqlstate == "57014"
        assert running.error is caught.value


def test_a_cancelled_idle_statement_raises_when_resumed() -> None:
    interrupts = _Interrupts()
    running = Running(interrupts)
    running.enter()
    running.leave()
    running.cancel()
    assert interrupts.count == 0
    with pytest.raises(QueryCanceledError):
        running.enter()
    interruption.check()
    running.end()


def test_a_finished_statement_is_not_interrupted() -> None:
    interrupts = _Interrupts()
    with _busy(interrupts) as running:
        running.end()
        running.cancel()
        running.expire()
        assert interrupts.count == 0
        assert running.error is None


def test_a_cancel_is_deferred_until_it_is_allowed_again() -> None:
    interrupts = _Interrupts()
    with _busy(interrupts) as running:
        interruption.forbid_cancel()
        running.cancel()
        assert interrupts.count == 0
        interruption.check()
        with pytest.raises(QueryCanceledError):
            interruption.allow_cancel()


def test_an_uncancellable_section_cannot_start_after_a_cancel() -> None:
    with _busy(_Interrupts()) as running:
        running.cancel()
        with pytest.raises(QueryCanceledError):
            interruption.forbid_cancel()


def test_cleanup_is_not_interrupted() -> None:
    interrupts = _Interrupts()
    with _busy(interrupts) as running:
        with interruption.uninterruptible():
            running.cancel()
            interruption.check()
            assert interrupts.count == 0
        with pytest.raises(QueryCanceledError):
            interruption.check()
        with interruption.uninterruptible():
            interruption.check()


def test_waiting_for_a_lock_ends_with_the_statement() -> None:
    lock = CancellableLock()
    failures: list[Exception] = []
    waiting = threading.Event()
    running = Running(waiting.set)

    def wait() -> None:
        running.enter()
        try:
            with lock:
                pass
        except QueryCanceledError as error:
            failures.append(error)
        finally:
            running.leave()
            running.end()

    with lock, lock:
        thread = threading.Thread(target=wait)
        thread.start()
        while not running.busy:
            waiting.wait(0.001)
        running.cancel()
        thread.join(_SOON_S)
        assert [type(failure) for failure in failures] == [QueryCanceledError]
    with lock:
        pass


def test_outside_a_statement_there_is_nothing_to_stop() -> None:
    interruption.check()
    interruption.forbid_cancel()
    interruption.allow_cancel()
    assert interruption.acknowledge_cancel() is None
    with interruption.uninterruptible():
        interruption.check()


def test_a_cancel_wakes_a_waiter() -> None:
    woken, later = threading.Event(), threading.Event()
    with _busy(lambda: None) as running:
        with interruption.wake_on_cancel(later.set):
            pass
        with interruption.wake_on_cancel(woken.set):
            threading.Thread(target=running.cancel).start()
            assert woken.wait(_SOON_S)
        with pytest.raises(QueryCanceledError), interruption.wake_on_cancel(woken.set):
            pytest.fail("it must stop already")
    assert not later.is_set()


def test_a_timeout_wakes_a_waiter() -> None:
    woken = threading.Event()
    with _busy(lambda: None, timeout_s=0.01), interruption.wake_on_cancel(woken.set):
        assert woken.wait(_SOON_S)


def test_a_waiter_outside_a_statement_is_not_woken() -> None:
    with interruption.wake_on_cancel(lambda: pytest.fail("nobody has asked for it")):
        interruption.check()


def test_completion_is_reported_once_with_the_busy_time() -> None:
    told: list[tuple[float, float]] = []
    running = Running(lambda: None)
    running.on_end = lambda *times_s: told.append(times_s)
    before = time.monotonic()
    running.enter()
    with running.wake_on_cancel(lambda: None):
        time.sleep(0.01)
    running.leave()
    most_s = time.monotonic() - before
    time.sleep(0.05)  # The reader of its rows takes his time.
    running.end()
    running.end()
    ((worked_s, waited_s),) = told
    assert 0.01 <= waited_s <= worked_s <= most_s


def keep_working(running):
    ends_s = time.monotonic() + 60
    while time.monotonic() < ends_s:
        running.check()


def test_a_statement_that_ignores_its_cancel_and_keeps_working_is_stopped_again(monkeypatch) -> None:
    monkeypatch.setattr(interruption, "_UNWIND_CPU_S", 0.01)
    running = Running(lambda: None)
    running.enter()
    try:
        running.cancel()
        with pytest.raises(QueryCanceledError):
            running.check()
        running.check()  # It may clean up now.
        with pytest.raises(QueryCanceledError):
            keep_working(running)
    finally:
        running.leave()
        running.end()


def test_a_statement_is_not_charged_for_the_earlier_work_of_its_thread() -> None:
    for _ in range(3):
        began_s, running = time.monotonic(), Running(lambda: None)
        running.enter()
        assert running.cpu_s <= time.monotonic() - began_s
        end_s = time.thread_time() + 0.02
        while time.thread_time() < end_s:
            pass
        assert running.cpu_s >= 0.019
        running.leave()
