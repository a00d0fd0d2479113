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
        ("regex_match_operator_semantics = 'full'", "s ~ 'b'", False, False),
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
