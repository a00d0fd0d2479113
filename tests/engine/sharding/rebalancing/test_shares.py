"""The share rules choose which replication groups store rows."""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.sharding.rebalancing.shares import (
    advise_spare_groups,
    advise_table_expansion,
    spare_groups,
)
from duckraft.engine.sharding.rebalancing.state import Shard
from tests.engine.sharding.rebalancing.states import distributed_table, group, nodes, state, table, two_groups

TWINS = [group("g1", "123"), group("g2", "321")]


def due(advised) -> list[str]:
    return [one.statement for one in advised if one.is_automatic]


def test_a_new_group_gets_a_share_of_unpinned_tables() -> None:
    tables = (
        distributed_table("g1"),
        distributed_table("g1", name="pinned", is_pinned=True),
        distributed_table("g1", "g2", name="even"),
    )
    assert due(advise_table_expansion(two_groups(*tables))) == ["REBALANCE t"]


def test_a_fully_replicated_table_is_distributed_if_a_replica_count_is_set() -> None:
    found = two_groups(table(Shard(0), kind="hash"))
    assert due(advise_table_expansion(found)) == ["REBALANCE t"]
    assert list(advise_table_expansion(replace(found, limits=replace(found.limits, replicas=None)))) == []


def test_a_single_range_has_nothing_to_share_while_it_is_small() -> None:
    assert list(advise_table_expansion(two_groups(table(Shard(0, "g1"))))) == []
    assert due(advise_table_expansion(two_groups(table(Shard(0, "g1", 10**6))))) == ["REBALANCE t"]
    assert due(advise_table_expansion(two_groups(table(Shard(0, "g1", 100, parts=2))))) == ["REBALANCE t"]


def test_shares_wait_for_tasks_and_incomplete_groups() -> None:
    (advice,) = advise_table_expansion(two_groups(distributed_table("g1", is_changing=True)))
    assert not advice.is_automatic
    starting = replace(group("g2", "456"), present=("n4",))
    (advice,) = advise_table_expansion(
        state(nodes(6), [group("g1", "123"), starting], distributed_table("g1"))
    )
    assert not advice.is_automatic


def test_of_two_groups_on_the_same_nodes_one_is_emptied_and_dropped() -> None:
    found = state(nodes(3), TWINS, distributed_table("g1", "g2"), distributed_table("g1", name="moved"))
    assert due(advise_spare_groups(found)) == ["MOVE SHARD 1 OF t TO GROUP g1"]
    assert list(advise_table_expansion(found)) == []
    assert due(advise_spare_groups(state(nodes(3), TWINS, distributed_table("g1")))) == [
        "DROP REPLICATION GROUP g2"
    ]
    assert due(advise_spare_groups(state(nodes(3), TWINS, distributed_table("g1", is_changing=True)))) == []


def test_a_user_named_group_or_one_with_a_pinned_table_is_kept() -> None:
    assert list(spare_groups(state(nodes(3), TWINS, distributed_table("g2", is_pinned=True)))) == ["g1"]
    assert spare_groups(state(nodes(3), TWINS, distributed_table("g1", "g2", is_pinned=True))) == {}
    assert spare_groups(state(nodes(3), [replace(one, is_formed=False) for one in TWINS])) == {}


def test_a_wholly_drained_group_is_emptied_unless_it_is_the_last() -> None:
    groups = [group("g1", "123"), group("g2", "456")]
    assert due(
        advise_spare_groups(state(nodes(6, drained="456"), groups, distributed_table("g1", "g2")))
    ) == ["REBALANCE t"]
    assert spare_groups(state(nodes(6, drained="456"), groups[1:], distributed_table("g2"))) == {}
