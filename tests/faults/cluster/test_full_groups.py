"""A group with full disks reports that, and recovers once space is freed."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import Error
from tests.support.waiting import until

from .disks import can_mount
from .nemesis import Fault, heal_fault, inject_fault
from .processes import Cluster

_INSERT = "INSERT INTO large SELECT md5(random()::VARCHAR) FROM range(20_000)"


@pytest.mark.skipif(not can_mount(), reason="this system does not let us mount")
def test_writes_are_rejected_on_full_disks_and_accepted_once_space_is_freed(tmp_path: Path) -> None:
    errors: list[Error] = []

    def insert() -> str:
        try:
            cluster["n1"].ask(_INSERT)
        except Error as error:
            errors.append(error)
            return error.sqlstate
        return ""

    with Cluster(tmp_path, small_disks=True) as cluster:
        cluster["n1"].ask("CREATE REPLICATION GROUP g1 ON NODES (n3)")
        cluster["n1"].ask("CREATE TABLE large (v VARCHAR) SHARD BY HASH (v) ON GROUPS (g1)")
        inject_fault(cluster, cluster["n3"], Fault.FILL)
        until(lambda: insert() == "53100")
        assert 'the group "g1" can accept writes: the disk is full on n3' in errors[-1].message
        heal_fault(cluster, cluster["n3"], Fault.FILL)
        until(lambda: not insert())
        assert cluster.bugs() == []
