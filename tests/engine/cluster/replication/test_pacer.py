"""A replica pauses after applying small commits that no reader waits for."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.cluster.replication.pacer import MAX_BATCH_RECORDS, ReplayPacer
from duckraft.engine.cluster.replication.records import Change

SMALL = Change(1, 1, b"row", ())


@pytest.mark.parametrize(("took_s", "rest_s"), [(0.002, 0.01), (10.0, 1.0)])
def test_the_pause_is_proportional_to_the_work(took_s, rest_s, monkeypatch) -> None:
    rests: list[float] = []
    monkeypatch.setattr(threading.Event, "wait", lambda _, timeout_s: rests.append(timeout_s))
    assert ReplayPacer().pause_after([SMALL], took_s)
    assert rests == [pytest.approx(rest_s)]


@pytest.mark.parametrize(
    "replayed",
    [
        [],
        [SMALL] * MAX_BATCH_RECORDS,
        [Change(1, 1, bytes(1 << 20), ())],
        [Change(2, 1, b"", (), ((b"rows", ()),))],
    ],
    ids=["nothing", "a backlog", "a large commit", "a load"],
)
def test_there_is_no_pause_when_it_would_not_help(replayed: list[Change]) -> None:
    pacing = ReplayPacer()
    assert not pacing.pause_after(replayed, 0.001)


def test_there_is_no_pause_shortly_after_a_read() -> None:
    now_s = [0.0]
    pacing = ReplayPacer(lambda: now_s[0])
    pacing.suspend_pacing()
    assert not pacing.pause_after([SMALL], 0.001)
    now_s[0] = 2.0
    assert pacing.pause_after([SMALL], 0.001)


def test_a_reader_ends_the_pause(monkeypatch) -> None:
    is_about_to_rest = threading.Event()

    def clock() -> float:
        if is_about_to_rest.is_set():
            return -10.0  # The reader's, so that the replica rests whichever of them goes on first.
        is_about_to_rest.set()
        return 0.0

    pacing = ReplayPacer(clock)
    monkeypatch.setattr("duckraft.engine.cluster.replication.pacer._MAX_PAUSE_S", 600.0)
    with ThreadPoolExecutor(1) as replica:
        resting = replica.submit(pacing.pause_after, [SMALL], 600.0)
        assert is_about_to_rest.wait(60)
        pacing.suspend_pacing()
        assert resting.result(60)
