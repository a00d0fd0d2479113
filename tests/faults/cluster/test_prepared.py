"""Prepared transactions survive a kill of the node that holds their locks."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import LockTimeoutError, ProgrammingError
from duckraft.proxy.client import connect_remote

from .processes import WAIT_TIMEOUT_S, Cluster

BALANCES = "SELECT balance FROM accounts ORDER BY id"


@pytest.mark.not_slow
def test_a_prepared_transaction_outlives_the_primary_and_is_committed_on_another_node(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3) as cluster:
        primary = cluster.primary()
        other, third = (node for node in cluster.nodes.values() if node is not primary)
        with (
            connect_remote(other.place.url_for(WAIT_TIMEOUT_S)) as database,
            database.session() as session,
            connect_remote(third.place.url_for(WAIT_TIMEOUT_S)) as beside,
            beside.session() as waiting,
        ):
            session.execute(
                "CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (id)"
            )
            session.execute("INSERT INTO accounts VALUES (1, 100), (2, 100), (3, 100)")
            session.execute("CREATE TABLE notes (id BIGINT, note VARCHAR) SHARD BY HASH (id)")
            session.execute("BEGIN")
            session.execute("INSERT INTO notes SELECT range, md5(range::VARCHAR) FROM range(50_000)")
            session.execute("PREPARE TRANSACTION 'load'")
            session.execute("BEGIN")
            session.execute("UPDATE accounts SET balance = balance - 30 WHERE id = 1")
            session.execute("UPDATE accounts SET balance = balance + 30 WHERE id = 2")
            assert session.execute("PREPARE TRANSACTION 'transfer'").tag == "PREPARE TRANSACTION"
            primary.kill()
            waiting.execute("SET lock_timeout = '50ms'")
            with pytest.raises(LockTimeoutError):
                waiting.execute("UPDATE accounts SET balance = 0 WHERE id = 2")
            waiting.execute("UPDATE accounts SET balance = 0 WHERE id = 3")
            assert waiting.execute(BALANCES).fetchall() == [(100,), (100,), (0,)]
            assert waiting.execute("COMMIT PREPARED 'transfer'").tag == "COMMIT PREPARED"
            assert session.execute(BALANCES).fetchall() == [(70,), (130,), (0,)]
            with pytest.raises(ProgrammingError, match="does not exist"):
                session.execute("COMMIT PREPARED 'transfer'")
            session.execute("COMMIT PREPARED 'load'")
            for one in (session, waiting):
                assert one.execute("SELECT count(*) FROM notes").fetchall() == [(50_000,)]
