"""Restored groups are placed on the nodes that join."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from duckraft.engine.consensus.coordination.groups import Group, GroupRecords
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.proxy.node.groups import restore_placement
from duckraft.proxy.node.groups.restore_placement import RestorePlacement, begin_spreading


class Restored:
    """This cluster has node `a`, and two groups that had two replicas. Node names are letters."""

    def __init__(self, store: LocalStore) -> None:
        self.nodes, self.now_s = "a", 0.0
        self.records = GroupRecords(store)
        self.records.begin_with([Group(name, name, ("a",)) for name in ("g1", "g2")])
        begin_spreading(store, {"g1": 2, "g2": 2})
        cluster = SimpleNamespace(is_primary=True, nodes=self._states)
        database: Any = SimpleNamespace(gateway=SimpleNamespace(cluster=cluster), replication=self)
        self.spreading = RestorePlacement(database, store, lambda: restore_placement.time.time() + self.now_s)

    def _states(self) -> list[SimpleNamespace]:
        return [SimpleNamespace(name=name, zone="", is_present=True, state="active") for name in self.nodes]

    def place_group(self, name: str, nodes: Sequence[str], timeout_s: float) -> None:
        self.records.place(name, nodes)

    def with_nodes(self, nodes: str, after_s: float = 0.0) -> list[str]:
        """Return the groups' placement after these nodes have been present for a while."""
        self.now_s += after_s
        self.spreading.tick()
        self.nodes = nodes
        for _ in range(2):
            self.spreading.tick()
            self.now_s += 10
        return ["".join(group.nodes) for group in self.records.read().groups]


@pytest.fixture
def restored() -> Iterator[Restored]:
    store = LocalStore()
    yield Restored(store)
    store.close()


def test_restored_groups_are_rebalanced_only_for_an_hour(restored: Restored) -> None:
    assert restored.with_nodes("ab") == ["ab", "ab"]
    restored.nodes = "abcd"
    assert restored.spreading.is_due()  # So that no new groups are formed of c and d.
    assert (restored.with_nodes("abcd"), restored.spreading.is_due()) == (["ab", "cd"], False)
    restored.records.place("g2", "ab")
    assert restored.with_nodes("abcde", restore_placement.PLACEMENT_WINDOW_S) == ["ab", "ab"]


def test_restored_groups_get_their_replicas_however_late_nodes_join(restored: Restored) -> None:
    restored.records.drop("g2")
    assert restored.with_nodes("a") == ["a"]
    assert restored.with_nodes("ab", 2 * restore_placement.PLACEMENT_WINDOW_S) == ["ab"]
