"""When advice is followed."""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.sharding.rebalancing.advice import Advice, Kind
from duckraft.engine.sharding.rebalancing.schedule import AdviceScheduler

BUSY = Advice(Kind.BUSY, "shard 0 of t", "", "", "SPLIT", is_automatic=True, table="t")
LARGE = replace(BUSY, kind=Kind.LARGE)
SHARE = replace(BUSY, kind=Kind.SHARE, about="table t")


def test_a_load_must_last_for_two_intervals_without_a_break() -> None:
    patience = AdviceScheduler()
    looks = [[BUSY], [BUSY], [], [BUSY], [BUSY], [BUSY]]
    assert [patience.choose(one, 10 * at, 10) for at, one in enumerate(looks)] == [None] * 5 + [BUSY]


def test_what_is_not_due_holds_up_nothing_else() -> None:
    assert AdviceScheduler().choose([replace(SHARE, is_automatic=False), BUSY, LARGE], 0, 10) is LARGE


def test_a_table_rests_after_a_move_but_for_groups_that_come_or_go() -> None:
    patience = AdviceScheduler()
    patience.followed(BUSY, 0)
    assert patience.choose([LARGE, SHARE], 49, 10) is SHARE
    assert patience.choose([LARGE, SHARE], 50, 10) is LARGE


def test_what_does_not_help_is_tried_ever_more_seldom() -> None:
    patience, tried = AdviceScheduler(), []
    for now_s in range(70):
        if patience.choose([SHARE], now_s, 10):
            patience.followed(SHARE, now_s)
            tried.append(now_s)
    assert tried == [0, 2, 6, 14, 30, 62]
    patience.choose([], 70, 10)
    assert patience.choose([SHARE], 71, 10) is SHARE
