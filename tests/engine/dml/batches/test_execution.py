"""A change batch has the effect that DuckDB gives its statement, and DuckDB runs only a few queries for it."""

from __future__ import annotations

import random
import shutil
import threading
from contextlib import closing
from decimal import Decimal
from functools import partial

import duckdb
import pytest

import duckraft
from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.storage import extent_cache
from tests.support.pending_rows import flush_counts, has_pending_rows

from .forms import FORMS, INSERTS, KINDS, TOTALS, statement, write, write_in_duckdb

SHARDS = 2
ALL_ROWS = "SELECT CAST(t AS VARCHAR) FROM t ORDER BY tenant, id"


@pytest.fixture
def oracle():
    with closing(duckdb.connect(config={"threads": 1})) as connection:
        yield connection


@pytest.fixture
def own(rows_stay_pending):
    """Provide a session of an embedded database whose background jobs are stopped."""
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
@pytest.mark.slow_except(3)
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
def test_every_form_stays_on_the_batch_path(own, kind, monkeypatch):
    """A statement needs a query for its source, one for its clauses of each sort, and one per shard and key."""
    KINDS[kind].create(own)
    own.database.gateway.services.close_tasks()  # A view's job would flush, after which key maps are extended.
    monkeypatch.setattr(
        extent_cache, "_COPY_COST", float("inf")
    )  # The counts are those for rows that are not cached.
    write(own, "arrow", range(4000))
    own.database.gateway.transactions.flush_memtables()
    calls = []

    def counted(call, connection, sql, *arguments, **options):
        if threading.current_thread() is threading.main_thread() and not sql.startswith("SET"):
            calls.append(sql)
        return call(connection, sql, *arguments, **options)

    for name in ("_execute", "arrow_stream"):
        monkeypatch.setattr(duck, name, partial(counted, getattr(duck, name)))
    for at, form in enumerate(FORMS):
        first = 300 * at + (5000 if form in INSERTS else 0)
        for start in range(first, first + 300, 75):  # The first three executions also plan.
            calls.clear()
            assert write(own, form, range(start, start + 75)) or form == "do nothing"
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
def test_several_arrays_are_unnested_side_by_side_in_a_write(session):
    KINDS["plain"].create(session)
    write(session, "values", range(10))
    source = "unnest($1::int[], $2::bigint[]) AS s (tenant, id) WHERE t.tenant = s.tenant AND t.id = s.id"
    session.execute("SET dialect = 'postgresql'")
    assert session.execute(f"UPDATE t SET amount = 0 FROM {source}", [[1, 2], [1, 2]]).rowcount == 2
    assert session.execute(f"DELETE FROM t USING {source}", [[2, 3], [2, 4]]).rowcount == 1
    assert rows(session, "SELECT id FROM t WHERE amount = 0") == [(1,)]


@pytest.mark.parametrize(
    "move",
    [
        "UPDATE t SET u = s.u FROM (VALUES (1, 30), (2, 10)) AS s (k, u) WHERE t.k = s.k",
        "INSERT INTO t VALUES (1, 30), (2, 10) ON CONFLICT (k) DO UPDATE SET u = excluded.u",
    ],
)
def test_a_unique_value_that_moves_to_another_shard_stays_taken(own, move):
    own.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, u INTEGER UNIQUE) SHARD BY HASH (k)")
    for sql in ("INSERT INTO t VALUES (1, 10), (2, 20)", "FROM t", move, "SELECT sum(u) FROM t WHERE k = 1"):
        rows(own, sql)
    assert sqlstate_of(lambda: own.execute("INSERT INTO t VALUES (8, 10), (9, 90)")) == "23505"


@pytest.mark.sql
@pytest.mark.parametrize(
    ("kind", "first", "second"),
    [
        ("HUGEINT", "-1", "2"),
        ("UHUGEINT", "1", "2"),
        ("DECIMAL(30, 2)", "1.5", "2"),
        ("BOOLEAN", "true", "false"),
        ("TIME", "'01:00'", "'02:00'"),
        ("TIMESTAMP_MS", "'2026-01-01 01:00'", "'2026-01-02'"),
        ("TIMESTAMP_NS", "'2026-01-01 01:00'", "'2026-01-02'"),
        ("BLOB", "'a'", "'b'"),
    ],
)
def test_a_query_by_key_sees_a_batch(session, kind, first, second):
    session.execute(f"CREATE TABLE t (s INTEGER, k {kind}, v INTEGER, PRIMARY KEY (s, k)) SHARD BY HASH (s)")
    session.execute(f"INSERT INTO t VALUES (0, {first}, 1), (0, {second}, 2)")
    assert rows(session, f"SELECT v FROM t WHERE s = 0 AND k = {first}") == [(1,)]


@pytest.mark.sql
def test_other_parameters_may_give_the_source_other_columns(session):
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER)")
    by_position = "INSERT INTO t SELECT unnest(?, recursive := true)"
    for row in ({"k": 1, "a": 10, "b": 100}, {"k": 2, "b": 200, "a": 20}):
        session.execute(by_position.replace("t S", "t BY NAME S"), [[row]])
    session.execute(by_position, [[{"k": 3, "a": 30, "b": 300}]])
    assert sqlstate_of(lambda: session.execute(by_position, [[{"k": 4, "z": 0, "a": 40, "b": 400}]]))
    assert rows(session, "FROM t ORDER BY k") == [(1, 10, 100), (2, 20, 200), (3, 30, 300)]


@pytest.mark.parametrize(
    "sql",
    [
        "DELETE FROM t WHERE k IN (SELECT 'B' COLLATE NOCASE)",
        "DELETE FROM t WHERE k IN (SELECT any_case('B'))",
        "DELETE FROM t USING listed WHERE t.k = listed.k",
    ],
)
def test_a_collation_of_the_source_applies(own, sql):
    own.execute("CREATE TABLE t (k VARCHAR PRIMARY KEY)")
    own.execute("INSERT INTO t VALUES ('a'), ('b')")
    own.execute("CREATE MACRO any_case(x) AS CAST(x AS VARCHAR) COLLATE NOCASE")
    own.execute("CREATE TEMP TABLE listed (k VARCHAR COLLATE NOCASE)")
    own.execute("INSERT INTO listed VALUES ('B')")
    own.execute(sql)
    assert rows(own, "FROM t") == [("a",)]


def test_an_old_value_keeps_a_type_that_only_arrow_metadata_has(own):
    own.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, place GEOMETRY, name VARCHAR)")
    own.execute("INSERT INTO t VALUES (1, 'POINT(1 2)', NULL), (2, NULL, NULL)")
    own.execute("UPDATE t SET name = CAST(place AS VARCHAR) WHERE k IN (1, 2)")
    assert rows(own, "SELECT name, CAST(place AS VARCHAR) FROM t WHERE k = 1") == [("POINT (1 2)",) * 2]


def test_returning_takes_no_aggregate(own):
    KINDS["plain"].create(own)
    write(own, "values", range(3))
    assert sqlstate_of(
        lambda: own.execute("DELETE FROM t WHERE (tenant, id) IN ((1, 1)) RETURNING sum(id) AS n")
    )
    assert rows(own, "SELECT count(*) FROM t") == [(3,)]


@pytest.mark.parametrize(
    ("sql", "value"),
    [
        ("UPDATE t SET price = ? WHERE k = ?", lambda k: (7, Decimal("1.5"), Decimal("2.125"))[k % 3]),
        ("UPDATE t SET name = ? WHERE k = ?", lambda k: (7, Decimal("1.5"), Decimal("2.125"))[k % 3]),
        ("UPDATE t SET price = ? // 2 WHERE k = ?", lambda k: (7, Decimal("1.5"))[k % 2]),
        ("UPDATE t SET u = ? WHERE k = ?", lambda k: (k + 1) % 40),
        ("UPDATE t SET price = price + ? WHERE k = ? % 7", lambda k: k),
        (
            "INSERT INTO t (price, k) VALUES (?, 30 + ? % 20) ON CONFLICT (k) DO UPDATE SET price = excluded.price",
            int,
        ),
    ],
)
def test_executemany_has_the_effect_of_single_executions(sql, value):
    outcomes = []
    for mode in ("on", "off"):
        with duckraft.connect(shards=SHARDS) as connection:
            connection.execute(f"SET fast_path = {mode}")
            connection.execute(
                "CREATE TABLE t (k INT PRIMARY KEY, u INT UNIQUE, price DECIMAL(9, 2), name VARCHAR)"
            )
            connection.execute("INSERT INTO t SELECT range, range, 0, '' FROM range(40)")
            sqlstate = sqlstate_of(partial(connection.executemany, sql, [(value(k), k) for k in range(40)]))
            outcomes.append((sqlstate, rows(connection, "FROM t ORDER BY k")))
    assert outcomes[0] == outcomes[1]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["defaults", "view"])
def test_recovery_replays_batches_among_point_writes(tmp_path, oracle, kind):
    with Database.open(tmp_path / "live", shards=SHARDS, threads=1) as live, live.session() as session:
        live.gateway.compactor.close()
        KINDS[kind].create(session, oracle)
        write_at_random(session, oracle, seed=1)
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed", threads=1) as database, database.session() as session:
        assert rows(session, ALL_ROWS) == rows(oracle, ALL_ROWS)


def test_a_selective_query_and_a_full_scan_overlay_batches(own):
    KINDS["generated"].create(own)
    write(own, "arrow", range(100))
    own.database.gateway.transactions.flush_memtables()
    write(own, "merge", range(50, 150), amount=100)
    before = flush_counts(own.database)
    query = "SELECT id, twice FROM t WHERE tenant {}= 1 ORDER BY id"
    overlaid = rows(own, query.format(""))
    assert overlaid == rows(own, query.format("+ 0 "))
    assert has_pending_rows(own.database)
    assert flush_counts(own.database) == before
    own.database.gateway.transactions.flush_memtables()
    assert overlaid == rows(own, query.format(""))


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


@pytest.mark.slow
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


@pytest.mark.parametrize(
    ("check", "sqlstate"), [("a > 0", None), ("b > 0", None), ("a > id", None), ("a < b", "23514")]
)
def test_an_upsert_checks_proposed_values_together_with_old_ones(own, check, sqlstate):
    own.execute(f"CREATE TABLE c (id INT PRIMARY KEY, a INT, b INT, CHECK ({check}))")
    own.execute("INSERT INTO c VALUES (1, 3, 5), (2, 3, 5)")
    upsert = "INSERT INTO c SELECT unnest([1, 2]), ?, 100 ON CONFLICT DO UPDATE SET a = excluded.a"
    for _ in range(2):
        own.execute(upsert, [4])
    assert own.context.execution.is_batch
    assert sqlstate_of(partial(own.execute, upsert, [7])) == sqlstate
    assert rows(own, "SELECT DISTINCT a, b FROM c") == [(4 if sqlstate else 7, 5)]
