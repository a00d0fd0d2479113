"""Routine operations run on real nodes, with and without groups, while a bank's clients use every node."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError

from .bank import Bank
from .operations import DDL_STEPS, IN_SHARDS, operated_cluster, wait_for

pytestmark = pytest.mark.slow

_PAUSE_S = 0.6
"""At the benchmark's pace, the clients saturate two slow cores, and the operations take several times as long."""


@pytest.fixture(params=[3, 4], ids=["three nodes", "four nodes with groups"])
def operator(request, tmp_path):
    with operated_cluster(tmp_path, request.param, failure_timeout="2s") as running:
        yield running
        assert running.cluster.bugs() == []


@pytest.mark.timed
def test_no_client_gets_an_error(operator):
    with Bank(operator.cluster, _PAUSE_S) as bank:
        for turn in range(3):
            operator.fail_over(turn)
        operator.ask("ALTER TABLE transfer ADD COLUMN fee INT")
        assert bank.take().messages == {}
        processes = [node.process_id for node in operator.cluster.nodes.values()]
        assert sorted(operator.restart()) == sorted(operator.cluster.nodes)
        assert not bank.take().without_disconnects()
        assert [node.process_id for node in operator.cluster.nodes.values()] == processes
    assert bank.wrong() == []


def test_ddl_ends_everywhere_after_a_kill_at_any_step(operator):
    with Bank(operator.cluster, _PAUSE_S) as bank:
        for step in DDL_STEPS if len(operator.cluster.nodes) > 3 else IN_SHARDS:
            operator.kill_during_ddl(step, bank)
    assert bank.wrong() == []


def test_a_rejected_operation_leaves_the_cluster_unchanged(tmp_path):
    with operated_cluster(tmp_path, 3, failure_timeout="2s") as operator:
        operator.ask("FAILOVER TO n1")
        for name in ("n2", "n3"):
            operator.ask(f"DRAIN NODE {name}")
        drained = "SELECT node FROM duckraft.nodes WHERE is_drained ORDER BY node"
        wait_for(lambda: operator.ask(drained) == [("n2",), ("n3",)])
        with pytest.raises(OperationalError, match="no other node can become the primary"):
            operator.ask("DRAIN NODE n1")
        wait_for(lambda: operator.ask(drained) == [("n2",), ("n3",)])

        operator.cluster["n3"].kill()
        with pytest.raises(OperationalError, match='node "n3" is down'):
            operator.ask("RESTART NODE n2")
        assert "restarts" not in operator.cluster["n2"].place.log.read_text()
