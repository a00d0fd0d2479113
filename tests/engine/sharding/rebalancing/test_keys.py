"""A split point is chosen from a sample of keys."""

from __future__ import annotations

from duckraft.engine.sharding.rebalancing.keys import SplitPoint, best_split, middle_key
from duckraft.engine.sharding.rebalancing.state import Key
from tests.engine.sharding.rebalancing.states import even_keys


def test_a_split_moves_the_requested_load() -> None:
    keys = even_keys(range(100), 200)
    assert best_split(keys, 100) == SplitPoint("50", 100)
    assert best_split(keys, 60) == SplitPoint("70", 60)
    assert middle_key(keys) == "50"


def test_a_split_takes_keys_from_only_one_range() -> None:
    keys = (*even_keys(range(40), 160, part=0), *even_keys(range(500, 510), 40, part=2))
    assert best_split(keys, 100) == SplitPoint("15", 100)


def test_a_moving_hot_spot_has_no_split_point() -> None:
    keys = [Key(str(value), 0, *((1, 0) if value < 50 else (0, 1))) for value in range(100)]
    assert best_split(keys, 50) is None


def test_few_keys_have_a_split_point_only_under_steady_load() -> None:
    assert best_split(even_keys([1, 2], 100), 50) == SplitPoint("2", 50)
    assert best_split(even_keys([1], 100), 50) is None
    by_chance = [Key(str(value), 0, value % 2, 1 - value % 2) for value in range(4)]
    assert best_split(by_chance, 2) is None
    assert best_split([], 2) is None
