"""The dashboard shows the state of each node."""

from __future__ import annotations

from typing import Any

import pytest

from duckraft.proxy.http.page.nodes import nodes
from duckraft.proxy.http.snapshot import Snapshot


@pytest.mark.parametrize(("status", "health", "is_there"), [("up", 100, True), ("joining", None, False)])
def test_a_node_that_joins_has_no_shards_and_no_health_yet(
    status: str, health: int | None, is_there: bool
) -> None:
    node: dict[str, Any] = {"node": "n2", "role": "replica", "status": status, "health": health}
    node |= {"address": "10.0.0.2:7400", "zone": None}
    snapshot = Snapshot(taken_at=0.0, node="n1", shards=3, state={}, nodes=[node], replicas=[])
    shown = str(nodes(snapshot))
    assert ("100 of 100" in shown, "a replica of 3 shards" in shown) == (is_there, is_there)


def test_groups_show_missing_nodes() -> None:
    groups: list[dict[str, Any]] = [
        {"group_name": "east", "nodes": ["n1", "n2"], "primary_node": "n1", "present_nodes": ["n1"]}
    ]
    shown = str(nodes(Snapshot(0.0, "n1", 3, {}, nodes=[], replicas=[], groups=groups)))
    assert "n1, n2 (unreachable)" in shown
    assert "Replication group" not in str(nodes(Snapshot(0.0, "n1", 3, {}, nodes=[], replicas=[])))


def test_groups_show_lagging_or_unhealthy_nodes() -> None:
    names = ["n1", "n2", "n3"]
    groups = [{"group_name": "east", "nodes": names, "primary_node": "n1", "present_nodes": names}]
    replicas: list[dict[str, Any]] = [
        {"group_name": "east", "node": "n2", "lag_s": 12.4, "ailments": "the disk is full"},
        {"group_name": "east", "node": "n3", "lag_s": 0.2, "ailments": None},
        {"group_name": "west", "node": "n1", "lag_s": 99.0, "ailments": None},
    ]
    snapshot = Snapshot(0.0, "n1", 3, {}, nodes=[], replicas=[], groups=groups, group_replicas=replicas)
    assert ">n1, n2 (lagging by 12 s; the disk is full), n3<" in str(nodes(snapshot))
