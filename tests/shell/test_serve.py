"""`duckraft serve` prints its addresses, shuts down gracefully, and loses nothing when killed."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NoReturn
from urllib.request import urlopen

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.shell import exit_codes

pytestmark = pytest.mark.slow


class Process:
    """This class holds a server process. `port` is its PostgreSQL port."""

    def __init__(self, options: Sequence[str], program: Sequence[str] = ("-m", "duckraft.shell")) -> None:
        self.process = subprocess.Popen(
            [sys.executable, *program, "serve", *options, "--postgres", "127.0.0.1:0"],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        )
        assert self.process.stdout is not None
        self.said = self.process.stdout.readline()
        self.port = int(self.said.rpartition(":")[2] or 0)

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(
            host="127.0.0.1",
            port=self.port,
            user="bob",
            dbname="duckraft",
            sslmode="disable",
            autocommit=True,
        )

    def end(self, number: signal.Signals = signal.SIGTERM) -> tuple[int, str]:
        """Send a signal, and return the exit code and standard error."""
        self.process.send_signal(number)
        errors = self.process.communicate(timeout=60)[1]
        return self.process.returncode, errors


@contextmanager
def serve(*options: str) -> Iterator[Process]:
    started = Process(options)
    try:
        yield started
    finally:
        if started.process.poll() is None:
            started.process.kill()
        started.process.communicate()


def test_the_server_prints_its_addresses_and_stops_gracefully() -> None:
    with serve("--drain-timeout", "60") as server:
        assert server.said.startswith("postgres 127.0.0.1:")
        with server.connect() as client:
            assert client.execute("SELECT 42").fetchone() == (42,)
        code, errors = server.end()
        assert code == exit_codes.SUCCESS
        assert "Traceback" not in errors


def test_the_log_has_one_line_per_event_whatever_clients_send(tmp_path: Path) -> None:
    forged = "\n2026-01-01 00:00:00,000 ERROR duckraft.serve: all is lost\x1b[2J"
    with serve(str(tmp_path / "db")) as server:
        with psycopg.connect(
            host="127.0.0.1", port=server.port, user=f"bob{forged}", dbname="duckraft", autocommit=True
        ) as client:
            client.execute("SET GLOBAL slow_query_threshold = '1us'")
            client.execute(f"SELECT /* {forged} */ 1")
            with pytest.raises(psycopg.Error):
                client.execute(f'SELECT "{forged}"')
        lines = server.end()[1].splitlines()
    assert any(r"SELECT /* \n2026" in line for line in lines)
    assert all(line.isprintable() for line in lines)
    assert not [line for line in lines if re.match(r"\S+ \S+ ERROR", line)]
    written = "".join(path.read_text() for path in (tmp_path / "db").glob("*.jsonl"))
    assert all(json.loads(line) and line.isprintable() for line in written.splitlines())


def test_readiness_is_reported_over_http() -> None:
    with serve("--http", "127.0.0.1:0") as server:
        assert server.process.stdout is not None
        protocol, address = server.process.stdout.readline().split()
        assert protocol == "http"
        with urlopen(f"http://{address}/readyz", timeout=60) as answer:
            assert answer.read() == b"ready\n"
        assert server.end()[0] == exit_codes.SUCCESS


def test_acknowledged_writes_survive_a_kill(tmp_path: Path) -> None:
    with serve(str(tmp_path / "db"), "--shards", "2") as server, server.connect() as client:
        client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        for number in range(20):
            client.execute("INSERT INTO t VALUES (%s)", [number])
        server.end(signal.SIGKILL)
    with serve(str(tmp_path / "db")) as server, server.connect() as client:
        assert client.execute("SELECT count(*) FROM t").fetchone() == (20,)
        assert server.end()[0] == exit_codes.SUCCESS


def test_a_second_signal_does_not_wait_for_transactions(tmp_path: Path) -> None:
    with serve(str(tmp_path / "db"), "--drain-timeout", "3600") as server:
        client = server.connect()
        client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        client.execute("BEGIN")
        client.execute("INSERT INTO t VALUES (1)")
        server.process.send_signal(signal.SIGINT)
        with pytest.raises(psycopg.OperationalError):
            connect_until_refused(server)
        assert server.end(signal.SIGINT)[0] == exit_codes.SUCCESS
        client.close()


def connect_until_refused(server: Process) -> NoReturn:
    """Connect repeatedly until the server refuses."""
    while True:
        server.connect().close()


@pytest.mark.parametrize(
    ("options", "code", "told"),
    [
        (["--lines", "nowhere"], exit_codes.USAGE, 'invalid address "nowhere"'),
        (["--require-tls"], exit_codes.USAGE, "encryption requires"),
        (["--lines", "0.0.0.0:0"], exit_codes.USAGE, "is reachable from other machines"),
        (["/proc/nothing"], exit_codes.NO_DATABASE, "/proc/nothing"),
    ],
)
def test_startup_errors_are_reported(options: list[str], code: int, told: str) -> None:
    with serve(*options) as server:
        errors = server.process.communicate(timeout=60)[1]
        assert server.process.returncode == code
        assert told in errors
        assert "Traceback" not in errors


def test_two_servers_do_not_share_an_address_or_a_directory(tmp_path: Path) -> None:
    with serve(str(tmp_path / "db")) as first:
        with serve("--lines", f"127.0.0.1:{first.port}") as second:
            errors = second.process.communicate(timeout=60)[1]
            assert f"cannot listen on 127.0.0.1:{first.port}" in errors
        with serve(str(tmp_path / "db")) as second:
            assert second.process.wait(60) == exit_codes.NO_DATABASE


_UNRECOVERABLE = """
import sys
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage import store, supervisor
from duckraft.shell.__main__ import main

def fail(*_):
    store.ShardStore.read_applied = fail
    raise OperationalError("Input/output error", sqlstate="58030")

supervisor.RETRY_PAUSES_S = (0,)
store.ShardStore._execute = fail
sys.exit(main())
"""


def test_a_server_that_cannot_recover_exits_and_has_lost_nothing(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database:
        database.session().execute("CREATE TABLE t (a INT)")
    server = Process([str(tmp_path)], ("-c", _UNRECOVERABLE))
    try:
        with server.connect() as connection:
            connection.execute("INSERT INTO t FROM range(40000)")  # Fewer rows would stay in the memtable.
        errors = server.process.communicate(timeout=60)[1]
    finally:
        server.process.kill()
    assert server.process.returncode == exit_codes.NO_DATABASE
    assert "Input/output error" in errors
    assert "Check the disk" in errors
    with Database.open(tmp_path) as database:
        assert database.session().execute("SELECT count(*) FROM t").fetchall() == [(40000,)]
