"""Views and macros mean the same after a restart, whatever their session had set or attached."""

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.engine.row_security.support import error_of, run
from tests.proxy.server_thread import serving

TABLE = ("CREATE TABLE t (k INT, s TEXT) SHARD BY HASH (k)", "INSERT INTO t VALUES (7, 'abc')")


@pytest.mark.parametrize(
    ("setting", "expression", "value", "is_needed_to_read"),
    [
        ("integer_division = true", "k / 2", 3, False),
        ("lambda_syntax = 'ENABLE_SINGLE_ARROW'", "list_transform([k], x -> x + 1)", [8], True),
        ("old_implicit_casting = true", "length(k)", 1, True),
    ],
)
def test_a_definition_that_needs_a_setting(tmp_path, setting, expression, value, is_needed_to_read):
    objects = (
        f"CREATE VIEW v AS SELECT {expression} FROM t",
        f"CREATE MACRO one(k, s) AS {expression}",
        f"CREATE MACRO every() AS TABLE SELECT {expression} FROM t",
    )
    query = "SELECT v.*, e.*, one(k, s) FROM v, every() AS e, t"
    with Database.open(tmp_path, shards=1) as database, database.session() as session:
        assert run(session, *TABLE, f"SET {setting}", *objects, query) == [(value,) * 3]
    with Database.open(tmp_path) as database, database.session() as session:
        assert run(session, *[f"SET {setting}"] * is_needed_to_read, query) == [(value,) * 3]


@pytest.mark.sql
def test_a_division_keeps_the_meaning_that_its_author_had_set(session):
    run(session, *TABLE, "CREATE TABLE log (half DOUBLE)", "SET integer_division = true")
    run(
        session,
        "CREATE MACRO half(x, more := 1/-2) AS x / 2 + more",
        "CREATE MATERIALIZED VIEW stored AS SELECT k / 2 AS half, '/' AS mark FROM t",
        "CREATE TRIGGER logged AFTER INSERT ON t REFERENCING NEW TABLE AS n INSERT INTO log SELECT k / 2 FROM n",
        "INSERT INTO t VALUES (7, '')",
    )
    run(session, "RESET integer_division", "INSERT INTO t VALUES (7, '')", "REFRESH MATERIALIZED VIEW stored")
    assert run(session, "SELECT DISTINCT half(7), * FROM stored, log") == [(3, 3, "/", 3)]


@pytest.mark.sql
def test_a_writer_cannot_change_the_division_in_a_trigger(session):
    run(session, *TABLE, "CREATE TABLE log (half DOUBLE)")
    run(
        session,
        "CREATE TRIGGER logged AFTER INSERT ON t INSERT INTO log SELECT 7 / 2",
        "SET integer_division = true",
    )
    assert error_of(session, "INSERT INTO t VALUES (1, '')").hint == "Run RESET integer_division."
    assert run(session, "RESET integer_division", "INSERT INTO t VALUES (1, '')", "FROM log") == [(3.5,)]
    assert run(session, "SELECT count(*) FROM t") == [(2,)]


@pytest.fixture
def reopened(tmp_path):
    """Yield a database that has started without the file and the database of two views, and their paths."""
    file, other = tmp_path / "rows.csv", tmp_path / "other.duckdb"
    file.write_text("a\n1\n")
    with Database.open(tmp_path / "db", shards=1) as database, database.session() as session:
        run(session, f"ATTACH '{other}' AS other", "CREATE TABLE other.t AS SELECT 2 AS a")
        run(session, f"CREATE VIEW of_file AS FROM '{file}'", "CREATE VIEW attached AS FROM other.t")
        run(session, "CREATE VIEW above AS FROM attached")
    file.unlink()
    with Database.open(tmp_path / "db") as database:
        yield database, file, other


def test_a_view_works_again_once_its_source_is_back(reopened):
    database, file, other = reopened
    with database.session() as session:
        assert "cannot be bound" in error_of(session, "FROM above").hint
        assert run(session, f"ATTACH '{other}' AS other", "FROM above") == [(2,)]
        file.write_text("a\n3\n")
        assert run(session, "BEGIN", "FROM of_file") == [(3,)]


def test_so_does_a_prepared_query_of_it(reopened):
    database, _, other = reopened
    run(database.session(), f"ATTACH '{other}' AS other")
    with (
        serving(database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="duckraft") as connection,
    ):
        assert connection.execute("SELECT a / 2 FROM above WHERE a = %s", [2], prepare=True).fetchall() == [
            (1,)
        ]
