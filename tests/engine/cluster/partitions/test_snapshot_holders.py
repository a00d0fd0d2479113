"""Taking a snapshot waits for lagging nodes, and excludes lost ones."""

from __future__ import annotations

import time

import pytest

from duckraft.engine.cluster.partitions import snapshots
from duckraft.engine.cluster.partitions.snapshot_holders import SnapshotHolders
from duckraft.engine.errors import OperationalError
from duckraft.engine.executor.remote.failover_wait import no_primary_error


def lagging(times):
    """Return a fake node that fails to catch up the given number of times."""
    left = iter(range(times))

    def keep(_name):
        if next(left, None) is not None:
            time.sleep(snapshots.CATCH_UP_S * 1.1)
            raise no_primary_error("this node is behind")

    return keep


def lost(_name):
    raise OperationalError("the connection was lost", sqlstate="08006")


@pytest.mark.slow
@pytest.mark.parametrize(("patience_s", "left"), [(100, ["n1", "n2"]), (0, ["n1"])])
def test_a_lagging_node_is_awaited_if_there_is_time(patience_s, left):
    keepers = SnapshotHolders({"n1": lagging(0), "n2": lagging(2), "n3": lost})
    keepers.take_snapshots(patience_s)
    assert list(keepers.nodes) == left


def test_an_excluded_node_does_not_hold_the_latest_snapshot():
    kept = {}
    keepers = SnapshotHolders(
        {node: lambda name, node=node: kept.update({node: name}) for node in ("n1", "n2")}
    )
    keepers.take_snapshots()
    keepers.nodes["n2"] = lost
    keepers.take_snapshots()
    assert kept["n1"] == keepers.name != kept["n2"]


def test_without_any_node_it_fails():
    with pytest.raises(OperationalError, match="was lost"):
        SnapshotHolders({"n1": lost}).take_snapshots()
