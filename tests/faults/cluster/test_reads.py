"""Queries that scan on several nodes give the same results on any coordinator, even if a node is killed."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from duckraft.engine.errors import Error
from duckraft.proxy.client import RemoteSession, connect_remote

from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession
from .processes import WAIT_TIMEOUT_S, Cluster

ENOUGH_S = 10.0
"""A busy machine need not do again for longer what it has done some times."""
QUERY = "SELECT g, count(*), sum(k), max(name) FROM t GROUP BY g ORDER BY g"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield three nodes with a table `t` of 100,000 rows."""
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster["n1"].ask(
            "CREATE TABLE t SHARD BY HASH (k) AS"
            " SELECT range AS k, range % 5 AS g, 'name ' || range AS name FROM range(100000)"
        )
        yield cluster


def explained(session: RemoteSession) -> list[dict[str, Any]]:
    """Return the shards that a query scans, and the nodes that scan them."""
    told = session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {QUERY}").fetchall()[0][0]
    found: list[dict[str, Any]] = json.loads(told)["fragments"][0]["shards"]
    return found


def test_every_node_scans_for_the_coordinator(cluster: Cluster) -> None:
    for node in cluster.nodes.values():
        with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            expected = session.execute(QUERY).fetchall()
            session.execute("SET duckraft_binding = nodes")
            assert session.execute(QUERY).fetchall() == expected
            ends_at = time.monotonic() + WAIT_TIMEOUT_S
            shards = explained(session)
            while {shard["node"] for shard in shards} != set(cluster.nodes):
                assert time.monotonic() < ends_at, shards
                shards = explained(session)  # A node that was held up is soon asked again.
        assert sum(shard["rows"] for shard in shards) == 20
    assert cluster.bugs() == []


def test_sums_are_right_while_money_moves_and_a_reader_is_killed(cluster: Cluster) -> None:
    primary = cluster.primary()
    asked, killed = (node for node in cluster.nodes.values() if node is not primary)
    primary.ask(
        "CREATE TABLE account SHARD BY HASH (id) AS SELECT range AS id, 100 AS balance FROM range(40)"
    )
    over, wrong = threading.Event(), []

    def transfer() -> None:
        session = ReconnectingSession([primary.place.url], WAIT_TIMEOUT_S)
        number = 0
        while not over.is_set():
            number += 1
            source, target = number % 40, (number * 7 + 1) % 40
            try:
                session.execute("BEGIN")
                session.execute(f"UPDATE account SET balance = balance - 1 WHERE id = {source}")
                session.execute(f"UPDATE account SET balance = balance + 1 WHERE id = {target}")
                session.execute("COMMIT")
            except Error as error:
                if error.sqlstate not in NODE_FAILURE_SQLSTATES and not error.retryable:
                    wrong.append(error)
                    return
                with suppress(Error):
                    session.execute("ROLLBACK")
        session.close()

    writer = threading.Thread(target=transfer)
    writer.start()
    sums, lost = [], []
    try:
        with connect_remote(asked.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            session.execute("SET duckraft_binding = nodes")
            enough_at = time.monotonic() + ENOUGH_S
            for turn in range(60):
                if turn == 15:
                    killed.kill()
                if turn > 25 and time.monotonic() > enough_at:
                    break
                try:
                    sums += session.execute("SELECT sum(balance), count(*) FROM account").fetchall()
                except Error as error:
                    if not error.retryable:
                        raise
                    lost.append(error)
    finally:
        over.set()
        writer.join()
        killed.start()
    cluster.wait_until_healthy()
    assert (set(sums), wrong) == ({(4000, 40)}, [])
    assert len(lost) < 10
    assert cluster.bugs() == []
