"""The relays inject faults between a client and an echo server."""

from __future__ import annotations

import gc
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest

from tests.support.waiting import until

from .links import CLIENT, Links
from .network_faults import Fault

LATE_S = 0.1


class Echo(socketserver.BaseRequestHandler):
    """`Echo` sends back what it receives. `heard` collects the bytes of all connections."""

    heard = bytearray()

    def handle(self) -> None:
        """Serve one connection."""
        try:
            while data := self.request.recv(1 << 16):
                self.heard.extend(data)
                self.request.sendall(data)
        except OSError:
            pass


@pytest.fixture
def heard() -> bytearray:
    """Return the buffer of bytes that the server has received."""
    return bytearray()


@pytest.fixture
def links() -> Iterator[Links]:
    """Yield a `Links` without any relays."""
    with Links() as links:
        yield links


@pytest.fixture
def connect(links: Links, heard: bytearray) -> Iterator[Callable[[], socket.socket]]:
    """Yield a function that connects to the server "echo" through a relay."""
    handler = type("Handler", (Echo,), {"heard": heard})
    connections: list[socket.socket] = []
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        host, _, port = links.relay("echo", f"127.0.0.1:{server.server_address[1]}").rpartition(":")

        def connect() -> socket.socket:
            connections.append(socket.create_connection((host, int(port)), 30))
            return connections[-1]

        yield connect
        for connection in connections:
            connection.close()
        links.close()
        server.shutdown()
        thread.join()


Connect = Callable[[], socket.socket]


def receive(connection: socket.socket, size: int) -> bytes:
    """Receive exactly the given number of bytes."""
    data = b""
    while len(data) < size:
        more = connection.recv(size - len(data))
        assert more, data
        data += more
    return data


def stays_silent(connection: socket.socket) -> bool:
    """Return whether no data arrives for a while."""
    connection.settimeout(LATE_S)
    try:
        connection.recv(1)
    except TimeoutError:
        return True
    finally:
        connection.settimeout(30)
    return False


def test_data_and_eof_arrive_in_order(connect: Connect) -> None:
    data = bytes(range(256)) * 20_000
    connection = connect()

    def send() -> None:
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)

    sender = threading.Thread(target=send)
    sender.start()
    assert receive(connection, len(data)) == data
    assert connection.recv(1) == b""
    sender.join()


def test_stalled_data_is_delivered_when_the_partition_heals(
    links: Links, connect: Connect, heard: bytearray
) -> None:
    connection = connect()
    connection.sendall(b"one")
    assert receive(connection, 3) == b"one"
    links.cut("echo")
    connection.sendall(b"two")
    late = connect()
    late.sendall(b"three")
    assert stays_silent(connection)
    assert stays_silent(late)
    assert heard == b"one"
    links.heal()
    assert receive(connection, 3) == b"two"
    assert receive(late, 5) == b"three"


def test_one_direction_can_be_cut_alone(links: Links, connect: Connect, heard: bytearray) -> None:
    connection = connect()
    links.set_fault("echo", CLIENT, Fault(is_held=True))
    connection.sendall(b"heard, not answered")
    until(lambda: heard == b"heard, not answered")
    assert stays_silent(connection)


def test_delayed_bytes_arrive_late_and_complete(links: Links, connect: Connect) -> None:
    connection = connect()
    links.set_fault(CLIENT, "echo", Fault(delay_s=LATE_S))
    begun = time.monotonic()
    for _ in range(20):
        connection.sendall(b"x")
        time.sleep(0.001)
    assert receive(connection, 1) == b"x"
    assert time.monotonic() - begun >= LATE_S
    assert receive(connection, 19) == b"x" * 19


def test_bandwidth_is_limited(links: Links, connect: Connect) -> None:
    connection = connect()
    links.set_fault(CLIENT, "echo", Fault(bytes_per_s=1_000_000))
    begun = time.monotonic()
    connection.sendall(bytes(200_000))
    receive(connection, 200_000)
    connection.sendall(b"x")
    receive(connection, 1)
    assert time.monotonic() - begun >= 0.2


def test_terminate_resets_connections_and_still_accepts_new_ones(links: Links, connect: Connect) -> None:
    connection = connect()
    connection.sendall(b"one")
    assert receive(connection, 3) == b"one"
    links.terminate("echo", CLIENT)
    with pytest.raises(ConnectionResetError):
        connection.recv(1)
    again = connect()
    again.sendall(b"two")
    assert receive(again, 3) == b"two"


def test_an_answer_can_be_lost_after_its_request_has_arrived(
    links: Links, connect: Connect, heard: bytearray
) -> None:
    done = links.before(b"COMMIT", 2, links.terminate, source="echo")
    connection = connect()
    connection.sendall(b"COMMIT")
    assert receive(connection, 6) == b"COMMIT"
    connection.sendall(b"COMMIT")
    with pytest.raises(ConnectionResetError):
        connection.recv(6)
    assert done.wait(30)
    assert heard == b"COMMIT" * 2


def test_no_bytes_pass_after_a_triggered_partition(links: Links, connect: Connect, heard: bytearray) -> None:
    done = links.after(b"b", 1, links.cut)
    connection = connect()
    connection.sendall(b"abc")
    assert done.wait(30)
    until(lambda: heard == b"ab")
    assert stays_silent(connection)
    assert heard == b"ab"
    links.heal()
    assert receive(connection, 3) == b"abc"


def test_a_connection_is_reset_if_its_target_is_not_listening(links: Links) -> None:
    def reach(address: str) -> None:
        host, _, port = address.rpartition(":")
        with socket.create_connection((host, int(port)), 30) as connection:
            connection.recv(1)

    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        address = links.relay("nobody", f"127.0.0.1:{free.getsockname()[1]}")
        with pytest.raises(ConnectionResetError):
            reach(address)


def test_connections_accepted_during_shutdown_are_closed() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for _ in range(50):
            with Links() as links:
                host, _, port = links.relay("n1", f"127.0.0.1:{listener.getsockname()[1]}").rpartition(":")
                client = socket.create_connection((host, int(port)), timeout=30)
            with client, suppress(ConnectionResetError):
                assert client.recv(1) == b""
    gc.collect()  # What was left open warns now, and not in another test.
