"""PostgreSQL connections support TLS, login, cancellation and disconnection."""

from __future__ import annotations

import os
import select
import socket
import ssl
import struct
import threading
import time
from base64 import b64encode
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.proxy.address import Address
from duckraft.proxy.authentication import certificate_hash
from duckraft.proxy.lifecycle import ClientOptions, reload
from duckraft.proxy.limits import Limits
from duckraft.proxy.logins import Logins
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.proxy.rate_limit import FREE_FAILURES_OF_USER
from duckraft.proxy.tls import server_context
from tests.engine.executor.support import cancelling
from tests.proxy.certificates import make_certificate
from tests.proxy.postgres.frames import password, startup
from tests.proxy.server_thread import RunningServer, serving

pytestmark = pytest.mark.slow


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        yield database


@pytest.fixture
def server(database: Database) -> Iterator[RunningServer]:
    with serving(database, PostgresConnection) as running:
        yield running


def connect(running: RunningServer, **options: Any) -> psycopg.Connection[Any]:
    given = {"host": "127.0.0.1", "user": "bob", "dbname": "duckraft", "sslmode": "disable", **options}
    return psycopg.connect(port=running.port, autocommit=True, connect_timeout=30, **given)


def refusal(running: RunningServer, **options: Any) -> str:
    """Return the error that a rejected client receives."""
    with pytest.raises(psycopg.OperationalError) as raised:
        connect(running, **options)
    return str(raised.value)


@pytest.fixture
def certificate(tmp_path: Path) -> tuple[Path, Path]:
    """Create a certificate file for localhost and its key file."""
    return make_certificate(tmp_path)


def test_local_clients_need_no_login_without_users(server: RunningServer) -> None:
    with connect(server) as client:
        assert client.execute("SELECT 42").fetchall() == [(42,)]
        assert client.info.parameter_status("server_encoding") == "UTF8"


def test_the_cancel_process_id_matches_the_catalog(database: Database, server: RunningServer) -> None:
    with database.session(), connect(server) as first, connect(server) as second:
        for client in (first, second):
            told = client.execute("SELECT pg_backend_pid()").fetchone()
            assert told == (client.info.backend_pid,)


def test_an_unknown_database_is_refused(server: RunningServer) -> None:
    assert "does not exist" in refusal(server, dbname="nowhere")
    with connect(server, dbname="bob") as client:  # What libpq asks for where none is named.
        assert client.execute("SELECT 1").fetchone() == (1,)


def test_login_requires_the_users_password(database: Database) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret' SUPERUSER")
    with serving(database, PostgresConnection) as running:
        with connect(running, password="secret") as client:
            assert client.execute("SELECT current_user").fetchone() == ("bob",)
        wrong = refusal(running, password="wrong")
        unknown = refusal(running, user="eve", password="wrong")
        assert "password authentication failed" in wrong
        assert wrong.replace("bob", "eve") == unknown


@pytest.mark.not_slow
def test_repeated_login_failures_are_throttled(database: Database) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret'")
    with serving(database, PostgresConnection) as running:
        running.server.logins = Logins(database, now=lambda: 0.0)
        told = [refusal(running, password="wrong") for _ in range(4)]
        assert "too many failed login attempts" in told[-1]
        assert [one.refused for one in running.server.listener_states] == [4]
    # Who knocks all the time does not push all else out of the audit log.
    assert [one["outcome"] for one in database.gateway.access.audit.entries()[1:]] == ["28P01"] * 3


@pytest.mark.not_slow
def test_concurrent_login_attempts_are_throttled_too(database: Database) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret'")
    with serving(database, PostgresConnection) as running, ExitStack() as stack:
        running.server.logins = Logins(database, now=lambda: 0.0)
        guesses = []
        for _ in range(FREE_FAILURES_OF_USER + 5):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", running.port), 30))
            client.sendall(startup(user="bob", database="duckraft"))
            assert client.recv(1000)[:1] == b"R"
            first = b"n,,n=,r=abc"
            client.sendall(password(b"SCRAM-SHA-256\0" + len(first).to_bytes(4, "big") + first))
            nonce = client.recv(1000)[9:].split(b",")[0]
            guesses.append((client, nonce))
        told = []
        for client, nonce in guesses:
            client.sendall(password(b"c=biws,%b,p=%b" % (nonce, b64encode(bytes(32)))))
            told.append(b"authentication failed" in client.recv(1000))
        assert told == [True] * FREE_FAILURES_OF_USER + [False] * 5


@pytest.mark.not_slow
def test_idle_connections_count_toward_the_user_limit(database: Database) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret' CONNECTION LIMIT 1")
    with serving(database, PostgresConnection) as running, connect(running, password="secret"):
        assert "too many connections" in refusal(running, password="secret")


@pytest.mark.not_slow
def test_connections_use_tls_on_request(database: Database, certificate: tuple[Path, Path]) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret' SUPERUSER")
    with serving(
        database,
        PostgresConnection,
        tls=server_context(*certificate),
        requires_tls=True,
        certificate_hash=certificate_hash(certificate[0]),
    ) as running:
        assert "only encrypted connections" in refusal(running, password="secret")
        with connect(
            running, password="secret", sslmode="verify-full", sslrootcert=str(certificate[0]), host="localhost",
            channel_binding="require",
        ) as client:  # fmt: skip
            assert client.execute("SELECT sum(i) FROM range(100000) r(i)").fetchone() == (4999950000,)


@pytest.mark.not_slow
def test_a_client_may_begin_with_tls(database: Database, certificate: tuple[Path, Path]) -> None:
    with serving(database, PostgresConnection, tls=server_context(*certificate)) as running:
        with connect(running, sslmode="require", sslnegotiation="direct") as client:
            assert client.execute("SELECT sum(i) FROM range(100000) r(i)").fetchone() == (4999950000,)
        context = ssl.create_default_context(cafile=certificate[0])
        plain = socket.create_connection(("127.0.0.1", running.port), 30)
        with context.wrap_socket(plain, server_hostname="localhost") as stranger:
            assert stranger.recv(1) == b""  # It has not said that it means this protocol.


def test_a_client_receives_its_user_identity(database: Database, server: RunningServer) -> None:
    def told(**options: Any) -> list[Any]:
        with connect(server, **options) as client:
            names = ("is_superuser", "session_authorization")
            shown = [client.execute(f"SHOW {name}").fetchone() for name in names]
            assert shown == [(client.info.parameter_status(name),) for name in names]
            assert shown[1] == client.execute("SELECT session_user").fetchone()
            return [value for (value,) in shown if value]

    assert told() == ["on", "duckraft"]
    with database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'secret' SUPERUSER")
        session.execute("CREATE USER bob PASSWORD 'secret'")
    assert told(user="ada", password="secret") == ["on", "ada"]
    assert told(password="secret") == ["off", "bob"]


@pytest.mark.not_slow
def test_options_may_have_escaped_blanks(server: RunningServer) -> None:
    with connect(server, options=r"-c application_name=a\ b\\c --search-path=public\,\ main") as client:
        assert client.execute("SHOW application_name").fetchone() == ("a b\\c",)
        assert client.execute("SHOW search_path").fetchone() == ("public, main",)


@pytest.mark.not_slow
def test_channel_binding_uses_a_renewed_certificate(
    database: Database, certificate: tuple[Path, Path]
) -> None:
    with database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'secret'")
    options = ClientOptions(certificate=certificate[0], key=certificate[1])
    hashed = certificate_hash(certificate[0])
    with serving(
        database, PostgresConnection, tls=server_context(*certificate), certificate_hash=hashed
    ) as running:
        make_certificate(certificate[0].parent)
        reload(running.server, options)
        with connect(running, password="secret", sslmode="require", channel_binding="require") as client:
            assert client.execute("SELECT 1").fetchone() == (1,)


def test_a_server_without_a_certificate_declines_tls(server: RunningServer) -> None:
    assert "does not support SSL" in refusal(server, sslmode="require")
    with connect(server, sslmode="prefer") as client:
        assert client.execute("SELECT 1").fetchone() == (1,)


@pytest.mark.not_slow
def test_a_key_that_others_may_read_is_refused(certificate: tuple[Path, Path]) -> None:
    certificate[1].chmod(0o644)
    with pytest.raises(OperationalError, match="is accessible to other users"):
        server_context(*certificate)


@pytest.mark.not_slow
def test_a_certificate_that_does_not_fit_its_key_is_refused(certificate: tuple[Path, Path]) -> None:
    certificate[0].write_text("nothing")
    with pytest.raises(OperationalError, match="cannot use the certificate"):
        server_context(*certificate)


def test_a_statement_is_cancelled_over_another_connection(server: RunningServer) -> None:
    with connect(server) as client:
        with cancelling(client.cancel_safe), pytest.raises(psycopg.errors.QueryCanceled):
            client.execute("SELECT count(*) FROM range(100000000000) r(i) WHERE hash(i) = 1")
        assert client.execute("SELECT 1").fetchone() == (1,)


@pytest.mark.not_slow
def test_cancel_works_at_the_connection_limit(database: Database) -> None:
    limits = Limits(connections=1)
    with serving(database, PostgresConnection, limits=limits) as running, connect(running) as client:
        assert "too many clients already" in refusal(running, sslmode="prefer")
        (listening,) = running.server.listener_states
        assert (listening.accepted, listening.refused) == (2, 1)
        with cancelling(client.cancel_safe), pytest.raises(psycopg.errors.QueryCanceled):
            client.execute(
                "SELECT count(*) FROM range(10000000) a, range(10000000) b WHERE a.range + b.range = 7"
            )


def test_cancel_requires_the_secret_key(server: RunningServer) -> None:
    with connect(server) as client:
        number = client.pgconn.backend_pid
        with socket.create_connection(("127.0.0.1", server.port), timeout=30) as other:
            other.sendall(struct.pack("!iiii", 16, 80877102, number, 12345))
            assert other.recv(10) == b""
        assert client.execute("SELECT 1").fetchone() == (1,)


def test_a_disconnect_cancels_and_rolls_back_the_statement(server: RunningServer) -> None:
    with connect(server) as witness, closing(connect(server)) as client:
        witness.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        client.execute("BEGIN")
        client.execute("INSERT INTO t VALUES (1)")
        with socket.socket(fileno=os.dup(client.pgconn.socket)) as beneath:
            beneath.shutdown(socket.SHUT_RDWR)
        deadline = time.monotonic() + 30
        while len(server.server.connections) > 1 and time.monotonic() < deadline:
            witness.execute("SELECT 1")
        witness.execute("INSERT INTO t VALUES (1)")  # It waits for the lock of the one that is gone.
        assert witness.execute("SELECT count(*) FROM t").fetchone() == (1,)


def test_shutdown_waits_for_transactions_and_notifies_idle_clients(database: Database) -> None:
    with database.session() as session:
        session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    with serving(database, PostgresConnection) as running, connect(running) as busy, connect(running) as idle:
        idle.execute("SELECT 1")
        busy.execute("BEGIN")
        busy.execute("INSERT INTO t VALUES (1)")
        stopping = threading.Thread(target=running.stop)
        stopping.start()
        assert "due to shutdown" in end_of(idle)
        busy.execute("COMMIT")
        stopping.join()
    with database.session() as session:
        assert session.execute("SELECT * FROM t").fetchall() == [(1,)]


def test_an_idle_connection_is_notified_when_it_is_closed(database: Database) -> None:
    with serving(database, PostgresConnection) as running, connect(running) as client:
        running.server.limits = Limits(idle_timeout_s=0.1)  # Not before: a log-in may be held up for as long.
        assert "idle timeout" in end_of(client)


def end_of(client: psycopg.Connection[Any]) -> str:
    """Return the message that the server sends before it disconnects."""
    assert select.select([client.pgconn.socket], [], [], 30)[0]
    with pytest.raises(psycopg.OperationalError) as raised:
        client.execute("SELECT 1")
    return str(raised.value)


def test_a_unix_socket_needs_no_port(database: Database, tmp_path: Path) -> None:
    address = Address(path=str(tmp_path / ".s.PGSQL.5432"))
    with (
        serving(database, PostgresConnection, address),
        psycopg.connect(host=str(tmp_path), port=5432, user="bob", dbname="duckraft") as client,
    ):
        assert client.execute("SELECT 1").fetchone() == (1,)


def test_the_database_admin_takes_admin_statements_only(server: RunningServer) -> None:
    with connect(server, dbname="admin") as client:
        assert client.execute("SHOW STATE").fetchall()
        with pytest.raises(psycopg.Error):
            client.execute("CREATE TABLE t (a INTEGER)")


def test_statements_wait_while_the_server_is_paused(server: RunningServer) -> None:
    with connect(server) as client, connect(server, dbname="admin") as admin:
        server.server.may_run.clear()
        waiting = threading.Thread(target=lambda: client.execute("CREATE TABLE made (a INTEGER)"))
        waiting.start()
        assert admin.execute("SHOW TABLES").fetchall() == []
        server.server.may_run.set()
        waiting.join(30)
        assert len(admin.execute("SHOW TABLES").fetchall()) == 1


@pytest.mark.parametrize("binary", [False, True])
def test_returning_preserves_months_and_infinity(server: RunningServer, binary: bool) -> None:
    with connect(server) as client:
        client.execute("CREATE TABLE t (i INTERVAL, d DATE)")
        sql = b"INSERT INTO t VALUES ('1 month', 'infinity') RETURNING i, d"
        given = client.pgconn.exec_params(sql, [], result_format=int(binary))
        values = [given.get_value(0, column) for column in range(2)]
        binaries = [struct.pack("!qii", 0, 0, 1), struct.pack("!i", 2**31 - 1)]
        assert values == (binaries if binary else [b"1 mon", b"infinity"])
