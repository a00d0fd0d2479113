"""CREATE DATABASE and DROP DATABASE manage databases with separate tables, files, clients and privileges."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.proxy import databases
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import RunningServer, serving

Client = psycopg.Connection[Any]


@contextmanager
def served(path: Path | None) -> Iterator[RunningServer]:
    with Database.open(path, shards=2) as database, serving(database, PostgresConnection) as running:
        yield running


@pytest.fixture
def server() -> Iterator[RunningServer]:
    with served(None) as running:
        yield running


def connect(server: RunningServer, name: str = "duckraft", user: str = "ada") -> Client:
    return psycopg.connect(
        host="127.0.0.1", port=server.port, dbname=name, user=user, password="secret", autocommit=True
    )


def run(server: RunningServer, name: str, *statements: str, user: str = "ada") -> list[Any]:
    """Run statements, and return the rows of the last."""
    with connect(server, name, user) as client:
        cursors = [client.execute(sql.encode()) for sql in statements]
        return cursors[-1].fetchall() if cursors[-1].description else []


def refusal(server: RunningServer, name: str, *statements: str, user: str = "ada") -> str | None:
    with pytest.raises(psycopg.Error) as raised:
        run(server, name, *statements, user=user)
    return raised.value.sqlstate


@pytest.mark.slow
def test_each_database_has_its_own_tables(server: RunningServer) -> None:
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, n TEXT)"
    run(server, "postgres", table, "INSERT INTO t VALUES (1, 'main')", "CREATE DATABASE Shop")
    assert refusal(server, "shop", "FROM t") == "42P01"
    run(server, "shop", table, "INSERT INTO shop.public.t VALUES (1, 'shop')")
    assert refusal(server, "shop", "DELETE FROM duckraft.public.t") is not None
    for name, value in {"shop": "shop", "duckraft": "main", "ada": "main"}.items():
        with connect(server, name) as client:  # From the third time on it is a look-up, on a road of its own.
            found = [
                client.execute("SELECT n FROM t WHERE id = %s", [1], prepare=True).fetchall()
                for _ in range(5)
            ]
        assert found == [[(value,)]] * 5
    about = "SELECT current_database(), table_catalog FROM information_schema.tables WHERE table_name = 't'"
    assert run(server, "shop", about) == [("shop", "shop")]
    assert run(server, "shop", "SELECT datname FROM pg_database ORDER BY 1") == [("duckraft",), ("shop",)]
    run(server, "duckraft", "DROP DATABASE shop")
    assert run(server, "duckraft", "SELECT datname FROM pg_database") == [("duckraft",)]
    with pytest.raises(psycopg.OperationalError, match='database "shop" does not exist'):
        connect(server, "shop")
    assert run(server, "duckraft", "SELECT n FROM t") == [("main",)]


@pytest.mark.slow_except(3)
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CREATE DATABASE SHOP", "42P04"),
        ("CREATE DATABASE postgres", "42P04"),
        ('CREATE DATABASE ""', "42602"),
        (f"CREATE DATABASE {'x' * 64}", "42602"),
        ("CREATE DATABASE other ENCODING 'LATIN1'", "0A000"),
        ("CREATE DATABASE other TEMPLATE duckraft", "0A000"),
        ("CREATE DATABASE other TEMPLATE none", "3D000"),
        ("CREATE DATABASE other WITH colour = 1", "42601"),
        ("BEGIN; CREATE DATABASE other", "25001"),
        ("DROP DATABASE other", "3D000"),
        ("DROP DATABASE shop", "55006"),
        ("DROP DATABASE IF EXISTS duckraft", "42809"),
    ],
)
def test_invalid_database_statements_are_rejected(server: RunningServer, sql: str, sqlstate: str) -> None:
    options = "WITH ENCODING = 'utf-8' TEMPLATE template0 CONNECTION LIMIT = -1"
    run(server, "duckraft", f"CREATE DATABASE shop {options}", "CREATE DATABASE IF NOT EXISTS shop")
    assert refusal(server, "shop", "DROP DATABASE IF EXISTS other", sql) == sqlstate
    assert server.server.databases.names() == ["shop"]


def test_dropping_a_database_in_use_requires_force(
    server: RunningServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    run(server, "duckraft", "CREATE DATABASE shop")
    with connect(server, "shop") as client, connect(server) as other:
        assert client.info.backend_pid != other.info.backend_pid
        with monkeypatch.context() as patch:
            patch.setattr(databases, "DISCONNECT_WAIT_S", 0.05)
            assert refusal(server, "duckraft", "DROP DATABASE shop") == "55006"
        client.execute("CREATE TABLE t (id INTEGER)")
        other.execute("DROP DATABASE shop WITH (FORCE)")
        with pytest.raises(psycopg.OperationalError):
            client.execute("FROM t")


@pytest.mark.slow
def test_a_database_survives_a_restart_and_a_crash(tmp_path: Path) -> None:
    name = "../A b.aside"
    with served(tmp_path / "db") as server:
        run(server, "duckraft", f'CREATE DATABASE "{name}"')
        run(server, name, "CREATE TABLE t AS SELECT 7 AS n")
        shutil.copytree(tmp_path / "db", tmp_path / "crashed")
    (tmp_path / "crashed/databases/half.aside/shards").mkdir(parents=True)
    for path in (tmp_path / "db", tmp_path / "crashed"):
        with served(path) as server:
            assert server.server.databases.names() == [name]
            run(server, "duckraft", f'CREATE DATABASE copy TEMPLATE "{name}"')
            assert run(server, "copy", "INSERT INTO t VALUES (8)", "SELECT sum(n) FROM t") == [(15,)]
            assert run(server, name, "FROM t") == [(7,)]
            run(server, "duckraft", f'DROP DATABASE "{name}"')
        assert [entry.name for entry in (path / "databases").iterdir()] == ["copy"]


def test_a_corrupt_database_affects_no_other_and_can_be_dropped(tmp_path: Path) -> None:
    with served(tmp_path) as server:
        run(server, "duckraft", "CREATE DATABASE shop")
    (tmp_path / "databases/shop/catalog.json").write_text("{")
    with served(tmp_path) as server:
        with pytest.raises(psycopg.OperationalError, match="is damaged"):
            connect(server, "shop")
        run(server, "duckraft", "DROP DATABASE shop")
    assert list((tmp_path / "databases").iterdir()) == []


@pytest.mark.slow
def test_roles_are_per_server_and_grants_per_database(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database, database.session() as session:
        for user in ("root SUPERUSER", "ada", "bob"):
            session.execute(f"CREATE USER {user} PASSWORD 'secret'")
        session.execute("GRANT DEFINE ON SYSTEM TO ada")
    with served(tmp_path) as server:
        assert refusal(server, "duckraft", "CREATE DATABASE shop", user="bob") == "42501"
        assert refusal(server, "duckraft", "CREATE DATABASE shop OWNER bob") == "42501"
        assert refusal(server, "duckraft", "CREATE DATABASE bob") == "42501"
        run(server, "duckraft", "CREATE DATABASE shop")
        run(server, "shop", "CREATE TABLE t AS SELECT 1 AS n")
        assert refusal(server, "shop", "FROM t", user="bob") == "42501"
        assert refusal(server, "shop", "FROM read_text('catalog.json')") == "42501"
        assert refusal(server, "duckraft", "DROP DATABASE shop", user="bob") == "42501"
        run(server, "shop", "GRANT SELECT ON t TO bob")
        with connect(server, "shop", "bob") as bob:
            assert bob.execute("FROM t").fetchall() == [(1,)]
            run(server, "shop", "ALTER USER bob CONNECTION LIMIT 1", user="root")
            with pytest.raises(psycopg.OperationalError, match="too many connections"):
                connect(server, "duckraft", "bob")
            run(server, "duckraft", "DROP USER bob", user="root")
            with pytest.raises(psycopg.OperationalError):
                bob.execute("FROM t")
        run(server, "duckraft", "REVOKE DEFINE ON SYSTEM FROM ada", user="root")
        assert refusal(server, "shop", "CREATE TABLE u (n INTEGER)") == "42501"
    with served(tmp_path) as server:  # While it is closed, another role gets the name of its owner.
        renaming = ("ALTER USER ada RENAME TO eve", "CREATE USER ada PASSWORD 'secret'")
        run(server, "duckraft", *renaming, user="root")
        assert refusal(server, "shop", "FROM t") == "42501"
        assert run(server, "shop", "FROM t", user="eve") == [(1,)]
        run(server, "duckraft", "DROP DATABASE shop", user="eve")


@pytest.mark.slow
def test_the_line_protocol_supports_multiple_databases() -> None:
    with Database.open() as database, serving(database, LinesConnection) as server:
        url = f"duckraft://127.0.0.1:{server.port}"
        with duckraft.connect(url) as main:
            main.execute("CREATE DATABASE shop")
            with duckraft.connect(f"{url}/shop") as shop:
                shop.execute("CREATE TABLE t (n INTEGER)")
                assert len(shop.execute("SHOW TABLES").fetchall()) == 1
            assert main.execute("SHOW TABLES").fetchall() == []
