"""Clusters of real nodes rebalance themselves while clients use them."""

from __future__ import annotations

from pathlib import Path

from . import hot_range, key_range
from .key_range import KeyRange
from .processes import WAIT_TIMEOUT_S, Cluster

ROWS = 10_000
_PLACES = "SELECT node, rows > 0 FROM duckraft.shards ORDER BY node"


def test_a_hot_range_is_split_and_moved(tmp_path: Path) -> None:
    with Cluster(tmp_path, 2, failure_timeout="3s") as cluster:
        outcome = hot_range.measure(cluster, ROWS, replicas=1, seconds=4)
    assert outcome.wrong == []
    assert "runs SPLIT SHARD 0 OF ledger AT" in outcome.events[0]
    assert max(outcome.loads) < 0.75 * sum(outcome.loads)


def test_rows_are_rebalanced_when_nodes_join_and_before_they_leave(tmp_path: Path) -> None:
    with Cluster(tmp_path, 4, failure_timeout="3s") as cluster:
        first = cluster["n1"]
        first.ask(f"CREATE TABLE {key_range.COLUMNS} SHARD BY HASH (k)")
        key_range.fill(first, ROWS)
        urls = [cluster[name].place.url_for(WAIT_TIMEOUT_S) for name in ("n1", "n2")]
        with KeyRange(urls, range(2 * ROWS), 0.02) as clients:
            first.ask("SET CLUSTER balancing = 'on'")
            first.ask("SET CLUSTER replicas = 2")
            hot_range.wait_for(cluster, _PLACES, [("g1 (n1, n2)", True), ("g2 (n3, n4)", True)])
            first.ask("REMOVE NODE n3")
            assert sorted(first.ask("SELECT len(present_nodes) FROM duckraft.groups")) == [(2,), (2,)]
            first.ask("REMOVE NODE n4")
            hot_range.wait_for(
                cluster, "SELECT group_name, nodes FROM duckraft.groups", [("g1", ["n1", "n2"])]
            )
        assert [*clients.audit(first, ROWS), *cluster.bugs()] == []
