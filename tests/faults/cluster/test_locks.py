"""Locks with a TTL survive a failover, and every node shows a lock wait."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine.errors import LockTimeoutError
from duckraft.proxy.client import connect_remote
from tests.support.waiting import until

from .processes import WAIT_TIMEOUT_S, Cluster


def test_a_lock_with_a_time_to_live_outlives_the_primary(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3) as cluster:
        primary = cluster.primary()
        other, third = (node for node in cluster.nodes.values() if node is not primary)
        with connect_remote(other.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            [(token,)] = session.execute("LOCK RESOURCE 'import' TTL '10min'").fetchall()
            primary.kill()
            with pytest.raises(LockTimeoutError):
                third.ask("LOCK RESOURCE 'import' NOWAIT")
            assert third.ask("SELECT key, granted, token FROM duckraft.locks") == [("import", True, token)]
            assert session.execute("LOCK RESOURCE 'import' TTL '10min'").fetchall() == [(token,)]
            session.execute("UNLOCK RESOURCE 'import'")
        [(later,)] = third.ask("LOCK RESOURCE 'import' TTL '10min' NOWAIT")
        assert later > token


def test_a_replica_shows_a_wait_on_the_primary(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3) as cluster, ThreadPoolExecutor(1) as pool:
        primary = cluster.primary()
        first, second = (node for node in cluster.nodes.values() if node is not primary)
        with connect_remote(first.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as holder:
            holder.execute("LOCK RESOURCE 'import'").fetchall()
            waiter = pool.submit(second.ask, "LOCK RESOURCE 'import'")
            until(lambda: second.ask("SHOW LOCKS WHERE NOT granted"))
            [(waiting,), (holding,)] = primary.ask(
                f"SELECT '{primary.name}/' || session FROM duckraft.locks ORDER BY granted"
            )
            assert first.ask("SELECT session FROM duckraft.locks ORDER BY granted") == [
                (waiting,),
                (holding,),
            ]
            assert first.ask("SELECT count(*) FROM duckraft.all_locks") == [(2,)]
            for node in cluster.nodes.values():
                assert node.ask("SELECT session, blocked_by FROM duckraft.lock_waits") == [(waiting, holding)]
        waiter.result(WAIT_TIMEOUT_S)
