"""Threads run tasks to their end, and signals wake each waiter once."""

import socket

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.tasks import BLOCKING, Signal, complete_all


def test_all_requests_are_sent_first_and_replies_are_read_in_arrival_order():
    events, (slow, fast) = [], socket.socketpair()

    def request(name, own):
        yield BLOCKING
        events.append(f"{name} sent")
        yield own.fileno()
        own.send(own.recv(1))
        events.append(f"{name} read")
        return name

    with slow, fast:
        slow.send(b"x")
        assert complete_all([request("slow", slow), request("fast", fast)]) == ["slow", "fast"]
    assert events == ["slow sent", "fast sent", "fast read", "slow read"]


def test_an_error_is_raised_when_all_tasks_have_ended():
    ended = []

    def task(number):
        yield from [BLOCKING] * number
        ended.append(number)
        raise OperationalError(str(number))

    with pytest.raises(OperationalError, match="3"):
        complete_all([task(3), task(1)])
    assert ended == [3, 1]


def test_a_signal_wakes_early_and_late_subscribers_once():
    signal, woken = Signal(), []
    signal.subscribe(lambda: woken.append("early"))
    assert not signal.wait(0)
    assert list(signal.ready()) == [signal.subscribe, BLOCKING]
    signal.set()
    signal.subscribe(lambda: woken.append("late"))
    signal.set()
    assert (woken, signal.wait(), list(signal.ready())) == (["early", "late"], True, [])
