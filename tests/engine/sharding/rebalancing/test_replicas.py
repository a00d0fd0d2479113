"""The replica rules choose the nodes of each replication group."""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.sharding.rebalancing.replicas import (
    advise_leaving_nodes,
    advise_replica_balance,
    advise_zone_diversity,
)
from duckraft.engine.sharding.rebalancing.state import Shard
from tests.engine.sharding.rebalancing.states import GB, group, nodes, state, table


def test_a_drained_node_is_replaced_by_the_least_loaded_one() -> None:
    members = [replace(node, reads=0 if node.name == "n5" else 50) for node in nodes(6, drained="2")]
    (advice,) = advise_leaving_nodes(state(members, [group("g1", "123"), group("g2", "456")]), ())
    assert advice.statement == "ALTER REPLICATION GROUP g1 ON NODES (n1, n3, n5)"
    assert (advice.why, advice.is_automatic) == ("n2 is drained", True)


def test_the_zone_counts_more_than_the_load() -> None:
    members = nodes(5, drained="3", zones="abcac")
    (advice,) = advise_leaving_nodes(state(members, [group("g1", "123"), group("g2", "5")]), ())
    assert advice.move.after == ("n1", "n2", "n5")


def test_nodes_that_are_down_or_full_take_nothing() -> None:
    *members, n4, n5 = nodes(5, drained="3")
    members += [replace(n4, is_present=False), replace(n5, free_bytes=GB, disk_bytes=10 * GB)]
    (advice,) = advise_leaving_nodes(state(members, [group("g1", "123")], table(Shard(0, "g1", GB))), ())
    assert (advice.statement, advice.is_automatic) == ("", False)
    assert advice.what.startswith("add a node")


def test_removed_nodes_are_replaced_first_and_drained_ones_await_a_replacement() -> None:
    (advice,) = advise_leaving_nodes(state(nodes(3, drained="2"), [group("g1", "129")]), ())
    assert advice.move.after == ("n1", "n3", "n2")
    assert advice.why == "n9 was removed, n2 is drained"


def test_a_group_without_a_primary_is_not_moved_automatically() -> None:
    lost = replace(group("g1", "123"), primary=None)
    (advice,) = advise_leaving_nodes(state(nodes(4, drained="3"), [lost]), ())
    assert advice.statement
    assert not advice.is_automatic


def test_a_replica_goes_to_a_zone_that_has_none_and_the_primary_stays() -> None:
    (advice,) = advise_zone_diversity(state(nodes(4, zones="aabc"), [group("g1", "123")]))
    assert advice.move.after == ("n1", "n3", "n4")
    assert advice.why == "its 3 replicas are in 2 zones, and none is in c"
    assert list(advise_zone_diversity(state(nodes(4, zones="aabb"), [group("g1", "123")]))) == []
    assert list(advise_zone_diversity(state(nodes(4, zones="aab"), [group("g1", "123")]))) == []


def test_manually_placed_groups_get_only_non_automatic_advice() -> None:
    named = [group("east", "12", is_formed=False), group("west", "12", is_formed=False)]
    found = state(nodes(3, zones="aab"), named)
    advised = [*advise_zone_diversity(found), *advise_replica_balance(found)]
    assert [one.is_automatic for one in advised] == [False] * 3
    assert advised[0].statement == 'ALTER REPLICATION GROUP "east" ON NODES (n1, n3)'


def test_an_empty_node_takes_a_non_primary_replica_from_a_node_with_several() -> None:
    (advice,) = advise_replica_balance(state(nodes(5), [group("g1", "123"), group("g2", "324")]))
    assert advice.move.after == ("n1", "n3", "n5")
    assert advice.why == "n2 hosts 2 groups, n5 hosts none"


def test_balancing_does_not_reduce_zone_diversity() -> None:
    found = state(nodes(4, zones="abbb"), [group("g1", "12"), group("g2", "13")])
    assert [one.statement for one in advise_replica_balance(found)] == [""]


def test_advice_for_too_few_free_nodes_states_the_group_size() -> None:
    groups = [group("g1", "123")]
    (advice,) = advise_replica_balance(state(nodes(4), groups))
    assert (advice.about, advice.what) == ("node n4", "add 2 nodes: a new group needs 3 unused nodes")
    assert list(advise_replica_balance(state(nodes(6), [*groups, group("g2", "123")]))) == []
