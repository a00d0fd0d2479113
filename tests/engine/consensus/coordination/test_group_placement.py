"""Placement chooses the nodes of a group. Nodes are letters from `a` on, zones are digits, and `-` is no zone."""

from __future__ import annotations

from itertools import product
from string import ascii_lowercase

import pytest

from duckraft.engine.consensus.coordination.group_placement import balanced_layout, new_groups


def formed(zones: str, replicas: int, *groups: str) -> list[str]:
    """Return the new groups for all nodes that are in none of the given groups."""
    by_node = {node: zone.strip("-") for node, zone in zip(ascii_lowercase, zones, strict=False)}
    alone = [node for node in by_node if node not in "".join(groups)]
    return ["".join(nodes) for nodes in new_groups(alone, by_node, groups, replicas)]


@pytest.mark.parametrize("zones", ["------", "111111", "123456", "1-----"])
def test_a_node_is_in_two_groups_at_most_where_zones_make_no_difference(zones: str) -> None:
    assert formed(zones, 3) == ["abc", "def"]
    assert formed(zones[:4], 3) == ["abc", "dab"]
    assert formed(zones[:5], 3) == ["abc", "dea", "bcd"]


@pytest.mark.parametrize(
    ("zones", "expected"),
    [
        ("112233", ["ace", "bdf"]),
        ("111222", ["adb", "cef"]),
        ("1123", ["acd", "bcd"]),
        ("11----", ["acd", "bef"]),
    ],
)
def test_a_group_is_spread_over_zones(zones: str, expected: list[str]) -> None:
    assert formed(zones, 3) == expected


def test_new_nodes_of_one_zone_form_groups_with_those_of_others() -> None:
    assert formed("112233111", 3, "ace", "bdf") == ["gce", "hdf", "ice"]


def test_too_few_nodes_are_joined_by_those_in_fewest_groups() -> None:
    assert formed("-----", 3, "abc", "bcd") == ["ead"]


def test_every_node_gets_a_group_that_has_as_many_zones_as_it_can() -> None:
    for zones in map("".join, product("123", repeat=6)):
        groups = formed(zones, 3)
        assert set("".join(groups)) == set("abcdef")
        for nodes in groups:
            assert len(set(nodes)) == 3
            assert {zones[ascii_lowercase.index(node)] for node in nodes} == set(zones)


@pytest.mark.parametrize(
    ("zones", "now", "wanted"),
    [
        ("-", ["a", "a"], ["a", "a"]),
        ("--", ["a", "a"], ["ab", "ab"]),
        ("------", ["a", "a"], ["abc", "def"]),
        ("----", ["bcd", "abc"], ["bcd", "abc"]),
        ("112233", ["a", "a"], ["ace", "bdf"]),
    ],
)
def test_restored_groups_share_the_available_nodes(zones: str, now: list[str], wanted: list[str]) -> None:
    by_node = {node: zone.strip("-") for node, zone in zip(ascii_lowercase, zones, strict=False)}
    layout = balanced_layout({"g1": 3, "g2": 3}, {"g1": now[0], "g2": now[1]}, by_node)
    assert ["".join(nodes) for nodes in layout.values()] == wanted
