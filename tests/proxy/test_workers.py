"""Worker threads run blocking work."""

from __future__ import annotations

import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from duckraft.proxy.workers import BUSY_SWITCH_INTERVAL_S, BUSY_THRESHOLD, Workers
from tests.engine.test_threads import refuse_thread
from tests.support.waiting import until


def _await_idle(workers: Workers) -> None:
    """Wait until the permanent worker thread is idle."""
    ends_at = time.monotonic() + 60
    while not workers.idle:
        assert time.monotonic() < ends_at
        time.sleep(0.001)


def test_closing_waits_for_work_that_is_just_being_started(monkeypatch: pytest.MonkeyPatch) -> None:
    workers, starting, done = Workers(), threading.Event(), threading.Event()
    start = threading.Thread.start

    def start_late(thread: threading.Thread) -> None:
        if thread.name == "duckraft-worker":
            starting.set()
            done.wait(0.05)  # Nobody sets it: the thread stands still.
        start(thread)

    _await_idle(workers)
    workers.start(partial(done.wait, 60))  # The next work needs a thread of its own.
    monkeypatch.setattr(threading.Thread, "start", start_late)
    with ThreadPoolExecutor(1) as beside:
        started = beside.submit(workers.start, done.set)
        assert starting.wait(60)
        workers.close()
        assert done.is_set()
        started.result()


def test_work_waits_for_an_existing_thread_if_none_can_be_started(monkeypatch: pytest.MonkeyPatch) -> None:
    workers, free, done = Workers(), threading.Event(), threading.Semaphore(0)
    _await_idle(workers)
    workers.start(partial(free.wait, 60))
    monkeypatch.setattr(threading.Thread, "start", refuse_thread)
    for _ in range(3):
        workers.start(done.release)
    assert not done.acquire(blocking=False)
    free.set()
    workers.close()
    assert [done.acquire(blocking=False) for _ in range(4)] == [True, True, True, False]


def test_work_that_waits_is_started_as_soon_as_there_is_a_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    workers, free, done = Workers(), threading.Event(), threading.Event()
    _await_idle(workers)
    workers.start(partial(free.wait, 60))
    with monkeypatch.context() as patched:
        patched.setattr(threading.Thread, "start", refuse_thread)
        workers.start(done.set)
        workers.retry_backlog()
        assert not done.is_set()
    workers.retry_backlog()
    assert done.wait(60)
    free.set()
    workers.close()


def test_the_switch_interval_is_longer_only_while_many_workers_are_busy() -> None:
    usual_s, done = sys.getswitchinterval(), threading.Event()
    with closing(Workers()) as workers:
        for _ in range(BUSY_THRESHOLD + 1):
            workers.start(partial(done.wait, 60))
        crowded_s = sys.getswitchinterval()
        done.set()
        until(lambda: sys.getswitchinterval() == pytest.approx(usual_s, abs=1e-5))
    assert crowded_s == pytest.approx(BUSY_SWITCH_INTERVAL_S)
