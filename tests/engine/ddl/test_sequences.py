"""Sequence values match DuckDB's, are unique across shards, and are never reused after a crash."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from unittest.mock import patch

import duckdb
import pytest

from duckraft.engine.catalog.model import Catalog
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.sequences.blocks import BLOCK_SIZE, SequenceBlocks
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.sql

SCRIPTS = [
    ["CREATE SEQUENCE s", "SELECT nextval('s'), nextval('s'), currval('s')", "SELECT nextval('main.S')"],
    [
        "CREATE SEQUENCE s START 5 INCREMENT BY -2 MINVALUE 1 MAXVALUE 9 CYCLE",
        "SELECT nextval('s') FROM range(9)",
    ],
    [
        "CREATE SEQUENCE s MAXVALUE 2",
        "SELECT nextval('s') FROM range(2)",
        "SELECT nextval('s')",
        "SELECT currval('s')",
    ],
    ["CREATE SEQUENCE s MINVALUE 5", "SELECT nextval('s')", "SELECT setval('s', 50)", "SELECT nextval('s')"],
    [
        "CREATE SEQUENCE s",
        "CREATE OR REPLACE SEQUENCE s START 7",
        "CREATE SEQUENCE IF NOT EXISTS s",
        "SELECT nextval('s')",
    ],
    [
        "CREATE SEQUENCE s",
        "DROP SEQUENCE s",
        "SELECT nextval('s')",
        "DROP SEQUENCE IF EXISTS s",
        "DROP SEQUENCE s",
    ],
    ["CREATE SEQUENCE s INCREMENT 0", "CREATE SEQUENCE s START 1 MINVALUE 9", "SELECT nextval('nosuch')"],
    ["CREATE SEQUENCE s", "SELECT currval('s')", "CREATE SEQUENCE s"],
    [
        "CREATE SEQUENCE s",
        "CREATE TABLE t (id BIGINT DEFAULT nextval('s'), v INT)",
        "ALTER TABLE t ALTER id SET DEFAULT CAST('0' AS INT) + nextval('s')",
        "ALTER TABLE t ALTER id SET DEFAULT nextval('s')",
        "INSERT INTO t (v) VALUES (1), (2)",
        "INSERT INTO t VALUES (100, 3), (DEFAULT, 4)",
        "INSERT INTO t (v) SELECT range FROM range(5, 9)",
        "INSERT INTO t BY NAME SELECT 10 AS v",
        "INSERT INTO t VALUES (nextval('s') * 1000, 11)",
        "INSERT INTO t DEFAULT VALUES",
        "FROM t ORDER BY id",
        "UPDATE t SET v = nextval('s') WHERE id = 100",
        "UPDATE t SET id = DEFAULT WHERE id = 1",
        "FROM t ORDER BY id",
        "SELECT column_name, column_default FROM duckdb_columns() WHERE table_name = 't'",
        "DESCRIBE t",
        "DROP SEQUENCE s",
        "CREATE OR REPLACE SEQUENCE s",
        "ALTER TABLE t ALTER v SET DEFAULT nextval('s') + 1",
        "INSERT INTO t (id) VALUES (500)",
        "ALTER TABLE t ALTER id DROP DEFAULT",
        "ALTER TABLE t RENAME v TO w",
        "INSERT INTO t (id) VALUES (501)",
        "FROM t WHERE id >= 500 ORDER BY id",
        "ALTER TABLE t ALTER w SET DEFAULT 1",
        "DROP SEQUENCE s",
    ],
    [
        "CREATE SEQUENCE s",
        "CREATE TABLE t (id BIGINT DEFAULT nextval('s'))",
        "DROP SEQUENCE s CASCADE",
        "FROM t",
    ],
    [
        "CREATE SEQUENCE s",
        "CREATE TABLE t (a INT)",
        "ALTER SEQUENCE s OWNED BY t",
        "DROP SEQUENCE s",
        "DROP TABLE t",
        "SELECT nextval('s')",
    ],
    [
        "CREATE SEQUENCE s",
        "CREATE VIEW v AS SELECT nextval('s') AS n",
        "CREATE MACRO m() AS nextval('s')",
        "SELECT n, m() FROM v",
    ],
    [
        "CREATE SCHEMA a",
        "CREATE SEQUENCE a.s",
        "CREATE TABLE t (id INT DEFAULT nextval('a.s'))",
        "DROP SCHEMA a",
        "DROP SCHEMA a CASCADE",
        "FROM t",
    ],
    [
        "CREATE TEMP SEQUENCE s",
        "SELECT nextval('s')",
        "CREATE TABLE t AS SELECT nextval('s') AS id FROM range(4)",
        "FROM t ORDER BY id",
    ],
]


@pytest.mark.parametrize("clause", ["", "SHARD BY HASH ({column})", "REFERENCE"])
@pytest.mark.parametrize("script", SCRIPTS, ids=range(len(SCRIPTS)))
def test_values_match_duckdb(session: Session, script: list[str], clause: str) -> None:
    for sql, expected in zip(script, duckdb_answers(*script), strict=True):
        sharded = sql
        if sql.startswith("CREATE TABLE t (") and clause:
            sharded = f"{sql} {clause.format(column=sql.split('(')[1].split()[0])}"
        assert answer(partial(rows, session, sharded)) == expected, sql


@cache
def duckdb_answers(*script: str) -> list[object]:
    """Return plain DuckDB's answer to each statement of a script."""
    with duckdb.connect() as plain:
        return [answer(partial(values, plain, sql)) for sql in script]


def values(plain: duckdb.DuckDBPyConnection, sql: str) -> list[tuple[object, ...]]:
    """Return the rows of a query on plain DuckDB, or no rows for any other statement."""
    found = plain.execute(sql).fetchall()
    return found if sql.split()[0] in ("SELECT", "FROM", "DESCRIBE") else []


def answer(run: Callable[[], object]) -> object:
    """Return the result, or a marker if it fails."""
    try:
        return run()
    except Error, duckdb.Error:
        return "error"


def crashed(path: Path, copy: Path) -> Database:
    """Provide the database as it would be if the process were killed now."""
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(path, copy)
    return Database.open(copy)


@pytest.mark.slow
@pytest.mark.parametrize(
    "draw",
    [
        "SELECT nextval('s')",
        "SELECT nextval('s') FROM range(5000)",
        "SELECT n FROM v",
        "SELECT m()",
        "EXECUTE p",
        "SELECT nextval('s') FROM t WHERE k = 3",
        "INSERT INTO t (k) VALUES (nextval('s')) RETURNING k",
        "INSERT INTO d (v) SELECT range FROM range(5000) RETURNING id",
        "INSERT INTO d (v) VALUES (7) RETURNING id",
        "UPDATE t SET k = nextval('s') RETURNING k",
    ],
)
def test_no_value_is_reused_after_a_crash(tmp_path: Path, draw: str) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        for sql in (
            "CREATE SEQUENCE s",
            "CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(5)",
            "CREATE TABLE d (id INT DEFAULT nextval('s'), v INT) SHARD BY HASH (id)",
            "CREATE VIEW v AS SELECT nextval('s') AS n",
            "CREATE MACRO m() AS nextval('s')",
            "PREPARE p AS SELECT nextval('s')",
        ):
            session.execute(sql)
        for _ in range(2):
            given = [row[0] for row in rows(session, draw)]
            with crashed(tmp_path / "db", tmp_path / "copy") as found:
                assert rows(found.session(), "SELECT nextval('s')")[0][0] > max(given)


@pytest.mark.slow
@pytest.mark.parametrize(
    "draw",
    [
        "INSERT INTO d (v) SELECT unnest(range(3000))",
        "INSERT INTO d (v) VALUES (1), (2)",
        "INSERT INTO t SELECT nextval('s'), unnest(range(3000))",
        "INSERT INTO t VALUES (nextval('s'), 1), (nextval('s'), 2)",
    ],
)
def test_only_a_change_batch_that_may_draw_values_reserves_them(tmp_path: Path, draw: str) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        session.execute("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
        session.execute("CREATE TABLE d (id INT PRIMARY KEY DEFAULT nextval('s'), v INT)")
        with patch.object(SequenceBlocks, "settle", side_effect=AssertionError):
            session.execute("INSERT INTO t VALUES (-1, 0), (-2, 0)")
        for _ in range(2):
            session.execute(draw)
            with crashed(tmp_path / "db", tmp_path / "copy") as found:
                is_new = "SELECT nextval('s') > max(id) FROM (FROM t UNION ALL FROM d)"
                assert rows(found.session(), is_new) == [(True,)]


@pytest.mark.slow
def test_streamed_values_are_reserved_before_they_are_returned(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        result = session.execute("SELECT nextval('s') FROM range(1000000)")
        first = result.fetchmany(10)
        with crashed(tmp_path / "db", tmp_path / "copy") as found:
            assert rows(found.session(), "SELECT nextval('s')")[0][0] > first[-1][0]


@pytest.mark.slow
def test_closing_leaves_no_gap_and_a_crash_skips_a_block(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        assert rows(session, "SELECT nextval('s')") == [(1,)]
    with Database.open(tmp_path / "db") as database:
        assert rows(database.session(), "SELECT nextval('s')") == [(2,)]
        with crashed(tmp_path / "db", tmp_path / "copy") as found:
            assert rows(found.session(), "SELECT nextval('s')") == [(2 + BLOCK_SIZE + 1,)]


@pytest.mark.slow
@pytest.mark.parametrize("clauses", ["MAXVALUE 500", "INCREMENT BY -1 MINVALUE -500 MAXVALUE -1"])
def test_a_crash_does_not_use_up_a_short_sequence(tmp_path: Path, clauses: str) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute(f"CREATE SEQUENCE s {clauses}")
        rows(session, "SELECT nextval('s')")
        with crashed(tmp_path / "db", tmp_path / "copy") as found:
            assert 1 < abs(rows(found.session(), "SELECT nextval('s')")[0][0]) < 10


@pytest.mark.slow
def test_an_unused_sequence_keeps_its_position(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        for sql in ("CREATE SEQUENCE s", "CREATE SEQUENCE busy", "SELECT nextval('s'), nextval('busy')"):
            session.execute(sql).fetchall()
    with Database.open(tmp_path / "db") as database:
        rows(database.session(), "SELECT nextval('busy')")
        with crashed(tmp_path / "db", tmp_path / "copy") as found:
            assert rows(found.session(), "SELECT nextval('s')") == [(2,)]


@pytest.mark.internals
def test_a_block_is_saved_once(database: Database, session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    saved: list[Catalog] = []
    amend = database.gateway.catalogs.amend
    session.execute("CREATE SEQUENCE s")

    def counted(amended: Callable[[Catalog], Catalog]) -> None:
        amend(amended)
        saved.append(database.catalog)

    monkeypatch.setattr(database.gateway.catalogs, "amend", counted)
    for _ in range(20):
        rows(session, "SELECT nextval('s')")
    assert saved == [database.catalog]


@pytest.mark.slow
@pytest.mark.internals
def test_a_value_that_cannot_be_reserved_is_not_returned(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    session.execute("CREATE SEQUENCE s")
    session.execute("CREATE TABLE d (id INT DEFAULT nextval('s'), v INT) SHARD BY HASH (id)")

    def failing(amended: object) -> None:
        raise OperationalError("disk full")

    before = contents(database)
    with monkeypatch.context() as patch:
        patch.setattr(database.gateway.catalogs, "amend", failing)
        assert error_of(session, "SELECT nextval('s')").message == "disk full"
        assert error_of(session, "INSERT INTO d (v) SELECT range FROM range(9)").message == "disk full"
    assert contents(database) == before


@pytest.mark.slow
def test_sequences_persist(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        for sql in (
            "CREATE SCHEMA a",
            "CREATE OR REPLACE SEQUENCE a.s START 3 MAXVALUE 4",
            "CREATE TABLE t (id INT DEFAULT nextval('a.s'), v INT) SHARD BY HASH (v)",
            "INSERT INTO t (v) VALUES (1)",
            "ALTER SEQUENCE a.s OWNED BY t",
            "ALTER TABLE t RENAME TO u",
        ):
            session.execute(sql)
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute("INSERT INTO u (v) VALUES (2)")
        assert rows(session, "FROM u ORDER BY v") == [(3, 1), (4, 2)]
        assert error_of(session, "INSERT INTO u (v) VALUES (3)").sqlstate == "2200H"
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        assert error_of(session, "SELECT nextval('a.s')").sqlstate == "2200H"
        session.execute("DROP TABLE u")
        assert database.catalog.sequences == ()
        assert error_of(session, "SELECT nextval('a.s')").sqlstate == "42704"


@pytest.mark.parametrize(
    "columns",
    [
        "k INT, n INT AS (nextval('s'))",
        "k INT DEFAULT 1, CHECK (k < nextval('s'))",
        "k INT CHECK (k < nextval('s'))",
    ],
)
def test_a_table_definition_allows_nextval_only_in_defaults(session: Session, columns: str) -> None:
    session.execute("CREATE SEQUENCE s")
    error = error_of(session, f"CREATE TABLE t ({columns})")
    assert (error.sqlstate, error.position) == ("0A000", f"CREATE TABLE t ({columns})".index("nextval") + 1)


def test_catalog_views_show_the_default_as_written(session: Session) -> None:
    session.execute("CREATE SEQUENCE s")
    session.execute("CREATE TABLE t (k INT DEFAULT nextval('s'))")
    for query in (
        "SELECT column_default FROM information_schema.columns WHERE table_name = 't'",
        "SELECT dflt_value FROM pragma_table_info('t')",
        'SELECT "default" FROM (DESCRIBE t)',
    ):
        assert rows(session, query) == [("nextval('s')",)]
    assert rows(session, "PRAGMA table_info('t')")[0][4] == "nextval('s')"
    assert rows(session, "DESCRIBE t")[0][4] == "nextval('s')"


def test_a_default_needs_an_existing_sequence(session: Session) -> None:
    session.execute("CREATE TABLE t (k INT) SHARD BY HASH (k)")
    assert error_of(session, "ALTER TABLE t ALTER k SET DEFAULT nextval('nosuch')").sqlstate == "42704"


def test_a_query_eligible_for_arrow_consumes_only_one_value() -> None:
    with Database.open(None) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        drawn = [
            session.execute("SELECT nextval('s')", arrow=lambda columns: False).fetchall() for _ in range(2)
        ]
        assert drawn == [[(1,)], [(2,)]]
