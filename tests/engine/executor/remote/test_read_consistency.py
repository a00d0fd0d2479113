"""An event loop can check without blocking whether a read may start."""

from __future__ import annotations

import pytest

from duckraft.engine.executor.remote.read_consistency import ReadConsistency
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows
from tests.engine.two_nodes import Node


def test_a_strong_read_on_a_replica_must_contact_the_primary(node: Node) -> None:
    assert node.primary is not None
    here, there = node.database.gateway.cluster, node.primary.gateway.cluster
    assert here is not None
    assert there is not None
    reads = ReadConsistency()
    assert not reads.is_met(here)
    assert node.waits == []
    assert reads.is_met(there)
    reads.consistency = Consistency.EVENTUAL
    assert reads.is_met(here)
    reads.record_write()
    assert not reads.is_met(here)
    reads.consistency = Consistency.WEAK
    assert reads.is_met(here)


@pytest.mark.slow
def test_cached_plans_honor_read_consistency(node: Node, replica: Session) -> None:
    by_key = "SELECT n FROM t WHERE id = $1"
    for _ in range(3):
        assert rows(replica, by_key, [1]) == [("a",)]

    def tried():
        return replica.try_cached(replica.cached_plans.get(by_key), [1])

    assert tried() is None
    replica.execute("SET consistency = bounded")
    assert rows(replica, by_key, [1]) == tried().fetchall()
    replica.execute("UPDATE t SET n = 'x'")
    assert tried() is None
    node.database.gateway.cluster = None
    assert rows(replica, by_key, [1]) == tried().fetchall()
