"""Server behaviour is independent of the client protocol."""

from __future__ import annotations

import asyncio
import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.proxy.address import Address
from duckraft.proxy.client import connect_remote
from duckraft.proxy.connection import Connection
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.proxy.server import SUPERUSER_SLOTS
from duckraft.proxy.tls import server_context
from tests.proxy.certificates import make_certificate
from tests.proxy.postgres.frames import SSL_REQUEST, startup
from tests.proxy.server_thread import ANY_PORT, RunningServer, serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.mark.not_slow
def test_the_first_client_triggers_the_listeners_warmup() -> None:
    done: queue.SimpleQueue[str] = queue.SimpleQueue()
    with Database.open(shards=1) as database, serving(database, LinesConnection) as running:
        listening = running.server.listen(LinesConnection, ANY_PORT, lambda: done.put("ready"))
        address = asyncio.run_coroutine_threadsafe(listening, running.server.loop).result(60)
        assert done.empty()
        for _ in range(2):
            with socket.create_connection((address.host, address.port)) as client:
                assert client.recv(1)
        assert done.get(timeout=60) == "ready"
    assert done.empty()


@pytest.mark.parametrize(
    ("protocol", "said"), [(LinesConnection, b'{"starttls":true}\n'), (PostgresConnection, SSL_REQUEST)]
)
def test_nothing_is_read_between_tls_negotiation_and_the_handshake(
    database: Database, tmp_path: Path, protocol: type[Connection[Any]], said: bytes
) -> None:
    tls = server_context(*make_certificate(tmp_path))
    with (
        serving(database, protocol, tls=tls) as running,
        socket.create_connection(("127.0.0.1", running.port)),
    ):
        until(lambda: running.server.connections)
        (connection,) = running.server.connections

        async def agree() -> bool:
            connection.data_received(said)
            assert connection.transport is not None
            return connection.transport.is_reading()

        assert not asyncio.run_coroutine_threadsafe(agree(), running.server.loop).result(60)


# Users that are gone.

LONG = "SELECT count(*) FROM range(10000000) a, range(10000000) b WHERE a.range + b.range = 7"


@pytest.fixture
def database() -> Iterator[Database]:
    """Provide a database with a user `bob`, who has a table."""
    with Database.open(shards=1) as database, database.session() as session:
        for sql in ("CREATE USER ada SUPERUSER PASSWORD 'a'", "CREATE USER bob PASSWORD 'b'", TABLE, GRANT):
            session.execute(sql)
        yield database


TABLE, GRANT = "CREATE TABLE t (id INTEGER PRIMARY KEY)", "GRANT SELECT, INSERT ON t TO bob"


def postgres(running: RunningServer, user: str = "bob") -> psycopg.Connection[Any]:
    return psycopg.connect(
        f"host=127.0.0.1 port={running.port} user={user} password={user[0]} dbname=duckraft sslmode=disable",
        autocommit=True,
    )


@pytest.mark.parametrize("how", ["DROP USER bob", "ALTER USER bob NOLOGIN", "ALTER USER bob RENAME TO rob"])
def test_a_dropped_user_is_disconnected(database: Database, how: str) -> None:
    with (
        serving(database, PostgresConnection) as running,
        closing(postgres(running)) as client,  # To leave it by `with` would commit, which it can't.
        database.session() as own,
        postgres(running, "ada") as other,
    ):
        client.execute("BEGIN")
        client.execute("INSERT INTO t VALUES (1)")
        own.execute(how)
        with pytest.raises(psycopg.OperationalError) as raised:
            client.execute("SELECT 1")
        assert raised.value.sqlstate in (
            "57P01",
            "28000",
        )  # The second if it comes before the server hangs up.
        until(lambda: len(running.server.connections) == 1)
        other.execute("INSERT INTO t VALUES (1)")  # Nobody has a lock any more.
        assert other.execute("FROM t").fetchall() == [(1,)]


WAYS: dict[str, Callable[[psycopg.Connection[Any]], object]] = {
    "range": lambda client: client.execute(LONG),
    "lock": lambda client: client.execute("SELECT pg_advisory_lock(7)"),
    "rows": lambda client: list(client.cursor().stream("SELECT * FROM range(1000000000) rows")),
    "copy": lambda client: copy_without_end(client),
}
"""What a user may be in the midst of, by a word that only this statement has."""
copying = threading.Event()


def copy_without_end(client: psycopg.Connection[Any]) -> None:
    with client.cursor().copy("COPY t FROM STDIN") as copy:
        for number in range(1_000_000_000):
            copy.write_row([number])
            if number == 100_000:
                copying.set()


@pytest.mark.not_slow
@pytest.mark.parametrize("way", WAYS)
def test_dropping_a_user_ends_its_statements(database: Database, way: str) -> None:
    with (
        serving(database, PostgresConnection) as running,
        closing(postgres(running)) as client,  # To leave it by `with` would commit, which it can't.
        database.session() as own,
    ):
        own.execute("SELECT pg_advisory_lock(7)")
        raised: list[psycopg.Error] = []
        copying.clear()

        def run() -> None:
            try:
                WAYS[way](client)
            except psycopg.Error as error:
                raised.append(error)

        thread = threading.Thread(target=run)
        thread.start()
        members = database.gateway.sessions.members
        until(lambda: copying.is_set() or any(way in one.statement and one.is_running for one in members()))
        own.execute("DROP USER bob")
        thread.join(60)
        (error,) = raised
        # A statement that has just begun is refused; who sends rows may not come to read why it must stop.
        assert isinstance(error, psycopg.OperationalError)
        assert error.sqlstate in (None, "57P01", "28000")
        until(lambda: not running.server.connections)
        assert own.execute("SELECT count(*) FROM t").fetchall() == [(0,)]


@pytest.mark.not_slow
def test_a_line_protocol_client_is_disconnected_before_its_first_statement(database: Database) -> None:
    with serving(database, LinesConnection) as running, database.session() as own:
        url = f"duckraft://bob:b@127.0.0.1:{running.port}?sslmode=disable"
        with connect_remote(url) as remote, remote.session() as session:
            own.execute("DROP USER bob")
            own.execute("CREATE USER bob PASSWORD 'b'")
            until(lambda: not running.server.connections)
            with pytest.raises(OperationalError):
                session.execute("SELECT 1")


# Sockets that never log in.

FULL = Limits(connections=2)
STARTUP = startup(user="bob", database="duckraft")
"""Bob's, who then says nothing about his password."""


def linger(running: RunningServer, said: bytes, count: int) -> list[socket.socket]:
    """Connect clients that send this data and then stay silent."""
    found = []
    for _ in range(count):
        client = socket.create_connection(("127.0.0.1", running.port))
        client.sendall(said)
        found.append(client)
    return found


@pytest.mark.parametrize("said", [b"", STARTUP[:3], STARTUP])
def test_unauthenticated_connections_do_not_block_logins(database: Database, said: bytes) -> None:
    with serving(database, PostgresConnection, limits=FULL) as running, ExitStack() as open_ones:
        for client in linger(running, said, 150):
            open_ones.enter_context(client)
        until(lambda: running.server.listener_states[0].accepted == 150)
        first, _ = (open_ones.enter_context(postgres(running)) for _ in range(2))
        assert first.execute("SELECT 1").fetchone() == (1,)
        with pytest.raises(psycopg.OperationalError, match="too many clients already"):
            postgres(running)
        until(lambda: running.server.workers.count - running.server.workers.idle <= 2)  # No thread waits.
        for _ in range(SUPERUSER_SLOTS):
            open_ones.enter_context(postgres(running, "ada"))
        with pytest.raises(psycopg.OperationalError, match="too many clients already"):
            postgres(running, "ada")
        first.close()
        until(lambda: can_log_in(running))


def can_log_in(running: RunningServer) -> bool:
    with suppress(psycopg.OperationalError), postgres(running, "ada"):
        return True
    return False


@pytest.mark.parametrize(
    "said", [b"", b'{"login": {"user": "bob"', b'{"login": {"user": "bob", "scram": "n,,n=,r=a"}}\n']
)
def test_unauthenticated_line_protocol_connections_do_not_block_logins(
    database: Database, said: bytes
) -> None:
    with serving(database, LinesConnection, limits=FULL) as running, ExitStack() as open_ones:
        for client in linger(running, said, 150):
            open_ones.enter_context(client)
        until(lambda: running.server.listener_states[0].accepted == 150)
        url = f"duckraft://bob:b@127.0.0.1:{running.port}?sslmode=disable"
        for _ in range(2):
            remote = open_ones.enter_context(connect_remote(url))
            assert open_ones.enter_context(remote.session()).execute("SELECT 1").fetchall() == [(1,)]
        with pytest.raises(OperationalError, match="too many clients already"), connect_remote(url) as remote:
            remote.session()


def test_a_silent_connection_is_evicted_on_a_server_without_users() -> None:
    limits = Limits(connections=1, login_timeout_s=0.05)
    with Database.open(shards=1) as database, serving(database, LinesConnection, limits=limits) as running:
        (silent,) = linger(running, b"", 1)
        url = f"duckraft://127.0.0.1:{running.port}?sslmode=disable"
        with silent:
            until(lambda: answers(url))


def answers(url: str) -> bool:
    with suppress(OperationalError), connect_remote(url) as remote, remote.session() as session:
        return session.execute("SELECT 1").fetchall() == [(1,)]
    return False


def test_traffic_does_not_extend_the_login_timeout(database: Database, tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    options = {"limits": Limits(login_timeout_s=0.5), "tls": server_context(certificate, key)}
    with serving(database, PostgresConnection, **options) as running:
        silent, asks, begins = linger(running, b"", 1) + linger(running, SSL_REQUEST, 2)
        with silent, asks, begins:
            assert begins.recv(1) == b"S"
            begins.sendall(b"\x16\x03\x01\x02\x00\x01")  # The beginning of a handshake.
            for byte in STARTUP * 10:
                with suppress(OSError):
                    silent.sendall(bytes([byte]))
                if not running.server.connections:
                    break
                time.sleep(0.01)
            until(lambda: not running.server.connections)


def test_the_unix_socket_of_a_live_server_is_not_taken_over(tmp_path: Path) -> None:
    address = Address(path=str(tmp_path / "s"))
    with Database.open(shards=1) as database, serving(database, LinesConnection, address) as running:
        listening = running.server.listen(LinesConnection, address)
        with pytest.raises(OperationalError, match="already in use"):
            asyncio.run_coroutine_threadsafe(listening, running.server.loop).result(60)
