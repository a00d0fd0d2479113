"""Faults reach the processes and links of groups: only then does a group elect another primary."""

from __future__ import annotations

from pathlib import Path

from tests.engine.consensus.coordination.wait import until

from .groups import Groups, group_layout
from .nemesis import Fault, heal_fault, inject_fault
from .processes import Cluster, Node


def primary_by(node: Node) -> str | None:
    """That of the one group, as a node tells."""
    return node.ask("SELECT primary_node FROM duckraft.groups")[0][0]


def test_groups_begin_at_nodes_that_are_evenly_apart() -> None:
    assert group_layout(list("abcdef"), 3, 3) == {"g1": list("abc"), "g2": list("cde"), "g3": list("efa")}


def test_a_group_loses_its_primary_by_each_fault(tmp_path: Path) -> None:
    with Cluster(tmp_path, relayed=True) as cluster:
        groups = Groups(cluster, 1)
        for fault, is_alone in ((Fault.CUT, False), (Fault.PAUSE, False), (Fault.KILL, True)):
            struck = groups.primaries()["g1"]
            other = next(node for node in cluster.nodes.values() if node is not struck)
            process = groups.process("g1", struck) if is_alone else None
            inject_fault(cluster, struck, fault, process)
            try:
                if process is None:
                    until(lambda one=other, old=struck.name: primary_by(one) not in (None, old))
                else:
                    until(lambda node=struck, old=process: old not in node.group_processes())
            finally:
                heal_fault(cluster, struck, fault, process)
        assert groups.primaries().keys() == {"g1"}
        assert cluster.bugs() == []
