"""An interrupted statement's batch is not written after it has ended, and does not fail the others."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.transactions.shared_commits import SharedCommits, _Commit
from tests.support.waiting import until


class Interrupting(threading.Event):
    """The first wait for this event is interrupted, once a condition holds."""

    def __init__(self, condition):
        super().__init__()
        self._condition = condition

    def wait(self, timeout=None):
        if (condition := self._condition) is None:
            return super().wait(timeout)
        self._condition = None
        until(condition)
        raise KeyboardInterrupt


@pytest.fixture
def commits(monkeypatch):
    """Provide `SharedCommits` in which a commit is in progress."""
    monkeypatch.setattr("duckraft.engine.transactions.shared_commits._MAX_WAIT_S", 60)
    commits = SharedCommits("unknown")
    running = commits._latest["kind"] = _Commit()
    running.is_open = False
    return commits


def commit(commits, batch):
    return commits.commit("kind", batch, 1, {batch}, list)


def test_an_interrupted_follower_withdraws_its_batch(commits):
    running = commits._latest["kind"]
    with ThreadPoolExecutor(1) as pool:
        leader = pool.submit(commit, commits, "a")
        until(lambda: commits._latest["kind"] is not running)
        commits._latest["kind"].has_ended = Interrupting(lambda: True)
        with pytest.raises(KeyboardInterrupt):
            commit(commits, "b")
        running.has_ended.set()
        assert leader.result(60) == ["a"]


def test_the_followers_of_an_interrupted_leader_learn_that_nothing_was_written(commits):
    running = commits._latest["kind"]
    running.has_ended = Interrupting(lambda: commits._latest["kind"].batches == ["a", "b"])
    with ThreadPoolExecutor(1) as pool:
        follower = pool.submit(
            lambda: until(lambda: commits._latest["kind"].batches) and commit(commits, "b")
        )
        with pytest.raises(KeyboardInterrupt):
            commit(commits, "a")
        assert follower.result(60) is None
