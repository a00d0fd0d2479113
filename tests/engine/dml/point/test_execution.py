"""Point statements bypass DuckDB with no visible difference."""

from __future__ import annotations

import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from decimal import Decimal
from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.storage.memtable import Memtable

TABLE = """CREATE TABLE t (
    tenant VARCHAR(8), id INT, n INT NOT NULL DEFAULT 0 CHECK (n >= 0), made TIMESTAMPTZ DEFAULT now(), span INTERVAL,
    PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"""
INSERT = "INSERT INTO t (tenant, id) VALUES ('a', ?)"
ADD = "UPDATE t SET n = n + ? WHERE tenant = 'a' AND id = ?"
READ = "SELECT n FROM t WHERE tenant = 'a' AND id = ?"
DELETE = "DELETE FROM t WHERE tenant = 'a' AND id = ?"


def cycle(session, key):
    session.execute(INSERT, [key])
    session.execute(ADD, [5, key])
    assert session.execute(READ, [key]).fetchall() == [(5,)]
    assert session.execute(DELETE, [key]).rowcount == 1
    assert session.execute(READ, [key]).fetchall() == []


@pytest.fixture
def warm(session):
    session.execute(TABLE)
    session.execute("CREATE INDEX by_n ON t (n)")
    for key in range(4):
        cycle(session, key)
    session.execute(INSERT, [1])
    return session


@pytest.mark.usefixtures("rows_stay_pending")
def test_point_statements_do_not_call_duckdb(warm):
    with patch.object(duck, "execute", side_effect=AssertionError):
        cycle(warm, 7)
        warm.execute("BEGIN")
        cycle(warm, 8)
        warm.execute(ADD, [2, 1])
        warm.execute("COMMIT")
    assert warm.execute("SELECT id, n, made <= now() FROM t").fetchall() == [(1, 2, True)]


def test_a_bulk_write_evicts_only_its_own_table(warm):
    warm.execute("CREATE TABLE other AS SELECT range AS k FROM range(100)")
    for _ in range(2):
        assert warm.execute(READ, [1]).fetchall() == [(0,)]
    warm.execute("UPDATE t SET n = n + 1")
    assert warm.execute(READ, [1]).fetchall() == [(1,)]
    warm.execute("DELETE FROM other")
    with patch.object(duck, "execute", side_effect=AssertionError):
        assert warm.execute(READ, [1]).fetchall() == [(1,)]


def test_point_writes_commit_while_a_scan_flushes(database, session):
    session.execute("CREATE TABLE c (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
    session.execute("INSERT INTO c SELECT range, 0 FROM range(8)")

    def add_to_all():
        session.execute("BEGIN")
        for key in range(8):
            session.execute("UPDATE c SET v = v + 1 WHERE k = ?", [key])
        session.execute("COMMIT")

    def paused(*arguments, write=Memtable._write, **options):
        flushing.set()
        assert go_on.wait(30)
        write(*arguments, **options)

    flushing, go_on = threading.Event(), threading.Event()
    reader, query = database.session(), "SELECT min(v), max(v) FROM c"
    add_to_all()
    assert reader.execute(query).fetchall() == [(1, 1)]
    add_to_all()
    with patch.object(Memtable, "_write", paused), ThreadPoolExecutor(1) as pool:
        scan = pool.submit(lambda: reader.execute(query).fetchall())
        assert flushing.wait(30)
        add_to_all()
        go_on.set()
        assert scan.result() == [(2, 2)]
    assert reader.execute(query).fetchall() == [(3, 3)]


@pytest.mark.usefixtures("rows_stay_pending")
def test_serial_keys_wait_in_the_memtable(database, session):
    session.execute("CREATE SEQUENCE ids")
    session.execute("CREATE TABLE s (id INT PRIMARY KEY DEFAULT nextval('ids'), v INT)")
    for number in range(1, 41):
        assert session.execute("INSERT INTO s (v) VALUES (?) RETURNING id", [number]).fetchall() == [
            (number,)
        ]
    assert database.gateway.instance.execute("SELECT count(*) FROM s").fetchall() < [(30,)]
    assert session.execute("SELECT count(*) FROM s WHERE id = v").fetchall() == [(40,)]


@pytest.mark.sql
@pytest.mark.parametrize(
    ("sql", "parameters", "sqlstate"),
    [
        (INSERT, [1], "23505"),
        (ADD, [-9, 1], "23514"),
        (ADD, [None, 1], "23502"),
        (ADD, [2**31 - 1, 1], "22003"),
    ],
)
def test_an_error_comes_with_its_statement(warm, sql, parameters, sqlstate):
    warm.execute("BEGIN")
    warm.execute(ADD, [1, 1])
    with pytest.raises(Error) as raised:
        warm.execute(sql, parameters)
    assert raised.value.sqlstate == sqlstate
    warm.execute("ROLLBACK")
    assert warm.execute(READ, [1]).fetchall() == [(0,)]


@pytest.mark.sql
@pytest.mark.parametrize("made", ["infinity", "2026-01-01"])
def test_an_update_leaves_other_columns_as_they_are(warm, made):
    warm.execute(f"UPDATE t SET span = INTERVAL 1 MONTH, made = '{made}'")
    warm.execute(ADD, [1, 1])
    assert warm.execute("SELECT n, span::TEXT, made::DATE::TEXT FROM t").fetchall() == [(1, "1 month", made)]


@pytest.mark.sql
def test_a_snapshot_does_not_read_the_cache(database, warm):
    other = database.session()
    other.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert other.execute(READ, [1]).fetchall() == [(0,)]
    warm.execute(ADD, [1, 1])
    assert other.execute(READ, [1]).fetchall() == [(0,)]
    with pytest.raises(Error) as raised:
        other.execute(ADD, [1, 1])
    assert raised.value.sqlstate == "40001"


@pytest.mark.sql
def test_no_update_is_lost_between_the_two_paths(database, warm):
    def add(mode):
        session = database.session()
        session.execute(f"SET fast_path = {mode}")
        for _ in range(25):
            session.execute(ADD, [1, 1])

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(add, ["on", "verify", "off", "on"]))
    assert warm.execute(READ, [1]).fetchall() == warm.execute("SELECT sum(n) FROM t").fetchall() == [(100,)]


@pytest.mark.parametrize(
    ("sql", "path"),
    [
        (READ, "row cache"),
        (INSERT, "write set"),
        (ADD.replace("n + ?", "abs(n)"), "change batch"),
        (ADD.replace("n = n + ?", "id = 2"), "DuckDB (it changes the primary key or the shard key)"),
    ],
)
def test_explain_names_the_path(warm, sql, path):
    assert (f"  path: {path}",) in warm.execute(f"EXPLAIN {sql}", [1]).fetchall()


def test_a_users_statement_is_never_replayed_as_a_row_write(tmp_path):
    with Database.open(tmp_path / "data", shards=1) as database:
        session = database.session()
        session.execute("CREATE TABLE u (k INT, v INT) SHARD BY HASH (k)")
        session.execute("INSERT INTO u VALUES (1, 1)")
        session.execute('UPDATE "main"."u" /*row 1*/ SET "v" = ?::INTEGER + 1 WHERE "k" = ?::INTEGER', [5, 1])
        shutil.copytree(tmp_path / "data", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed") as database:
        assert database.session().execute("FROM u").fetchall() == [(1, 6)]


def test_a_serial_key_is_not_drawn_again_after_a_crash(tmp_path):
    insert = "INSERT INTO s (v) VALUES (1) RETURNING id"
    with Database.open(tmp_path / "data", shards=1) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE ids MAXVALUE 300")  # It is reserved two values at a time.
        session.execute("CREATE TABLE s (id INT PRIMARY KEY DEFAULT nextval('ids'), v INT)")
        drawn = [session.execute(insert).fetchone() for _ in range(12)]
        shutil.copytree(tmp_path / "data", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed") as database:
        assert database.session().execute(insert).fetchone() > max(drawn)


@pytest.mark.parametrize(
    ("kind", "value", "stored"),
    [
        ("DECIMAL(38, 10)", "coalesce(a, b)", "1.23"),
        ("DECIMAL(38, 37)", "coalesce(a, 000000000000000000000000000000000000.5)", "1.23"),
    ],
)
def test_a_decimal_is_rounded_where_duckdb_rounds_it(session, kind, value, stored):
    session.execute(f"CREATE TABLE u (k INT PRIMARY KEY, a {kind}, b DECIMAL(38, 2))")
    session.execute("INSERT INTO u SELECT i, '1.23456789012345678901234567890123', 0 FROM range(3) t(i)")
    for key in range(3):
        session.execute(f"UPDATE u SET a = {value} WHERE k = {key}")
    assert session.execute("SELECT DISTINCT a FROM u").fetchall() == [(Decimal(stored),)]


@pytest.mark.parametrize(
    "check", ["a - b >= 0", "a - 1.00000000 >= 0", "coalesce(c, d) > 0", "c > d", "strlen(s) < 2"]
)
def test_a_check_is_decided_as_in_duckdb(session, check):
    columns = "a DECIMAL(18, 2), b DECIMAL(18, 8), c DECIMAL(38, 0), d DECIMAL(38, 30), s VARCHAR"
    counts = []
    for mode in ("off", "on"):
        session.execute(f"SET fast_path = {mode}")
        session.execute(f"CREATE OR REPLACE TABLE u (k INT PRIMARY KEY, {columns}, CHECK ({check}))")
        for row in ([1, 5, "e"], [2, 2 * 10**10, "é"]):
            with suppress(Error):
                session.execute("INSERT INTO u VALUES ($1, $2, 1, $2, 1, $3)", row)
        counts.append(session.execute("SELECT count(*) FROM u").fetchall())
    assert counts[0] == counts[1] != [(0,)]
