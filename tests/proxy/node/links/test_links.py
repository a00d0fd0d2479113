"""Nodes communicate over real sockets, with and without TLS."""

from __future__ import annotations

import asyncio
import queue
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from duckraft.engine.errors import (
    Error,
    InternalError,
    OperationalError,
    ProgrammingError,
    SerializationError,
)
from duckraft.proxy.address import Address
from duckraft.proxy.node.links.connector import Connected, Connector
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity, NodeTls
from duckraft.proxy.node.links.link import Link
from duckraft.proxy.node.links.links import Links
from duckraft.proxy.node.links.services import Peer
from tests.proxy.certificates import make_certificate
from tests.support.waiting import until

from .nodes import ANY_PORT, CREDENTIALS, TIMEOUT_S, connected_nodes, identity

Inbox = queue.SimpleQueue[tuple[int, bytes]]


@pytest.fixture(params=["plain", "encrypted"])
def credentials(request: pytest.FixtureRequest, tmp_path: Path) -> Credentials:
    if request.param == "plain":
        return CREDENTIALS
    certificate, key = make_certificate(tmp_path)
    return Credentials(CREDENTIALS.secret, NodeTls(certificate, key, authority=certificate))


def inbox_of(node: Links, channel: int) -> Inbox:
    """Return a queue that receives a channel's messages."""
    inbox: Inbox = queue.SimpleQueue()
    node.on_message(channel, lambda sender, payload: inbox.put((sender, payload)))
    return inbox


def echo(peer: Peer, argument: bytes, sock: socket.socket) -> None:
    """Echo the argument, and then all input."""
    with sock:
        sock.sendall(argument)
        while data := sock.recv(1000):
            sock.sendall(data)


def error_of(node: Links, number: int) -> str:
    """Wait for a node's connection error, and return it."""
    until(lambda: any(state.number == number and state.failure for state in node.states()), "a failure")
    return next(state.failure or "" for state in node.states() if state.number == number)


# Messages.


@pytest.mark.slow
def test_messages_of_any_length_arrive_with_their_sender(credentials: Credentials) -> None:
    with connected_nodes(3, credentials) as nodes:
        inbox = inbox_of(nodes[2], 7)
        payloads = [b"", b"x", b"y" * 20_000, bytes(range(256)) * 40_000]
        for payload in payloads:
            nodes[0].send(3, 7, payload)
            nodes[1].send(3, 7, payload)
        arrived = [inbox.get(timeout=TIMEOUT_S) for _ in range(8)]
        assert sorted(arrived) == sorted((sender, payload) for sender in (1, 2) for payload in payloads)


@pytest.mark.slow
def test_a_short_message_does_not_wait_behind_long_ones() -> None:
    with connected_nodes(waiting_bytes_max=1 << 30) as nodes:
        inbox = inbox_of(nodes[1], 1)
        long = bytes(20 << 20)
        for _ in range(10):
            nodes[0].send(2, 1, long)
        nodes[0].send(2, 1, b"short")
        arrived = [len(inbox.get(timeout=TIMEOUT_S)[1]) for _ in range(11)]
        assert arrived.index(5) < 5


@pytest.mark.slow
def test_messages_in_order_do_not_overtake_long_ones() -> None:
    with connected_nodes(waiting_bytes_max=1 << 30) as nodes:
        inbox = inbox_of(nodes[1], 1)
        for _ in range(10):
            nodes[0].send(2, 1, bytes(4 << 20), in_order=True)
            nodes[0].send(2, 1, b"short", in_order=True)
        assert [len(inbox.get(timeout=TIMEOUT_S)[1]) for _ in range(20)] == [4 << 20, 5] * 10


def test_many_threads_can_send_at_once() -> None:
    with connected_nodes() as nodes:
        inbox = inbox_of(nodes[1], 1)

        def send(thread: int) -> None:
            for number in range(500):
                nodes[0].send(2, 1, b"%d %d" % (thread, number) + b"." * (number * 7 % 3000))

        threads = [threading.Thread(target=send, args=(thread,)) for thread in range(4)]
        for thread in threads:
            thread.start()
        arrived = {inbox.get(timeout=TIMEOUT_S)[1].rstrip(b".") for _ in range(2000)}
        assert len(arrived) == 2000
        for thread in threads:
            thread.join()


def test_an_undeliverable_message_is_dropped() -> None:
    with Links(identity(1), CREDENTIALS) as node:
        node.send(2, 1, b"to nobody")
        node.learn(2, "127.0.0.1:1")
        node.send(2, 1, b"to nobody who answers")
        (state,) = node.states()
        assert (state.is_connected, state.dropped) == (False, 1)
        assert "127.0.0.1:1: Connection refused" in error_of(node, 2)
        assert node.last_heard_s(2) is None


def test_messages_for_a_node_that_does_not_read_are_bounded() -> None:
    release = threading.Event()
    with connected_nodes(waiting_bytes_max=1 << 20) as nodes:
        nodes[1].on_message(1, lambda *_: release.wait(TIMEOUT_S))
        nodes[0].send(2, 1, b"hold on")
        begin = time.monotonic()
        for _ in range(300):
            nodes[0].send(2, 2, bytes(1 << 18))
            nodes[0].send(2, 2, bytes(1 << 14))
        (state,) = nodes[0].states()
        release.set()
        assert time.monotonic() - begin < TIMEOUT_S / 2
        assert state.dropped > 100


def test_a_handler_that_fails_loses_its_message_only(caplog: pytest.LogCaptureFixture) -> None:
    with connected_nodes() as nodes:
        inbox = inbox_of(nodes[1], 1)
        nodes[1].on_message(2, lambda *_: 1 // 0)
        nodes[0].send(2, 2, b"")
        nodes[0].send(2, 1, b"next")
        assert inbox.get(timeout=TIMEOUT_S) == (1, b"next")
    assert "could not handle a message from node n1 on channel 2" in caplog.text


# Coming and going.


def test_a_restarted_node_is_reconnected() -> None:
    with connected_nodes() as nodes:
        address = nodes[0].states()[0].address
        nodes[1].close()
        error_of(nodes[0], 2)
        with Links(identity(2), CREDENTIALS) as again:
            inbox = inbox_of(again, 1)
            again.listen(Address.parse(address))
            until(lambda: nodes[0].states()[0].is_connected, "connecting again")
            nodes[0].send(2, 1, b"welcome back")
            assert inbox.get(timeout=TIMEOUT_S) == (1, b"welcome back")


def test_a_node_that_has_moved_is_found() -> None:
    with connected_nodes() as nodes:
        nodes[1].close()
        with Links(identity(2), CREDENTIALS) as moved:
            nodes[0].learn(2, str(moved.listen(ANY_PORT)))
            until(lambda: nodes[0].states()[0].is_connected, "connecting again")


def test_a_node_that_was_forgotten_gets_nothing_and_its_name_is_free() -> None:
    with connected_nodes() as nodes:
        nodes[0].forget(2)
        nodes[0].send(2, 1, b"")
        assert nodes[0].states() == []
        with pytest.raises(OperationalError, match="the address of node 2 is not known"):
            nodes[0].ask(2, "anything", b"", TIMEOUT_S)


@pytest.mark.slow
def test_pings_show_that_a_node_is_alive(credentials: Credentials) -> None:
    with connected_nodes(2, credentials) as nodes:
        until(lambda: nodes[0].last_heard_s(2) is not None, "a sign of life")
        first = nodes[0].last_heard_s(2)
        assert first is not None
        until(lambda: (nodes[0].last_heard_s(2) or 0) > first, "another sign of life")


@pytest.mark.slow
def test_an_active_node_is_not_pinged(monkeypatch: pytest.MonkeyPatch) -> None:
    pinged: list[int] = []
    monkeypatch.setattr(Link, "ping", lambda link: pinged.append(link.number))

    def speak() -> bool:
        nodes[1].send(1, 1, b"")
        return pinged.count(1) > 2

    with connected_nodes(silence_s=6.0) as nodes:
        until(speak, "pings to the node that says nothing")
    assert pinged.count(2) < pinged.count(1)


def test_waiters_are_notified_when_a_node_goes_silent(credentials: Credentials) -> None:
    silent, release = threading.Event(), threading.Event()

    def fall_silent(*_: object) -> None:
        silent.set()
        release.wait(TIMEOUT_S)

    with connected_nodes(2, credentials, silence_s=0.5) as nodes:
        nodes[1].serve_sockets("echo", echo)
        nodes[1].on_message(1, fall_silent)
        with nodes[0].open_socket(2, "echo", b"!", TIMEOUT_S) as sock:
            assert sock.recv(1) == b"!"
            nodes[0].send(2, 1, b"")
            silent.wait(TIMEOUT_S)
            sock.settimeout(TIMEOUT_S)
            assert sock.recv(1) == b""
            assert "no data received for 0.5 s" in error_of(nodes[0], 2)
            release.set()
        until(lambda: nodes[0].states()[0].is_connected, "connecting again")


# Requests.


def test_a_response_keeps_its_chunk_boundaries(credentials: Credentials) -> None:
    def count(peer: Peer, request: bytes) -> Iterator[bytes]:
        assert peer.node == identity(1)
        for number in range(int(request)):
            yield b"%d" % number * number

    with connected_nodes(2, credentials) as nodes:
        nodes[1].serve("count", count)
        nodes[1].serve("length", lambda _, request: [b"%d" % len(request)])
        answer = list(nodes[0].ask(2, "count", b"200", TIMEOUT_S))
        assert answer == [b"%d" % number * number for number in range(200)]
        assert list(nodes[0].ask(2, "count", b"0", TIMEOUT_S)) == []
        assert list(nodes[0].ask(2, "length", bytes(3 << 20), TIMEOUT_S)) == [b"3145728"]


def test_a_remote_error_is_raised_in_the_caller() -> None:
    def refuse(peer: Peer, request: bytes) -> Iterator[bytes]:
        yield b"first"
        raise SerializationError("too late", hint="Again.", outcome_known=False)

    with connected_nodes() as nodes:
        nodes[1].serve("refuse", refuse)
        answer = nodes[0].ask(2, "refuse", b"", TIMEOUT_S)
        assert next(answer) == b"first"
        with pytest.raises(SerializationError, match="too late") as raised:
            next(answer)
        told = raised.value
        assert (told.sqlstate, told.hint, told.retryable, told.outcome_known) == (
            "40001",
            "Again.",
            True,
            False,
        )
        assert list(answer) == []


def test_a_remote_bug_is_reported_and_logged(caplog: pytest.LogCaptureFixture) -> None:
    with connected_nodes() as nodes:
        nodes[1].serve("divide", lambda *_: [bytes(1 // 0)])
        with pytest.raises(InternalError, match="ZeroDivisionError"):
            list(nodes[0].ask(2, "divide", b"", TIMEOUT_S))
    assert "Traceback" in caplog.text


def test_an_abandoned_response_stops_its_producer() -> None:
    ended = threading.Event()

    def endless(peer: Peer, request: bytes) -> Iterator[bytes]:
        try:
            while True:
                yield bytes(1 << 20)
        finally:
            ended.set()

    with connected_nodes() as nodes:
        nodes[1].serve("endless", endless)
        answer = nodes[0].ask(2, "endless", b"", TIMEOUT_S)
        assert len(next(answer)) == 1 << 20
        answer.close()
        assert ended.wait(TIMEOUT_S)


def test_a_slow_response_times_out() -> None:
    release = threading.Event()
    with connected_nodes() as nodes:
        nodes[1].serve("wait", lambda *_: [b""] if release.wait(TIMEOUT_S) else [])

        def ask() -> OperationalError:
            with pytest.raises(OperationalError, match="timed out") as raised:
                list(nodes[0].ask(2, "wait", b"", 0.05))
            return raised.value

        while (error := ask()).sqlstate == "08001":
            pass  # On a busy machine it may take as long to connect.
        release.set()
        assert (error.sqlstate, error.outcome_known) == ("08006", False)
        assert "timed out" in error.message


def test_an_unknown_request_is_rejected() -> None:
    with (
        connected_nodes() as nodes,
        pytest.raises(ProgrammingError, match='does not support the request "dance"'),
    ):
        nodes[0].ask(2, "dance", b"", TIMEOUT_S)


def test_an_unreachable_node_gives_a_retryable_error() -> None:
    with Links(identity(1), CREDENTIALS) as node, pytest.raises(OperationalError) as raised:
        node.ask("127.0.0.1:1", "anything", b"", TIMEOUT_S)
    assert (raised.value.sqlstate, raised.value.retryable) == ("08001", True)


@pytest.mark.slow
def test_a_busy_but_live_node_is_awaited(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy node is slow to set up TLS, and retries would add to its load."""
    greet = Connector.accept

    async def greet_late(*arguments: object) -> Connected:
        await asyncio.sleep(0.8)
        return await greet(*arguments)

    with connected_nodes() as nodes:
        nodes[1].serve_sockets("echo", echo)
        monkeypatch.setattr(Connector, "accept", greet_late)
        nodes[0].open_socket(2, "echo", b"", 0.4).close()


# Sockets.


def test_a_long_request_timeout_does_not_extend_the_connect_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("duckraft.proxy.node.links.links.CONNECT_S", 0.05)
    with connected_nodes(1) as (node,), socket.create_server(("127.0.0.1", 0)) as silent:
        began_s = time.monotonic()
        with pytest.raises(OperationalError, match=": timed out"):
            node.ask(f"127.0.0.1:{silent.getsockname()[1]}", "backup", b"", 2 * TIMEOUT_S)
        assert time.monotonic() - began_s < TIMEOUT_S


@pytest.mark.slow
def test_another_protocol_has_a_socket_of_its_own(credentials: Credentials) -> None:
    with connected_nodes(2, credentials) as nodes:
        nodes[1].serve_sockets("echo", echo)
        with nodes[0].open_socket(2, "echo", b"hello", TIMEOUT_S) as sock:
            assert sock.recv(5, socket.MSG_WAITALL) == b"hello"
            sender = threading.Thread(target=sock.sendall, args=(bytes(3 << 20),))
            sender.start()
            left = 3 << 20
            while left:
                left -= len(sock.recv(1 << 16))
            sender.join()


def test_an_event_loop_can_take_the_socket(credentials: Credentials) -> None:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    class Echo(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            self.transport = transport

        def data_received(self, data: bytes) -> None:
            assert isinstance(self.transport, asyncio.Transport)
            self.transport.write(data)

    def hand_over(peer: Peer, argument: bytes, sock: socket.socket) -> None:
        sock.setblocking(False)
        asyncio.run_coroutine_threadsafe(loop.connect_accepted_socket(Echo, sock), loop).result()

    with connected_nodes(2, credentials) as nodes:
        nodes[1].serve_sockets("echo", hand_over)
        with nodes[0].open_socket(2, "echo", b"", TIMEOUT_S) as sock:
            sock.sendall(b"through the loop")
            assert sock.recv(16, socket.MSG_WAITALL) == b"through the loop"
            sock.shutdown(socket.SHUT_WR)
            assert sock.recv(1) == b""
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


# Joining, and those who are refused.


def test_a_node_that_joins_reaches_only_what_is_meant_for_it() -> None:
    with Links(identity(1), CREDENTIALS) as member, Links(identity(0), CREDENTIALS) as newcomer:
        member.serve("join", lambda peer, _: [b"c 2"] if peer.node.number == 0 else [], joining=True)
        member.serve("checksums", lambda *_: [])
        address = str(member.listen(ANY_PORT))
        with pytest.raises(OperationalError, match="has not joined") as raised:
            newcomer.ask(address, "checksums", b"", TIMEOUT_S)
        assert raised.value.sqlstate == "28000"

        own = str(newcomer.listen(ANY_PORT))
        with pytest.raises(OperationalError, match="has not joined a cluster yet"):
            member.ask(own, "anything", b"", TIMEOUT_S)

        assert list(newcomer.ask(address, "join", b"", TIMEOUT_S)) == [b"c 2"]
        newcomer.adopt(NodeIdentity("c", 2, "n0", "d0"))
        assert list(newcomer.ask(address, "checksums", b"", TIMEOUT_S)) == []
        member.learn(2, own)
        until(lambda: member.states()[0].is_connected, "connecting")


def test_a_joining_node_that_does_not_read_does_not_block_shutdown() -> None:
    with Links(identity(1), CREDENTIALS) as member, Links(identity(0), CREDENTIALS) as newcomer:
        much = bytes(8 << 20)
        member.serve("join", lambda *_: [much] * 10, joining=True)
        answer = newcomer.ask(str(member.listen(ANY_PORT)), "join", b"", TIMEOUT_S)
        assert next(answer) == much
        began_s = time.monotonic()
        member.close()
        assert time.monotonic() - began_s < TIMEOUT_S
        answer.close()


@pytest.mark.parametrize(
    ("stranger", "secret", "message"),
    [
        (identity(2), b"the secret of others", "has a different cluster secret"),
        (identity(2, "other"), CREDENTIALS.secret, "belongs to another cluster"),
        (NodeIdentity("c", 2, "n2", "d1"), CREDENTIALS.secret, "connected to itself"),
        (NodeIdentity("c", 2, "n1", "d2"), CREDENTIALS.secret, 'the name "n1" belongs to another node'),
        (NodeIdentity("c", 1, "n2", "d2"), CREDENTIALS.secret, "the number 1 belongs to another node"),
    ],
)
def test_a_non_member_is_rejected_on_both_sides(
    stranger: NodeIdentity, secret: bytes, message: str, caplog: pytest.LogCaptureFixture
) -> None:
    with Links(identity(1), CREDENTIALS) as node, Links(stranger, Credentials(secret)) as other:
        node.serve("anything", lambda *_: [])
        other.serve("anything", lambda *_: [])
        address, others = str(node.listen(ANY_PORT)), str(other.listen(ANY_PORT))
        for one, to in ((other, address), (node, others)):
            with pytest.raises(Error, match=message):
                one.ask(to, "anything", b"", TIMEOUT_S)
        until(lambda: "rejected a connection from 127.0.0.1" in caplog.text, "a line in the log")
        node.learn(2, others)
        assert message in error_of(node, 2)


def test_an_address_reused_by_another_node_is_reported() -> None:
    with connected_nodes() as nodes:
        nodes[0].learn(3, nodes[0].states()[0].address)
        assert 'is the address of node "n2" (2), not of node 3' in error_of(nodes[0], 3)


def test_certificates_of_another_authority_and_none_at_all_are_refused(tmp_path: Path) -> None:
    tls = []
    for name in ("ours", "theirs"):
        (tmp_path / name).mkdir()
        certificate, key = make_certificate(tmp_path / name)
        tls.append(NodeTls(certificate, key, authority=certificate))
    secret = CREDENTIALS.secret
    with Links(identity(1), Credentials(secret, tls[0])) as node, Links(identity(3), CREDENTIALS) as plain:
        node.serve("anything", lambda *_: [])
        address = str(node.listen(ANY_PORT))
        with (
            Links(identity(2), Credentials(secret, tls[1])) as other,
            pytest.raises(OperationalError, match="TLS handshake between nodes failed"),
        ):
            other.ask(address, "anything", b"", TIMEOUT_S)
        with pytest.raises(OperationalError):
            plain.ask(address, "anything", b"", TIMEOUT_S)
        with pytest.raises(OperationalError, match="TLS handshake between nodes failed"):
            node.ask(str(plain.listen(ANY_PORT)), "anything", b"", TIMEOUT_S)


# The end.


def test_closing_ends_remote_waits(credentials: Credentials) -> None:
    with connected_nodes(2, credentials) as nodes:
        nodes[1].serve_sockets("echo", echo)
        sock = nodes[0].open_socket(2, "echo", b"", TIMEOUT_S)
        nodes[0].close()
        nodes[0].close()
        with sock, suppress(ConnectionError):
            assert sock.recv(1) == b""
        nodes[0].send(2, 1, b"")
        with pytest.raises(OperationalError, match="this node is shutting down"):
            nodes[0].ask(2, "anything", b"", TIMEOUT_S)


def test_closing_ends_local_waits() -> None:
    with socket.create_server(("127.0.0.1", 0)) as mute, Links(identity(1), CREDENTIALS) as node:
        ended: queue.SimpleQueue[str] = queue.SimpleQueue()

        def ask() -> None:
            try:
                node.ask(f"127.0.0.1:{mute.getsockname()[1]}", "anything", b"", TIMEOUT_S)
            except OperationalError as error:
                ended.put(error.message)

        asking = threading.Thread(target=ask)
        asking.start()
        with mute.accept()[0]:  # And not a word.
            node.close()
            assert "this node is shutting down" in ended.get(timeout=TIMEOUT_S)
        asking.join()


def test_an_address_in_use_is_reported() -> None:
    with connected_nodes() as nodes:
        taken = Address.parse(nodes[0].states()[0].address)
        with pytest.raises(OperationalError, match="cannot listen for other nodes"):
            nodes[0].listen(taken)
