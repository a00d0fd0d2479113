"""Rows move on real nodes while sessions use them, and while nodes die."""

from __future__ import annotations

from pathlib import Path

import psycopg

from tests.support.waiting import until

from . import ledger
from .processes import WAIT_TIMEOUT_S, Cluster

ROWS = 5_000


def test_resharding_into_groups_and_back_causes_no_errors(tmp_path: Path) -> None:
    with Cluster(tmp_path, 2, failure_timeout="10s") as cluster:
        first, second = cluster.nodes.values()
        first.ask("CREATE REPLICATION GROUP east ON NODES (n1)")
        first.ask("CREATE REPLICATION GROUP west ON NODES (n2)")
        ledger.load(first, "SHARD BY HASH (id) SHARDS 2", ROWS)
        urls = [node.place.url_for(WAIT_TIMEOUT_S) for node in (first, second)]
        with (
            ledger.Ledger(urls, ROWS, 0.1, in_transactions=True) as sessions,
            psycopg.connect(f"postgresql://{second.place.postgres}/duckraft", autocommit=True) as client,
        ):
            for sql in (
                "ALTER TABLE ledger ON GROUPS (east)",
                "MOVE SHARD 0 OF ledger TO n2",
                "ALTER TABLE ledger SHARD BY RANGE (id) (VALUES LESS THAN (2500), MAXVALUE) ON ALL NODES",
                "REVERSE TASK 3",
                "SPLIT SHARD 0 OF ledger TO GROUP east",
            ):
                assert client.execute(sql).fetchone()[1] == "ledger"
        assert (sessions.errors, sessions.check(first), cluster.bugs()) == ({}, [], [])
        # A group that is too busy to answer at once shows no count.
        until(lambda: second.ask("SELECT count(*) FROM duckraft.shards WHERE rows > 2000") == [(2,)])


def test_the_next_primary_finishes_a_task(tmp_path: Path) -> None:
    with Cluster(tmp_path) as cluster:
        primary = cluster.primary()
        others = [node for node in cluster.nodes.values() if node is not primary]
        ledger.load(primary, "SHARD BY HASH (id) SHARDS 2", ROWS)
        with ledger.Ledger([node.place.url_for(WAIT_TIMEOUT_S) for node in others], ROWS, 0.1) as sessions:
            others[0].ask("ALTER TABLE ledger SHARDS 3 NOWAIT")
            until(lambda: others[0].ask("SELECT state FROM duckraft.tasks") != [("planning",)])
            primary.kill()
            others[0].ask("WAIT FOR TASK 1")
        assert (sessions.check(others[1]), cluster.bugs()) == ([], [])
        assert others[1].ask("SELECT shards FROM duckraft.tables") == [(3,)]
