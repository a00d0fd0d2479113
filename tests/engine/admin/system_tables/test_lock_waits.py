"""A lock wait is listed with the sessions of both clients, wherever the lock is."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.waiting import until

WAITS = "SELECT session, waits_for, blocked_by FROM duckraft.lock_waits"


@pytest.mark.sql("embedded", "distributed")
def test_a_wait_for_a_row_is_listed_while_it_lasts(database, session):
    session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
    session.execute("INSERT INTO t VALUES (1, 0)")
    update = "UPDATE t SET v = v + 1 WHERE k = 1"
    with database.session() as waiter, ThreadPoolExecutor(1) as pool, database.session() as holder:
        holder.execute("BEGIN")
        holder.execute(update)
        updated = pool.submit(waiter.execute, update)
        until(lambda: session.execute(WAITS).fetchall())
        assert session.execute(WAITS).fetchall() == [(waiter.name, "key (1) of main.t", holder.name)]
        holder.execute("COMMIT")
        assert updated.result().rowcount == 1
    assert session.execute(WAITS).fetchall() == []
