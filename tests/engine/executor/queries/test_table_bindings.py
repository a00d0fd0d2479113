"""A query of one tenant sees the memtable's writes exactly as if they had been flushed."""

import random
from contextlib import closing

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, Error
from duckraft.engine.executor.queries import overlaid_queries
from duckraft.engine.storage.memtable import Memtable

COLUMNS = {
    "numbers": ("tenant INT, id BIGINT, v INT", "{}", "{}", "{}"),
    "texts": ("tenant VARCHAR, id VARCHAR, v JSON", "'t{}'", "'k{}'", "'[{}]'"),
    "uuid": ("tenant INT, id UUID, v DECIMAL(12, 2)", "{}", "'00000000-0000-0000-0000-{:012}'", "{}.25"),
    "times": (
        "tenant INT, id TIMESTAMP, v TIMESTAMPTZ",
        "{}",
        "'20{:02}-01-01'",
        "'2026-01-01 00:00:{:02}Z'",
    ),
}
QUERIES = (
    "SELECT CAST(t AS VARCHAR) FROM t WHERE tenant = {0} ORDER BY id",
    "SELECT count(*), CAST(max(main.t.id) AS VARCHAR) FROM main.t WHERE tenant = {0}",
    "FROM t SELECT count(DISTINCT v) WHERE t.tenant = {0}",
    "SELECT count(*) FROM t a JOIN t AS b ON a.id < b.id WHERE a.tenant = {0} AND b.tenant = {0}",
    "WITH own AS (SELECT id FROM t WHERE tenant = {0}) SELECT count(*) FROM own, t WHERE tenant = {0}",
    "SELECT (SELECT count(*) FROM t WHERE tenant = {0})",
)


@pytest.fixture
def session():
    with Database.open(shards=1, threads=1) as database, database.session() as session:
        database.gateway.compactor.close()
        yield session


def memtable_of(session):
    """Return the memtable, which from now on takes a flush to be far slower than any overlay."""
    memtable = session.database.gateway.transactions.stores[0].memtable
    memtable.policy.note_flush(1e6)
    return memtable


def random_write(rng, tenant, key, value):
    def row():
        return tenant.format(rng.randrange(3)), key.format(rng.randrange(12)), value.format(rng.randrange(60))

    rows = {one[:2]: one for one in (row() for _ in range(rng.choice([1, 1, 6])))}.values()
    one = next(iter(rows))
    where, listed = f"tenant = {one[0]} AND id = {one[1]}", ", ".join(f"({', '.join(one)})" for one in rows)
    return rng.choice(
        [
            f"INSERT INTO t VALUES {listed} ON CONFLICT DO UPDATE SET v = excluded.v",
            f"INSERT INTO t VALUES {listed} ON CONFLICT DO NOTHING",
            f"UPDATE t SET v = {one[2]} WHERE {where}",
            f"DELETE FROM t WHERE {where}",
            f"DELETE FROM t WHERE tenant = {one[0]} AND id IN ({', '.join(one[1] for one in rows)})",
        ]
    )


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("kind", COLUMNS)
def test_random_writes_are_seen_as_in_duckdb(session, kind, seed, monkeypatch):
    (columns, *forms), rng, rewritten = COLUMNS[kind], random.Random(seed), []
    rewrite = overlaid_queries.overlaid_query
    monkeypatch.setattr(
        overlaid_queries, "overlaid_query", lambda *given: rewritten.append(rewrite(*given)) or rewritten[-1]
    )
    with closing(duckdb.connect(config={"threads": 1})) as oracle:
        oracle.execute(table := f"CREATE TABLE t ({columns}, PRIMARY KEY (tenant, id))")
        session.execute(f"{table} SHARD BY HASH (tenant)")
        for _ in range(80):
            memtable_of(session)
            oracle.execute(write := random_write(rng, *forms))
            session.execute(write)
            query = rng.choices(QUERIES, [20, 1, 4, 4, 4, 1])[0].format(forms[0].format(rng.randrange(3)))
            ours, theirs = session.execute(query), oracle.execute(query)
            assert [column.name for column in ours.columns] == [column[0] for column in theirs.description]
            assert ours.fetchall() == theirs.fetchall(), query
    assert sum(one is not None for one in rewritten) > 15


@pytest.fixture
def written(session):
    """This session has a known route, and unflushed writes to two rows of tenant 1."""
    session.execute(
        "CREATE TABLE t (tenant INT, id INT, v VARCHAR, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
    )
    session.execute("INSERT INTO t SELECT 1, range, '0' FROM range(2)")
    for _ in range(3):
        session.execute("UPDATE t SET v = '0' WHERE tenant = 1 AND id = 0")
        session.execute(TOTAL, [1]).fetchall()
    session.execute("SELECT count(*) FROM t").fetchall()
    memtable_of(session)
    session.execute("UPDATE t SET v = '5' WHERE tenant = 1 AND id = 0")
    return session


TOTAL = "SELECT sum(v::INT) FROM t WHERE tenant = ?"


def test_a_query_flushes_nothing_even_during_a_checkpoint(written):
    memtable = memtable_of(written)
    flushes = memtable.flushes
    assert written.execute(TOTAL, [1]).fetchall() == [(5,)]
    memtable.policy.note_flush(0)
    with memtable.pinned():
        assert written.execute(TOTAL, [1]).fetchall() == [(5,)]
    assert memtable.flushes == flushes


@pytest.mark.parametrize(("is_planted", "total"), [(False, 5), (True, 8)])
def test_a_flush_before_the_snapshot_tears_no_commit(written, monkeypatch, is_planted, total):
    rewrite, other = overlaid_queries.overlaid_query, written.database.session()

    def after_a_transfer(*given):
        for sql in (
            "BEGIN",
            "UPDATE t SET v = '2' WHERE id = 0",
            "UPDATE t SET v = '3' WHERE id = 1",
            "COMMIT",
        ):
            other.execute(sql)
        return rewrite(*given)

    monkeypatch.setattr(overlaid_queries, "overlaid_query", after_a_transfer)
    if is_planted:
        monkeypatch.setattr(Memtable, "is_unflushed", lambda *_: True)
    assert written.execute(TOTAL, [1]).fetchall() == [(total,)]


def test_a_missing_parameter_is_not_taken_from_the_overlay(written):
    for _ in range(3):
        with pytest.raises(Error, match="not provided"):
            written.execute("SELECT $2, count(*) FROM t WHERE tenant = $1", [1]).fetchall()
        memtable_of(written)
        written.execute("UPDATE t SET v = '6' WHERE tenant = 1 AND id = 0")


def test_a_query_sees_its_own_text(written):
    sql = "SELECT current_query(), count(*) FROM t WHERE tenant = 1"
    for _ in range(3):
        assert written.execute(sql).fetchall() == [(sql, 2)]
        memtable_of(written)
        written.execute("UPDATE t SET v = '6' WHERE tenant = 1 AND id = 0")


def test_an_error_in_a_pending_row_is_reported_for_the_users_text(written):
    written.execute("UPDATE t SET v = 'x' WHERE tenant = 1 AND id = 0")
    with pytest.raises(DataError, match="Could not convert string 'x'") as caught:
        written.execute(TOTAL, [1]).fetchall()
    assert "ANTI" not in str(caught.value)
