"""Notices of successful statements reach the user through every interface."""

from __future__ import annotations

import socket
from collections.abc import Iterator

import pytest

from duckraft.engine import dbapi
from duckraft.engine.database import Database
from duckraft.engine.dispatch import pipeline
from duckraft.engine.errors import Error, Notice
from duckraft.engine.executor.context import Context
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session
from duckraft.engine.types import Parameters
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.shell.commands import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.engine.two_nodes import two_nodes
from tests.proxy.server_thread import RunningServer, serving

TELLING = Notice("it is late", "01000", hint="Go home.", severity="WARNING")


@pytest.fixture(autouse=True)
def _notices(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make every statement that contains `tell` emit one notice, wherever it runs."""
    run = pipeline.run

    def telling(context: Context, statement: Statement, parameters: Parameters) -> Result:
        if "tell" in statement.written and not (
            context.gateway.cluster and not context.gateway.cluster.is_primary
        ):
            context.notices.append(TELLING)
        return run(context, statement, parameters)

    monkeypatch.setattr(pipeline, "run", telling)


@pytest.fixture
def running(database: Database) -> Iterator[RunningServer]:
    with serving(database, LinesConnection) as running:
        yield running


@pytest.mark.slow
def test_a_session_reports_notices_of_successful_statements_once(session: Session) -> None:
    session.execute("SELECT 1 AS tell")
    session.execute("SELECT 2")
    assert session.take_notices() == [TELLING]
    assert session.take_notices() == []
    with pytest.raises(Error):
        session.execute("SELECT nosuch AS tell")
    assert session.take_notices() == []
    for _ in range(1000):  # Nobody need ask.
        session.execute("SELECT 1 AS tell")
    assert len(session.take_notices()) == 100


def test_a_cursor_has_the_messages_of_its_last_statement() -> None:
    with dbapi.connect(shards=1) as connection:
        cursor = connection.cursor().execute("SELECT 1 AS tell")
        cursor.fetchall()
        [(kind, warning)] = cursor.messages
        assert (kind, str(warning), warning.args) == (dbapi.Warning, "it is late", (TELLING,))
        assert cursor.execute("SELECT 2").messages == []
        assert connection.messages == []


@pytest.mark.slow
def test_notices_reach_a_line_protocol_client(running: RunningServer) -> None:
    with connect_remote(f"duckraft://ada@127.0.0.1:{running.port}") as remote, remote.session() as session:
        session.execute("CREATE TABLE tell (a INTEGER)")
        assert session.take_notices() == [TELLING]
        assert session.execute("FROM tell").fetchall() == []
        assert session.take_notices() == [TELLING]
        session.execute("SELECT 1")
        assert session.take_notices() == []


@pytest.mark.slow
def test_notices_use_a_key_that_older_clients_ignore(running: RunningServer) -> None:
    told = '"notices":[{"message":"it is late","sqlstate":"01000","hint":"Go home.","severity":"WARNING"}]'
    with socket.create_connection(("127.0.0.1", running.port), timeout=60) as client:
        client.sendall(b"SELECT 1 AS tell; CREATE TABLE tell (a INTEGER)\n")
        client.shutdown(socket.SHUT_WR)
        lines = [line for line in client.makefile("r").read().splitlines() if line][1:]
    assert lines == [
        f'{{"columns":[{{"name":"tell","type":"INTEGER"}}],"tag":"SELECT",{told}}}',
        "[1]",
        '{"end":{"tag":"SELECT","rows":1,"transaction":"none","more":true}}',
        f'{{"end":{{"tag":"CREATE TABLE","transaction":"none",{told}}}}}',
    ]


def test_the_shell_prints_notices_separately_from_rows(
    database: Database, running: RunningServer, capsys: pytest.CaptureFixture[str]
) -> None:
    settings = Settings(format="csv", quiet=True)
    remote = connect_remote(f"duckraft://ada@127.0.0.1:{running.port}")
    for place in (database, remote):
        shell = Interpreter(place, settings, Output(settings), None, run_command)
        shell.run_text("SELECT 1 AS tell; SELECT 2 AS b", "load.sql")
        shell.close()
        assert capsys.readouterr() == ("tell\n1\nb\n2\n", "WARNING: it is late\nHINT: Go home.\n")
    remote.close()


@pytest.mark.slow
def test_a_node_forwards_the_primarys_notices() -> None:
    with two_nodes() as node, node.database.session() as session:
        session.execute("INSERT INTO t VALUES (4, 'tell')")
        assert session.take_notices() == [TELLING]
        assert session.execute("INSERT INTO t VALUES (5, 'tell') RETURNING id").fetchall() == [(5,)]
        assert session.take_notices() == [TELLING]
