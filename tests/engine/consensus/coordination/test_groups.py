"""The coordination store records replication groups."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.groups import Group, GroupRecords, KnownGroups
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import ProgrammingError


@pytest.fixture
def records() -> Iterator[GroupRecords]:
    with LocalStore() as store:
        yield GroupRecords(store)


def test_a_group_is_recorded_with_its_nodes_and_their_addresses(records: GroupRecords) -> None:
    group = records.create("G1", ["n4", "n5"])
    records.create("a", ["n4"])
    records.record_founded(group)
    records.record_address(group, "n5", "127.0.0.1:7")
    known = records.read()
    assert [one.name for one in known.groups] == ["a", "G1"]
    assert known.find("g1") == Group("G1", group.id, ("n4", "n5"), True, {"n5": "127.0.0.1:7"})
    with pytest.raises(ProgrammingError, match="already"):
        records.create("g1", ["n6"])


def test_a_groups_per_node_state_is_tracked_until_it_is_removed(records: GroupRecords) -> None:
    group = records.create("g1", ["n4", "n5"])
    records.drop("g1")
    again = records.create("g1", ["n4"])
    records.record_address(group, "n4", "127.0.0.1:7")  # It has not heard yet.
    records.record_founded(group)
    assert records.read() == KnownGroups((again,), {group.id: ("n4", "n5")})
    records.forget(group.id, "n4")
    assert records.read().left == {group.id: ("n5",)}
    records.forget(group.id, "n5")
    assert records.read().left == {}
    records.drop("g1")
    with pytest.raises(ProgrammingError, match='group "g1" does not exist'):
        records.drop("g1")


def test_a_group_is_placed_on_other_nodes(records: GroupRecords) -> None:
    group = records.create("g1", ["n4", "n5"])
    for node in ("n4", "n5"):
        records.record_address(group, node, f"{node}:7")
    records.place("G1", ["n5", "n6"])
    known = records.read()
    assert known.groups == (Group("g1", group.id, ("n5", "n6"), addresses={"n5": "n5:7"}),)
    assert known.left == {group.id: ("n4",)}
    records.place("g1", ["n4"])
    assert records.read().left == {group.id: ("n4", "n5", "n6")}
    with pytest.raises(ProgrammingError, match='group "g2" does not exist'):
        records.place("g2", ["n4"])
    records.place("g1", ["n7"])
    records.drop("g1")
    assert records.read() == KnownGroups((), {group.id: ("n4", "n5", "n6", "n7")})
