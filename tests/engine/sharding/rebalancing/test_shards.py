"""The shard rules handle hot and oversized shards."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.sharding.rebalancing.shards import advise_shards
from duckraft.engine.sharding.rebalancing.state import Key, Shard
from tests.engine.sharding.rebalancing.states import GB, even_keys, group, nodes, state, table, two_groups

HOT = Shard(0, "g1", GB, reads=150, writes=50, keys=even_keys(range(100), 200))


def only(found):
    (advice,) = advise_shards(found)
    return advice


def test_a_hot_range_is_halved_and_one_half_goes_to_an_idle_group() -> None:
    advice = only(two_groups(table(HOT)))
    assert (advice.statement, advice.is_automatic) == ("SPLIT SHARD 0 OF t AT (50) TO GROUP g2", True)
    assert advice.about == "shard 0 of t in g1"
    assert advice.why == "200 statements/s, 25% of them writes; the limit is 100"


def test_a_busy_group_gets_only_enough_load_to_balance_both() -> None:
    other = table(Shard(0, "g2", reads=80), name="other")
    assert only(two_groups(table(HOT), other)).statement == "SPLIT SHARD 0 OF t AT (70) TO GROUP g2"


def test_nothing_moves_for_a_small_gain() -> None:
    others = (table(Shard(0, "g2", reads=75), name=name) for name in "ab")
    advice = only(two_groups(table(HOT), *others))
    assert (advice.statement, advice.is_automatic) == ("", False)
    assert advice.what.startswith("add nodes")


def test_a_pinned_table_stays_in_its_groups() -> None:
    assert "the table's ON clause" in only(two_groups(table(HOT, is_pinned=True))).what
    assert only(two_groups(table(HOT, Shard(1, "g2"), is_pinned=True))).statement.endswith("TO GROUP g2")


def test_groups_that_are_drained_incomplete_or_full_get_nothing() -> None:
    g1, g2 = group("g1", "123"), group("g2", "456")
    full = [replace(node, free_bytes=GB, disk_bytes=10 * GB) for node in nodes(6)]
    for members, taker in (
        (nodes(6, drained="5"), g2),
        (nodes(6), replace(g2, present=("n4", "n5"))),
        (full, g2),
    ):
        assert only(state(members, [g1, taker], table(HOT))).statement == ""


def test_load_is_not_moved_into_a_shard_that_would_be_too_large_then() -> None:
    assert only(two_groups(table(HOT, Shard(1, "g2", 10 * GB)))).statement == ""


def test_nothing_is_done_while_a_task_is_unfinished() -> None:
    assert not only(two_groups(table(HOT, is_changing=True))).is_automatic


def test_one_hot_key_is_named_and_moves_only_away_from_other_work() -> None:
    hot = table(replace(HOT, keys=(Key("7", 0, 90, 90),)))
    assert (
        only(two_groups(hot)).what
        == "reduce traffic to the hot key 7: it has 90% of the load and cannot be split"
    )
    others = (table(Shard(0, "g1", reads=90), name=name) for name in "ab")
    assert only(two_groups(hot, *others)).statement == "MOVE SHARD 0 OF t TO GROUP g2"


@pytest.mark.parametrize("place", ["g1", ""])
def test_the_hot_end_of_a_time_series_is_not_chased(place: str) -> None:
    keys = tuple(Key(str(value), 0, *((2, 0) if value < 50 else (0, 2))) for value in range(100))
    advice = only(two_groups(table(replace(HOT, group=place, keys=keys))))
    assert advice.statement == ""
    assert advice.what.startswith("shard the table by hash")


@pytest.mark.parametrize("kind", ["range", "hash"])
def test_half_of_a_large_shard_goes_to_the_emptiest_group(kind: str) -> None:
    groups = [group("g1", "1"), group("g2", "2"), group("g3", "3")]
    large = table(Shard(0, "g1", 12 * GB, parts=8), Shard(1, "g2", 2 * GB), Shard(2, "g3", GB), kind=kind)
    advice = only(state(nodes(3), groups, large))
    assert (advice.statement, advice.why) == ("SPLIT SHARD 0 OF t TO GROUP g3", "12 GB; the limit is 10 GB")


def test_a_range_that_all_nodes_have_is_split_in_place() -> None:
    assert only(state((), (), table(replace(HOT, group="")))).statement == "SPLIT SHARD 0 OF t AT (50)"
    assert only(state((), (), table(Shard(0), Shard(1, bytes=11 * GB)))).statement == "SPLIT SHARD 1 OF t"


def test_a_hashed_table_gets_more_shards_unless_its_key_is_at_fault() -> None:
    even = table(Shard(0, bytes=11 * GB), Shard(1, bytes=9 * GB), kind="hash", colocated=("u",))
    advice = only(state((), (), even))
    assert (advice.statement, advice.why[:7]) == ("ALTER TABLE t SHARDS 4 CASCADE", "with u:")
    assert only(state((), (), table(Shard(0, bytes=11 * GB), Shard(1), kind="hash"))).statement == ""


def test_load_makes_no_more_shards_than_one_process_has_use_for() -> None:
    busy = table(*(Shard(number, reads=200) for number in range(16)), kind="hash")
    assert {one.statement for one in advise_shards(state((), (), busy))} == {""}
