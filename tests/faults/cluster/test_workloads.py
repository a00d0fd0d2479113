"""The workloads run briefly on three nodes that are killed, paused and partitioned."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.client import connect_remote

from .disks import can_mount
from .groups import Groups
from .nemesis import Fault, Nemesis, heal_fault, inject_fault
from .processes import WAIT_TIMEOUT_S, Cluster, Node, alone
from .workloads import WORKLOADS, WorkloadContext, run

SECONDS = 4.0
FAULTS = tuple(fault for fault in Fault if fault is not Fault.FILL or can_mount())


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield three nodes. Each workload has its own tables."""
    folder = tmp_path_factory.mktemp("cluster")
    with Cluster(folder, relayed=True, small_disks=Fault.FILL in FAULTS) as cluster:
        yield cluster


def find_violations(workload: str, cluster: Cluster, faults: Sequence[Fault]) -> list[str]:
    stage = WorkloadContext(cluster, Groups(cluster), SECONDS, 1)
    return run(stage, [workload], Nemesis(cluster, stage.groups, faults, 1), print) + cluster.bugs()


@pytest.mark.parametrize("workload", sorted(WORKLOADS))
def test_workload_invariants_hold_while_nodes_fail(workload: str, cluster: Cluster) -> None:
    assert find_violations(workload, cluster, FAULTS) == []


def fill_logs(node: Node) -> Error:
    """Insert until the logs' preallocated space is exhausted, and return the resulting error."""
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while time.monotonic() < deadline:
        try:
            node.ask("INSERT INTO large SELECT md5(random()::VARCHAR) FROM range(20_000)")
        except Error as error:
            return error
    raise TimeoutError("changes are taken still")


@pytest.mark.skipif(Fault.FILL not in FAULTS, reason="this system does not let us mount")
def test_a_majority_of_full_disks_rejects_writes_but_not_reads_until_space_is_freed(
    cluster: Cluster,
) -> None:
    node = cluster.primary()
    node.ask("CREATE TABLE large (v VARCHAR)")
    full = [each for each in cluster.nodes.values() if each is not node]
    for each in full:
        inject_fault(cluster, each, Fault.FILL)
    try:
        assert fill_logs(node).sqlstate in ("40003", "53100")  # The last change was under way.
        with pytest.raises(OperationalError, match="the disk is full on") as refused:
            node.ask("INSERT INTO large VALUES ('small')")
        assert refused.value.sqlstate == "53100"
        with connect_remote(full[0].place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            session.execute("SET consistency = 'eventual'")
            assert session.execute("SELECT count(*) % 20_000 FROM large").fetchall() == [(0,)]
    finally:
        for each in full:
            heal_fault(cluster, each, Fault.FILL)
    cluster.wait_until_healthy()
    node.ask("INSERT INTO large VALUES ('small')")
    assert cluster.bugs() == []


def test_workload_invariants_hold_while_a_standalone_server_is_killed(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, alone) as server:
        assert find_violations("bank", server, [Fault.KILL]) == []
