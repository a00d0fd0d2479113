"""Commits wait during a pause and resume when it expires. The pause's owner learns that it was broken."""

from __future__ import annotations

import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.errors import LockTimeoutError
from duckraft.engine.tasks import complete
from duckraft.engine.transactions.commit_pauses import CommitPauses

WAIT_S = 30.0


@contextmanager
def committing(holds):
    task = holds.committing(iter(["inside"]))
    assert "inside" in task
    try:
        yield
    finally:
        complete(task)


def test_a_watch_delays_no_commit_and_is_refused_by_a_busy_database():
    now_s = 0.0
    holds = CommitPauses(lambda: now_s)
    assert holds.release_held(holds.watch())
    watch = holds.watch()
    assert list(holds.committing(iter(()))) == []
    assert not holds.release_held(watch)
    with pytest.raises(LockTimeoutError):
        holds.watch()
    now_s = 1.0
    with committing(holds), pytest.raises(LockTimeoutError):
        holds.watch()


def commit(holds: CommitPauses) -> None:
    with committing(holds):
        pass


def waiting(holds: CommitPauses, count: int) -> None:
    """Wait until the given number of commits are blocked."""
    done = threading.Event()
    while holds._waiting < count:
        done.wait(0.001)


def test_a_commit_waits_until_the_pause_is_released() -> None:
    holds = CommitPauses()
    with ThreadPoolExecutor() as pool:
        one, other = holds.hold(WAIT_S), holds.hold(WAIT_S)
        late = pool.submit(commit, holds)
        waiting(holds, 1)
        assert holds.release_held(one)
        assert not late.done()
        assert holds.release_held(other)
        late.result(WAIT_S)


def test_a_change_of_primary_invalidates_a_pause() -> None:
    holds = CommitPauses()
    held = holds.hold(WAIT_S)
    holds.forget()
    holds.renew(held, WAIT_S)
    assert not holds.release_held(held)


def test_a_pause_waits_for_commits_in_progress() -> None:
    holds, begun, may_end = CommitPauses(), threading.Event(), threading.Event()

    def slow() -> None:
        with committing(holds):
            begun.set()
            assert may_end.wait(WAIT_S)

    with ThreadPoolExecutor() as pool:
        first = pool.submit(slow)
        assert begun.wait(WAIT_S)
        with pytest.raises(LockTimeoutError):
            holds.hold(0.01)
        held = pool.submit(holds.hold, WAIT_S)
        may_end.set()
        first.result(WAIT_S)
        assert holds.release_held(held.result(WAIT_S))


def test_a_commit_after_expiry_invalidates_a_pause() -> None:
    now_s = 0.0
    holds = CommitPauses(lambda: now_s)
    held = holds.hold(1.0)
    now_s = 1.5
    holds.renew(held, 1.0)  # Nobody has committed.
    now_s = 3.0
    commit(holds)
    holds.renew(held, 1.0)
    assert not holds.release_held(held)


def test_waiting_commits_run_before_the_next_pause() -> None:
    holds, order = CommitPauses(), list[str]()

    def noting() -> None:
        with committing(holds):
            order.append("commit")

    def hold_again() -> None:
        held = holds.hold(WAIT_S)
        order.append("hold")
        holds.release_held(held)

    with ThreadPoolExecutor() as pool:
        held = holds.hold(WAIT_S)
        running: list[Future[None]] = [pool.submit(noting)]
        waiting(holds, 1)
        running.append(pool.submit(hold_again))
        holds.release_held(held)
        for one in running:
            one.result(WAIT_S)
    assert order == ["commit", "hold"]
