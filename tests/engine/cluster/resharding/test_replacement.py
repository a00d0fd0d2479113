"""CREATE OR REPLACE TABLE … AS FROM the same table runs as a resharding task."""

from __future__ import annotations

import threading

import pytest

from tests.engine.cluster.resharding.support import (
    check_row_placement,
    expect_error,
    paused_before,
    rows,
    session_with_table,
    state,
)
from tests.support.waiting import until


@pytest.mark.slow
@pytest.mark.parametrize(
    "before", ["SHARD BY HASH (id) SHARDS 3", "SHARD BY HASH (id) ON GROUPS (east, west)"]
)
@pytest.mark.parametrize("after", ["SHARD BY HASH (v)", "SHARD BY HASH (v) ON GROUPS (west, north)"])
def test_writes_continue_and_the_table_matches_the_query(home, monkeypatch, before, after):
    session = session_with_table(home, before)
    session.execute("CREATE INDEX by_v ON t (v)")
    session.execute(f"CREATE TABLE like_it {after} AS FROM t")
    replacing = home.session()
    thread = threading.Thread(
        target=replacing.execute, args=(f"CREATE OR REPLACE TABLE t {after} AS SELECT * FROM t",)
    )
    with paused_before(monkeypatch, "fill", 2) as reach:
        thread.start()
        reach()
        session.execute("DELETE FROM t WHERE id = 1")
        expected = rows(session)
    thread.join()

    table, like_it = home.sharding.table("t"), home.sharding.table("like_it")
    assert (rows(session), table.clause, table.primary_key) == (expected, like_it.clause, ())
    assert rows(session, "FROM duckdb_indexes()") == rows(session, "FROM duckdb_constraints()") == []
    assert "ALTER TABLE" in replacing.take_notices()[-1].hint
    session.execute("INSERT INTO t VALUES (2, 2, 'twice')")
    check_row_placement(home)


@pytest.mark.slow
def test_the_row_count_is_reported(database):
    assert (
        session_with_table(database).execute("CREATE OR REPLACE TABLE t REFERENCE AS FROM t").tag
        == "SELECT 1000"
    )


@pytest.mark.slow
@pytest.mark.parametrize("query", ["FROM t WHERE v = 1", "SELECT id FROM t", "FROM u", "FROM t LIMIT 3"])
def test_other_queries_start_no_task(database, query):
    session = session_with_table(database)
    session_with_table(database, name="u")
    session.execute(f"CREATE OR REPLACE TABLE t SHARD BY HASH (id) SHARDS 5 AS {query}")
    assert rows(session, "SHOW TASKS") == []


def test_a_cancelled_replacement_leaves_the_table_unchanged(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "fill"):
        session.execute("SET statement_timeout = '1s'")
        assert expect_error(session, "CREATE OR REPLACE TABLE t REFERENCE AS FROM t").sqlstate == "57014"
    other = database.session()
    until(lambda: state(other) == "cancelled")
    assert database.sharding.table("t").primary_key == ("id",)


@pytest.mark.slow
def test_a_blocked_replacement_fails_at_the_lock_timeout(database):
    session, holder = session_with_table(database), database.session()
    holder.execute("BEGIN")
    holder.execute("UPDATE t SET v = -1 WHERE id = 1")
    session.execute("SET lock_timeout = '50ms'")
    sql = "CREATE OR REPLACE TABLE t SHARD BY HASH (v) AS FROM t"
    assert expect_error(session, sql).sqlstate == "55P03"
    holder.execute("COMMIT")
    until(lambda: state(session) == "cancelled")
    assert database.sharding.table("t").primary_key == ("id",)
    assert session.execute(sql).tag == "SELECT 1000"


@pytest.mark.slow
def test_it_waits_for_no_task_of_another_table(database, monkeypatch):
    session = session_with_table(database)
    session_with_table(database, name="u")
    with paused_before(monkeypatch, "fill") as reach:
        session.execute("ALTER TABLE u SHARDS 3 NOWAIT")
        reach()
        assert session.execute("CREATE OR REPLACE TABLE t SHARD BY HASH (v) AS FROM t").tag == "SELECT 1000"
        assert state(session) == "copying"
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == rows(session, "FROM u ORDER BY ALL")
    check_row_placement(database, "u")
