"""Quack runs over HTTP, with rules for unencrypted connections."""

from __future__ import annotations

import http.client
import socket
import ssl
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from duckraft.engine.session import Session
from duckraft.proxy.address import Address
from duckraft.proxy.limits import Limits
from duckraft.proxy.quack import connection, wire
from duckraft.proxy.quack.connection import QuackConnection
from duckraft.proxy.tls import server_context
from tests.proxy.certificates import make_certificate
from tests.proxy.quack.client import TIMEOUT_S, Client, RefusedError, post
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until


def _http(port: int) -> closing[http.client.HTTPConnection]:
    return closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S))


def _asked(
    one: http.client.HTTPConnection, *request: object, **more: object
) -> tuple[int, bytes, str | None]:
    one.request(*request, **more)
    response = one.getresponse()
    return response.status, response.read(), response.getheader("Access-Control-Allow-Origin")


def test_one_socket_carries_many_requests_of_any_framing(client: Client) -> None:
    body = client.encoded(wire.PrepareRequest(f"SELECT length('{'x' * 300_000}') AS n"))
    with _http(client.port) as one:
        assert b"ATTACH" in _asked(one, "GET", "/")[1]
        first = one.sock
        assert _asked(one, "GET", "/quack")[0] == 404
        whole = _asked(one, "POST", "/quack", body, {"Expect": "100-continue"})
        assert whole == _asked(one, "POST", "/quack", iter([body[:5], body[5:]]))
        assert wire.decode_response(whole[1], 3).chunks[0].batch.to_pylist() == [{"c0": 300_000}]
        assert one.sock is first


@pytest.mark.slow
@pytest.mark.parametrize("body", [b"", b"\x1f\x8b", b"\x01\x00\x05\x03\x00\x00\xff\xff\xff\xff"])
def test_an_invalid_message_gets_an_error_that_every_client_can_decode(client: Client, body: bytes) -> None:
    assert "08P01" in wire.decode_response(post(client.port, body), 1).message
    with pytest.raises(RefusedError, match="08P01"):
        client._decoded(post(client.port, client.encoded(wire.PrepareRequest("SELECT 1"))[:-1]))
    assert client("SELECT 1") == [(1,)]


def test_invalid_http_gets_an_error_response(client: Client) -> None:
    with socket.create_connection(("127.0.0.1", client.port), TIMEOUT_S) as one, one.makefile("rb") as lines:
        one.sendall(b"SELECT 1;\r\n\r\n")
        assert lines.read().startswith(b"HTTP/1.1 400")


def test_large_bodies_need_a_session_and_are_limited(session: Session) -> None:
    with serving(session.database, QuackConnection, limits=Limits(message_bytes=1 << 20)) as running:
        with pytest.raises(RefusedError, match="exceeds the limit of 65536"):
            Client(running.port, "x" * (4 << 20))
        with pytest.raises(RefusedError, match="exceeds the limit of 1048576"):
            Client(running.port)(f"SELECT '{'x' * (4 << 20)}'")


def test_browsers_are_accepted_only_when_users_exist(running: RunningServer, session: Session) -> None:
    body, origin = wire.encode(wire.ConnectionRequest("ada:secret", "", "", 3, 3), 3), {"Origin": "null"}
    with _http(running.port) as one:
        assert _asked(one, "POST", "/quack", body, origin)[::2] == (403, None)
        assert _asked(one, "HEAD", "/", None, origin) == (403, b"", None)
        session.execute("CREATE USER ada PASSWORD 'secret'")
        assert _asked(one, "OPTIONS", "/quack", None, origin) == (204, b"", "*")
        assert _asked(one, "POST", "/quack", body, origin)[::2] == (200, "*")


@pytest.mark.slow
@pytest.mark.parametrize("is_required", [False, True])
def test_tls_is_on_the_same_port(
    session: Session, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_required: bool
) -> None:
    certificate, key = make_certificate(tmp_path)
    session.execute("CREATE USER ada PASSWORD 'secret'")
    tls = server_context(certificate, key)
    with serving(session.database, QuackConnection, tls=tls, requires_tls=is_required) as running:
        if not is_required:
            assert Client(running.port, "ada:secret")("SELECT 1") == [(1,)]
            monkeypatch.setattr(connection, "is_loopback", lambda _: False)
        with pytest.raises(RefusedError, match="encrypted"):
            Client(running.port, "ada:secret")
        client = Client(running.port, "ada:secret", tls=ssl.create_default_context(cafile=certificate))
        assert client(f"SELECT length('{'x' * 300_000}') FROM range(100000)") == [(300_000,)] * 100_000


@pytest.mark.slow
def test_data_sent_right_after_the_handshake_stays_in_order(session: Session, tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    trusting = ssl.create_default_context(cafile=certificate)
    with serving(session.database, QuackConnection, tls=server_context(certificate, key)) as running:
        for _ in range(50):
            assert b"08P01" in post(running.port, bytes(300_000), trusting)


def test_a_server_without_a_certificate_hangs_up_on_tls(running: RunningServer) -> None:
    with pytest.raises((ssl.SSLError, ConnectionError)):
        Client(running.port, tls=ssl.create_default_context())


def test_a_unix_socket_is_private(session: Session, tmp_path_factory: pytest.TempPathFactory) -> None:
    path = tmp_path_factory.mktemp("q") / "s"
    with (
        serving(session.database, QuackConnection, Address(path=str(path)), requires_tls=True),
        _http(0) as one,
    ):
        one.sock = socket.socket(socket.AF_UNIX)
        one.sock.connect(str(path))
        body = _asked(one, "POST", "/quack", wire.encode(wire.ConnectionRequest("none", "", "", 3, 3), 3))[1]
        assert wire.decode_response(body, 3).version == 3
    assert not path.exists()


def test_silent_sockets_are_evicted_and_not_awaited(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Limits, "quack_sockets", 3)
    with serving(session.database, QuackConnection) as running, ExitStack() as held:
        address = ("127.0.0.1", running.port)
        silent = [held.enter_context(socket.create_connection(address, TIMEOUT_S)) for _ in range(3)]
        until(
            lambda: len(running.server.shared["quack"].limit.sockets) == 3 if running.server.shared else False
        )
        assert Client(running.port)("SELECT 1") == [(1,)]
        assert silent[0].recv(1) == b""
        running.stop()
        assert silent[2].recv(1) == b""


@pytest.mark.parametrize("sent", [b"", b"POST /quack HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n"])
def test_a_stalled_first_request_meets_the_login_timeout(session: Session, sent: bytes) -> None:
    with (
        serving(session.database, QuackConnection, limits=Limits(login_timeout_s=0.2)) as running,
        socket.create_connection(("127.0.0.1", running.port), TIMEOUT_S) as one,
    ):
        one.sendall(sent)
        assert one.recv(1) == b""
