"""The primary carries out balancing advice in a fake cluster."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import replace

import pytest

from duckraft.engine.catalog.resharding import Layout, Stage, Task
from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.consensus.coordination.moves import begin_move, move_in_progress
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.sharding.rebalancing.advice import Move
from duckraft.proxy.node.balancer import Balancer
from tests.engine.admin.fake_cluster import FakeCluster, FakeGroups

OLD, NEW = ("n1", "n2"), ("n1", "n3")


class Fixture:
    """This fixture has a group on n1 and n2, and records events in `noted`."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.cluster = database.gateway.cluster = FakeCluster()
        self.groups = database.gateway.groups = FakeGroups(self.cluster)
        self.records = GroupRecords(self.cluster.store)
        self.records.create("g1", OLD)
        self.cluster.configure("balancing", "on")
        self.noted: list[str] = []
        self.now_s = 0.0
        self.balancer = Balancer(database, self.noted.append, lambda: self.now_s)
        self.balancer._task.close()  # The tests look themselves.

    def live(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now_s += 1
            self.balancer.tick()

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.records.read().groups[0].nodes

    def lose(self, node: str) -> None:
        self.cluster.members[node] = replace(self.cluster.members[node], is_present=False)


@pytest.fixture
def home() -> Iterator[Fixture]:
    with Database.open(None) as database:
        yield Fixture(database)


@pytest.mark.slow
def test_a_drained_nodes_replica_moves_once_the_cluster_is_stable(home: Fixture) -> None:
    home.live(100)
    home.cluster.drain("n2", 1)
    home.live(2)
    assert home.nodes == OLD
    home.live(1)
    assert (home.nodes, move_in_progress(home.cluster.store)) == (NEW, None)
    statement = "ALTER REPLICATION GROUP g1 ON NODES (n1, n3)"
    assert home.noted == [f"group g1: n2 is drained; runs {statement}", f"{statement} finished in 0.0 s"]


@pytest.mark.parametrize(
    ("balancing", "primary", "surveys"), [("off", "n1", 0), ("advise", "n1", 2), ("on", "n3", 0)]
)
def test_only_the_primary_balances_and_only_when_enabled(home: Fixture, balancing, primary, surveys) -> None:
    home.cluster.configure("balancing", balancing)
    home.cluster.fail_over(primary, 1)
    home.cluster.drain("n2", 1)
    home.live(700)
    assert (home.nodes, len(home.groups.asked)) == (OLD, surveys)


@pytest.mark.slow
def test_a_stable_cluster_is_measured_once_per_interval(home: Fixture) -> None:
    home.live(100)
    home.groups.asked.clear()
    home.live(300)
    assert len(home.groups.asked) == 10


@pytest.mark.parametrize(("is_lost", "nodes"), [(False, NEW), (True, OLD)])
def test_a_previous_primarys_move_is_finished_or_rolled_back(home: Fixture, is_lost, nodes) -> None:
    begin_move(home.cluster.store, Move("g1", OLD, NEW))
    home.records.place("g1", ("n1", "n2", "n3"))
    if is_lost:
        home.lose("n3")
    home.live(3)
    assert (home.nodes, move_in_progress(home.cluster.store)) == (nodes, None)


@pytest.mark.parametrize("group", ["gone", "g1"])
def test_a_move_is_discarded_after_a_manual_drop_or_placement(home: Fixture, group) -> None:
    begin_move(home.cluster.store, Move(group, OLD, NEW))
    home.records.place("g1", ("n2", "n3"))
    home.live(3)
    assert (home.nodes, move_in_progress(home.cluster.store)) == (("n2", "n3"), None)


@pytest.mark.parametrize("trouble", ["deposed", "lost"])
def test_a_stuck_move_is_abandoned_and_stays_recorded(home: Fixture, trouble, monkeypatch) -> None:
    home.groups.absent.add("n3")  # It never gets its copy.
    place = GroupRecords.place

    def placed(*arguments) -> None:
        place(*arguments)
        home.cluster.fail_over("n3", 1) if trouble == "deposed" else home.lose("n3")

    monkeypatch.setattr(GroupRecords, "place", placed)
    home.cluster.drain("n2", 1)
    home.live(3)
    assert "is not waited for" in home.noted[-1]
    assert move_in_progress(home.cluster.store) == Move("g1", OLD, NEW)


@pytest.mark.parametrize(("is_paused", "nodes"), [(False, OLD), (True, NEW)])
def test_no_move_starts_while_a_task_is_running(home: Fixture, is_paused, nodes) -> None:
    catalog = home.database.catalog
    task = Task(1, (("main", "t"),), "", Layout(), 0, 0, Stage.COPYING, is_paused=is_paused)
    home.database.gateway.catalogs.publish(catalog.with_resharding(catalog.resharding.with_task(task)))
    home.cluster.drain("n2", 1)
    home.live(10)
    assert home.nodes == nodes


def test_remove_node_drains_it_and_waits_until_it_is_empty(home: Fixture) -> None:
    removing = threading.Thread(target=home.database.failover.remove, args=("n2",))
    home.groups.released.clear()
    removing.start()
    while removing.is_alive():
        home.live(1)
        removing.join(0.05)
    assert (home.nodes, list(home.cluster.members)) == (NEW, ["n1", "n3"])
    assert home.groups.released == [("g1", ("n2",))]


def test_remove_node_does_not_drain_a_node_without_a_replacement(home: Fixture) -> None:
    home.lose("n3")
    with pytest.raises(OperationalError) as caught:
        home.database.failover.remove("n2")
    assert (caught.value.sqlstate, home.cluster.members["n2"].state) == ("55006", "active")
    home.cluster.drain("n2", 1)
    home.database.failover.remove("n2")
    assert list(home.cluster.members) == ["n1", "n3"]
