"""Injected faults reach the processes and links of groups, as the election of a new primary shows."""

from __future__ import annotations

from pathlib import Path

from tests.support.waiting import until

from .groups import Groups, group_layout
from .nemesis import Fault, heal_fault, inject_fault
from .processes import Cluster, Node


def primary_reported_by(node: Node) -> str | None:
    """Return the primary of the only group, as a node reports it."""
    return node.ask("SELECT primary_node FROM duckraft.groups")[0][0]


def test_the_first_nodes_of_groups_are_evenly_spaced() -> None:
    assert group_layout(list("abcdef"), 3, 3) == {"g1": list("abc"), "g2": list("cde"), "g3": list("efa")}


def test_each_fault_causes_a_group_failover(tmp_path: Path) -> None:
    with Cluster(tmp_path, relayed=True) as cluster:
        groups = Groups(cluster, 1)
        for fault, is_alone in ((Fault.CUT, False), (Fault.PAUSE, False), (Fault.KILL, True)):
            struck = groups.primaries()["g1"]
            other = next(node for node in cluster.nodes.values() if node is not struck)
            process = groups.process("g1", struck) if is_alone else None
            inject_fault(cluster, struck, fault, process)
            try:
                if process is None:
                    until(lambda one=other, old=struck.name: primary_reported_by(one) not in (None, old))
                else:
                    until(lambda node=struck, old=process: old not in node.group_processes())
            finally:
                heal_fault(cluster, struck, fault, process)
        assert groups.primaries().keys() == {"g1"}
        assert cluster.bugs() == []
