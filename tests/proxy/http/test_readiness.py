"""Whether a node of a cluster can serve."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.http.readiness import why_not_ready
from tests.engine.admin.fake_cluster import FakeCluster
from tests.proxy.http.watching import watching


def lose_primary(cluster: FakeCluster) -> None:
    cluster.members["n1"] = replace(cluster.members["n1"], is_present=False)


def lose_quorum(cluster: FakeCluster) -> None:
    cluster.has_quorum = False


def fall_behind(cluster: FakeCluster) -> None:
    cluster.lag_s = 11.0


@pytest.mark.parametrize(
    ("trouble", "why"),
    [
        (lambda _: None, None),
        (lose_quorum, "a majority of the nodes is unreachable"),
        (lose_primary, "no primary is known"),
        (fall_behind, "replication lag exceeds 10 s"),
    ],
)
def test_a_node_is_ready_that_has_caught_up_and_knows_a_primary(
    trouble: Callable[[FakeCluster], None], why: str | None
) -> None:
    cluster = FakeCluster()
    cluster.node = "n3"
    trouble(cluster)
    with Database.open(shards=1) as database, watching(database) as node:
        database.gateway.cluster = cluster
        assert why_not_ready(node.serving.server) == why
        database.gateway.cluster = None
