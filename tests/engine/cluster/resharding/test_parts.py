"""A table's parts are balanced among groups."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from duckraft.engine.cluster.resharding.parts import balance_by_count, balance_by_rows


@pytest.mark.parametrize("seed", range(50))
def test_equal_parts_are_balanced_with_few_moves(seed):
    chance = random.Random(seed)
    before = [chance.choice("abcd") for _ in range(chance.randrange(5, 200))]
    groups = chance.sample("abcdef", chance.randrange(1, 6))

    after = balance_by_count(before, groups)

    had, has = Counter(before), Counter(after)
    assert set(has) == set(groups)
    assert max(has.values()) - min(has.values()) <= 1
    moved = sum(old != new for old, new in zip(before, after, strict=True))
    assert moved == sum((has - had).values())


def test_a_new_group_gets_parts_of_all_hashes():
    after = balance_by_count(list("ab" * 64), "abc")
    assert [after[start : start + 32].count("c") for start in range(0, 128, 32)] == [12, 10, 10, 10]


@pytest.mark.parametrize(
    ("before", "groups", "rows", "expected"),
    [
        ("aaa", "ab", [3, 3, 4], "aab"),
        ("abc", "ab", [5, 1, 2], "abb"),
        ("ab", "ab", [100, 1], "ab"),
        ("aab", "ab", [100, 2, 90], "aab"),
        ("aa", "ab", [0, 0], "aa"),
    ],
)
def test_ranges_move_only_for_a_significant_gain_in_balance(before, groups, rows, expected):
    assert "".join(balance_by_rows(before, groups, rows)) == expected
