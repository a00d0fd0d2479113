"""Locks with a TTL survive a failover."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import LockTimeoutError
from duckraft.proxy.client import connect_remote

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
