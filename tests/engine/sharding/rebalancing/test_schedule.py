"""The scheduler decides when advice is applied."""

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


def test_advice_that_is_not_due_blocks_no_other_advice() -> None:
    assert AdviceScheduler().choose([replace(SHARE, is_automatic=False), BUSY, LARGE], 0, 10) is LARGE


def test_a_moved_table_has_a_cooldown_unless_groups_are_added_or_removed() -> None:
    patience = AdviceScheduler()
    patience.followed(BUSY, 0)
    assert patience.choose([LARGE, SHARE], 49, 10) is SHARE
    assert patience.choose([LARGE, SHARE], 50, 10) is LARGE


def test_ineffective_advice_is_retried_with_backoff() -> None:
    patience, tried = AdviceScheduler(), []
    for now_s in range(70):
        if patience.choose([SHARE], now_s, 10):
            patience.followed(SHARE, now_s)
            tried.append(now_s)
    assert tried == [0, 2, 6, 14, 30, 62]
    patience.choose([], 70, 10)
    assert patience.choose([SHARE], 71, 10) is SHARE
