"""A cluster model that follows the advice of all rules must converge to a good state."""

from __future__ import annotations

import random
import re
from collections import Counter
from dataclasses import replace
from itertools import groupby

import pytest

from duckraft.engine.consensus.coordination.group_placement import new_groups
from duckraft.engine.sharding.rebalancing.advice import Advice
from duckraft.engine.sharding.rebalancing.rules import advise, drain_would_move
from duckraft.engine.sharding.rebalancing.state import Group, Key, Node, Shard, State, Table
from tests.engine.sharding.rebalancing.states import GB, group, nodes, state

KEYS = 120


class Model:
    """The model has nodes, groups and a range-sharded table. `places` maps each key to its range and group."""

    def __init__(self, members: list[Node], groups: list[Group]) -> None:
        self.nodes, self.groups = members, groups
        self.places = [(0, groups[0].name)] * KEYS
        self.loads, self.sizes = [0.0] * KEYS, [1000] * KEYS

    def state(self) -> State:
        names = list(dict.fromkeys(name for _, name in self.places))
        return state(
            self.nodes,
            self.groups,
            Table("t", "range", tuple(map(self._shard, range(99), names, strict=False))),
        )

    def settle(self) -> list[str]:
        """Follow all advice, and return the statements."""
        followed: list[str] = []
        while advice := next((one for one in advise(self.state()) if one.is_automatic), None):
            followed.append(advice.statement)
            assert len(followed) < 60, followed
            self._follow(advice)
        return followed

    def _shard(self, number: int, name: str) -> Shard:
        mine = self._keys_in(name)
        keys = tuple(
            Key(str(key), self.places[key][0], self.loads[key] / 2, self.loads[key] / 2)
            for key in mine
            if self.loads[key]
        )
        size, parts = sum(self.sizes[key] for key in mine), len({self.places[key] for key in mine})
        return Shard(number, name, size, sum(key.load for key in keys), parts=parts, keys=keys)

    def _keys_in(self, name: str) -> list[int]:
        return [key for key, (_, place) in enumerate(self.places) if place == name]

    def _follow(self, advice: Advice) -> None:
        words = advice.statement.split()
        if (move := advice.move) is not None:
            moved = Group(move.group, move.after, move.after[0], move.after)
            self.groups = [moved if one.name == move.group else one for one in self.groups]
        elif words[0] == "DROP":
            assert not self._keys_in(words[-1])
            self.groups = [one for one in self.groups if one.name != words[-1]]
        elif words[0] == "REBALANCE":
            names = [one.name for one in self.groups if any(map(self.state().stays, one.nodes))]
            ranges = [part for (part, _), _ in groupby(self.places)]
            self.places = [(part, names[ranges.index(part) % len(names)]) for part, _ in self.places]
            if len(ranges) < len(names):  # The largest is cut for a group that has none.
                largest = max(ranges, key=[part for part, _ in self.places].count)
                keys = [key for key, (part, _) in enumerate(self.places) if part == largest]
                for key in keys[len(keys) // 2 :]:
                    self.places[key] = (keys[len(keys) // 2], names[len(ranges)])
        else:
            mine = self._keys_in(self.state().tables[0].groups[int(words[2])])
            at = re.search(r"AT \((\d+)\)", advice.statement)
            cut = int(at[1]) if at else mine[len(mine) // 2]
            above = [key for key in mine if key >= cut and self.places[key] == self.places[cut]]
            for key in mine if words[0] == "MOVE" else above:
                self.places[key] = (self.places[key][0] if words[0] == "MOVE" else cut, words[-1])


def test_six_nodes_shrink_to_three_one_by_one() -> None:
    model = Model(list(nodes(6)), [group("g1", "123"), group("g2", "456")])
    model.places[60:] = [(60, "g2")] * 60
    followed = []
    for drained in ("4", "45", "456"):
        model.nodes = list(nodes(6, drained=drained))
        followed += model.settle()
    assert followed == [
        "ALTER REPLICATION GROUP g2 ON NODES (n5, n6, n1)",
        "ALTER REPLICATION GROUP g2 ON NODES (n6, n1, n2)",
        "ALTER REPLICATION GROUP g2 ON NODES (n1, n2, n3)",
        "MOVE SHARD 1 OF t TO GROUP g1",
        "DROP REPLICATION GROUP g2",
    ]


def test_three_nodes_that_leave_together_copy_no_replica() -> None:
    model = Model(list(nodes(6, drained="456")), [group("g1", "123"), group("g2", "456")])
    model.places[60:] = [(60, "g2")] * 60
    assert model.settle() == ["REBALANCE t", "DROP REPLICATION GROUP g2"]


def test_a_node_is_freed_only_if_another_can_take_over() -> None:
    only = group("g1", "123")
    assert not drain_would_move(state(nodes(3), [only]), "n3", only)
    assert drain_would_move(state(nodes(4), [only]), "n3", only)


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, 90, 30))
def test_advice_always_converges_and_is_stable_under_noise(first: int) -> None:
    for seed in range(first, first + 30):
        chance = random.Random(seed)
        zones = "".join(chance.choices(chance.choice(["a", "ab", "abc"]), k=9))
        members = list(nodes(9, zones=zones))
        formed = new_groups(
            [one.name for one in members[: chance.randint(4, 9)]],
            {one.name: one.zone for one in members},
            [],
            3,
        )
        model = Model(members, [Group(f"g{at}", one, one[0], one) for at, one in enumerate(formed)])
        for _ in range(4):
            model.nodes = list(
                nodes(9, zones=zones, drained="".join(chance.sample("123456789", chance.randint(0, 6))))
            )
            hot = chance.randrange(KEYS - 20)
            model.loads = [chance.uniform(0, 30) if hot <= key < hot + 20 else 0.1 for key in range(KEYS)]
            model.sizes = [chance.choice([1000, GB // 4])] * KEYS
            model.settle()
            found = model.state()
            kept = Counter(node for one in model.groups for node in one.nodes)
            assert all(map(found.stays, kept)), seed
            assert all(len(set(one.nodes)) == 3 for one in model.groups), seed
            assert len({frozenset(one.nodes) for one in model.groups}) == len(model.groups), seed
            calm = list(model.loads)
            moves = 0
            for _ in range(10):
                model.loads = [load * chance.uniform(0.9, 1.1) for load in calm]
                moves += len(model.settle())
            assert moves <= 3, seed  # What was just below a limit may get above it, once.


def test_a_hot_range_ends_up_even_over_the_groups() -> None:
    groups = [replace(group(f"g{at}", str(at)), is_formed=False) for at in range(1, 5)]
    model = Model(list(nodes(4)), groups)
    model.loads[40:80] = [9.0] * 40
    model.settle()
    assert [shard.load for shard in model.state().tables[0].shards] == [90] * 4
