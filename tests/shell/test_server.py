"""The shell works on a remote database."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.shell import reconnection
from duckraft.shell.commands import run_command
from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.prompt.loop import greeting
from duckraft.shell.settings import Settings
from tests.proxy.server_thread import RunningServer, serving
from tests.shell.support import command_line, environment, run_process
from tests.support.waiting import until

Capture = pytest.CaptureFixture[str]


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        yield database


@pytest.fixture
def running(database: Database) -> Iterator[RunningServer]:
    with serving(database, LinesConnection) as running:
        yield running


def url(running: RunningServer, login: str = "ada@") -> str:
    return f"duckraft://{login}127.0.0.1:{running.port}"


def shell_on(running: RunningServer, interactive: bool = False) -> Interpreter:
    remote = connect_remote(url(running))
    settings = Settings(format="csv", quiet=True)
    return Interpreter(remote, settings, Output(settings, interactive), remote.url, run_command)


def hang_up(running: RunningServer) -> None:
    """Close the only connection, and wait until it has ended."""
    (connection,) = running.server.connections
    connection.terminate()
    until(lambda: not running.server.connections)


@pytest.mark.slow
def test_the_program_runs_statements_on_a_server(running: RunningServer) -> None:
    done = run_process(
        [url(running, ""), "--format", "csv", "-c", "CREATE TABLE t (a INTEGER); INSERT INTO t VALUES (7)"]
    )
    assert (done.returncode, done.stderr.split()) == (0, ["CREATE", "TABLE", "INSERT", "0", "1"])
    done = run_process([url(running), "--format", "csv"], "SELECT a, 1.50 AS b FROM t;\n\\d t\n")
    assert done.stdout.startswith("a,b\n7,1.50\n")
    assert done.returncode == 0


@pytest.mark.slow
def test_an_error_shows_its_position(running: RunningServer) -> None:
    done = run_process([url(running, ""), "-c", "SELECT nosuch"])
    assert done.returncode == 3
    assert done.stderr.startswith("<command>:1:8: 42703: ")
    assert "LINE 1: SELECT nosuch\n               ^" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("place", "arguments", "told"),
    [
        ("duckraft://127.0.0.1:1", [], "cannot connect to duckraft://"),
        ("duckraft://127.0.0.1:x", [], "invalid server URL"),
        ("duckraft://127.0.0.1:1", ["--shards", "2"], "--shards applies only to an in-process database"),
    ],
)
def test_an_unusable_server_is_reported(place: str, arguments: list[str], told: str) -> None:
    done = run_process([place, *arguments, "-c", "SELECT 1"])
    assert (done.returncode, done.stdout) == (2, "")
    assert told in done.stderr


@pytest.mark.slow
def test_a_password_comes_from_the_environment_or_a_file_and_is_never_shown(
    database: Database, running: RunningServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'secret' SUPERUSER")
    monkeypatch.setenv("DUCKRAFT_PASSFILE", str(tmp_path / "passwords"))
    monkeypatch.delenv("DUCKRAFT_PASSWORD", raising=False)
    done = run_process([url(running), "-c", "SELECT 1"])
    assert done.returncode == 2
    assert "a password is required" in done.stderr
    (tmp_path / "passwords").touch(mode=0o600)
    (tmp_path / "passwords").write_text("127.0.0.1:*:ada:secret\n")
    assert run_process([url(running), "-c", "\\conninfo"]).stdout == f"Connected to {url(running)}.\n"
    monkeypatch.setenv("DUCKRAFT_PASSWORD", "wrong")
    assert run_process([url(running), "-c", "SELECT 1"]).stderr.startswith("ERROR 28P01: ")
    with_password = url(running, "ada:secret@")
    done = run_process([with_password, "-c", "\\conninfo"])
    assert done.stdout == f"Connected to {url(running)}.\n"


def test_the_shell_logs_in_by_a_password_that_it_has_changed(
    database: Database, running: RunningServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    with database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'old' SUPERUSER")
    monkeypatch.setenv("DUCKRAFT_PASSWORD", "old")
    monkeypatch.setattr("getpass.getpass", lambda _: "it's new")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    shell = shell_on(running)
    with shell.database:
        shell.run_text("\\password")
        shell.database.session().close()


@pytest.mark.slow
def test_ctrl_c_cancels_the_statement_on_the_server(database: Database, running: RunningServer) -> None:
    sql = "SELECT sum(a.range * b.range) FROM range(10000000) a, range(1000000) b"
    process = subprocess.Popen(
        command_line(url(running), "-c", sql), stderr=subprocess.PIPE, env=environment(), text=True
    )
    members = database.gateway.sessions.members
    while not any(member.is_running for member in members()):
        assert process.poll() is None
        threading.Event().wait(0.01)
    os.kill(process.pid, signal.SIGINT)
    _, told = process.communicate(timeout=60)
    assert process.returncode == 130, told
    while members():
        threading.Event().wait(0.01)


def test_the_prompt_says_where_it_is_connected(running: RunningServer) -> None:
    shell = shell_on(running)
    assert url(running) in greeting(shell)
    shell.close()
    shell.database.close()


def test_the_prompt_reconnects(database: Database, running: RunningServer, capsys: Capture) -> None:
    shell = shell_on(running, interactive=True)
    shell.run_text("BEGIN")
    hang_up(running)
    with pytest.raises(StopScript):
        shell.run_text("SELECT 1")
    told = capsys.readouterr().err
    assert "ERROR 57P01" in told
    assert "Reconnected." in told
    shell.run_text("SELECT 7 AS a")
    assert capsys.readouterr().out == "a\n7\n"
    shell.close()
    shell.database.close()


def test_the_prompt_tries_again_with_the_next_statement(
    database: Database, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reconnection, "RECONNECT_TIMEOUT_S", 0.0)
    with serving(database, LinesConnection) as running:
        shell = shell_on(running, interactive=True)
    for _ in range(2):
        with pytest.raises(StopScript):
            shell.run_text("SELECT 1")
    told = capsys.readouterr().err
    assert told.count("The shell will try to reconnect at the next statement") == 1
    assert told.count("ERROR 08001") == 1
    shell.close()
    shell.database.close()


@pytest.mark.slow
def test_a_script_ends_where_the_connection_is_lost(running: RunningServer, capsys: Capture) -> None:
    shell = shell_on(running)
    shell.run_text("SELECT 1")
    hang_up(running)
    with pytest.raises(StopScript):
        shell.run_text("SELECT 2; SELECT 3")
    assert shell.exit_code == 2
    shell.close()
    shell.database.close()
