"""A replica rests behind small commits that nobody waits for."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.replication.pacing import Pacing
from duckraft.engine.replication.records import Change

SMALL = Change(1, 1, b"row", ())


def test_it_rests_only_if_it_was_told_to() -> None:
    pacing = Pacing()
    assert not pacing.rest_after([SMALL])
    pacing.rest_s = 0.001
    assert pacing.rest_after([SMALL])


@pytest.mark.parametrize(
    "replayed",
    [[], [SMALL] * 200, [Change(1, 1, bytes(1 << 20), ())], [Change(2, 1, b"", (), ((b"rows", ()),))]],
    ids=["nothing", "a backlog", "a large commit", "a load"],
)
def test_it_goes_on_where_nothing_is_gained(replayed: list[Change]) -> None:
    pacing = Pacing()
    pacing.rest_s = 0.001
    assert not pacing.rest_after(replayed)


def test_it_goes_on_for_a_while_behind_a_reader() -> None:
    now_s = [0.0]
    pacing = Pacing(lambda: now_s[0])
    pacing.rest_s = 0.001
    pacing.hurry()
    assert not pacing.rest_after([SMALL])
    now_s[0] = 2.0
    assert pacing.rest_after([SMALL])


def test_a_reader_ends_the_rest() -> None:
    is_about_to_rest = threading.Event()

    def clock() -> float:
        if is_about_to_rest.is_set():
            return -10.0  # The reader's, so that the replica rests whichever of them goes on first.
        is_about_to_rest.set()
        return 0.0

    pacing = Pacing(clock)
    pacing.rest_s = 600.0
    with ThreadPoolExecutor(1) as replica:
        resting = replica.submit(pacing.rest_after, [SMALL])
        assert is_about_to_rest.wait(60)
        pacing.hurry()
        assert resting.result(60)
