"""PostgreSQL's search_path is tested through a driver."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import RunningServer, serving

pytestmark = pytest.mark.slow

Client = psycopg.Connection[Any]


@pytest.fixture
def server() -> Iterator[RunningServer]:
    """Provide a server with a table t in each of two tenant schemas and in public."""
    with Database.open(shards=2, threads=2) as database, serving(database, PostgresConnection) as running:
        with database.session() as session:
            for schema in ("main", "a", "b"):
                session.execute(f"CREATE SCHEMA IF NOT EXISTS {schema}")
                session.execute(f"CREATE TABLE {schema}.t (id INTEGER PRIMARY KEY, owner VARCHAR)")
                session.execute(f"INSERT INTO {schema}.t VALUES (1, '{schema}')")
            session.execute("CREATE TABLE everybodys (x INTEGER)")
        yield running


def connect(server: RunningServer, options: str = "") -> Client:
    return psycopg.connect(
        host="127.0.0.1", port=server.port, user="bob", dbname="duckraft", autocommit=True, options=options
    )


def value(client: Client, sql: Any, parameters: Any = None) -> Any:
    ((found,),) = client.execute(sql, parameters, prepare=parameters is not None).fetchall()
    return found


@pytest.mark.not_slow
def test_a_prepared_statement_follows_the_current_search_path(server: RunningServer) -> None:
    with connect(server) as client:
        for path, owner in (
            ("public", "main"),
            ("a", "a"),
            ("b, a", "b"),
            ("nosuch, a", "a"),
            ("DEFAULT", "main"),
        ):
            client.execute(f"SET search_path TO {path}")
            # So often that it is answered as a look-up by key.
            assert {value(client, "SELECT owner FROM t WHERE id = %s", [1]) for _ in range(8)} == {owner}


def test_a_prepared_statement_whose_table_is_now_of_other_types_is_refused_once(
    server: RunningServer,
) -> None:
    with connect(server) as client:
        client.execute("CREATE TABLE a.everybodys AS SELECT 'text' AS x")
        query = "SELECT max(x) FROM everybodys WHERE %s = 'yes'"
        assert value(client, query, ["yes"]) is None
        client.execute("SET search_path = a")
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="must not change result type"):
            value(client, query, ["yes"])
        assert value(client, query, ["yes"]) == "text"


@pytest.mark.not_slow
def test_public_is_searched_only_where_it_is_named(server: RunningServer) -> None:
    with connect(server, "-c search_path=a") as client:
        with pytest.raises(psycopg.errors.UndefinedTable):
            client.execute("SELECT * FROM everybodys")
        assert value(client, "SELECT count(*) FROM public.everybodys") == 0
        client.execute("SELECT set_config('search_path', 'a, public', false)")
        assert value(client, "SELECT count(*) FROM everybodys") == 0
        client.execute("SET search_path = nosuch")
        with pytest.raises(psycopg.errors.InvalidSchemaName):
            client.execute("CREATE TABLE u (x INTEGER)")
        client.execute("RESET search_path")
        assert value(client, "SELECT owner FROM t") == "a"


def test_a_local_search_path_ends_with_its_transaction(server: RunningServer) -> None:
    with connect(server) as client:
        for setting, end in (("SET LOCAL", "COMMIT"), ("SET", "ROLLBACK")):
            client.execute(f"BEGIN; {setting} search_path = b")
            assert value(client, "SELECT owner FROM t") == "b"
            client.execute(end)
            assert value(client, "SELECT owner FROM t") == "main"


def test_duckdbs_use_shows_in_the_setting(server: RunningServer) -> None:
    with connect(server) as client:
        client.execute("USE a")
        assert (value(client, "SELECT owner FROM t"), value(client, "SHOW search_path")) == ("a", "a, main")
        client.execute("RESET ALL")
        assert value(client, "SELECT owner FROM t") == "main"


@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
def test_postgresql_statements_and_catalog_follow_the_search_path(
    server: RunningServer, dialect: str
) -> None:
    with connect(server, f"-c search_path=nosuch,b,public -c dialect={dialect}") as client:
        client.execute("CREATE TABLE u (id serial PRIMARY KEY, name varchar(2))")
        client.execute("ALTER TABLE u ADD COLUMN x int, ADD COLUMN y int")
        with client.cursor().copy("COPY u (name) FROM STDIN") as copy:
            copy.write_row(["ok"])
        with pytest.raises(psycopg.errors.StringDataRightTruncation):
            client.execute("INSERT INTO u (name) VALUES ('long')")
        assert client.execute("SELECT * FROM b.u").fetchall() == [(1, "ok", None, None)]
        assert value(client, "SELECT current_schema()") == "b"
        assert value(client, "SELECT current_schemas(true)") == ["pg_catalog", "b", "public"]
        assert value(client, "SELECT 't'::regclass::oid = 'b.t'::regclass::oid")
        assert value(
            client, "SELECT pg_table_is_visible('u'::regclass) AND NOT pg_table_is_visible('a.t'::regclass)"
        )


def test_error_positions_refer_to_the_original_sql(server: RunningServer) -> None:
    sql = "SELECT 1 FROM t WHERE nosuch = 1"
    with (
        connect(server, "-c search_path=a") as client,
        pytest.raises(psycopg.errors.UndefinedColumn) as raised,
    ):
        client.execute(sql)
    assert raised.value.diag.statement_position == str(sql.index("nosuch") + 1)
