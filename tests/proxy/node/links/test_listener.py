"""Unauthenticated connections are dropped without affecting cluster nodes."""

from __future__ import annotations

import socket
from contextlib import ExitStack, suppress

import pytest

from duckraft.proxy.address import Address
from duckraft.proxy.node.links import links
from duckraft.proxy.node.links.frames import Kind, frame
from duckraft.proxy.node.links.listener import PENDING_MAX
from duckraft.proxy.node.ports import free_ports, is_free

from .nodes import ANY_PORT, CREDENTIALS, TIMEOUT_S, identity


def call(address: Address) -> socket.socket:
    return socket.create_connection((address.host, address.port), TIMEOUT_S)


@pytest.mark.slow
def test_silent_connections_do_not_block_nodes() -> None:
    with (
        ExitStack() as strangers,
        links.Links(identity(1), CREDENTIALS) as node,
        links.Links(identity(2), CREDENTIALS) as other,
    ):
        node.serve("hello", lambda *_: [b"hello"])
        address = node.listen(ANY_PORT)
        silent = [strangers.enter_context(call(address)) for _ in range(PENDING_MAX + 20)]
        assert list(other.ask(str(address), "hello", b"", TIMEOUT_S)) == [b"hello"]
        assert silent[0].recv(1) == b""


@pytest.mark.parametrize("begin", [b"", frame(Kind.HELLO, b"{}")[:10]])
def test_a_slow_handshake_is_disconnected(begin: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(links, "_HANDSHAKE_TIMEOUT_S", 0.05)
    with links.Links(identity(1), CREDENTIALS) as node, call(node.listen(ANY_PORT)) as stranger:
        stranger.sendall(begin)
        with suppress(ConnectionResetError):  # As below, if the time is up before a busy machine has read it.
            assert stranger.recv(1) == b""


@pytest.mark.parametrize(
    ("sent", "message"),
    [
        (b"GET / HTTP/1.1\r\nHost: duck\r\n\r\n", "frame of 542393671 bytes"),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\x00", "the other node uses TLS"),
        (frame(Kind.HELLO, bytes(5000))[:12], "frame of 5000 bytes"),
        (frame(Kind.PING), "PING instead of HELLO"),
        (frame(Kind.HELLO, b"{}"), "malformed greeting"),
    ],
)
def test_an_unknown_peer_is_rejected_and_logged_once(
    sent: bytes, message: str, caplog: pytest.LogCaptureFixture
) -> None:
    with links.Links(identity(1), CREDENTIALS) as node:
        address = node.listen(ANY_PORT)
        for _ in range(3):
            with call(address) as stranger:
                stranger.sendall(sent)
                with suppress(ConnectionResetError):  # What was not read makes the system end it like this.
                    while stranger.recv(1000):
                        pass
    assert len([line for line in caplog.messages if message in line]) == 1


def test_a_name_may_have_only_an_ipv6_address(monkeypatch: pytest.MonkeyPatch) -> None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")
    resolve = socket.getaddrinfo
    monkeypatch.setattr(
        socket,
        "getaddrinfo",
        lambda host, *rest, **named: resolve("::1" if host == "localhost" else host, *rest, **named),
    )
    (port,) = free_ports(1, "localhost")
    assert is_free(port, "localhost")
    with links.Links(identity(1), CREDENTIALS) as node:
        assert node.listen(Address("localhost", port)) == Address("localhost", port)
        call(Address("::1", port)).close()
