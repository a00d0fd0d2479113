"""The guarantees common to all protocols are tested with one that echoes lines in upper case."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, Error
from duckraft.proxy.address import Address
from duckraft.proxy.connection import Connection
from duckraft.proxy.limits import Limits
from duckraft.proxy.server import Server
from tests.proxy.server_thread import serving
from tests.support.waiting import until


class UppercaseConnection(Connection[bytes]):
    """This protocol echoes lines in upper case. `wait` blocks on the event `go`, `big` sends a lot, `bad` is invalid.

    The response to `known` is long, and needs no worker.
    """

    protocol = "shouting"
    answers_after_eof = True
    waits = threading.Event()
    go = threading.Event()

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        self._rest = b""

    def parse(self, data: bytes) -> Iterable[bytes]:
        *lines, self._rest = (self._rest + data).split(b"\n")
        if b"bad" in lines:
            raise DataError("bad line")
        return lines

    def try_fast_path(self, data: bytes) -> bytes | None:
        return b"x" * 1_000_000 if data == b"known\n" else None

    def handle(self, message: bytes) -> None:
        if message == b"wait":
            UppercaseConnection.waits.set()
            UppercaseConnection.go.wait(30)
        if message == b"big":
            for _ in range(200):
                self.send(b"x" * 100_000)
        if message == b"fail":
            raise RuntimeError("a bug")
        if message == b"two":
            message += self.receive()
        self.send(message.upper() + b"\n")

    def refuse(self, error: Error) -> None:
        self.send(f"{error.sqlstate} {error}\n".encode())


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=1) as database:
        yield database


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=30)


def read_all(client: socket.socket) -> bytes:
    pieces = []
    while piece := client.recv(1 << 20):
        pieces.append(piece)
    return b"".join(pieces)


def fill(client: socket.socket, line: bytes) -> int:
    """Send a line repeatedly until the socket blocks, and return the number of bytes sent."""
    sent = 0
    client.settimeout(0.2)
    with suppress(TimeoutError):
        while True:
            sent += client.send(line[sent % len(line) :])
    client.settimeout(30)
    return sent


def test_messages_are_answered_in_order_even_after_a_half_close(database: Database) -> None:
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"one\ntwo\nthree\nfour\n")
        client.shutdown(socket.SHUT_WR)
        assert read_all(client) == b"ONE\nTWOTHREE\nFOUR\n"


def test_invalid_input_closes_the_connection_after_earlier_responses(database: Database) -> None:
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"one\n")
        assert client.recv(100) == b"ONE\n"
        client.sendall(b"bad\n")
        assert read_all(client) == b"22000 bad line\n"


def test_a_slow_reader_gets_everything_and_applies_backpressure(database: Database) -> None:
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"big\n")
        client.shutdown(socket.SHUT_WR)
        first = client.recv(10)
        (connection,) = running.server.connections
        assert connection.is_busy
        assert len(first + read_all(client)) == 200 * 100_000 + 4


def test_backpressure_applies_to_cached_responses(database: Database) -> None:
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"a\n")
        assert client.recv(100) == b"A\n"
        (connection,) = running.server.connections
        for _ in range(30):
            come = connection.listening.received_bytes
            client.sendall(b"known\n")
            until(lambda: connection.listening.received_bytes > come or connection.is_busy)  # noqa: B023
        assert connection.transport is not None
        assert connection.transport.get_write_buffer_size() < 10_000_000


def test_buffering_of_pipelined_input_is_bounded(database: Database) -> None:
    limits = Limits(inbox_bytes=100_000)
    UppercaseConnection.go.clear()
    UppercaseConnection.waits.clear()
    with serving(database, UppercaseConnection, limits=limits) as running, connect(running.port) as client:
        client.sendall(b"wait\n")
        assert UppercaseConnection.waits.wait(30)
        line = b"x" * 9_999 + b"\n"
        sent = fill(client, line)
        (connection,) = running.server.connections
        assert sum(len(one) for one in connection._inbox if isinstance(one, bytes)) < 2_000_000
        UppercaseConnection.go.set()
        sender = threading.Thread(target=client.sendall, args=(line[sent % len(line) :],))
        sender.start()
        expected = b"WAIT\n" + line.upper() * (sent // len(line) + 1)
        answer = b""
        while len(answer) < len(expected):
            answer += client.recv(1 << 20)
        sender.join()
        assert answer == expected


def test_a_client_over_the_connection_limit_gets_an_error(database: Database) -> None:
    with (
        serving(database, UppercaseConnection, limits=Limits(connections=1)) as running,
        connect(running.port) as first,
    ):
        first.sendall(b"a\n")
        assert first.recv(100) == b"A\n"
        with connect(running.port) as second:
            assert read_all(second).startswith(b"53300 too many clients")


def test_a_login_timeout_sends_an_error_and_disconnects(database: Database) -> None:
    with (
        serving(database, UppercaseConnection, limits=Limits(login_timeout_s=0.05)) as running,
        connect(running.port) as client,
    ):
        assert read_all(client) == b"08006 authentication timed out\n"


def test_shutdown_waits_for_running_work_and_notifies_idle_clients(database: Database) -> None:
    UppercaseConnection.go.clear()
    UppercaseConnection.waits.clear()
    with (
        serving(database, UppercaseConnection) as running,
        connect(running.port) as busy,
        connect(running.port) as idle,
    ):
        idle.sendall(b"a\n")
        assert idle.recv(100) == b"A\n"
        busy.sendall(b"wait\n")
        assert UppercaseConnection.waits.wait(30)
        stopping = threading.Thread(target=running.stop)
        stopping.start()
        assert read_all(idle).startswith(b"57P01 ")
        UppercaseConnection.go.set()
        assert read_all(busy).startswith(b"WAIT\n57P01 ")
        stopping.join()
        with pytest.raises(ConnectionRefusedError):
            connect(running.port)


def test_a_unix_socket_works_and_is_gone_afterwards(database: Database, tmp_path: Path) -> None:
    path = tmp_path / "socket"
    with (
        serving(database, UppercaseConnection, Address(path=str(path))),
        socket.socket(socket.AF_UNIX) as client,
    ):
        client.connect(str(path))
        client.sendall(b"a\n")
        assert client.recv(100) == b"A\n"
    assert not path.exists()


def test_a_client_that_does_not_read_does_not_block_shutdown(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("duckraft.proxy.server.SWEEP_S", 0.05)
    with (
        serving(database, UppercaseConnection, limits=Limits(drain_timeout_s=0)) as running,
        connect(running.port) as client,
    ):
        client.sendall(b"big\n")
        assert client.recv(10)
        running.stop()
        assert not running.server.connections


def test_a_client_that_does_not_read_can_be_disconnected(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("duckraft.proxy.connection._CLOSE_TIMEOUT_S", 0.05)
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"big\n")
        assert client.recv(10)
        (connection,) = running.server.connections
        connection.terminate()
        until(lambda: not running.server.connections)


def test_a_bug_in_a_protocol_ends_the_session_of_its_client(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    told: list[str] = []
    monkeypatch.setattr(threading, "excepthook", lambda about: told.append(str(about.exc_value)))
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"a\n")
        assert client.recv(100) == b"A\n"
        (connection,) = running.server.connections
        session = connection.session
        client.sendall(b"fail\n")
        assert client.recv(100) == b""
        until(lambda: session.closed)
    assert told == ["a bug"]


def test_a_dead_client_host_is_detected(database: Database) -> None:
    with serving(database, UppercaseConnection) as running, connect(running.port) as client:
        client.sendall(b"a\n")
        assert client.recv(100) == b"A\n"
        (connection,) = running.server.connections
        assert connection.transport is not None
        there = connection.transport.get_extra_info("socket")
        assert there.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
