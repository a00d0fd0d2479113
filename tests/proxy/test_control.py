"""Real clients control a server with admin statements."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.proxy.control import Control
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow

Client = psycopg.Connection[tuple[Any, ...]]


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=2, threads=2) as database:
        yield database


@pytest.fixture
def server(database: Database) -> Iterator[RunningServer]:
    with serving(database, PostgresConnection) as running:
        yield running


@pytest.fixture
def reloads(database: Database, server: RunningServer) -> list[str]:
    """Enable admin statements, and return a list that grows with each RELOAD."""
    found: list[str] = []
    database.gateway.server = Control(server.server, lambda: found.append("reload"))
    return found


def connect(server: RunningServer, database: str = "duckraft") -> Client:
    return psycopg.connect(
        host="127.0.0.1", port=server.port, user="ada", dbname=database, sslmode="disable", autocommit=True
    )


def rows(client: Client, sql: str) -> list[tuple[Any, ...]]:
    return client.execute(sql.encode()).fetchall()


@pytest.mark.usefixtures("reloads")
def test_a_client_sees_its_session_and_the_server_statistics(server: RunningServer) -> None:
    with connect(server) as client:
        ((session, protocol, statement),) = rows(
            client, "SELECT session, protocol, statement FROM duckraft.clients"
        )
        assert protocol == "postgres"
        assert "duckraft.clients" in statement
        assert rows(client, f"SHOW SESSIONS WHERE session = '{session}'")[0][5] == "active"
        ((name, address, connections),) = rows(
            client, "SELECT protocol, address, connections FROM duckraft.stats"
        )
        assert (name, address, connections) == ("postgres", f"127.0.0.1:{server.port}", 1)
        assert rows(client, "SHOW STATE")[0][:2] == ("running", "served")


@pytest.mark.usefixtures("reloads")
def test_paused_statements_go_on_with_resume(server: RunningServer) -> None:
    with connect(server) as client, connect(server) as paused:
        client.execute("PAUSE")
        answers: list[tuple[Any, ...]] = []
        thread = threading.Thread(target=lambda: answers.extend(rows(paused, "SELECT 42")))
        thread.start()
        assert rows(client, "SHOW STATE")[0][0] == "paused"
        assert answers == []
        client.execute("RESUME")
        thread.join(20)
        assert answers == [(42,)]


@pytest.mark.not_slow
@pytest.mark.usefixtures("reloads")
def test_a_paused_statement_that_is_cancelled_never_runs(server: RunningServer) -> None:
    with connect(server) as client, connect(server) as paused:
        client.execute("CREATE TABLE t (a INTEGER)")
        client.execute("PAUSE")
        with ThreadPoolExecutor(1) as beside:
            waiting = beside.submit(paused.execute, "INSERT INTO t VALUES (1)")

            def is_over() -> bool:
                paused.cancel_safe()  # Again, since it may have come before the statement.
                return waiting.done()

            try:
                until(is_over)
            finally:
                client.execute("RESUME")
            assert isinstance(waiting.exception(), psycopg.errors.QueryCanceled)
        assert rows(paused, "SELECT count(*) FROM t") == [(0,)]


@pytest.mark.usefixtures("reloads")
def test_a_session_that_is_killed_loses_its_connection(database: Database, server: RunningServer) -> None:
    with connect(server) as client, connect(server) as other:
        other.execute("BEGIN")
        other.execute("LOCK RESOURCE 'a'")
        ((name,),) = rows(client, "SELECT session FROM duckraft.clients WHERE state = 'idle in transaction'")
        client.execute(f"KILL SESSION '{name}'".encode())
        until(lambda: len(server.server.connections) == 1)
        with pytest.raises(psycopg.OperationalError):
            other.execute("SELECT 1")
        until(lambda: len(database.monitoring.sessions()) == 1)
        assert database.transactions.locks() == []


@pytest.mark.not_slow
def test_reload_runs_and_shutdown_is_requested(server: RunningServer, reloads: list[str]) -> None:
    with connect(server, "admin") as client:
        client.execute("RELOAD")
        assert reloads == ["reload"]
        client.execute("SHUTDOWN")
        until(server.server.stop_requested.done)


@pytest.mark.usefixtures("reloads")
def test_the_database_admin_takes_admin_statements_only(server: RunningServer) -> None:
    with connect(server, "admin") as client:
        assert [row[0] for row in rows(client, "SHOW DATABASES")] == ["duckraft"]
        assert len(rows(client, "SHOW HELP")) == len(rows(client, "HELP"))
        with pytest.raises(psycopg.errors.SyntaxError, match="only admin commands"):
            client.execute("SELECT 1")
        assert rows(client, "SHOW VERSION")


def test_the_line_protocol_accepts_resume_while_paused(database: Database) -> None:
    with serving(database, LinesConnection) as running:
        database.gateway.server = Control(running.server, lambda: None)
        with (
            socket.create_connection(("127.0.0.1", running.port), 20) as client,
            client.makefile("rb") as replies,
        ):
            client.sendall(b"PAUSE\nSHOW STATE\nRESUME\nSELECT 42\n")
            client.shutdown(socket.SHUT_WR)
            found = [json.loads(line) for line in replies if line.strip()]
    assert found[1]["end"]["tag"] == "PAUSE"
    assert found[3][0] == "paused"
    assert found[-2] == [42]
