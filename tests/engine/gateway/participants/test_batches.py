"""Loads lock their keys and not their table, and small ones reach DuckDB together."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.participants import batches
from tests.engine.gateway.support import error_of, rows
from tests.support.pending_rows import flush

BULK = 150_000
UPSERT = " ON CONFLICT DO UPDATE SET v = t.v + 1"


def load(start, count, tail=""):
    return f"INSERT INTO t SELECT i, 0 FROM range({start}, {start + count}) r(i){tail}"


def sessions(database, columns="(id BIGINT PRIMARY KEY, v INT NOT NULL)"):
    """Create the table, and return a session in a transaction and one that does not wait for locks."""
    first, second = database.session(), database.session()
    first.execute(f"CREATE TABLE t {columns}")
    first.execute("BEGIN")
    second.execute("SET lock_timeout = '20ms'")
    return first, second


@pytest.mark.sql
@pytest.mark.parametrize(("count", "tail"), [(200, ""), (200, UPSERT), (200, " RETURNING id"), (BULK, "")])
def test_a_load_blocks_only_writes_of_its_keys(database, count, tail):
    first, second = sessions(database)
    rows(first, load(0, count, tail))
    for sql in (load(-200, 100), load(-150, 100, UPSERT), "UPDATE t SET v = 5 WHERE id = -200"):
        second.execute(sql)
    for sql in (load(-9, 10), load(-9, 10, UPSERT), "INSERT INTO t VALUES (7, 0)", "UPDATE t SET v = 1"):
        assert error_of(second, sql).sqlstate == "55P03", sql
    first.execute("COMMIT")
    assert error_of(second, load(-9, 10)).sqlstate == "23505"
    assert rows(second, "SELECT count(*), sum(v) FROM t") == [(count + 150, 55)]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("INT", "-7"),
        ("UBIGINT", "18446744073709551615"),
        ("UUID", "'f0000000-0000-4000-8000-000000000001'"),
        ("VARCHAR", "'é'"),
        ("TIMESTAMP", "'2026-01-02 03:04:05'"),
        ("DECIMAL(9,2)", "1.50"),
    ],
)
def test_batches_and_single_rows_lock_each_other_out(database, kind, value):
    first, second = sessions(database, f"(a {kind}, b INT, PRIMARY KEY (a, b))")
    single, batch = f"INSERT INTO t VALUES ({value}, 1)", f"INSERT INTO t SELECT {value}, 1"
    for held, wanted in ((single, batch), (batch, single)):
        first.execute(held)
        assert error_of(second, wanted).sqlstate == "55P03"
        first.execute("ROLLBACK")
        first.execute("BEGIN")
    second.execute(batch)
    assert error_of(second, single).sqlstate == "23505"


@pytest.mark.sql
def test_inserts_may_share_a_shard_key(database):
    first, second = sessions(
        database, "(id INT, tenant INT, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
    )
    first.execute(load(0, 100))
    assert second.execute(load(100, 100)).rowcount == 100
    assert error_of(second, "DELETE FROM t WHERE tenant = 0").sqlstate == "55P03"


@pytest.mark.sql
@pytest.mark.parametrize("count", [100, BULK])
def test_a_later_load_of_a_transaction_meets_what_was_committed_meanwhile(database, count):
    first, second = sessions(database)
    second.execute(load(-500, 1))
    for start in (-100, -200):
        first.execute(load(start, 100))
    second.execute("DELETE FROM t WHERE id = -500")
    first.execute(load(-500, 100))
    second.execute("INSERT INTO t VALUES (50, 0)")
    assert error_of(first, load(0, count)).detail == "Key (id)=(50) already exists."


@pytest.mark.slow
@pytest.mark.sql
def test_overlapping_upserts_neither_deadlock_nor_lose_an_update(database):
    first, _ = sessions(database)
    first.execute("COMMIT")

    def produce(_):
        session = database.session()
        for _ in range(3):
            session.execute(load(0, 100, UPSERT))
            session.execute(f"INSERT INTO t VALUES (7, 0){UPSERT}")

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(produce, range(3)))
    assert rows(first, "SELECT v, count(*) FROM t GROUP BY v ORDER BY v") == [(8, 99), (17, 1)]


@pytest.mark.usefixtures("rows_stay_pending")
@pytest.mark.parametrize("tail", ["", UPSERT])
def test_small_loads_reach_duckdb_together_and_are_seen_before(database, tail):
    first, session = sessions(database)
    first.execute("COMMIT")
    session.execute(load(-100, 100, tail))
    session.execute("DELETE FROM t")
    lookup, stores = "SELECT v FROM t WHERE id = ?", database.gateway.transactions.stores
    assert [rows(session, lookup, [250]) for _ in range(4)] == [[]] * 4
    before = stores[0].key_maps.commits
    for start in range(0, 500, 100):
        session.execute(load(start, 100, tail))
    assert stores[0].key_maps.commits == before
    assert [rows(session, lookup, [250]) for _ in range(2)] == [[(0,)]] * 2
    assert rows(session, "SELECT count(*) FROM t") == [(500,)]
    assert stores[0].key_maps.commits == before
    flush(database)
    assert stores[0].key_maps.commits == before + 1
    assert error_of(session, load(900, 9, " ON CONFLICT DO UPDATE SET w = 1")).sqlstate.startswith("42")


@pytest.mark.sql
@pytest.mark.parametrize(
    ("column", "sqlstate"), [("v INT NOT NULL", "23502"), ("v INT CHECK (v < 9)", "23514")]
)
def test_a_batch_that_violates_a_constraint_is_refused_before_its_commit(session, column, sqlstate):
    session.execute(f"CREATE TABLE t (id INT PRIMARY KEY, {column})")
    assert error_of(session, "INSERT INTO t SELECT i, nullif(i, 5) FROM range(10) r(i)").sqlstate == sqlstate
    assert error_of(session, "INSERT INTO t SELECT i % 9, 0 FROM range(10) r(i)").sqlstate == "23505"
    assert rows(session, "FROM t") == []


def test_a_routed_query_sees_a_load_into_a_reference_table(session):
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, v INT) REFERENCE")
    session.execute("CREATE TABLE u SHARD BY HASH (k) AS SELECT 1 AS k")
    for count in range(1, 4):
        session.execute(load(count, 1))
        assert rows(session, "SELECT count(*) FROM u, t WHERE k = 1") == [(count,)]


def test_a_load_with_a_foreign_key_passes_other_writers_and_is_checked(database):
    database.session().execute("CREATE TABLE parent (id INT PRIMARY KEY)")
    first, second = sessions(database, "(id BIGINT PRIMARY KEY, v INT REFERENCES parent)")
    first.execute("INSERT INTO t VALUES (-1, NULL)")
    assert [error_of(second, load(0, count)).sqlstate for count in (10, 2000)] == ["23503"] * 2
    second.execute("INSERT INTO parent SELECT 0")
    assert second.execute(load(0, 2000)).rowcount == 2000
    assert error_of(second, "DELETE FROM parent").sqlstate == "23503"


def test_a_load_that_reads_its_table_or_has_too_many_keys_locks_the_table(database, monkeypatch):
    monkeypatch.setattr(batches, "MAX_LOCKED_ROWS", 50)
    first, second = sessions(database)
    for sql in ("INSERT INTO t SELECT count(*), 0 FROM t", load(0, 100)):
        first.execute(sql)
        assert error_of(second, load(-1, 1)).sqlstate == "55P03"
        first.execute("ROLLBACK")
        first.execute("BEGIN")


@pytest.mark.slow
def test_prepared_batches_keep_their_keys_locked_across_a_restart(tmp_path):
    with Database.open(tmp_path) as database:
        session, _ = sessions(database)
        for name, sql in (("a", load(0, 100)), ("b", load(100, 100)), ("c", "INSERT INTO t VALUES (-1, 0)")):
            for one in (sql, f"PREPARE TRANSACTION '{name}'", "BEGIN"):
                session.execute(one)
    with Database.open(tmp_path) as database:
        session = database.session()
        session.execute("SET lock_timeout = '20ms'")
        for sql in (load(7, 1), "INSERT INTO t VALUES (7, 0)"):
            assert error_of(session, sql).sqlstate == "55P03"
        for name in "abc":
            session.execute(f"COMMIT PREPARED '{name}'")
        assert error_of(session, load(7, 1)).sqlstate == "23505"
        assert rows(session, "SELECT count(*) FROM t") == [(201,)]
