"""An autocommit statement loses a deadlock without its client noticing."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.engine.gateway.support import rows
from tests.support.waiting import until


@pytest.mark.sql("embedded", "server")
def test_an_autocommit_statement_is_the_victim_although_it_is_older(database, session):
    session.execute(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT) SHARD BY DIRECTORY (id) (SHARD 0 VALUES (0), SHARD 1 VALUES (1))"
    )
    session.execute("INSERT INTO t VALUES (0, 0), (1, 0)")
    single, younger = database.session(), database.session()
    session.execute("BEGIN")
    session.execute("UPDATE t SET n = 0 WHERE id = 0")
    with ThreadPoolExecutor() as pool:
        update = pool.submit(single.execute, "UPDATE t SET n = n + 1")
        until(lambda: database.gateway.transactions.locks.has_waiters)
        younger.execute("BEGIN")
        younger.execute("UPDATE t SET n = 10 WHERE id = 1")
        session.execute("COMMIT")
        younger.execute("UPDATE t SET n = 20 WHERE id = 0")
        younger.execute("COMMIT")
        assert update.result().rowcount == 2
    assert rows(session, "SELECT n FROM t ORDER BY id") == [(21,), (11,)]
    assert rows(session, "SELECT statement FROM duckraft.deadlocks WHERE victim") == [
        ("UPDATE t SET n = n + 1",)
    ]
