"""A change batch has the effect that DuckDB gives its statement, and DuckDB runs only a few queries for it."""

from __future__ import annotations

import random
import shutil
import threading
from contextlib import closing
from functools import partial

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.storage import duck

from .forms import FORMS, INSERTS, KINDS, TOTALS, statement, write, write_in_duckdb

SHARDS = 2
ALL_ROWS = "SELECT CAST(t AS VARCHAR) FROM t ORDER BY tenant, id"


@pytest.fixture
def oracle():
    with closing(duckdb.connect(config={"threads": 1})) as connection:
        yield connection


@pytest.fixture
def own():
    """This is a session of an embedded database whose background jobs are stopped."""
    with Database.open(shards=SHARDS, threads=1) as database, database.session() as session:
        database.gateway.compactor.close()
        yield session


def rows(connection, sql):
    return connection.execute(sql).fetchall()


def sqlstate_of(run):
    """Return the SQLSTATE with which a call fails, or None."""
    try:
        run()
    except Error as error:
        return error.sqlstate
    return None


def write_at_random(session, oracle, seed):
    """Run each form in both databases with few or many rows, among point statements and selective queries."""
    rng, new = random.Random(seed), iter(range(600, 10_000))
    write(session, "arrow", range(300, 450))
    write_in_duckdb(oracle, "arrow", range(300, 450))
    for form in rng.sample(list(FORMS), len(FORMS)):
        count = rng.choice((3, 150))
        ids = [next(new) for _ in range(count)] if form in INSERTS else rng.sample(range(300, 600), count)
        assert write(session, form, ids, count) == write_in_duckdb(oracle, form, ids, count), form
        row = f"tenant = {ids[0] % 5} AND id = {ids[0]}"
        for one in (session, oracle):
            one.execute(f"UPDATE t SET amount = amount + 1 WHERE {row}")
        query = f"SELECT id, amount, note FROM t WHERE {rng.choice((row, row, 'tenant = 1'))} ORDER BY id"
        assert rows(session, query) == rows(oracle, query), form


@pytest.mark.sql
@pytest.mark.quick_cases(3)
@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize("kind", KINDS)
def test_every_form_has_the_effect_that_it_has_in_duckdb(session, oracle, kind, in_transaction):
    KINDS[kind].create(session, oracle)
    if in_transaction:
        session.execute("BEGIN")
    write_at_random(session, oracle, seed=len(kind) + in_transaction)
    if in_transaction:
        session.execute("COMMIT")
    assert rows(session, ALL_ROWS) == rows(oracle, ALL_ROWS)
    if kind == "view":
        assert sorted(rows(session, "FROM totals")) == sorted(rows(oracle, TOTALS))


@pytest.mark.parametrize("kind", KINDS)
def test_no_form_falls_off_the_path(own, kind, monkeypatch):
    """A statement needs a query for its source, one for its clauses of each sort, and one per shard and key."""
    KINDS[kind].create(own)
    write(own, "arrow", range(4000))
    rows(own, "SELECT count(*) FROM t")
    calls = []

    def counted(call, connection, sql, *arguments, **options):
        if threading.current_thread() is threading.main_thread() and not sql.startswith("SET"):
            calls.append(sql)
        return call(connection, sql, *arguments, **options)

    for name in ("_execute", "arrow_stream"):
        monkeypatch.setattr(duck, name, partial(counted, getattr(duck, name)))
    for at, form in enumerate(FORMS):
        first = 300 * at + (5000 if form in INSERTS else 0)
        for start in range(first, first + 300, 100):  # The first two executions also plan.
            calls.clear()
            assert write(own, form, range(start, start + 100)) or form == "do nothing"
        lookups = (form not in INSERTS) + (kind in ("two keys", "foreign key"))
        assert 0 < len(calls) <= (1 if form in INSERTS else 3) + SHARDS * lookups, (form, calls)
        assert not [
            sql for sql in calls if sql.lstrip().startswith(("INSERT", "UPDATE", "DELETE", "COMMIT"))
        ], form


@pytest.mark.sql
@pytest.mark.parametrize(
    ("kind", "row", "sqlstate"),
    [
        ("plain", "(0, 0, 1, 'x')", "23505"),
        ("plain", "(0, 1000, 1, 'x')", "23505"),
        ("plain", "(0, NULL, 1, 'x')", "23502"),
        ("plain", "(0, 5000, 3000000000, 'x')", "22003"),
        ("check", "(0, 5000, -1, 'x')", "23514"),
        ("two keys", "(0, 5000, 1, 'it''s 0')", "23505"),
        ("foreign key", "(9, 5000, 1, 'x')", "23503"),
    ],
)
def test_one_bad_row_fails_the_whole_statement(session, kind, row, sqlstate):
    KINDS[kind].create(session)
    write(session, "values", range(150))
    sql, _, _ = statement("values", range(1000, 1150))
    assert sqlstate_of(lambda: session.execute(f"{sql}, {row}")) == sqlstate
    assert rows(session, "SELECT count(*), max(id) FROM t") == [(150, 149)]


@pytest.mark.sql
def test_a_deleted_parent_is_not_remembered(session):
    KINDS["foreign key"].create(session)
    for _ in range(2):
        write(session, "unnest", range(150))
        write(session, "delete listed", range(150))
    session.execute("DELETE FROM parent WHERE tenant = 3")
    assert sqlstate_of(lambda: write(session, "unnest", range(150))) == "23503"


@pytest.mark.sql
def test_a_savepoint_undoes_only_later_batches(session):
    KINDS["plain"].create(session)
    session.execute("BEGIN")
    write(session, "unnest", range(100))
    session.execute("SAVEPOINT s")
    write(session, "delete using", range(50))
    write(session, "unnest", range(100, 200))
    session.execute("ROLLBACK TO s")
    session.execute("COMMIT")
    assert rows(session, "SELECT count(*), min(id), max(id) FROM t") == [(100, 0, 99)]


@pytest.mark.sql
def test_several_arrays_are_unnested_side_by_side_in_a_change(session):
    KINDS["plain"].create(session)
    write(session, "values", range(10))
    source = "unnest($1::int[], $2::bigint[]) AS s (tenant, id) WHERE t.tenant = s.tenant AND t.id = s.id"
    session.execute("SET dialect = 'postgresql'")
    assert session.execute(f"UPDATE t SET amount = 0 FROM {source}", [[1, 2], [1, 2]]).rowcount == 2
    assert session.execute(f"DELETE FROM t USING {source}", [[2, 3], [2, 4]]).rowcount == 1
    assert rows(session, "SELECT id FROM t WHERE amount = 0") == [(1,)]


@pytest.mark.parametrize("kind", ["defaults", "view"])
def test_recovery_replays_batches_among_point_writes(tmp_path, oracle, kind):
    with Database.open(tmp_path / "live", shards=SHARDS, threads=1) as live, live.session() as session:
        live.gateway.compactor.close()
        KINDS[kind].create(session, oracle)
        write_at_random(session, oracle, seed=1)
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed", threads=1) as database, database.session() as session:
        assert rows(session, ALL_ROWS) == rows(oracle, ALL_ROWS)


def test_a_selective_query_overlays_batches_and_a_full_scan_flushes_them(own):
    KINDS["generated"].create(own)
    write(own, "arrow", range(100))
    rows(own, "SELECT count(*) FROM t")
    write(own, "merge", range(50, 150), amount=100)
    memtables = [store.memtable for store in own.database.gateway.transactions.stores.values()]
    for memtable in memtables:
        memtable._overlay_budget_s = 60  # This is as if the last flush had taken a minute.
    before = [memtable.flushes for memtable in memtables]
    query = "SELECT id, twice FROM t WHERE tenant {}= 1 ORDER BY id"
    overlaid = rows(own, query.format(""))
    assert [memtable.flushes for memtable in memtables] == before
    assert overlaid == rows(own, query.format("+ 0 "))
    assert all(memtable.is_empty for memtable in memtables)


@pytest.mark.parametrize(
    ("sql", "path"),
    [
        ("INSERT INTO t VALUES (1, 1, 1, 'a')", "change batch"),
        ("INSERT INTO t SELECT 1, range, 1, 'a' FROM range(9) ON CONFLICT DO NOTHING", "change batch"),
        ("DELETE FROM t WHERE (tenant, id) IN ((1, 1), (2, 2))", "change batch"),
        ("INSERT INTO t SELECT tenant, 1, 1, 'a' FROM parent", "DuckDB (its source reads a table)"),
        ("DELETE FROM t WHERE amount = 1", "DuckDB ("),
    ],
)
def test_explain_names_the_path(own, sql, path):
    KINDS["foreign key"].create(own)
    own.execute("ALTER TABLE t ADD CHECK (md5(note) <> '')")
    assert f"path: {path}" in "\n".join(line for (line,) in rows(own, f"EXPLAIN {sql}"))


def would_wait(session, run):
    session.execute("SET lock_timeout = '20ms'")
    sqlstate = sqlstate_of(run)
    assert sqlstate in (None, "55P03")
    return sqlstate is not None


@pytest.mark.parametrize("kind", ["plain", "foreign key"])
@pytest.mark.parametrize("form", ["accumulate", "merge", "delete listed"])
def test_a_batch_locks_its_rows_and_not_their_tenants(own, kind, form):
    KINDS[kind].create(own)
    write(own, "arrow", range(400))
    with own.database.session() as other:
        own.execute("BEGIN")
        write(own, form, range(100))
        assert not would_wait(other, lambda: write(other, form, range(100, 200)))
        assert not would_wait(
            other, lambda: other.execute("UPDATE t SET amount = 0 WHERE tenant = 1 AND id = 301")
        )
        assert would_wait(other, lambda: write(other, form, range(99, 200)))
        assert would_wait(other, lambda: other.execute("UPDATE t SET amount = 0 WHERE tenant = 1 AND id = 1"))
        assert would_wait(other, lambda: other.execute("UPDATE t SET amount = 0 WHERE tenant = 1"))


def test_a_new_row_waits_for_a_serializable_reader_of_its_tenant(own):
    KINDS["plain"].create(own)
    with own.database.session() as other:
        own.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        rows(own, "SELECT count(*) FROM t WHERE tenant = 1")
        assert would_wait(other, lambda: write(other, "unnest", range(100)))
        assert not would_wait(other, lambda: write(other, "unnest", range(0, 500, 5)))


def test_concurrent_upserts_of_the_same_rows_lose_no_update(own):
    KINDS["plain"].create(own)
    sql = "INSERT INTO t SELECT i % 5, i, 1, '' FROM unnest($1) r (i) ON CONFLICT DO UPDATE SET amount = t.amount + 1"

    def upsert(seed):
        rng = random.Random(seed)
        with own.database.session() as session:
            for _ in range(10):
                session.execute(sql, [rng.sample(range(100), 80)])

    threads = [threading.Thread(target=upsert, args=(seed,)) for seed in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert rows(own, "SELECT count(*), sum(amount) FROM t") == [(100, 3 * 10 * 80)]
