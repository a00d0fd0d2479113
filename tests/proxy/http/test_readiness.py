"""Readiness shows whether a cluster node can serve clients."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.http.readiness import why_not_ready
from tests.engine.admin.fake_cluster import FakeCluster
from tests.engine.duckdb_faults import internal_error
from tests.proxy.http.dashboard_client import serve_dashboard
from tests.support.waiting import until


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
def test_a_node_is_ready_once_it_has_caught_up_and_knows_a_primary(
    trouble: Callable[[FakeCluster], None], why: str | None
) -> None:
    cluster = FakeCluster()
    cluster.node = "n3"
    trouble(cluster)
    with Database.open(shards=1) as database, serve_dashboard(database) as node:
        database.gateway.cluster = cluster
        assert why_not_ready(node.serving.server) == why
        database.gateway.cluster = None


def test_the_probes_show_a_restart_of_duckdb_and_its_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("duckraft.engine.storage.supervisor.RETRY_PAUSES_S", (0,))
    with Database.open(tmp_path) as database, serve_dashboard(database) as node:
        supervisor, may_fail = database.gateway.transactions.supervisor, threading.Event()
        failures: list[Error] = []
        supervisor.on_failure = failures.append

        def restart() -> None:
            may_fail.wait()
            raise OperationalError("No space left on device", sqlstate="53100")

        supervisor.restart = restart
        internal_error(database.gateway.instance)
        assert [node.ask(probe).status for probe in ("/healthz", "/readyz")] == [200, 503]
        may_fail.set()
        until(lambda: failures)
        for answer in map(node.ask, ("/healthz", "/readyz")):
            assert (answer.status, "No space left on device" in answer.text) == (503, True)
