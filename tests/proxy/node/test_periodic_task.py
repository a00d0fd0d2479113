"""A periodic task repeats until it is closed."""

from __future__ import annotations

from contextlib import closing

from duckraft.engine.retry import until
from duckraft.proxy.node.periodic_task import PeriodicTask


def test_a_task_continues_after_errors_until_closed() -> None:
    done = list[int]()

    def work() -> None:
        done.append(1)
        raise ValueError

    with closing(PeriodicTask("test", work, 0.001)):
        assert until(lambda: len(done) > 2, 30)
    count = len(done)
    assert not until(lambda: len(done) > count, 0.01)


def test_a_task_can_be_woken_early():
    done = []
    with closing(PeriodicTask("test", lambda: done.append(1), 3600)) as repeating:
        repeating.wake()
        assert until(lambda: done, 30)
